/* Credentials for an HTTP upstream: static headers, a bearer token read from a file, or a token
 * from the OAuth client credentials grant (RFC 6749, 4.4), which is renewed before it expires.
 * A TLS client certificate can accompany any of them.
 * Secrets never appear in logs or error messages. */
#ifndef UPSTREAM_AUTH_CREDENTIALS_H
#define UPSTREAM_AUTH_CREDENTIALS_H

#include <stdint.h>

#include <jansson.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"

struct credentials;
struct http_pool;

/* Limits and intervals for obtaining the bearer token of an HTTP upstream. */
enum {
	CREDENTIALS_TOKEN_MAX = 64 << 10,    /* size limit of a token or token response, in bytes */
	CREDENTIALS_POLL_MS = 1000,          /* interval between checks of files */
	CREDENTIALS_RENEW_MARGIN_MS = 60000, /* renew at most this long before expiry */
	CREDENTIALS_TIMEOUT_MS = 15000,      /* timeout of a token request */
	CREDENTIALS_RETRY_MS = 5000,         /* minimum interval between token requests */
	CREDENTIALS_REASON_MAX = 512,
};

/* Authentication settings of an HTTP upstream. Unset fields are NULL. All strings are
 * heap-allocated and owned by the enclosing struct credentials. */
struct credentials_config {
	char *headers;    /* static headers, as "Name: value\n" lines */
	char *token_file; /* path of a file containing a bearer token */
	char *token_url;  /* OAuth token endpoint */
	char *client_id;
	char *client_secret; /* NULL if the certificate authenticates the client (RFC 8705) */
	json_t
	    *parameters; /* owned object of further strings for the token request, such as scope */
	char *cert_file; /* path of the TLS client certificate */
	char *key_file;  /* path of its key; set if cert_file is */
};

/* Create empty upstream credentials with a reference count of 1. Returns NULL if out of memory. */
struct credentials *credentials_new(void);
/* Take a reference to the credentials and return them. Release it with credentials_unref(). */
struct credentials *credentials_ref(struct credentials *credentials);

/* Release a reference. Releasing the last one cancels any token request and frees them. Accepts
 * NULL. */
void credentials_unref(struct credentials *credentials);
/* Return the settings, which the caller must fill in before first use. */
struct credentials_config *credentials_config(struct credentials *credentials);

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
 * obtained within the last CREDENTIALS_RETRY_MS is kept. */
void credentials_invalidate(struct credentials *credentials, int64_t now_ms);
/* Cancel any OAuth token request in flight. Call this before closing the HTTP pool. Accepts
 * NULL. */
void credentials_cancel_request(struct credentials *credentials);

/* How a client authenticates at a token endpoint (RFC 6749, 2.3.1), in the order of attempts. */
enum credentials_method {
	CREDENTIALS_IN_BODY,
	CREDENTIALS_BASIC,
	CREDENTIALS_BASIC_UNENCODED, /* for endpoints that omit the form decoding */
	CREDENTIALS_METHOD_COUNT,
};

/* Append the header lines and the form-encoded body of an OAuth client credentials token request
 * (RFC 6749, 4.4.2) to headers and form. */
void credentials_encode_token_request(const struct credentials_config *config,
                                      enum credentials_method method, struct buf *headers,
                                      struct buf *form);

#endif
