/* Authorization requests and their responses (OAuth 2.1, 4.1). base_url is always account_url,
 * which is also the issuer. */
#ifndef AUTH_AUTHORIZATION_SERVER_AUTHORIZE_H
#define AUTH_AUTHORIZATION_SERVER_AUTHORIZE_H

#include "auth/authorization_server/client.h"
#include "auth/authorization_server/redirect.h"
#include "auth/resource_server/resource.h"
#include "lib/http/head.h"

/* An authorization request. Absent strings are empty. */
struct authorization {
	char client_id[CLIENT_ID_SIZE];
	char client_name[CLIENT_NAME_MAX + 1];
	char redirect_uri[CLIENT_URL_SIZE]; /* empty unless it belongs to the client */
	char state[1536];
	char code_challenge[44];        /* of the method S256 (RFC 7636, 4.2) */
	char resource[OAUTH_PATH_SIZE]; /* a path from oauth_resource_of_path() */
};

/* Why a request is rejected. The strings are static, and NULL if it is valid. */
struct authorization_error {
	const char *code; /* RFC 6749, 4.1.2.1 */
	const char *description;
};

/* Check the query of a request from client (client.h), which the caller has looked up by the
 * query's client_id, and fill in *ret as far as it is valid. Scopes are ignored. */
struct authorization_error authorization_parse(struct http_text query, const json_t *client,
                                               const char *base_url, struct authorization *ret);

/* Append a valid request to out in a compact form. Errors are reported by buf_status(). */
void authorization_encode(struct buf *out, const struct authorization *request);

/* Decode the result of authorization_encode(), which must have been protected against changes.
 * Returns false if it is malformed. */
bool authorization_decode(struct bytes_view bytes, struct authorization *ret);

/* Append the URL that returns code to the client, or error if code is NULL, with the state and the
 * issuer (RFC 9207). request->redirect_uri must be set. Errors are reported by buf_status(). */
void authorization_append_response(struct buf *url, const struct authorization *request,
                                   const char *base_url, const char *code,
                                   struct authorization_error error);

/* If a form has the parameter "resource" (RFC 8707, 2), store its path in ret. base_url itself
 * stands for /mcp. Returns false if the parameter names anything but one MCP endpoint. */
bool authorization_read_resource(struct http_text form, const char *base_url,
                                 char ret[OAUTH_PATH_SIZE]);

#endif
