/* erlmcp_auth: management of API keys and blocked users (auth/identity/tables.h). */
#ifndef NODE_FEATURE_KEYS_FUNCTIONS_H
#define NODE_FEATURE_KEYS_FUNCTIONS_H

#include "lib/base/json.h"
#include "node/api/api.h"

/* Each function needs a quorum, and replies with {ok, Text} or {error, {Reason, Text}}. */
extern const struct api_entry key_functions[];

/* Split the comma-separated groups or scopes of a key, which may be NULL, into a new array. Returns
 * NULL if an item is not a valid name. */
json_t *keys_split_names(const char *list);

#endif
