/* Response sinks: destinations for responses that have no HTTP response of their own. They serve
 * the elements of a JSON-RPC batch (MCP 2025-03-26, "Sending Messages to the Server") and the SSE
 * stream of MCP 2024-11-05 (legacy_sse.c). Handlers address a sink by connection ID, like a real
 * connection. */
#ifndef GATEWAY_TRANSPORT_SINK_H
#define GATEWAY_TRANSPORT_SINK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cursor.h"
#include "base/queue.h"

struct gateway;
struct http_response;
struct response_sink_ops;

/* Destination for a response that has no HTTP connection of its own: an element of a JSON-RPC
 * batch, or a response on a legacy SSE stream. Embed it in the owning struct, which ops->end()
 * releases. */
struct response_sink {
	struct gateway *gateway;
	const struct response_sink_ops *ops;
	struct queue link; /* in gateway.sinks */
};

/* Callbacks of a response sink, which receives a response that has no HTTP connection of its own,
 * such as an element of a JSON-RPC batch. */
struct response_sink_ops {
	void (*begin)(struct response_sink *o); /* the response switched to SSE; may be NULL */
	/* Deliver a single-line JSON-RPC message. An empty message is a keep-alive. */
	void (*send)(struct response_sink *o, struct bytes_view message);
	void (*end)(struct response_sink *o); /* the response is complete; free the sink */
};

/* Register a response sink and return a virtual connection ID for it, which gateway_send_response()
 * and related functions accept. The sink must stay valid until ops->end() is called. */
uint64_t response_sink_open(struct gateway *gw, struct response_sink *sink,
                            const struct response_sink_ops *ops);

/* Return the open sink that a connection ID identifies, or NULL for an HTTP connection. */
struct response_sink *response_sink_of(uint64_t connection);

/* End all pending responses that have no HTTP connection of their own (struct response_sink).
 * Called at shutdown. */
void response_sink_close_all(struct gateway *gw);

/* Send a complete HTTP response. If connection identifies a response sink, deliver only the body
 * and end the sink. */
void gateway_send_response(struct gateway *gw, uint64_t connection, struct http_response *response);

/* Start an SSE response with the status and headers in head. connection is the ID of an HTTP
 * connection, or a virtual ID from response_sink_open(). */
void gateway_sse_begin(struct gateway *gw, uint64_t connection, struct http_response *head);

/* Write one SSE event. An HTTP connection receives the encoded event. A response sink receives only
 * data, the JSON-RPC message in the event, which is empty if there is none. */
void gateway_sse_write(struct gateway *gw, uint64_t connection, struct bytes_view event,
                       struct bytes_view data);

/* End an SSE response. connection is the ID of an HTTP connection, or a virtual ID from
 * response_sink_open(). */
void gateway_sse_end(struct gateway *gw, uint64_t connection);

/* Prepare to respond to a JSON-RPC batch of n messages. Stores one virtual connection ID per
 * message in ret_connections; the responses sent to them are combined into one response on
 * connection. Returns false if out of memory. */
CHECKED bool response_batch_new(struct gateway *gw, uint64_t connection, size_t n,
                                uint64_t *ret_connections);

#endif
