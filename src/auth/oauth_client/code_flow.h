/* The browser's part of the authorization code flow (RFC 6749, 4.1), always with PKCE (RFC 7636).
 */
#ifndef AUTH_OAUTH_CLIENT_CODE_FLOW_H
#define AUTH_OAUTH_CLIENT_CODE_FLOW_H

#include "auth/oauth_client/token_request.h"
#include "lib/http/conn.h"

/* Return whether a list of scopes, separated by spaces, has all of wanted. Either may be NULL. */
bool oauth_scope_covers(const char *list, const char *wanted);

/* Append those in list, which may be NULL, that scope does not have yet. */
void oauth_scope_add(struct buf *scope, const char *list);

/* The inputs of an authorization request. All are borrowed. */
struct oauth_authorization {
	const json_t *metadata; /* with a verified authorization_endpoint */
	const json_t *options;  /* its "params" take precedence over the other fields */
	const char *scope;      /* or NULL */
	bool offline;           /* ask for a refresh token, in the way that the server expects */
	const char *client_id;
	const char *redirect_uri;
	const char *state;
	const char *verifier;
	const char *nonce;    /* or NULL */
	const char *resource; /* RFC 8707, or NULL */
};

/* Append the scopes that the request will ask for. Only its first four fields matter. */
void oauth_authorization_write_scope(const struct oauth_authorization *request, struct buf *scope);

/* Append the URL for the browser. Errors are reported by buf_status(). */
void oauth_authorization_write_url(const struct oauth_authorization *request, struct buf *url);

/* Check the query of an authorization response whose state has been verified, and store its code in
 * ret_code, a buffer of cap bytes. Any "iss" must equal issuer, and it is required if sends_iss is
 * set (RFC 9207, 2.4). Returns false with the reason in *ret_error, which the browser can forge. */
bool oauth_authorization_read_response(struct http_text query, const char *issuer, bool sends_iss,
                                       char *ret_code, size_t cap, struct oauth_error *ret_error);

#endif
