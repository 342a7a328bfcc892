#include "gateway/transport/batch.h"

#include <stdlib.h>

#include "gateway/core/retained.h"
#include "gateway/core/state.h"
#include "gateway/transport/request.h"
#include "lib/base/alloc.h"

struct batch_sink {
	struct response_sink base;
	struct batch *batch;
};

struct batch {
	struct cleanup cleanup;
	struct mcp_request *request; /* NULL once it has ended; responses are then discarded */
	struct gateway *gateway;
	bool streaming;           /* a slow call switched the batch to SSE */
	size_t n_open;            /* number of sinks that have not ended */
	struct buf responses;     /* length-prefixed responses, buffered unless streaming */
	struct retained retained; /* the memory of responses */
	struct batch_sink sinks[];
};

static void on_abandoned(struct cleanup *cleanup)
{
	CONTAINER_OF(cleanup, struct batch, cleanup)->request = NULL;
}

static void batch_send_event(struct batch *b, struct bytes_view data)
{
	AUTO_BUF event = buf_with_limit(SIZE_MAX);

	if (data.len == 0)
		sse_append_keepalive(&event);
	else
		sse_append_event(&event, NULL, -1, data);
	if (buf_status(&event) == ST_OK && b->request != NULL)
		request_write_event(b->request, buf_view(&event), data);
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
	buf_bytes32(&b->responses, message.at, message.len);
}

static void batch_sink_begin(struct response_sink *sink)
{
	struct batch *b = CONTAINER_OF(sink, struct batch_sink, base)->batch;
	struct cursor c = cursor_of(b->responses.base, b->responses.len);
	struct bytes_view response;

	if (b->streaming)
		return;
	b->streaming = true;
	if (b->request != NULL)
		request_begin_stream(b->request);
	while (cursor_bytes32(&c, &response) == ST_OK)
		batch_send_event(b, response);
	buf_close(&b->responses);
	buf_init(&b->responses, SIZE_MAX);
	retained_release(&b->retained);
}

static void batch_send_responses(struct batch *b)
{
	struct cursor c = cursor_of(b->responses.base, b->responses.len);
	struct bytes_view response;
	struct buf list = buf_with_limit(SIZE_MAX);

	while (cursor_bytes32(&c, &response) == ST_OK) {
		buf_printf(&list, list.len == 0 ? "[" : ",");
		buf_bytes(&list, response.at, response.len);
	}
	if (list.len > 0)
		buf_printf(&list, "]");
	request_send_buf(b->request, list.len > 0 ? 200 : 202, NULL, &list);
}

static void batch_sink_end(struct response_sink *sink)
{
	struct batch *b = CONTAINER_OF(sink, struct batch_sink, base)->batch;

	if (--b->n_open > 0)
		return;
	if (b->request != NULL) {
		b->request->cleanup = NULL;
		if (b->streaming)
			request_end_stream(b->request);
		else
			batch_send_responses(b);
	}
	retained_release(&b->retained);
	buf_close(&b->responses);
	free(b);
}

void batch_open(struct mcp_request *request, size_t n, struct response_sink **ret_sinks)
{
	struct batch *b = xcalloc(1, sizeof *b + n * sizeof b->sinks[0]);

	b->request = request;
	b->gateway = request->gateway;
	b->n_open = n;
	buf_init(&b->responses, SIZE_MAX);
	for (size_t i = 0; i < n; i++) {
		b->sinks[i] = (struct batch_sink){
		    {.begin = batch_sink_begin, .send = batch_sink_send, .end = batch_sink_end}, b};
		ret_sinks[i] = &b->sinks[i].base;
	}
	b->cleanup.run = on_abandoned;
	request->cleanup = &b->cleanup;
}
