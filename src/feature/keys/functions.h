/* erlmcp_auth: management of API keys and blocked users (identity/tables.h). */
#ifndef FEATURE_KEYS_FUNCTIONS_H
#define FEATURE_KEYS_FUNCTIONS_H

#include "api/api.h"

/* Each function needs a quorum, and replies with {ok, Text} or {error, {Reason, Text}}. */
extern const struct api_entry key_functions[];

#endif
