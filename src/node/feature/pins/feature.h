/* Pinned definitions (doc/guides/pinning.md): their alarm, audit records and command. */
#ifndef NODE_FEATURE_PINS_FEATURE_H
#define NODE_FEATURE_PINS_FEATURE_H

struct frontend_request;

/* Handle TO_FRONTEND_DEFINITIONS, whose payload is an upstream's name. The reply is the JSON of
 * pin_review_definitions(), or {} if there is no such upstream. */
void pins_on_definitions_request(struct frontend_request *request);

#endif
