/* The requests and responses of the token and revocation endpoints (RFC 6749, 4.1.3, 5 and 6; RFC
 * 7009, 2). No I/O. */
#ifndef AUTH_AUTHORIZATION_SERVER_TOKEN_FORM_H
#define AUTH_AUTHORIZATION_SERVER_TOKEN_FORM_H

#include "auth/authorization_server/exchange.h"
#include "auth/resource_server/resource.h"
#include "lib/http/head.h"

enum { TOKEN_FORM_MAX = 16384 }; /* bytes of a request body */

/* A decoded request. It must not be moved. */
struct token_form {
	struct token_request request; /* points into the following fields */
	char client_id[TOKEN_FORM_MAX / 2];
	char redirect_uri[TOKEN_FORM_MAX / 8];
	char code_verifier[129];
	char resource[OAUTH_PATH_SIZE];
};

/* The error code that has status 503. */
#define TOKEN_UNAVAILABLE "temporarily_unavailable"

/* An error response (RFC 6749, 5.2). code is NULL if there is no error. */
struct token_error {
	const char *code;
	const char *description;
};

/* Decode the body of a request to the revocation endpoint, if revoke is set, or else to the token
 * endpoint. base_url is the gateway's, without a trailing slash. The error is static. A malformed
 * token is an "invalid_grant". */
struct token_error token_form_parse(struct http_text body, bool revoke, const char *base_url,
                                    struct token_form *ret);

/* Return the error of an exchange that has an outcome. It points into the exchange. */
struct token_error token_error_of(const struct exchange *exchange);

/* Return the HTTP status of a response. A revocation succeeds even for an invalid token. */
unsigned token_response_status(struct token_error error, bool revoke);

/* Return the JSON body of a response as a new reference, or NULL if a text of error is not UTF-8.
 * exchange may be NULL if there is an error. now_ms is Unix time. */
json_t *token_response_body(struct token_error error, bool revoke, const struct exchange *exchange,
                            int64_t now_ms);

#endif
