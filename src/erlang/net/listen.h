/* The listening sockets of the distribution port.
 *
 * A socket that is bound to one address receives nothing once the host has another. So unless the
 * node listens on all addresses or on loopback, it checks its address every second, and moves the
 * socket to the one that lib/net/own_address.h chooses. It never falls back to all addresses.
 *
 * All functions and callbacks run on the event loop. */
#ifndef ERLANG_NET_LISTEN_H
#define ERLANG_NET_LISTEN_H

#include "erlang/net/net.h"
#include "lib/net/listener.h"

struct dist_listener;

/* Callbacks of a distribution listener. All of them receive accept.arg. */
struct dist_listener_ops {
	struct listener_ops accept;
	/* The port is now open on another address of this host. */
	void (*on_moved)(void *arg, const char *address);
	/* The port could not be opened on a further address. */
	void (*on_failed)(void *arg, const char *address, enum status st);
};

/* Listen on the first free port of config's range. Copies ops, and borrows limiter until the
 * listener is closed. On failure, sets *reason to a static description with the remedy. */
CHECKED enum status dist_listener_open(struct uv_loop_s *loop, const struct net_config *config,
                                       struct conn_limiter *limiter,
                                       const struct dist_listener_ops *ops,
                                       struct dist_listener **ret, const char **reason);

/* Check whether the host's address has changed. Times are monotonic milliseconds. Returns when to
 * call it again, or INT64_MAX if the address is fixed. */
int64_t dist_listener_tick(struct dist_listener *listener, int64_t now_ms);

/* Return the port, which never changes. */
uint16_t dist_listener_port(const struct dist_listener *listener);

/* Return the current address, as described for net_listen_address(). */
const char *dist_listener_address(const struct dist_listener *listener);

/* Close the sockets and free the listener. closed_cb is called later, from the event loop. */
void dist_listener_close(struct dist_listener *listener, void (*closed_cb)(void *arg), void *arg);

#endif
