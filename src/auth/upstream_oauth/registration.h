/* How the gateway identifies itself to an upstream's authorization server. No I/O.
 *
 * A client is a JSON object with "client_id", "token_endpoint_auth_method" and, optionally,
 * "client_secret". The functions return new references, or NULL if out of memory. */
#ifndef AUTH_UPSTREAM_OAUTH_REGISTRATION_H
#define AUTH_UPSTREAM_OAUTH_REGISTRATION_H

#include <jansson.h>

#include "lib/base/cursor.h"

struct discovery;

/* Return a client that needs no registration: a preregistered one, or a public one whose ID is the
 * URL of its metadata document. secret may be NULL. */
json_t *registration_known_client(const struct discovery *discovery, const char *id,
                                  const char *secret);

/* Return the gateway's client ID metadata document, which is served at client_id. */
json_t *registration_document(const char *client_id, const char *redirect_uri);

/* Return the body of a dynamic registration request (RFC 7591, 3.1). scope may be NULL. */
json_t *registration_request(const struct discovery *discovery, const char *redirect_uri,
                             const char *scope);

/* Return the client in the response to that request, or NULL if it has no usable one. */
json_t *registration_read_response(const struct discovery *discovery, unsigned http_status,
                                   struct bytes_view body);

#endif
