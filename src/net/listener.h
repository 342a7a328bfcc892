/* One listening socket on a loop: all servers of the process accept through this.
 *
 * Who gets a place is decided by net/conn_limiter.h, before anything is allocated for him. A turn
 * of the loop accepts a bounded number, so that a flood of connections delays nobody else on the
 * loop. What cannot be taken for want of descriptors or memory costs that connection, or a short
 * pause, never the port: the next ones wait in the kernel.
 *
 * Connections leave the last LISTENER_RESERVE descriptors of the process to the disk and to what
 * this node itself connects to. */
#ifndef NET_LISTENER_H
#define NET_LISTENER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/address.h"
#include "base/status.h"
#include "net/conn_limiter.h"

struct uv_loop_s;
struct uv_tcp_s;
struct listener;

enum {
	LISTENER_BACKLOG = 4096, /* all clients of a dead node come at once; somaxconn limits it */
	LISTENER_PAUSE_MS = 50,  /* after a want of descriptors or memory */
	/* Descriptors: what a node needs for its disk and its peers, what it cannot do without,
	 * what its clients may find too few, and how many it makes use of. */
	LISTENER_RESERVE = 96,
	LISTENER_DESCRIPTORS_MIN = 128,
	LISTENER_DESCRIPTORS_FEW = 1024,
	LISTENER_DESCRIPTORS_MAX = 65536,
	/* Parts of them: strangers at one port; clients of HTTP; all programs that know the cookie.
	 * With two ports for strangers these are all. More than so many the others never use. */
	LISTENER_STRANGERS = 8,
	LISTENER_HTTP = 4,
	LISTENER_OTHERS_MAX = 5120,
	LISTENER_CLIENTS = 2,
};

struct listener_ops {
	void *arg;
	/* Somebody came, and may call places_enter(). Takes the socket; fails: it is closed. */
	enum status (*came)(void *arg, int fd, const union address *from);
	/* Close this one now: it gives its place back within the call. */
	void (*leave)(void *arg, struct place *place);
	/* Somebody was refused. May be NULL. */
	void (*refused)(void *arg, const union address *from);
	/* Who is PLACE_IDLE for longer has to leave; 0: nobody. */
	int64_t patience_ms;
	/* The clock of the places; NULL: the loop's. */
	int64_t (*now_ms)(void *arg);
};

/* Accept on a socket that listens. Copies ops, borrows places until it is closed. Takes fd on
 * success. ST_NOMEM, ST_IO. */
CHECKED enum status listener_open(struct uv_loop_s *loop, int fd, struct places *places,
                                  const struct listener_ops *ops, struct listener **ret);
/* A second descriptor of the socket, for a listener on another loop; -1: there is none. */
int listener_share(const struct listener *l);
/* Accept no more and free it; closed_cb comes from the loop. */
void listener_close(struct listener *l, void (*closed_cb)(void *arg), void *arg);

/* A handle for a socket that came. It takes the socket; nothing of it can fail. */
void listener_adopt(struct uv_loop_s *loop, int fd, struct uv_tcp_s *ret);

/* So many of these places a port may have, when it gets this part of the descriptors (half of them
 * is 2). All ports together must not get all. */
unsigned listener_places(unsigned wanted, unsigned part);
/* The same for HTTP, which also gets what the others never use. */
unsigned listener_places_http(unsigned wanted);
/* Raise the limit of descriptors as far as this process may. Returns how many there are. */
unsigned listener_descriptors(void);

#endif
