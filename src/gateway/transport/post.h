/* The body of a POST request: its media types, parsing, context, memory and arguments. */
#ifndef GATEWAY_TRANSPORT_POST_H
#define GATEWAY_TRANSPORT_POST_H

#include <stdbool.h>

#include <jansson.h>

struct catalog_entry;
struct response;

/* Validate the arguments of the tool call or prompt request in root. On failure, send the error to
 * the client, free r and return false. */
bool gateway_validate_arguments(struct response *r, const json_t *root,
                                const struct catalog_entry *entry);

#endif
