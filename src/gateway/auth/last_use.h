/* Keeps last_use_table (auth/identity/tables.h) up to date. A node writes each user's row at most
 * once an hour, one row at a time, and no request waits for it. HTTP thread only. */
#ifndef GATEWAY_AUTH_LAST_USE_H
#define GATEWAY_AUTH_LAST_USE_H

#include "auth/identity/user.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/json.h"

/* Zero it, and set the frontend and two empty objects, which the caller frees. */
struct last_use {
	struct frontend *frontend;
	json_t *noted;   /* the users since noted_us; clear it to write their rows again */
	json_t *pending; /* the rows that are still to be written, by user */
	int64_t noted_us;
	struct replica_request write;
};

/* Record that a user has presented a valid credential. Nothing else stores the claims of a JWT, so
 * the row then also has "jwt": true and, if they fit, "jwt_groups" and "jwt_scopes". */
void last_use_note(struct last_use *uses, const struct user_identity *identity, bool is_jwt);

/* Write the next pending row. Call it on every tick, to retry after a failure. */
void last_use_flush(struct last_use *uses);

#endif
