/* A balancer for HTTP on any loop, before servers of this host that may die at any time: their
 * clients notice nothing. http/balance.h decides; here are sockets.
 *
 * A request is read whole, and kept until the first byte of its answer is there. Answers pass as
 * they are, no faster than their client takes them. Each server is asked five times a second
 * whether it serves, and who says no, or nothing for a second, loses its connections. When nobody
 * answers, requests wait for half a minute. */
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
	BALANCER_SILENCE_CHECKS = 5,     /* that long a check may take */
	BALANCER_PATIENCE_MS = 30000,    /* official clients wait for 60 s */
	BALANCER_CONNECTIONS_MAX = 4096, /* of clients; each has another one to a server */
};

struct balancer_config {
	const char *interface; /* where clients come: an address of this host */
	uint16_t port;
	unsigned n_servers;
	union address servers[BALANCE_SERVERS_MAX];
};

struct balancer_ops {
	void *arg;
	void (*changed)(void *arg, unsigned server, bool serves);
};

/* Listen. Copies. ST_EXISTS: the port is in use; ST_NOMEM; ST_IO. */
CHECKED enum status balancer_open(struct uv_loop_s *loop, const struct balancer_config *config,
                                  const struct balancer_ops *ops, struct balancer **ret);
/* End all connections. */
void balancer_close(struct balancer *b);
/* After the loop has ended. NULL: none. */
void balancer_free(struct balancer *b);

#endif
