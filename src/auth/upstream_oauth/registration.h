/* How the gateway identifies itself to an upstream's authorization server. No I/O.
 *
 * A client is a JSON object with "client_id", "token_endpoint_auth_method" and, optionally,
 * "client_secret". The functions return new references, or NULL if a string is not UTF-8. */
#ifndef AUTH_UPSTREAM_OAUTH_REGISTRATION_H
#define AUTH_UPSTREAM_OAUTH_REGISTRATION_H

#include "auth/oauth_client/token_request.h"
#include "lib/base/json.h"

struct discovery;

/* Return a client that needs no registration: a preregistered one, or a public one whose ID is the
 * URL of its metadata document. secret may be NULL. */
json_t *registration_known_client(const struct discovery *discovery, const char *id,
                                  const char *secret);

/* Return the gateway's client ID metadata document, which is served at client_id. */
json_t *registration_document(const char *client_id, const char *redirect_uri);

/* Return the credentials of a client. They point into it. */
struct oauth_credentials registration_credentials(const json_t *client);

/* Return the body of a dynamic registration request (RFC 7591, 3.1), for a public client if
 * may_be_public is set and the metadata does not rule that out. scope may be empty. */
json_t *registration_request(const struct discovery *discovery, const char *redirect_uri,
                             const char *scope, bool may_be_public);

/* Return the registration in the response to that request, or NULL if it has no usable one. It has
 * the members "client", "scope" and "created_ms", which is now_ms, a Unix time. */
json_t *registration_read_response(const struct discovery *discovery, const json_t *request,
                                   unsigned http_status, struct bytes_view body, int64_t now_ms);

/* Return whether a registration, which may be NULL, is for this server and redirect URI, and is not
 * due for renewal. */
bool registration_is_current(const json_t *registration, const struct discovery *discovery,
                             const char *redirect_uri, int64_t now_ms);

#endif
