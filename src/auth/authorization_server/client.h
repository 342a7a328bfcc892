/* The metadata of MCP clients (RFC 7591, 2), from dynamic registration or from a client ID metadata
 * document. All clients are public: they have no secret.
 *
 * A client is a JSON object with the string "client_name" and the array "redirect_uris", which has
 * 1 to CLIENT_REDIRECTS_MAX strings that satisfy redirect_is_allowed(). hosts is as in redirect.h.
 *
 * Registration stores nothing: the client ID is the encoded client. It is not signed, because
 * anyone may register, so a forged ID is just another registration. It thus outlives any key. */
#ifndef AUTH_AUTHORIZATION_SERVER_CLIENT_H
#define AUTH_AUTHORIZATION_SERVER_CLIENT_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

enum {
	CLIENT_ID_SIZE = 1024, /* buffer size, including the NUL */
	CLIENT_NAME_MAX = 80,  /* bytes; a longer name is cut off */
	CLIENT_REDIRECTS_MAX = 16,
	CLIENT_METADATA_MAX = 16 * 1024, /* bytes of a registration request or a document */
};

/* Process the body of a registration request, and append the JSON response to out. Redirect URIs
 * that are not allowed are left out, as long as one remains. Returns the HTTP status: 201, or 400
 * with a static description in *ret_cause. Other errors are reported by buf_status(). */
unsigned client_register(struct bytes_view body, const char *hosts, struct buf *out,
                         const char **ret_cause);

/* Return the client of an ID from client_register() as a new reference, or NULL. */
json_t *client_of_id(const char *client_id, const char *hosts);

/* Return the client that a metadata document describes as a new reference, or NULL with a static
 * description in *ret_cause. document may be any JSON value, or NULL. */
json_t *client_of_document(const json_t *document, const char *client_id, const char *hosts,
                           const char **ret_cause);

/* Parse the JSON of a registration request or a document. Returns a new reference, or NULL. */
json_t *client_parse_json(struct bytes_view text);

#endif
