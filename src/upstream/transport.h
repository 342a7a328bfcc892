/* Bidirectional message transport to an upstream MCP server, implemented by transport_stdio.c and
 * transport_http.c. */
#ifndef UPSTREAM_TRANSPORT_H
#define UPSTREAM_TRANSPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

struct server;
struct transport;

/* Callbacks from an upstream transport to its owner. Unless noted otherwise, they may call
 * transport_close(). */
struct transport_ops {
	void *arg;
	/* Called for each message, without its line terminator. origin is the ID of the request
	 * whose HTTP response carried it, or 0 if unknown. */
	void (*said)(void *arg, const char *line, size_t len, uint64_t origin);
	/* Called for each line that the process writes to stderr. */
	void (*noted)(void *arg, const char *line, size_t len);
	/* Called when a response to this request can no longer arrive, even if one was already
	 * delivered. not_executed is true if the server is known not to have started the
	 * request. */
	void (*lost)(void *arg, uint64_t request, const char *why, bool undone);
	/* Called when the transport has terminated. It frees itself, so do not call
	 * transport_close(). not_executed is the ID of a request that the server is known not to
	 * have started, or 0. */
	void (*ended)(void *arg, const char *why, uint64_t undone);
	/* Returns true if the call with this JSON-RPC ID is known to be read-only. Unlike the other
	 * callbacks, it must not close the transport. */
	bool (*is_read_only)(void *arg, uint64_t request);
};

/* Methods of an upstream transport implementation (stdio or HTTP), called through the transport_*()
 * wrappers. */
struct transport_type {
	void (*say)(struct transport *t, const void *lines, size_t len);
	void (*pause)(struct transport *t, bool pause);
	void (*tick)(struct transport *t);
	bool (*remembers)(const struct transport *t);
	void (*leave)(struct transport *t);
};

/* Base of an upstream transport. Each implementation embeds it as its first member. */
struct transport {
	const struct transport_type *type;
};

/* Send len bytes of newline-delimited JSON-RPC messages to the upstream. */
static inline void transport_say(struct transport *t, const void *lines, size_t len)
{
	t->type->say(t, lines, len);
}

/* Pause or resume reading from the upstream, to apply backpressure. */
static inline void transport_pause(struct transport *t, bool pause)
{
	t->type->pause(t, pause);
}

/* Run the transport's timers. Call about ten times per second. */
static inline void transport_tick(struct transport *t)
{
	t->type->tick(t);
}

/* Return whether closing the transport could discard state in the upstream. This is always true for
 * stdio, and true for HTTP if the server created a session. */
static inline bool transport_remembers(const struct transport *t)
{
	return t->type->remembers(t);
}

/* Shut down the transport gracefully and free it. No more callbacks run. */
static inline void transport_leave(struct transport *t)
{
	t->type->leave(t);
}

/* Spawn the upstream's command and open a transport on its stdin and stdout. ops is copied, and no
 * callback runs before this returns. On failure, reason (UPSTREAM_REASON_MAX bytes) receives a
 * message. */
CHECKED enum status transport_open_process(struct server *s, const struct transport_ops *ops,
                                           struct transport **ret, char *why);

/* Open a transport to the upstream's URL, using the shared connection pool. ops is copied, and no
 * callback runs before this returns. On failure, reason (UPSTREAM_REASON_MAX bytes) receives a
 * message. */
CHECKED enum status transport_open_http(struct server *s, const struct transport_ops *ops,
                                        struct transport **ret, char *why);

#endif
