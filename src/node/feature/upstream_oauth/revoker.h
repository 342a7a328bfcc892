/* Revokes deleted grants at their providers, and retries until that succeeds. HTTP thread only.
 *
 * A node rewrites a row of revocations_table by compare-and-set before each attempt, which makes
 * all nodes wait for the next one. A duplicate is harmless (RFC 7009, 2.2). */
#ifndef NODE_FEATURE_UPSTREAM_OAUTH_REVOKER_H
#define NODE_FEATURE_UPSTREAM_OAUTH_REVOKER_H

#include "auth/upstream_oauth/grant.h"
#include "gateway/frontend/tables.h"
#include "lib/http/io/fetch.h"

/* Start the request for the grant that had this key and value. Returns ST_NOT_FOUND if its provider
 * has no endpoint for it, ST_UNSUPPORTED if it cannot be decrypted, or ST_NOMEM. A request that is
 * a retry is already encoded. */
typedef enum status (*revoker_send_fn)(const char *key, struct bytes_view value,
                                       struct oauth_request *request, struct http_fetch *fetch,
                                       void (*on_done)(struct http_fetch *fetch));

/* Start, from a service's open callback. Borrows the mirror of grants_table. */
void revoker_open(struct frontend *f, const struct table_mirror *grants, revoker_send_fn send);
/* Queue the grant that had this key and value, without waiting for the write. */
void revoker_add(const char *key, struct bytes_view value);
/* Return whether revoking such a grant could end its user's logins, because sign-in uses the same
 * application. */
bool revoker_could_end_logins(const char *key, struct bytes_view value);
/* Start the attempts that are due. */
void revoker_tick(void);
/* Cancel the attempts, before the pool of their fetches is closed. */
void revoker_close(void);
/* Free the mirrors, after the HTTP thread has ended. */
void revoker_free(void);

#endif
