/* Grants that have been deleted, but not yet revoked at their providers (RFC 7009). No I/O. */
#ifndef AUTH_UPSTREAM_OAUTH_REVOCATION_H
#define AUTH_UPSTREAM_OAUTH_REVOCATION_H

#include "auth/upstream_oauth/grant.h"
#include "replication/table/list.h"
#include "replication/table/request.h"

enum {
	REVOCATION_SUFFIX_LEN = 17, /* a slash and the grant's generation */
	REVOCATION_KEY_SIZE = GRANT_KEY_SIZE + REVOCATION_SUFFIX_LEN,
};

/* revocations_table maps a key of grants_table, with that suffix, to the value that it had. No call
 * uses its rows, which expire after 30 days. */

/* A client at an authorization server. The strings are borrowed. */
struct oauth_application {
	const char *issuer;
	const char *client_id; /* NULL if it is unknown */
};

/* Return whether revoking a user's token of one application may end their tokens of the other. A
 * provider may revoke the whole authorization of a client (RFC 7009, 2.1), and Google revokes that
 * of all clients of a project. */
bool revocation_may_spread(struct oauth_application a, struct oauth_application b);

/* Return the put that queues the grant with this key and value at the Unix time now_ms. It borrows
 * value and ret_key. */
struct table_request revocation_request(const char *key, struct bytes_view value, int64_t now_ms,
                                        char ret_key[REVOCATION_KEY_SIZE]);

#endif
