/* Asynchronous HTTP client: concurrent libcurl requests on a libuv loop, with connection reuse.
 *
 * Requests ask for uncompressed responses, since compression delays SSE events. A response that is
 * compressed nevertheless is decoded.
 *
 * Callbacks run only from the event loop, never from within a call to this API. */
#ifndef LIB_HTTP_IO_CLIENT_H
#define LIB_HTTP_IO_CLIENT_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/address_range.h"
#include "lib/base/cursor.h"
#include "lib/base/status.h"
#include "lib/http/io/cookies.h"

struct http_client;
struct uv_loop_s;

enum {
	/* body bytes received before a response can be paused */
	HTTP_CLIENT_PAUSE_THRESHOLD = 64 << 10,
	/* bytes that one read from the network may decompress to; the request fails beyond that */
	HTTP_CLIENT_DECODED_MAX = 24 << 20,
};

/* Status and selected headers of an HTTP response. Absent headers are empty strings. */
struct http_client_head {
	unsigned code;
	const char *type;      /* Content-Type */
	const char *session;   /* Mcp-Session-Id */
	const char *location;  /* Location */
	const char *server;    /* Server */
	const char *effect;    /* Erlmcp-Effect */
	const char *challenge; /* all WWW-Authenticate headers, joined with commas */
	/* The delay that Retry-After asks for in seconds or as a date, at most a day; or 0. */
	int64_t retry_after_ms;
};

/* HTTP client callbacks. on_headers, on_body and on_complete receive the request's arg and ID, and
 * must not start or cancel requests. */
struct http_client_ops {
	/* The response headers have arrived. The strings are valid only during the callback. */
	void (*on_headers)(void *arg, uint64_t request_id, const struct http_client_head *head);
	void (*on_body)(void *arg, uint64_t request_id, const void *bytes, size_t len);
	/* The request has finished. failure is an error message, or NULL if the response is
	 * complete. sent is true if the server may have received enough to act on the request. */
	void (*on_complete)(void *arg, uint64_t request_id, const char *failure, bool sent);
	/* Called with batch_arg after all pending callbacks have run. It may start and cancel
	 * requests. May be NULL. */
	void (*on_batch_end)(void *batch_arg);
	void *batch_arg;
};

/* Connection settings for all requests of an HTTP client. */
struct http_client_config {
	int64_t connect_timeout_ms; /* includes the TLS handshake */
	/* Multiplex requests over HTTP/2 if the server supports it. Otherwise concurrent requests
	 * use separate connections, so that a lost connection affects only one. */
	bool multiplex;
	/* CA certificate file; NULL uses SSL_CERT_FILE or else the host's bundle. The directories
	 * in SSL_CERT_DIR, or else libcurl's default one, are trusted too. */
	const char *ca_file;
};

/* Keeps a request whose URL is untrusted away from internal services. Each address is checked just
 * before connecting to it, so neither the spelling of the host nor a changing DNS answer matters.
 * The request gets a connection of its own, and ignores the proxies in the environment, which would
 * resolve the name again. A zeroed guard allows only public addresses (address_is_public()). */
struct http_guard {
	struct address_ranges allowed; /* internal addresses that may be reached nevertheless */
	/* URL of a proxy that is trusted to check the addresses instead, or NULL. It is not used
	 * for loopback URLs or the hosts in NO_PROXY. */
	const char *proxy;
};

/* An outgoing HTTP request, passed to http_client_send(). */
struct http_client_request {
	uint64_t id; /* chosen by the caller; unique and nonzero */
	void *arg;   /* callback argument; NULL disables the callbacks */
	const char *method;
	const char *url;
	const char *headers; /* one "Name: value\n" line per header */
	struct bytes_view body;
	int64_t timeout_ms;     /* for the whole request; 0 means no limit */
	const char *ca_file;    /* overrides http_client_config.ca_file, unless NULL */
	const char *client_pem; /* TLS client certificate chain and its key in PEM, or NULL */
	/* Never resend the request once the server may have its body, even if a reused connection
	 * turns out to be closed. It uses HTTP/1.1, because libcurl does not tell a stream that an
	 * HTTP/2 server has refused (RFC 9113, 8.7) from one that was lost. */
	bool at_most_once;
	/* With at_most_once: send the body only when the server has asked for it (RFC
	 * 9110, 10.1.1). This takes a round trip, but the request survives crossing the close of an
	 * idle connection. */
	bool expects_continue;
	json_t
	    *cookies; /* jar (lib/http/io/cookies.h), shared by reference; NULL disables cookies */
	enum cookie_access cookie_access;
	const struct http_guard *guard; /* NULL for a trusted URL; must outlive the request */
	bool client_chose_url; /* with a guard: its port is not reserved (lib/net/outgoing.h) */
};

/* Create an HTTP client on loop, copying config and ops. Returns ST_OK or ST_NOMEM. Release it with
 * http_client_close(). */
CHECKED enum status http_client_open(struct uv_loop_s *loop,
                                     const struct http_client_config *config,
                                     const struct http_client_ops *ops, struct http_client **ret);
/* Start an HTTP request, copying all of its data. Returns ST_NOMEM if it could not be started. All
 * other errors, including an invalid request, are reported through on_complete. */
CHECKED enum status http_client_send(struct http_client *c,
                                     const struct http_client_request *request);
/* Cancel a request. No further callbacks run for it. Does nothing if it has already finished. */
void http_client_cancel(struct http_client *c, uint64_t request_id);
/* Cancel all requests whose callback argument is arg. No further callbacks run for them. */
void http_client_cancel_by_arg(struct http_client *c, const void *arg);
/* Pause or resume reading responses, for backpressure. Applies to the requests whose callback
 * argument is arg, or to the whole client if arg is NULL. The first HTTP_CLIENT_PAUSE_THRESHOLD
 * bytes of each body are always read. */
void http_client_pause(struct http_client *c, const void *arg, bool pause);
/* Cancel all requests and close the client. Its memory is freed on a later loop iteration. c may be
 * NULL. */
void http_client_close(struct http_client *c);
/* Close the client once the requests that have a timeout have finished. Other requests are canceled
 * immediately, and no further callbacks run. c may be NULL. */
void http_client_close_gracefully(struct http_client *c);

#endif
