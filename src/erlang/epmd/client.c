/* Asynchronous EPMD client. See client.h. */
#include "erlang/epmd/client.h"

#include <stdlib.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/net/outgoing.h"

struct epmd_query {
	uv_tcp_t tcp;
	uv_connect_t connect;
	epmd_query_cb cb; /* NULL once completed or canceled */
	void *arg;
	enum epmd_message_type type; /* request type */
	bool connected;
	struct buf out;   /* encoded request */
	struct buf in;    /* response received so far */
	char chunk[4096]; /* read buffer */
};

static void on_query_closed(uv_handle_t *handle)
{
	struct epmd_query *q = handle->data;

	buf_close(&q->out);
	buf_close(&q->in);
	free(q);
}

static void finish_query(struct epmd_query *q, const char *error)
{
	epmd_query_cb cb = q->cb;

	q->cb = NULL;
	if (uv_is_closing((uv_handle_t *)&q->tcp))
		return;
	uv_close((uv_handle_t *)&q->tcp, on_query_closed);
	if (cb != NULL)
		cb(q->arg, error == NULL ? q->in.base : NULL, q->in.len, error);
}

static void on_query_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct epmd_query *q = handle->data;

	(void)suggested;
	*ret = uv_buf_init(q->chunk, sizeof q->chunk);
}

/* Return true if the response is complete without waiting for EOF (PORT2 queries only). */
static bool response_is_complete(const struct epmd_query *q)
{
	struct epmd_node node;

	return q->type == EPMD_PORT2 &&
	       epmd_port_response_decode(q->in.base, q->in.len, &node) != ST_AGAIN;
}

static void on_query_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct epmd_query *q = stream->data;

	if (q->cb == NULL)
		return;
	if (n > 0) {
		buf_bytes(&q->in, chunk->base, (size_t)n);
		if (buf_status(&q->in) != ST_OK)
			finish_query(q, "EPMD response is too long");
		else if (response_is_complete(q))
			finish_query(q, NULL);
	} else if (n == UV_EOF) {
		finish_query(q, q->in.len > 0 ? NULL : "EPMD closed the connection");
	} else if (n < 0) {
		finish_query(q, "connection to EPMD was lost");
	}
}

static void on_query_connect(uv_connect_t *req, int status)
{
	struct epmd_query *q = req->data;
	uv_buf_t bytes = uv_buf_init((char *)q->out.base, (unsigned)q->out.len);

	if (q->cb == NULL)
		return;
	q->connected = status == 0;
	if (!q->connected)
		finish_query(q, "cannot connect to EPMD");
	else if (uv_try_write((uv_stream_t *)&q->tcp, &bytes, 1) != (int)q->out.len ||
	         uv_read_start((uv_stream_t *)&q->tcp, on_query_alloc, on_query_read) != 0)
		finish_query(q, "connection to EPMD was lost");
}

enum status epmd_query_start(struct uv_loop_s *loop, const union address *address,
                             const struct epmd_request *request, epmd_query_cb cb, void *arg,
                             struct epmd_query **ret)
{
	struct epmd_query *q = xcalloc(1, sizeof *q);

	q->cb = cb;
	q->arg = arg;
	q->type = request->type;
	q->connect.data = q;
	buf_init(&q->out, EPMD_REQUEST_MAX);
	buf_init(&q->in, EPMD_RESPONSE_MAX);
	epmd_request_encode(&q->out, request);
	if (buf_status(&q->out) != ST_OK || uv_tcp_init(loop, &q->tcp) != 0) {
		buf_close(&q->out);
		free(q);
		return ST_NOMEM;
	}
	q->tcp.data = q;
	if (!outgoing_connect(&q->connect, &q->tcp, address, on_query_connect)) {
		q->cb = NULL;
		finish_query(q, "no connection");
		return ST_IO;
	}
	*ret = q;
	return ST_OK;
}

bool epmd_query_connected(const struct epmd_query *q)
{
	return q->connected;
}

void epmd_query_cancel(struct epmd_query *q)
{
	q->cb = NULL;
	finish_query(q, "cancelled");
}
