#include "net/tcp_request.h"

#include <stdlib.h>
#include <uv.h>

struct errand {
	uv_tcp_t tcp;
	uv_connect_t connect;
	uv_write_t write;
	struct errand_ops ops;
	const struct buf *bytes;
};

static void on_closed(uv_handle_t *handle)
{
	free(handle->data);
}

static void on_chunk(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	const struct errand *e = handle->data;

	(void)suggested;
	*ret = uv_buf_init((char *)e->ops.chunk, ERRAND_READ_MAX);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	const struct errand *e = stream->data;

	if (n > 0)
		e->ops.came(e->ops.arg, (const uint8_t *)chunk->base, (size_t)n);
	else if (n < 0)
		e->ops.over(e->ops.arg);
}

/* Ignore write errors: on_read() detects the closed connection. */
static void on_written(uv_write_t *write, int status)
{
	(void)write;
	(void)status;
}

static void on_connected(uv_connect_t *connect, int status)
{
	struct errand *e = connect->data;
	uv_stream_t *stream = (uv_stream_t *)&e->tcp;
	const uv_buf_t bytes = uv_buf_init((char *)e->bytes->base, (unsigned)e->bytes->len);

	if (status == UV_ECANCELED)
		return;
	if (status != 0 || uv_write(&e->write, stream, &bytes, 1, on_written) != 0 ||
	    uv_read_start(stream, on_chunk, on_read) != 0)
		e->ops.over(e->ops.arg);
}

enum status errand_begin(struct uv_loop_s *loop, const union address *to, const struct buf *bytes,
                         const struct errand_ops *ops, struct errand **ret)
{
	struct errand *e = calloc(1, sizeof *e);

	if (e == NULL)
		return ST_NOMEM;
	e->ops = *ops;
	e->bytes = bytes;
	(void)uv_tcp_init(loop, &e->tcp); /* does not create a socket yet */
	(void)uv_tcp_nodelay(&e->tcp, 1);
	e->tcp.data = e;
	e->connect.data = e;
	if (uv_tcp_connect(&e->connect, &e->tcp, &to->any, on_connected) != 0) {
		errand_drop(e);
		return ST_IO;
	}
	*ret = e;
	return ST_OK;
}

void errand_pause(struct errand *e, bool pause)
{
	/* Neither call can fail on a stream that has already been read from. */
	if (pause)
		(void)uv_read_stop((uv_stream_t *)&e->tcp);
	else
		(void)uv_read_start((uv_stream_t *)&e->tcp, on_chunk, on_read);
}

void errand_drop(struct errand *e)
{
	if (e != NULL)
		uv_close((uv_handle_t *)&e->tcp, on_closed);
}
