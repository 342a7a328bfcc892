#include "lib/net/tcp_request.h"

#include <stdlib.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/net/outgoing.h"

struct tcp_request {
	uv_tcp_t tcp;
	uv_connect_t connect;
	uv_write_t write;
	struct tcp_request_ops ops;
	const struct buf *bytes;
	bool connected;
};

static void on_closed(uv_handle_t *handle)
{
	free(handle->data);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	const struct tcp_request *req = handle->data;

	(void)suggested;
	*ret = uv_buf_init((char *)req->ops.read_buf, TCP_REQUEST_READ_MAX);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	const struct tcp_request *req = stream->data;

	if (n > 0)
		req->ops.on_data(req->ops.arg, (const uint8_t *)chunk->base, (size_t)n);
	else if (n < 0)
		req->ops.on_close(req->ops.arg);
}

/* Ignore write errors: on_read() detects the closed connection. */
static void on_written(uv_write_t *write, int status)
{
	(void)write;
	(void)status;
}

static void on_connected(uv_connect_t *connect, int status)
{
	struct tcp_request *req = connect->data;
	uv_stream_t *stream = (uv_stream_t *)&req->tcp;
	uv_buf_t bytes;

	/* After tcp_request_close(), the caller may have freed req->bytes. */
	if (status == UV_ECANCELED)
		return;
	req->connected = status == 0;
	bytes = uv_buf_init((char *)req->bytes->base, (unsigned)req->bytes->len);
	if (status != 0 || uv_write(&req->write, stream, &bytes, 1, on_written) != 0 ||
	    uv_read_start(stream, on_alloc, on_read) != 0)
		req->ops.on_close(req->ops.arg);
}

enum status tcp_request_start(struct uv_loop_s *loop, const union address *to,
                              const struct buf *bytes, const struct tcp_request_ops *ops,
                              struct tcp_request **ret)
{
	struct tcp_request *req = xcalloc(1, sizeof *req);

	req->ops = *ops;
	req->bytes = bytes;
	(void)uv_tcp_init(loop, &req->tcp); /* does not create a socket yet */
	(void)uv_tcp_nodelay(&req->tcp, 1);
	req->tcp.data = req;
	req->connect.data = req;
	if (!outgoing_connect(&req->connect, &req->tcp, to, on_connected)) {
		tcp_request_close(req);
		return ST_IO;
	}
	*ret = req;
	return ST_OK;
}

bool tcp_request_has_connected(const struct tcp_request *req)
{
	return req->connected;
}

void tcp_request_set_paused(struct tcp_request *req, bool pause)
{
	/* Neither call can fail on a stream that has already been read from. */
	if (pause)
		(void)uv_read_stop((uv_stream_t *)&req->tcp);
	else
		(void)uv_read_start((uv_stream_t *)&req->tcp, on_alloc, on_read);
}

void tcp_request_close(struct tcp_request *req)
{
	if (req != NULL)
		uv_close((uv_handle_t *)&req->tcp, on_closed);
}
