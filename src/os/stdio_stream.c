#include "os/stdio_stream.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include <uv.h>

#include "base/buf.h"

struct stdio {
	struct stdio_ops ops;
	struct uv_loop_s *loop;
	uv_fs_t read;
	bool wanted;
	bool reads;
	bool ended;
	uv_fs_t write;
	bool writes;
	bool broken;
	struct buf said;    /* output waiting for the current write to finish */
	struct buf writing; /* output being written, from write_offset on */
	size_t at;
	char chunk[STDIO_READ_MAX];
};

/* Clear O_NONBLOCK so that the worker thread blocks instead of failing with EAGAIN. */
static void make_blocking(int fd)
{
	const int flags = fcntl(fd, F_GETFL);

	if (flags >= 0 && (flags & O_NONBLOCK) != 0)
		(void)fcntl(fd, F_SETFL, flags & ~O_NONBLOCK);
}

enum status stdio_open(struct uv_loop_s *loop, const struct stdio_ops *ops, struct stdio **ret)
{
	struct stdio *s = calloc(1, sizeof *s);

	if (s == NULL)
		return ST_NOMEM;
	s->ops = *ops;
	s->loop = loop;
	buf_init(&s->said, SIZE_MAX);
	buf_init(&s->writing, SIZE_MAX);
	make_blocking(STDIN_FILENO);
	make_blocking(STDOUT_FILENO);
	*ret = s;
	return ST_OK;
}

static void read_on(struct stdio *s);

static void on_read(uv_fs_t *request)
{
	struct stdio *s = request->data;
	const ssize_t n = request->result;

	uv_fs_req_cleanup(request);
	s->reads = false;
	s->ended = n <= 0 && n != UV_EINTR;
	if (n > 0)
		s->ops.input(s->ops.arg, s->chunk, (size_t)n);
	else if (s->ended)
		s->ops.ended(s->ops.arg);
	read_on(s);
}

static void read_on(struct stdio *s)
{
	const uv_buf_t room = uv_buf_init(s->chunk, sizeof s->chunk);

	if (s->reads || s->ended || !s->wanted)
		return;
	s->reads = true;
	s->read.data = s;
	(void)uv_fs_read(s->loop, &s->read, STDIN_FILENO, &room, 1, -1, on_read);
}

void stdio_listen(struct stdio *s, bool wanted)
{
	s->wanted = wanted;
	read_on(s);
}

static void write_on(struct stdio *s);

static void on_written(uv_fs_t *request)
{
	struct stdio *s = request->data;
	const ssize_t n = request->result;

	uv_fs_req_cleanup(request);
	s->writes = false;
	if (n >= 0) {
		s->at += (size_t)n;
	} else if (n != UV_EINTR) {
		s->broken = true;
		s->ops.broken(s->ops.arg);
	}
	write_on(s);
}

static void write_on(struct stdio *s)
{
	uv_buf_t text;

	if (s->writes || s->broken)
		return;
	if (s->at == s->writing.len) {
		const struct buf done = s->writing;

		s->writing = s->said;
		s->said = done;
		buf_reset(&s->said);
		s->at = 0;
	}
	if (s->writing.len == 0)
		return;
	s->writes = true;
	s->write.data = s;
	text = uv_buf_init((char *)s->writing.base + s->at, (unsigned)(s->writing.len - s->at));
	(void)uv_fs_write(s->loop, &s->write, STDOUT_FILENO, &text, 1, -1, on_written);
}

void stdio_say(struct stdio *s, const void *bytes, size_t len)
{
	buf_bytes(&s->said, bytes, len);
	assert(buf_status(&s->said) == ST_OK); /* running out of memory is fatal */
	write_on(s);
}

size_t stdio_unsaid(const struct stdio *s)
{
	return s->broken ? 0 : s->writing.len - s->at + s->said.len;
}

bool stdio_is_busy(const struct stdio *s)
{
	return s->reads || s->writes;
}

void stdio_free(struct stdio *s)
{
	if (s == NULL)
		return;
	assert(!stdio_is_busy(s));
	buf_close(&s->said);
	buf_close(&s->writing);
	free(s);
}
