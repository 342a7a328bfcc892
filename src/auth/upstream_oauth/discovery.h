/* Finds the authorization server of an upstream, through its protected resource metadata (RFC 9728)
 * and the server's own (RFC 8414; OpenID Connect Discovery). No I/O: the caller fetches each URL,
 * all of which are untrusted, and passes in the response.
 *
 * An upstream that could choose any server would obtain the tokens of another upstream, because
 * many servers ignore the resource indicator. So it can choose only endpoints on its own host. If
 * the operator names an issuer, only that issuer's own metadata counts. */
#ifndef AUTH_UPSTREAM_OAUTH_DISCOVERY_H
#define AUTH_UPSTREAM_OAUTH_DISCOVERY_H

#include "auth/oauth_client/metadata.h"
#include "auth/upstream_oauth/challenge.h"
#include "lib/base/json.h"

enum {
	DISCOVERY_ERROR_SIZE = 768,
	DISCOVERY_URL_MAX = 1024,              /* bytes in a URL from metadata */
	DISCOVERY_SCOPE_SIZE = CHALLENGE_SIZE, /* including the NUL */
};

/* The JSON members are owned. */
struct discovery {
	char error[DISCOVERY_ERROR_SIZE]; /* why discovery has failed and how to fix it, or "" */
	/* The results. server is NULL until discovery has succeeded. */
	json_t *server;   /* its metadata, verified and with the operator's endpoints */
	json_t *issuer;   /* where that was found, which the metadata may spell differently */
	json_t *resource; /* the resource indicator (RFC 8707) */
	char scope[DISCOVERY_SCOPE_SIZE]; /* what the upstream asks for, or "" */
	json_t *options;

	/* Private. */
	json_t *advertised; /* the issuer that the upstream names, or NULL */
	json_t *candidates; /* URLs of the document that is needed next */
	json_t *refusal;    /* describes a response that was neither a document nor 404, or NULL */
	unsigned redirects;
};

/* Start discovery for an upstream's URL. challenge is its WWW-Authenticate header, or "". The
 * strings are copied, and options (auth/oauth_client/options.h) is referenced. */
void discovery_start(struct discovery *discovery, const char *url, const char *challenge,
                     json_t *options);

/* Return the URL to GET next, borrowed, or NULL once server or error is set. At most six follow a
 * start, not counting redirects. */
const char *discovery_next_url(const struct discovery *discovery);

/* Follow the response from that URL if oauth_follow_redirect() does. If this returns false, pass it
 * to discovery_on_response(). */
bool discovery_follow_redirect(struct discovery *discovery, unsigned http_status,
                               const char *location);

/* Handle the complete response from that URL. */
void discovery_on_response(struct discovery *discovery, unsigned http_status,
                           struct bytes_view body);

/* Return the scopes beyond which nothing may be requested, borrowed from options, or NULL. */
const char *discovery_scope_ceiling(const json_t *options);

/* Return whether the upstream at url may use this issuer: the one that options names or, if there
 * is none, any on the upstream's host. */
bool discovery_allows_issuer(const char *url, const json_t *options, const char *issuer);

/* Free the members. Accepts a zeroed struct. */
void discovery_close(struct discovery *discovery);

#endif
