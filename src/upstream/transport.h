/* Bidirectional message transport to an upstream MCP server, implemented by transport_stdio.c and
 * transport_http.c. */
#ifndef UPSTREAM_TRANSPORT_H
#define UPSTREAM_TRANSPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include <jansson.h>

#include "base/status.h"
#include "mcp/client/message.h"

struct instance;
struct mcp_http;
struct transport;
struct upstream_set;

/* Callbacks from an upstream transport to its owner. Unless noted otherwise, they may call
 * transport_close(). */
struct transport_ops {
	void *arg;
	/* Called for each message from the upstream. */
	void (*on_message)(void *arg, const struct mcp_incoming *message);
	/* Called for lines that the process writes to stderr; during a flood, only for some. */
	void (*on_stderr)(void *arg, const char *line, size_t len);
	/* Called when a response to this request can no longer arrive, even if one was already
	 * delivered. not_executed is true if the server is known not to have started the
	 * request. */
	void (*on_request_failed)(void *arg, uint64_t request, const char *reason,
	                          bool not_executed);
	/* Called when the transport has terminated. It frees itself, so do not call
	 * transport_close(). not_executed is the ID of a request that the server is known not to
	 * have started, or 0. */
	void (*on_close)(void *arg, const char *reason, uint64_t not_executed);
	/* Return the principal_group() of a request's caller or, if request is 0, of the principal
	 * that has the instance to itself. Must not close the transport. */
	uint8_t (*request_group)(void *arg, uint64_t request);
};

/* Methods of an upstream transport implementation (stdio or HTTP), called through the transport_*()
 * wrappers. */
struct transport_type {
	void (*send)(struct transport *t, const struct mcp_outgoing *message);
	void (*pause)(struct transport *t, bool pause);
	void (*tick)(struct transport *t);
	bool (*has_state)(const struct transport *t);
	void (*close)(struct transport *t);
};

/* Base of an upstream transport. Each implementation embeds it as its first member. */
struct transport {
	const struct transport_type *type;
};

/* Send one JSON-RPC message to the upstream. */
static inline void transport_send(struct transport *t, const struct mcp_outgoing *message)
{
	t->type->send(t, message);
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
static inline bool transport_has_state(const struct transport *t)
{
	return t->type->has_state(t);
}

/* Shut down the transport gracefully and free it. No more callbacks run. */
static inline void transport_close(struct transport *t)
{
	t->type->close(t);
}

/* Spawn the upstream's command for an instance and open a transport on its stdin and stdout. ops is
 * copied, and no callback runs before this returns. On failure, reason (UPSTREAM_REASON_MAX bytes)
 * receives a message. */
CHECKED enum status transport_open_stdio(const struct instance *inst,
                                         const struct transport_ops *ops, struct transport **ret,
                                         char *reason);

/* Return the process ID of a transport from transport_open_stdio(). */
pid_t transport_stdio_pid(const struct transport *t);

/* Open an instance's transport to the upstream's URL, using the shared connection pool. It
 * continues the instance's recorded session, if any. ops is copied, and no callback runs before
 * this returns. On failure, reason (UPSTREAM_REASON_MAX bytes) receives a message. */
CHECKED enum status transport_open_http(const struct instance *inst,
                                        const struct transport_ops *ops, struct transport **ret,
                                        char *reason);

/* Return the protocol state of an HTTP transport, borrowed, or NULL for a stdio transport. */
struct mcp_http *transport_http_state(const struct transport *t);

/* Return a new object with the request that deletes the session of an instance, which need not be
 * running, or NULL if that is not possible. */
json_t *transport_http_prepare_delete(const struct instance *inst);
/* Send such a request, which is borrowed, and ignore its outcome. Accepts NULL. */
void transport_http_send_delete(struct upstream_set *set, const json_t *request);

#endif
