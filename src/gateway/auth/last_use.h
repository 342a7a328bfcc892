/* Keeps last_use_table or key_uses_table (auth/identity/tables.h) up to date. A node writes each
 * row at most once an hour, one row at a time, and no request waits for it. HTTP thread only. */
#ifndef GATEWAY_AUTH_LAST_USE_H
#define GATEWAY_AUTH_LAST_USE_H

#include "auth/identity/caller.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/json.h"

struct table;

/* The writer of one table. */
struct last_use {
	struct frontend *frontend;
	const struct table *table;
	int64_t kept_ms; /* the lifetime of a row */
	json_t *noted;   /* the names since noted_us; clear it to write their rows again */
	json_t *pending; /* the rows that are still to be written, by name */
	int64_t noted_us;
	unsigned recent_writes; /* each tick forgets one */
	struct replica_request write;
};

/* Prepare to write one of the two tables. */
void last_use_init(struct last_use *uses, struct frontend *frontend, const struct table *table);

/* Free the writer's memory, and drop its pending rows. */
void last_use_close(struct last_use *uses);

/* Record a valid credential under name, which is its user or its key's ID. jwt is its caller if
 * it is a JWT, or else NULL. Nothing else stores the claims of a JWT, so the row then also has
 * "jwt": true and, if they fit, "jwt_principal", "jwt_groups" and "jwt_scopes". */
void last_use_note(struct last_use *uses, const char *name, const struct caller *jwt);

/* Write the next pending row. After a burst, as when the clients of a failed node arrive, only one
 * is written per tick. */
void last_use_tick(struct last_use *uses);

#endif
