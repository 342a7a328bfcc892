#include "lib/os/stdio_stream.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"

struct stdio_stream {
	struct stdio_ops ops;
	struct uv_loop_s *loop;
	uv_fs_t read_req;
	bool read_enabled;
	bool read_pending;
	bool eof;
	uv_fs_t write_req;
	bool write_pending;
	bool write_failed;
	struct buf queued;  /* output waiting for the current write to finish */
	struct buf writing; /* output being written, from write_offset on */
	size_t write_offset;
	char chunk[STDIO_READ_MAX];
};

/* Clear O_NONBLOCK so that the worker thread blocks instead of failing with EAGAIN. */
static void make_blocking(int fd)
{
	const int flags = fcntl(fd, F_GETFL);

	if (flags >= 0 && (flags & O_NONBLOCK) != 0)
		(void)fcntl(fd, F_SETFL, flags & ~O_NONBLOCK);
}

struct stdio_stream *stdio_open(struct uv_loop_s *loop, const struct stdio_ops *ops)
{
	struct stdio_stream *s = xcalloc(1, sizeof *s);

	s->ops = *ops;
	s->loop = loop;
	buf_init(&s->queued, SIZE_MAX);
	buf_init(&s->writing, SIZE_MAX);
	make_blocking(STDIN_FILENO);
	make_blocking(STDOUT_FILENO);
	return s;
}

static void start_read(struct stdio_stream *s);

static void on_read(uv_fs_t *request)
{
	struct stdio_stream *s = request->data;
	const ssize_t n = request->result;

	uv_fs_req_cleanup(request);
	s->read_pending = false;
	s->eof = n <= 0 && n != UV_EINTR;
	if (n > 0)
		s->ops.on_data(s->ops.arg, s->chunk, (size_t)n);
	else if (s->eof)
		s->ops.on_eof(s->ops.arg);
	start_read(s);
}

static void start_read(struct stdio_stream *s)
{
	const uv_buf_t buffer = uv_buf_init(s->chunk, sizeof s->chunk);

	if (s->read_pending || s->eof || !s->read_enabled)
		return;
	s->read_pending = true;
	s->read_req.data = s;
	(void)uv_fs_read(s->loop, &s->read_req, STDIN_FILENO, &buffer, 1, -1, on_read);
}

void stdio_set_reading(struct stdio_stream *s, bool enabled)
{
	s->read_enabled = enabled;
	start_read(s);
}

static void start_write(struct stdio_stream *s);

static void on_written(uv_fs_t *request)
{
	struct stdio_stream *s = request->data;
	const ssize_t n = request->result;

	uv_fs_req_cleanup(request);
	s->write_pending = false;
	if (n >= 0) {
		s->write_offset += (size_t)n;
	} else if (n != UV_EINTR) {
		s->write_failed = true;
		s->ops.on_write_error(s->ops.arg);
	}
	start_write(s);
}

static void start_write(struct stdio_stream *s)
{
	uv_buf_t text;

	if (s->write_pending || s->write_failed)
		return;
	if (s->write_offset == s->writing.len) {
		const struct buf done = s->writing;

		s->writing = s->queued;
		s->queued = done;
		buf_reset(&s->queued);
		s->write_offset = 0;
	}
	if (s->writing.len == 0)
		return;
	s->write_pending = true;
	s->write_req.data = s;
	text = uv_buf_init((char *)s->writing.base + s->write_offset,
	                   (unsigned)(s->writing.len - s->write_offset));
	(void)uv_fs_write(s->loop, &s->write_req, STDOUT_FILENO, &text, 1, -1, on_written);
}

void stdio_write(struct stdio_stream *s, const void *bytes, size_t len)
{
	buf_bytes(&s->queued, bytes, len);
	assert(buf_status(&s->queued) == ST_OK); /* running out of memory is fatal */
	start_write(s);
}

size_t stdio_pending_bytes(const struct stdio_stream *s)
{
	return s->write_failed ? 0 : s->writing.len - s->write_offset + s->queued.len;
}

bool stdio_is_busy(const struct stdio_stream *s)
{
	return s->read_pending || s->write_pending;
}

void stdio_free(struct stdio_stream *s)
{
	if (s == NULL)
		return;
	assert(!stdio_is_busy(s));
	buf_close(&s->queued);
	buf_close(&s->writing);
	free(s);
}
