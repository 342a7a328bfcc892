/* Finds the authorization server of an upstream, through its protected resource metadata (RFC 9728)
 * and the server's own (RFC 8414; OpenID Connect Discovery). No I/O: the caller fetches each URL,
 * all of which are untrusted, and passes in the response. */
#ifndef AUTH_UPSTREAM_OAUTH_DISCOVERY_H
#define AUTH_UPSTREAM_OAUTH_DISCOVERY_H

#include <stdbool.h>

#include <jansson.h>

#include "lib/base/cursor.h"

enum {
	DISCOVERY_DOCUMENT_MAX = 64 << 10, /* bytes */
	DISCOVERY_URL_MAX = 1024,          /* bytes in a URL from metadata */
	DISCOVERY_SCOPE_SIZE = 2048,       /* including the NUL */
};

/* The JSON members are owned. */
struct discovery {
	const char *error; /* static; why discovery has failed, or NULL */
	/* The results. server is NULL until discovery has succeeded. */
	json_t *server;   /* its metadata, whose issuer, endpoints and PKCE support are verified */
	json_t *resource; /* the resource indicator (RFC 8707) */
	char scope[DISCOVERY_SCOPE_SIZE]; /* what the upstream asks for, or "" */

	/* Private. */
	json_t *issuer;     /* the configured one, until has_issuer */
	json_t *candidates; /* URLs of the document that is needed next */
	bool has_issuer;
};

/* Start discovery for an upstream's URL. challenge is its WWW-Authenticate header, or "". If issuer
 * is not NULL, no other server is accepted. The arguments are copied. */
void discovery_start(struct discovery *discovery, const char *url, const char *challenge,
                     const char *issuer);

/* Return the URL to GET next, borrowed, or NULL once server or error is set. At most six follow a
 * start. */
const char *discovery_next_url(const struct discovery *discovery);

/* Handle the complete response from that URL. */
void discovery_on_response(struct discovery *discovery, unsigned http_status,
                           struct bytes_view body);

/* Return a string member of the server's metadata, borrowed, or NULL. */
const char *discovery_server_text(const struct discovery *discovery, const char *member);
/* Return whether an array in the server's metadata contains value. */
bool discovery_server_lists(const struct discovery *discovery, const char *member,
                            const char *value);

/* Free the members. Accepts a zeroed struct. */
void discovery_close(struct discovery *discovery);

#endif
