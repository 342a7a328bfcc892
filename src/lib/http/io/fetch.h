/* One HTTP request whose whole response is collected, with limits on its size and duration.
 * Redirects are not followed. For a URL that comes from a client or an upstream, set the request's
 * guard (lib/http/io/client.h). */
#ifndef LIB_HTTP_IO_FETCH_H
#define LIB_HTTP_IO_FETCH_H

#include "lib/base/buf.h"
#include "lib/http/io/pool.h"

enum {
	HTTP_FETCH_TIMEOUT_MS = 10000, /* if the request has no timeout */
	HTTP_FETCH_FAILURE_SIZE = 256,
	/* A redirect or a 401 whose header does not fit is a failure. */
	HTTP_FETCH_CHALLENGE_SIZE = 8192,
	HTTP_FETCH_LOCATION_SIZE = 4096,
};

/* A fetch and its outcome. Embed it, zero-initialized, in the caller's state. */
struct http_fetch {
	char failure[HTTP_FETCH_FAILURE_SIZE];     /* why there is no complete response, or "" */
	bool sent;                                 /* the request may have reached the server */
	unsigned code;                             /* HTTP status */
	char challenge[HTTP_FETCH_CHALLENGE_SIZE]; /* WWW-Authenticate of a 401, or "" */
	char location[HTTP_FETCH_LOCATION_SIZE];   /* Location of a redirect, or "" */
	int64_t retry_after_ms;                    /* see struct http_client_head */
	struct buf body;

	/* Private. */
	void (*on_done)(struct http_fetch *fetch);
	struct http_pool_user user;
	bool complete;
};

/* Send request, whose id and arg are ignored, and accept a body of up to body_max bytes. This
 * closes the fetch's previous request. on_done is called once, later, from the event loop; it may
 * start the fetch again, or close and free it. Returns ST_OK, or ST_NOMEM without calling it. */
CHECKED enum status http_fetch_start(struct http_fetch *fetch, struct http_pool *pool,
                                     const struct http_client_request *request, size_t body_max,
                                     void (*on_done)(struct http_fetch *fetch));

/* Run a private event loop, for a program that has none. advance is called at first and after each
 * iteration, until it has closed its pools and returns false. If the loop cannot be created, it is
 * called once, with NULL. */
void http_fetch_run_loop(bool (*advance)(struct uv_loop_s *loop, void *arg), void *arg);

/* Cancel the request if it is still running, and free the body. Call it before the pool is closed.
 * Does nothing if the fetch is zeroed or already closed. */
void http_fetch_close(struct http_fetch *fetch);

#endif
