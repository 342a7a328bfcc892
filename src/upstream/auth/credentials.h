/* Credentials for an HTTP upstream: static headers, a bearer token read from a file, or a token
 * from the OAuth client credentials grant (RFC 6749, 4.4), which is renewed before it expires.
 * A TLS client certificate can accompany any of them.
 * Secrets never appear in logs or error messages. */
#ifndef UPSTREAM_AUTH_CREDENTIALS_H
#define UPSTREAM_AUTH_CREDENTIALS_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

struct credentials;
struct http_pool;

/* Limits and intervals for obtaining the bearer token of an HTTP upstream. */
enum {
	CREDENTIALS_TOKEN_MAX = 64 << 10, /* size limit of a token or token response, in bytes */
	CREDENTIALS_POLL_MS = 1000,       /* interval between checks of files */
	CREDENTIALS_TIMEOUT_MS = 15000,   /* timeout of a token request */
	CREDENTIALS_RETRY_MS = 5000,      /* minimum interval between token requests */
	CREDENTIALS_REASON_MAX = 512,
	OAUTH_PROBLEM_SIZE = 768,
};

struct upstream_set;

/* Authentication settings of an HTTP upstream. Unset fields are NULL. All strings are
 * heap-allocated and owned by the enclosing struct credentials. */
struct credentials_config {
	char *headers;    /* static headers, as "Name: value\n" lines */
	char *token_file; /* path of a file containing a bearer token */
	/* Returns why token_file must not be reloaded, as a static text, or NULL. */
	const char *(*check_reload)(const struct upstream_set *set, const char *path);
	const struct upstream_set *set; /* borrowed, for check_reload */
	/* Owned options for the client credentials grant (auth/oauth_client/options.h). They have
	 * no secret if the certificate authenticates the client (RFC 8705). */
	json_t *oauth;
	char *cert_file; /* path of the TLS client certificate */
	char *key_file;  /* path of its key; set if cert_file is */
	json_t *written; /* {PATH: TEXT}: what errors quote for a path that had references; owned */
};

/* What this node knows of the upstream's authorization server since the entry last changed. The
 * texts are for operators, and empty unless the latest attempt failed. Times are monotonic. */
struct oauth_health {
	char discovery_problem[OAUTH_PROBLEM_SIZE];
	char request_problem[OAUTH_PROBLEM_SIZE]; /* other than the refusal of one user */
	int64_t next_discovery_ms;
	size_t challenge_len;         /* of the challenge that the latest discovery began with */
	int64_t next_client_check_ms; /* until when the registered client is assumed to exist */
};

/* Create empty upstream credentials with a reference count of 1. */
struct credentials *credentials_new(void);
/* Take a reference to the credentials and return them. Release it with credentials_unref(). */
struct credentials *credentials_ref(struct credentials *credentials);

/* Release a reference. Releasing the last one cancels any token request and frees them. Accepts
 * NULL. */
void credentials_unref(struct credentials *credentials);
/* Return the settings, which the caller must fill in before first use. */
struct credentials_config *credentials_config(struct credentials *credentials);
/* Return the health, which the code that connects accounts also updates. */
struct oauth_health *credentials_oauth_health(struct credentials *credentials);

/* Append the static headers and the bearer token for an upstream request to b, reloading or
 * requesting the token if necessary. now_ms is monotonic time.
 *
 * Returns ST_OK, ST_AGAIN while waiting for a token, ST_REFUSED with ret_reason if no token could
 * be obtained, or ST_NOMEM. */
CHECKED enum status credentials_append_headers(struct credentials *credentials,
                                               struct http_pool *pool, int64_t now_ms,
                                               struct buf *b,
                                               char ret_reason[CREDENTIALS_REASON_MAX]);
/* Reload the token file, if there is one and a check is due. Returns why it cannot be used, valid
 * until the next call, or NULL. now_ms is monotonic time. */
const char *credentials_check_token_file(struct credentials *credentials, int64_t now_ms);
/* Reload the client certificate likewise. Returns why there is no usable one, or NULL. While the
 * files are invalid, as in the middle of a rotation, the previous certificate stays in use. */
const char *credentials_check_certificate(struct credentials *credentials, int64_t now_ms);
/* Return the value for http_client_request.client_pem, valid until the next reload. */
const char *credentials_client_pem(const struct credentials *credentials);
/* Discard the cached token after the upstream rejected it, since it may have expired. A token
 * obtained within the last CREDENTIALS_RETRY_MS is kept. A token file is read again instead, and
 * its previous token stays unless it has a valid one. */
void credentials_invalidate(struct credentials *credentials, int64_t now_ms);
/* Cancel any OAuth token request in flight. Call this before closing the HTTP pool. Accepts
 * NULL. */
void credentials_cancel_request(struct credentials *credentials);

#endif
