/* Response sinks: destinations for responses that have no HTTP response of their own. They serve
 * the elements of a JSON-RPC batch (MCP 2025-03-26, "Sending Messages to the Server") and the SSE
 * stream of MCP 2024-11-05 (legacy_sse.c). Handlers address a sink by connection ID, like a real
 * connection. */
#include "gateway/transport/sink.h"

#include <stdlib.h>

#include "gateway/auth/auth.h"
#include "gateway/core/retained.h"
#include "gateway/core/state.h"
#include "gateway/telemetry/telemetry.h"
#include "mcp/sse.h"

#define SINK_ID_FLAG                                                                \
	(1ULL << 63) /* marks a connection ID as a sink; socket IDs count up from 1 \
	              */

struct response_sink *response_sink_of(uint64_t connection)
{
	if ((connection & SINK_ID_FLAG) == 0)
		return NULL;
	/* NOLINTNEXTLINE(performance-no-int-to-ptr): the ID encodes the address of the sink */
	return (struct response_sink *)(uintptr_t)(connection & ~SINK_ID_FLAG);
}

uint64_t response_sink_open(struct gateway *gw, struct response_sink *sink,
                            const struct response_sink_ops *ops)
{
	sink->gateway = gw;
	sink->ops = ops;
	queue_push(&gw->sinks, &sink->link);
	return (uint64_t)(uintptr_t)sink | SINK_ID_FLAG;
}

static void close_sink(struct response_sink *sink, unsigned http_status)
{
	frontend_complete(sink->gateway->frontend, (uint64_t)(uintptr_t)sink | SINK_ID_FLAG,
	                  http_status);
	queue_remove(&sink->link);
	sink->ops->end(sink);
}

void response_sink_close_all(struct gateway *gw)
{
	struct queue *front;

	while ((front = queue_front(&gw->sinks)) != NULL)
		close_sink(CONTAINER_OF(front, struct response_sink, link), 0);
}

void gateway_send_response(struct gateway *gw, uint64_t connection, struct http_response *response)
{
	struct response_sink *sink = response_sink_of(connection);

	server_span_set_response(gw, connection,
	                         (struct bytes_view){response->body, response->len});
	if (sink == NULL) {
		frontend_respond(gw->frontend, connection, response);
		return;
	}
	if (response->len > 0)
		sink->ops->send(sink, (struct bytes_view){response->body, response->len});
	close_sink(sink, response->code);
}

void gateway_sse_begin(struct gateway *gw, uint64_t connection, struct http_response *head)
{
	struct response_sink *sink = response_sink_of(connection);

	if (sink == NULL)
		frontend_begin_stream(gw->frontend, connection, head);
	else if (sink->ops->begin != NULL)
		sink->ops->begin(sink);
}

void gateway_sse_write(struct gateway *gw, uint64_t connection, struct bytes_view event,
                       struct bytes_view data)
{
	struct response_sink *sink = response_sink_of(connection);

	if (sink == NULL)
		(void)frontend_write(gw->frontend, connection, event.at, event.len);
	else
		sink->ops->send(sink, data);
}

void gateway_sse_end(struct gateway *gw, uint64_t connection)
{
	struct response_sink *sink = response_sink_of(connection);

	if (sink == NULL)
		frontend_end_stream(gw->frontend, connection);
	else
		close_sink(sink, 200);
}

/* --- JSON-RPC batches ------------------------------------------------------------------------ */

struct batch_sink {
	struct response_sink base;
	struct batch *batch;
};

struct batch {
	struct frontend_client client;
	struct gateway *gateway;
	bool disconnected;        /* the client disconnected; responses are discarded */
	bool streaming;           /* a slow call switched the batch to SSE */
	size_t n_open;            /* number of sinks that have not ended */
	struct buf responses;     /* length-prefixed responses, buffered unless streaming */
	struct retained retained; /* the memory of responses */
	struct batch_sink sinks[];
};

static void on_disconnect(struct frontend_client *c)
{
	CONTAINER_OF(c, struct batch, client)->disconnected = true;
}

static void batch_send_event(struct batch *b, struct bytes_view data)
{
	struct buf event;

	buf_init(&event, SIZE_MAX);
	if (data.len == 0)
		sse_append_keepalive(&event);
	else
		sse_append_event(&event, NULL, -1, data);
	if (buf_status(&event) == ST_OK && !b->disconnected)
		(void)frontend_write(b->gateway->frontend, b->client.connection, event.base,
		                     event.len);
	buf_close(&event);
}

static void batch_sink_begin(struct response_sink *sink);

/* Responses that are too large to collect are streamed instead. */
static void batch_sink_send(struct response_sink *sink, struct bytes_view message)
{
	enum { COLLECTED_MAX = 4 << 20 };
	struct batch *b = CONTAINER_OF(sink, struct batch_sink, base)->batch;

	if (!b->streaming) {
		retained_charge_bytes(&b->retained, b->gateway, b->responses.len + message.len);
		if (b->retained.bytes > COLLECTED_MAX || !retained_fits(&b->retained))
			batch_sink_begin(sink);
	}
	if (b->streaming) {
		batch_send_event(b, message);
		return;
	}
	if (message.len == 0)
		return; /* SSE keep-alive comment */
	buf_u32(&b->responses, (uint32_t)message.len);
	buf_bytes(&b->responses, message.at, message.len);
}

static bool next_response(struct cursor *c, struct bytes_view *ret)
{
	uint32_t len;

	if (cursor_u32(c, &len) != ST_OK)
		return false;
	ret->len = len;
	return cursor_bytes(c, len, &ret->at) == ST_OK;
}

static void batch_sink_begin(struct response_sink *sink)
{
	struct batch *b = CONTAINER_OF(sink, struct batch_sink, base)->batch;
	struct cursor c = cursor_of(b->responses.base, b->responses.len);
	struct http_response head = {.code = 200, .headers = gateway_headers};
	struct bytes_view response;

	if (b->streaming)
		return;
	b->streaming = true;
	if (!b->disconnected)
		frontend_begin_stream(b->gateway->frontend, b->client.connection, &head);
	while (next_response(&c, &response))
		batch_send_event(b, response);
	buf_close(&b->responses);
	buf_init(&b->responses, SIZE_MAX);
	retained_release(&b->retained);
}

static void batch_send_responses(struct batch *b)
{
	struct cursor c = cursor_of(b->responses.base, b->responses.len);
	struct http_response a = {.code = 202, .headers = gateway_headers};
	struct bytes_view response;
	struct buf list;

	buf_init(&list, SIZE_MAX);
	while (next_response(&c, &response)) {
		buf_printf(&list, list.len == 0 ? "[" : ",");
		buf_bytes(&list, response.at, response.len);
	}
	if (list.len > 0) {
		buf_printf(&list, "]");
		a.code = 200;
		a.content_type = "application/json";
		a.body = list.base;
		a.len = list.len;
	}
	frontend_respond(b->gateway->frontend, b->client.connection, &a);
	buf_close(&list);
}

static void batch_sink_end(struct response_sink *sink)
{
	struct batch *b = CONTAINER_OF(sink, struct batch_sink, base)->batch;

	if (--b->n_open > 0)
		return;
	if (!b->disconnected) {
		frontend_detach(&b->client);
		if (b->streaming)
			frontend_end_stream(b->gateway->frontend, b->client.connection);
		else
			batch_send_responses(b);
	}
	retained_release(&b->retained);
	buf_close(&b->responses);
	free(b);
}

bool response_batch_new(struct gateway *gw, uint64_t connection, size_t n,
                        uint64_t *ret_connections)
{
	static const struct response_sink_ops ops = {batch_sink_begin, batch_sink_send,
	                                             batch_sink_end};
	struct batch *b = calloc(1, sizeof *b + n * sizeof b->sinks[0]);

	if (b == NULL)
		return false;
	b->gateway = gw;
	b->n_open = n;
	buf_init(&b->responses, SIZE_MAX);
	for (size_t i = 0; i < n; i++) {
		b->sinks[i].batch = b;
		ret_connections[i] = response_sink_open(gw, &b->sinks[i].base, &ops);
	}
	b->client.on_disconnect = on_disconnect;
	frontend_attach(gw->frontend, &b->client, connection);
	return true;
}
