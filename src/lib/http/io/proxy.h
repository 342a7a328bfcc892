/* HTTP reverse proxy that hides failures of local backends from clients. This module performs the
 * socket I/O on a libuv loop; the routing policy is in lib/http/balance.h.
 *
 * Each request is buffered in full, so it can be retried until the first byte of the response
 * arrives. Responses are relayed unchanged, with backpressure from the client. Each backend is
 * health-checked five times per second; if it is not ready or does not respond within a second, its
 * connections are closed, unless it is draining or has reported a stall for less than a second. If
 * no backend responds, requests wait for up to 30 seconds, and then get the last backend's 503 or
 * the proxy's own. */
#ifndef LIB_HTTP_IO_PROXY_H
#define LIB_HTTP_IO_PROXY_H

#include <stdint.h>

#include "lib/base/address.h"
#include "lib/base/status.h"
#include "lib/http/balance.h"

struct http_proxy;
struct uv_loop_s;

/* Health check timing and limits of the reverse proxy. */
enum {
	HTTP_PROXY_CHECK_INTERVAL_MS = 200,
	HTTP_PROXY_CHECK_TIMEOUT_TICKS = 5,  /* health check timeout, in check intervals */
	HTTP_PROXY_RETRY_TIMEOUT_MS = 30000, /* wait for a backend; MCP SDKs allow 60 s */
	HTTP_PROXY_CONNECTIONS_MAX = 4096,   /* clients; each also needs a backend connection */
};

/* Listen address of a reverse proxy and the backends that it forwards requests to. */
struct http_proxy_config {
	const char *interface; /* local IP address to listen on */
	uint16_t port;
	const char *unavailable_text; /* body of the proxy's own 503; borrowed */
	unsigned retry_timeout_ms;    /* normally HTTP_PROXY_RETRY_TIMEOUT_MS */
	unsigned n_backends;
	union address backends[BALANCE_SERVERS_MAX];
};

/* Proxy callbacks. on_health_change is called when the backend with the given index starts or stops
 * passing its health check. */
struct http_proxy_ops {
	void *arg;
	void (*on_health_change)(void *arg, unsigned backend, bool healthy);
};

/* Create a reverse proxy on loop and start listening. config and ops are copied. Returns ST_EXISTS
 * if the port is in use, ST_INVALID if the address is not local, ST_NOMEM or ST_IO. */
CHECKED enum status http_proxy_open(struct uv_loop_s *loop, const struct http_proxy_config *config,
                                    const struct http_proxy_ops *ops, struct http_proxy **ret);
/* Stop listening, stop the health checks and close all client and backend connections. Call
 * http_proxy_free() once the event loop has exited. */
void http_proxy_close(struct http_proxy *proxy);
/* Free a closed proxy after its event loop has exited. Accepts NULL. */
void http_proxy_free(struct http_proxy *proxy);

#endif
