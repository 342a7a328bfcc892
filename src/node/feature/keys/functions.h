/* erlmcp_auth: management of API keys and blocked users (auth/identity/tables.h). */
#ifndef NODE_FEATURE_KEYS_FUNCTIONS_H
#define NODE_FEATURE_KEYS_FUNCTIONS_H

#include "node/api/api.h"

/* Each function needs a quorum, and replies with {ok, Text} or {error, {Reason, Text}}. */
extern const struct api_entry key_functions[];

#endif
