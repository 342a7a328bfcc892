/* A grant: the tokens with which the gateway calls one upstream for one user, and what it needs to
 * refresh and revoke them (RFC 6749, 6; RFC 7009). No I/O. */
#ifndef AUTH_UPSTREAM_OAUTH_GRANT_H
#define AUTH_UPSTREAM_OAUTH_GRANT_H

#include <stdint.h>

#include "auth/oauth_client/token_request.h"
#include "lib/base/json.h"
#include "replication/table/list.h"

struct keyring;

enum {
	GRANT_KEY_SIZE = 200,   /* of a row's key, including the NUL */
	GRANT_DIGEST_SIZE = 65, /* including the NUL */
};

/* grants_table maps grant_key() to an encoded struct grant_row. */

/* Where a grant comes from. The strings are borrowed. */
struct grant_origin {
	const char *token_endpoint;
	const char *revocation_endpoint; /* or NULL */
	const char *resource;            /* the resource indicator (RFC 8707), or NULL */
	struct oauth_credentials client;
};

/* The value of a row. The strings are borrowed. */
struct grant_row {
	uint64_t claim;         /* random ID of the claim to refresh it, or 0 */
	uint64_t generation;    /* random ID of these tokens; not 0 */
	int64_t renew_ms;       /* Unix time from which to refresh; INT64_MAX for never */
	int64_t expires_ms;     /* Unix time at which the access token expires, or INT64_MAX */
	int64_t created_ms;     /* Unix time at which the user connected */
	const char *url_digest; /* of the upstream's URL, which may contain a secret */
	const char *issuer;
	const char *sealed; /* the JSON of grant_new(), bound to user, URL and issuer */
};

/* Store the key of a user's grant for an upstream in ret. With the upstream "", it is the prefix of
 * all of the user's keys, which the upstream's name follows. Returns false if it is too long. */
bool grant_key(const char *user, const char *upstream, char ret[GRANT_KEY_SIZE]);

/* Store the SHA-256 digest of text in ret, in hexadecimal. */
void grant_digest(const char *text, char ret[GRANT_DIGEST_SIZE]);

/* Append the value of a row to out. */
void grant_row_encode(struct buf *out, const struct grant_row *row);
/* Decode the value of a row. *ret points into it. Returns false if it is malformed. */
bool grant_row_decode(struct bytes_view value, struct grant_row *ret);

/* Return the secret part of a grant without tokens, as a new object, or NULL if origin lacks the
 * token endpoint or the client ID, or a string is not UTF-8. */
json_t *grant_new(const struct grant_origin *origin);
/* Return the access token of such an object, borrowed, or NULL. */
const char *grant_access_token(const json_t *grant);
/* Return whether it has a refresh token. */
bool grant_is_refreshable(const json_t *grant);

/* Encrypt such an object for the row with this key, and append it to out. Returns as
 * keyring_seal(). */
CHECKED enum status grant_seal(const struct keyring *keyring, const char *key,
                               const struct grant_row *row, const json_t *grant, struct buf *out);
/* Return a new object from row->sealed, or NULL if keyring cannot decrypt it, or if it was sealed
 * for another user, upstream, URL or issuer. */
json_t *grant_unseal(const struct keyring *keyring, const char *key, const struct grant_row *row);

/* Update a grant from this issuer with the upstream's current options, before each request. Its own
 * copies serve only once the entry is gone. Returns whether its client
 * is the configured one. */
bool grant_configure(json_t *grant, const char *issuer, const json_t *options);

/* Store the tokens of a response that arrived at the Unix time now_ms in grant, and set
 * row->renew_ms and row->expires_ms. Returns false if it has none, or one exceeds OAUTH_TOKEN_MAX.
 */
bool grant_set_tokens(json_t *grant, const struct oauth_response *response, int64_t now_ms,
                      struct grant_row *row);

/* Record how a request that succeeded encoded the client secret, for the grant's later requests. */
void grant_remember_method(json_t *grant, const struct oauth_request *request);

/* Encode a request to the token endpoint, taking ownership of parameters. Returns its URL, borrowed
 * from grant, or NULL if either argument is NULL or memory runs out. */
const char *grant_encode_token_request(const json_t *grant, json_t *parameters,
                                       struct oauth_request *request);

enum grant_request { GRANT_REFRESH, GRANT_REVOKE };

/* Encode such a request likewise. Also returns NULL if the grant does not allow it. */
const char *grant_encode_request(const json_t *grant, enum grant_request kind,
                                 struct oauth_request *request);

#endif
