/* The authorization code flow with an upstream's server: PKCE (RFC 7636), resource indicators
 * (RFC 8707) and issuer identification (RFC 9207). No I/O.
 *
 * Between the request and the response, the flow is a JSON object, `pending`. It holds secrets, and
 * the caller must bind it to the browser and the upstream. */
#ifndef AUTH_UPSTREAM_OAUTH_AUTHORIZATION_H
#define AUTH_UPSTREAM_OAUTH_AUTHORIZATION_H

#include <stdint.h>

#include "auth/upstream_oauth/grant.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/http/conn.h"

struct discovery;

enum {
	AUTHORIZATION_LIFETIME_S = 600,
	AUTHORIZATION_RANDOM_SIZE = 64,
	AUTHORIZATION_CODE_SIZE = 4096, /* including the NUL */
};

/* Append the scopes to request: the configured ones or, if there are none, those that the upstream
 * asks for and further. */
void authorization_select_scope(const struct discovery *discovery, const char *further,
                                struct buf *scope);

/* The inputs of an authorization request. All are borrowed. */
struct authorization_request {
	const struct discovery *discovery; /* has succeeded */
	json_t *client;                    /* see registration.h */
	const char *redirect_uri;
	const char *scope;     /* or NULL */
	const uint8_t *random; /* AUTHORIZATION_RANDOM_SIZE unpredictable bytes */
	int64_t now_ms;        /* Unix time */
};

/* Append the URL for the browser to url. Returns a new `pending`, or NULL if a required value is
 * missing or not UTF-8, or if url has failed. */
json_t *authorization_begin(const struct authorization_request *request, struct buf *url);

/* Return the Unix time at which the flow began if query has its state, or else 0. */
int64_t authorization_began_ms(const json_t *pending, struct http_text query);

/* Check the query of an authorization response at the Unix time now_ms, and store its code in
 * ret_code. Returns false, with the reason in *ret_error, if it must be rejected. */
bool authorization_read_response(const json_t *pending, struct http_text query, int64_t now_ms,
                                 char ret_code[AUTHORIZATION_CODE_SIZE],
                                 struct oauth_error *ret_error);

/* Return whether options still has the "scope" and "issuer" with which the flow began. */
bool authorization_is_current(const json_t *pending, const json_t *options);

/* Return the issuer that the grant is bound to, borrowed from pending. */
const char *authorization_issuer(const json_t *pending);

/* Encode the request that redeems code. Returns the new grant that the response belongs to, or NULL
 * if pending is malformed, a string is not UTF-8 or the request cannot be encoded. */
json_t *authorization_redeem(const json_t *pending, const json_t *options, const char *code,
                             struct oauth_request *request);

#endif
