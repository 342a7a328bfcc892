/* Bidirectional message transport to an upstream MCP server: transport/stdio.h or transport/http.h.
 */
#ifndef UPSTREAM_TRANSPORT_TRANSPORT_H
#define UPSTREAM_TRANSPORT_TRANSPORT_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/input_source.h"

struct mcp_incoming;
struct mcp_outgoing;
struct transport;

/* Callbacks from an upstream transport to its owner. Unless noted otherwise, they may call
 * transport_close(). */
struct transport_ops {
	void *arg;
	/* Called for each message from the upstream. */
	void (*on_message)(void *arg, const struct mcp_incoming *message);
	/* Called for lines that the process writes to stderr; during a flood, only for some. */
	void (*on_stderr)(void *arg, const char *line, size_t len);
	/* Stdio only: the process has ended by itself, as `ending` says without quoting it.
	 * on_close follows. Must not use the transport. */
	void (*on_exit)(void *arg, const char *ending);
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
	/* Return whose output the transport receives, for INPUT_SCOPE(). */
	struct input_source (*source)(void *arg);
	/* HTTP only: the upstream asks to wait this long before the request, or a new handshake, is
	 * sent. on_request_failed or on_close follows. Must not use the transport. */
	void (*on_wait)(void *arg, uint64_t request, int64_t wait_ms);
	/* HTTP only: return whether calls of different users may be sent on this transport. */
	bool (*is_shared)(void *arg);
	/* HTTP only: a response has the status 401 or 403, and this WWW-Authenticate header or "".
	 * Must not use the transport. */
	void (*on_challenge)(void *arg, unsigned http_status, const char *challenge);
	/* HTTP only: the upstream has answered the current instance_owner.token with 401. No
	 * request starts until transport_http_resume(). Must not close the transport. */
	void (*on_token_rejected)(void *arg);
	/* HTTP only: an exchange, such as the GET stream, has ended, which may leave work for
	 * transport_tick(). Must not use the transport. */
	void (*on_exchange_end)(void *arg);
};

/* Methods of an upstream transport implementation (stdio or HTTP), called through the transport_*()
 * wrappers. */
struct transport_type {
	void (*send)(struct transport *transport, const struct mcp_outgoing *message);
	void (*pause)(struct transport *transport, bool pause);
	void (*tick)(struct transport *transport);
	bool (*has_state)(const struct transport *transport);
	void (*close)(struct transport *transport);
};

/* Base of an upstream transport. Each implementation embeds it as its first member. */
struct transport {
	const struct transport_type *type;
};

/* Send one JSON-RPC message to the upstream. */
static inline void transport_send(struct transport *transport, const struct mcp_outgoing *message)
{
	transport->type->send(transport, message);
}

/* Pause or resume reading from the upstream, to apply backpressure. */
static inline void transport_pause(struct transport *transport, bool pause)
{
	transport->type->pause(transport, pause);
}

/* Run the transport's timers. Call about ten times per second. */
static inline void transport_tick(struct transport *transport)
{
	transport->type->tick(transport);
}

/* Return whether closing the transport could discard state in the upstream. This is always true for
 * stdio, and true for HTTP if the server created a session. */
static inline bool transport_has_state(const struct transport *transport)
{
	return transport->type->has_state(transport);
}

/* Shut down the transport gracefully and free it. No more callbacks run. */
static inline void transport_close(struct transport *transport)
{
	transport->type->close(transport);
}

#endif
