/* The node's side of `erlmcp-admin secret`. A value arrives only over the control socket, and no
 * response contains one.
 *
 * A request is a JSON object with the "action" "set", "remove" or "list", and as needed "name",
 * "value" and "operator". The response is {"error": TEXT}, or else has "secrets", an array of:
 *
 *   "name"
 *   "updated_ms"  Unix time; null if an entry refers to a secret that is not set
 *   "used_by"     the names of the entries that refer to it
 *   "problems"    a text for each reason why its value is not in force on this node */
#ifndef NODE_FEATURE_SECRETS_REQUESTS_H
#define NODE_FEATURE_SECRETS_REQUESTS_H

#include "node/api/api.h"
#include "node/feature/feature.h"

struct frontend_request;

/* The control request, whose arguments are the action, and then the name and value if it has them.
 */
#define SECRET_REQUEST "secret"

/* For the feature's descriptor. */
extern const struct feature_control secret_controls[];
extern const struct api_entry secret_functions[];

/* Handle TO_FRONTEND_SECRET, whose payload is a request. HTTP thread only. */
void secrets_on_request(struct frontend_request *message);

#endif
