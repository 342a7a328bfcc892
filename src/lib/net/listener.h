/* Accept loop for a listening socket, used by every server in the process.
 *
 * The connection limiter (lib/net/conn_limiter.h) admits or rejects each connection before any
 * memory is allocated for it. Accepts per loop iteration are bounded, so a connection flood does
 * not delay other work. Running out of file descriptors or memory drops one connection or briefly
 * pauses accepting; the socket stays open and new connections wait in the kernel backlog.
 *
 * The last LISTENER_RESERVED_FDS descriptors are reserved for disk I/O and outbound connections. */
#ifndef LIB_NET_LISTENER_H
#define LIB_NET_LISTENER_H

#include <stdint.h>

#include "lib/base/address.h"
#include "lib/base/status.h"
#include "lib/net/conn_limiter.h"

struct uv_loop_s;
struct uv_tcp_s;
struct listener;

/* Accept parameters and the division of file descriptors among listening ports. */
enum {
	/* listen() backlog, capped by somaxconn. It is large because all clients of a failed node
	 * reconnect at once. */
	LISTENER_BACKLOG = 4096,
	/* How long accepting pauses after running out of file descriptors or memory. */
	LISTENER_PAUSE_MS = 50,
	/* File descriptor counts: the reserve for disk I/O and peers, the minimum needed to start,
	 * the limit below which startup warns, and the maximum that is used. */
	LISTENER_RESERVED_FDS = 96,
	LISTENER_FDS_MIN = 128,
	LISTENER_FDS_WARN = 1024,
	LISTENER_FDS_MAX = 65536,
	/* Shares of the available file descriptors, as divisors: 1/8 for unauthenticated
	 * connections on each of two ports, 1/4 for HTTP clients, and 1/2 for clients authenticated
	 * by cookie. Non-HTTP connections never use more than LISTENER_NON_HTTP_FDS_MAX. */
	LISTENER_UNAUTH_DIVISOR = 8,
	LISTENER_HTTP_DIVISOR = 4,
	LISTENER_NON_HTTP_FDS_MAX = 5120,
	LISTENER_CLIENT_DIVISOR = 2,
};

/* Callbacks and idle timeout of a listener. The callbacks run on the listener's event loop. */
struct listener_ops {
	void *arg;
	/* Called for each admitted connection; may call conn_limiter_add(). Takes ownership of fd
	 * on ST_OK. Otherwise the listener closes fd. */
	enum status (*on_accept)(void *arg, int fd, const union address *from);
	/* Close the connection that holds slot. The callback must release the slot before it
	 * returns. */
	void (*evict)(void *arg, struct conn_slot *slot);
	/* Called after a connection was rejected and closed. May be NULL. */
	void (*on_reject)(void *arg, const union address *from);
	/* Connections that stay in CONN_PRIORITY_IDLE for this long are evicted. 0 disables the
	 * timeout. */
	int64_t idle_timeout_ms;
	/* Return the current time for the connection limiter, in milliseconds. If NULL, the event
	 * loop's clock is used. */
	int64_t (*now_ms)(void *arg);
	/* Empty the kernel's backlog in each loop iteration for as long as slots are free, because
	 * an urgent connection cannot be recognized while it waits there. */
	bool eager;
};

/* Start accepting connections on the listening socket fd. Copies ops, borrows limiter until the
 * listener is closed, and takes ownership of fd on success. Returns ST_OK or ST_IO. */
CHECKED enum status listener_open(struct uv_loop_s *loop, int fd, struct conn_limiter *limiter,
                                  const struct listener_ops *ops, struct listener **ret);
/* Duplicate the listening socket for use by a listener on another event loop. Returns a descriptor
 * that the caller owns, or -1 on error. */
int listener_dup_fd(const struct listener *l);
/* Stop accepting, close the socket and free the listener asynchronously. closed_cb must not be NULL
 * and is called later from the event loop. */
void listener_close(struct listener *l, void (*closed_cb)(void *arg), void *arg);

/* Initialize the libuv TCP handle *ret for the accepted socket fd. The handle takes ownership of
 * fd. Cannot fail. */
void listener_adopt_socket(struct uv_loop_s *loop, int fd, struct uv_tcp_s *ret);

/* Return the connection limit for a port: requested, capped at 1/divisor of the unreserved file
 * descriptors. The shares of all ports together must not exhaust the descriptors. */
unsigned listener_conn_limit(unsigned requested, unsigned divisor);
/* Return the connection limit for the HTTP port: requested, capped at the larger of HTTP's share of
 * the file descriptors and the number that other ports can never use. */
unsigned listener_http_conn_limit(unsigned requested);
/* Raise the soft RLIMIT_NOFILE to the hard limit. Returns the resulting limit, capped at
 * LISTENER_FDS_MAX. */
unsigned listener_raise_fd_limit(void);

#endif
