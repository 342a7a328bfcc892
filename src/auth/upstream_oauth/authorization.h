/* The authorization code flow with an upstream's server: PKCE (RFC 7636), resource indicators
 * (RFC 8707) and issuer identification (RFC 9207). No I/O.
 *
 * Between the request and the response, the flow is a JSON object, `pending`. It holds secrets, and
 * the caller must bind it to the browser and the upstream. */
#ifndef AUTH_UPSTREAM_OAUTH_AUTHORIZATION_H
#define AUTH_UPSTREAM_OAUTH_AUTHORIZATION_H

#include <stdint.h>

#include <jansson.h>

#include "auth/upstream_oauth/grant.h"
#include "lib/base/buf.h"
#include "lib/http/conn.h"

struct discovery;

enum {
	AUTHORIZATION_LIFETIME_S = 600,
	AUTHORIZATION_RANDOM_SIZE = 64,
	AUTHORIZATION_CODE_SIZE = 4096, /* including the NUL */
};

/* Append the scopes to request, without repetitions. configured replaces those that the upstream
 * asks for, and further is added to them; either may be NULL. */
void authorization_select_scope(const struct discovery *discovery, const char *configured,
                                const char *further, struct buf *scope);

/* The inputs of an authorization request. All are borrowed. */
struct authorization_request {
	const struct discovery *discovery; /* has succeeded */
	json_t *client;                    /* see registration.h */
	const char *redirect_uri;
	const char *scope;     /* or NULL */
	const uint8_t *random; /* AUTHORIZATION_RANDOM_SIZE unpredictable bytes */
	int64_t now_ms;        /* Unix time */
};

/* Append the URL for the browser to url. Returns a new `pending`, or NULL if out of memory. */
json_t *authorization_begin(const struct authorization_request *request, struct buf *url);

/* Check the query of an authorization response at the Unix time now_ms, and store its code in
 * ret_code. Returns NULL, or a static description of why it must be rejected. */
const char *authorization_read_response(const json_t *pending, struct http_text query,
                                        int64_t now_ms, char ret_code[AUTHORIZATION_CODE_SIZE]);

/* Return the origin of the grant that the flow leads to. The result points into pending. */
struct grant_origin authorization_get_origin(const json_t *pending);

/* Append the header lines and the body of the request that redeems code at the token endpoint.
 * Returns false if out of memory. */
bool authorization_encode_token_request(const json_t *pending, const char *code,
                                        struct buf *headers, struct buf *form);

#endif
