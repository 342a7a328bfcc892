/* HTTP reverse proxy that hides failures of local backends from clients. This module performs the
 * socket I/O on a libuv loop; the routing policy is in http/balance.h.
 *
 * Each request is buffered in full, so it can be retried until the first byte of the response
 * arrives. Responses are relayed unchanged, with backpressure from the client. Each backend is
 * health-checked five times per second; if it is not ready or does not respond within a second, its
 * connections are closed. If no backend responds, requests wait for up to 30 seconds. */
#ifndef HTTP_IO_PROXY_H
#define HTTP_IO_PROXY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/address.h"
#include "base/status.h"
#include "http/balance.h"

struct balancer;
struct uv_loop_s;

enum {
	BALANCER_CHECK_MS = 200,
	BALANCER_SILENCE_CHECKS = 5,     /* health check timeout, in check intervals */
	BALANCER_PATIENCE_MS = 30000,    /* wait for a backend; MCP SDKs allow 60 s */
	BALANCER_CONNECTIONS_MAX = 4096, /* clients; each also needs a backend connection */
};

/* Listen address of a reverse proxy and the backends that it forwards requests to. */
struct balancer_config {
	const char *interface; /* local IP address to listen on */
	uint16_t port;
	unsigned n_servers;
	union address servers[BALANCE_SERVERS_MAX];
};

/* Proxy callbacks. on_health_change is called when the backend with the given index starts or stops
 * passing its health check. */
struct balancer_ops {
	void *arg;
	void (*changed)(void *arg, unsigned server, bool serves);
};

/* Create a reverse proxy on loop and start listening. config and ops are copied. Returns ST_EXISTS
 * if the port is in use, ST_INVALID if the address is not local, ST_NOMEM or ST_IO. */
CHECKED enum status balancer_open(struct uv_loop_s *loop, const struct balancer_config *config,
                                  const struct balancer_ops *ops, struct balancer **ret);
/* Stop listening, stop the health checks and close all client and backend connections. Call
 * http_proxy_free() once the event loop has exited. */
void balancer_close(struct balancer *b);
/* Free a closed proxy after its event loop has exited. Accepts NULL. */
void balancer_free(struct balancer *b);

#endif
