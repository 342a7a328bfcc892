/* Control socket server. Each connection has at most one request in progress; further input is
 * buffered, up to CONTROL_REQUEST_MAX bytes. */
#include "control/server.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "control/wire.h"
#include "net/listener.h"

enum { READ_CHUNK = 16384 };

/* One connection to the control socket. */
struct client {
	uv_pipe_t pipe;          /* must be first; handles are identified by their data field */
	uv_write_t write;        /* at most one reply is being written */
	struct place place;      /* protected from eviction while a request is pending */
	struct control *control; /* owning server */
	struct buf in;           /* the frame being received */
	struct buf out;          /* the reply being written */
	uint64_t request;        /* ID of the pending request, or 0 */
	bool closing;
};

struct control {
	struct uv_loop_s *loop;
	struct listener *listener; /* NULL once the server stops accepting */
	struct places *places;
	struct control_ops ops;
	uint64_t last_request;
	int dir;                 /* keeps a /proc/self/fd/N address valid; -1 if unused */
	struct sockaddr_un path; /* bound address; empty if another server owns the socket */
	unsigned open_handles;   /* listener and clients not yet closed */
	bool closing;
	void (*closed_cb)(void *arg);
	void *closed_arg;
	char chunk[READ_CHUNK]; /* shared libuv read buffer; copied after each read */
};

static void maybe_closed(struct control *c)
{
	if (!c->closing || c->open_handles > 0)
		return;
	if (c->dir >= 0)
		close(c->dir);
	c->dir = -1;
	c->closed_cb(c->closed_arg);
}

static void client_closed_cb(uv_handle_t *handle)
{
	struct client *k = handle->data;
	struct control *c = k->control;

	buf_close(&k->in);
	buf_close(&k->out);
	free(k);
	c->open_handles--;
	maybe_closed(c);
}

static void client_close(struct client *k)
{
	struct control *c = k->control;

	if (k->closing)
		return;
	k->closing = true;
	if (k->request != 0 && c->ops.gone != NULL && !c->closing)
		c->ops.gone(c->ops.arg, k->request);
	k->request = 0;
	places_leave(c->places, &k->place);
	uv_close((uv_handle_t *)&k->pipe, client_closed_cb);
}

/* Record activity on a connection. It is exempt from eviction and the idle timeout only while it
 * has a pending request. */
static void client_lives(struct client *k)
{
	places_move(k->control->places, &k->place, k->request == 0 ? PLACE_IDLE : PLACE_KEPT,
	            (int64_t)uv_now(k->pipe.loop));
}

static void on_frames(struct client *k);

static void written_cb(uv_write_t *write, int status)
{
	struct client *k = write->data;

	buf_reset(&k->out);
	if (k->closing)
		return;
	if (status != 0)
		client_close(k);
	else
		on_frames(k);
}

static void send_said(struct client *k, const struct control_said *said)
{
	uv_buf_t bytes;

	assert(k->out.len == 0);
	k->request = 0;
	client_lives(k);
	control_said_encode(&k->out, said);
	if (buf_status(&k->out) != ST_OK) {
		static const char text[] = "the answer is larger than a reply may be\n";
		const struct control_said sorry = {1, NULL, 0, (const uint8_t *)text,
		                                   sizeof text - 1};

		buf_reset(&k->out);
		control_said_encode(&k->out, &sorry);
	}
	k->write.data = k;
	bytes = uv_buf_init((char *)k->out.base, (unsigned)k->out.len);
	if (buf_status(&k->out) != ST_OK ||
	    uv_write(&k->write, (uv_stream_t *)&k->pipe, &bytes, 1, written_cb) != 0)
		client_close(k);
}

static void refuse(struct client *k, enum status st)
{
	char text[128];
	const int len = snprintf(text, sizeof text,
	                         "the node cannot read this request: %s (it speaks version "
	                         "%d of the control protocol)\n",
	                         status_text(st), CONTROL_VERSION);
	const struct control_said said = {1, NULL, 0, (const uint8_t *)text, (size_t)len};

	send_said(k, &said);
}

/* Dispatch the next complete request in the input buffer, unless one is still in progress. */
static void on_frames(struct client *k)
{
	struct control *c = k->control;
	struct control_ask ask;
	size_t len;
	enum status st;

	if (k->request != 0 || k->out.len > 0 || k->closing)
		return;
	st = control_frame_length(k->in.base, k->in.len, CONTROL_REQUEST_MAX, &len);
	if (st == ST_AGAIN)
		return;
	if (st == ST_OK)
		st = control_ask_decode(k->in.base, len, &ask);
	if (st != ST_OK) {
		/* Framing is lost after an invalid frame, so discard the remaining input. */
		buf_reset(&k->in);
		refuse(k, st);
		return;
	}
	buf_consume(&k->in, len);
	k->request = ++c->last_request;
	client_lives(k);
	c->ops.request(c->ops.arg, k->request, ask.verb, (const char *const *)ask.args, ask.n_args);
	control_ask_close(&ask);
}

static void alloc_cb(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct client *k = handle->data;

	(void)suggested;
	*ret = uv_buf_init(k->control->chunk, READ_CHUNK);
}

static void read_cb(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct client *k = stream->data;

	if (n == 0)
		return;
	if (n < 0) {
		client_close(k);
		return;
	}
	client_lives(k);
	buf_bytes(&k->in, chunk->base, (size_t)n);
	if (buf_status(&k->in) != ST_OK)
		client_close(k);
	else
		on_frames(k);
}

static enum status on_came(void *arg, int fd, const union address *from)
{
	struct control *c = arg;
	struct client *k = calloc(1, sizeof *k);
	int rc;

	(void)from;
	if (k == NULL)
		return ST_NOMEM;
	rc = uv_pipe_init(c->loop, &k->pipe, 0);
	assert(rc == 0);
	rc = uv_pipe_open(&k->pipe, fd);
	assert(rc == 0);
	k->control = c;
	k->pipe.data = k;
	buf_init(&k->in, (size_t)CONTROL_REQUEST_MAX + READ_CHUNK);
	buf_init(&k->out, CONTROL_REPLY_MAX);
	c->open_handles++;
	places_enter(c->places, &k->place, 0, (int64_t)uv_now(c->loop));
	if (uv_read_start((uv_stream_t *)&k->pipe, alloc_cb, read_cb) != 0)
		client_close(k);
	return ST_OK;
}

static void on_leave(void *arg, struct place *place)
{
	(void)arg;
	client_close(CONTAINER_OF(place, struct client, place));
}

/* Return true if a process is listening on the Unix socket address. */
static bool answers(const struct sockaddr_un *sa)
{
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	bool yes = fd >= 0 &&
	           (connect(fd, (const struct sockaddr *)sa, sizeof *sa) == 0 || errno == EAGAIN);

	if (fd >= 0)
		close(fd);
	return yes;
}

/* Create a listening socket at sa, setting mode 0600 before it is bound. Returns the descriptor, or
 * -1 with errno set. */
static int listen_socket(const struct sockaddr_un *sa)
{
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int saved;

	if (fd < 0)
		return -1;
	(void)unlink(sa->sun_path);
	if (fchmod(fd, S_IRUSR | S_IWUSR) == 0 &&
	    bind(fd, (const struct sockaddr *)sa, sizeof *sa) == 0 &&
	    listen(fd, LISTENER_BACKLOG) == 0)
		return fd;
	saved = errno;
	close(fd);
	errno = saved;
	return -1;
}

/* Start accepting connections on the listening socket fd. Takes ownership of fd on success. */
static enum status adopt(struct control *c, struct uv_loop_s *loop, int fd)
{
	const struct places_limits limits = {CONTROL_CLIENTS_MAX, CONTROL_CLIENTS_MAX,
	                                     CONTROL_CLIENTS_MAX, 0};
	const struct listener_ops ops = {
	    .arg = c, .came = on_came, .leave = on_leave, .patience_ms = CONTROL_IDLE_MS};
	enum status st = places_new(&limits, &c->places);

	if (st != ST_OK)
		return st;
	c->loop = loop;
	st = listener_open(loop, fd, c->places, &ops, &c->listener);
	if (st != ST_OK) {
		places_free(c->places);
		return st;
	}
	c->open_handles = 1;
	return ST_OK;
}

static enum status listen_in(struct control *c, const char *data_dir, int *ret, char *why,
                             size_t why_cap)
{
	int fd;

	if (control_address(data_dir, &c->path, &c->dir) != ST_OK) {
		(void)snprintf(why, why_cap, "the data directory %s cannot be opened: %s", data_dir,
		               strerror(errno));
		return ST_IO;
	}
	if (answers(&c->path)) {
		(void)snprintf(
		    why, why_cap,
		    "another node answers in the data directory %s: give each node its own "
		    "(ERLMCP_DATA_DIR)",
		    data_dir);
		return ST_EXISTS;
	}
	fd = listen_socket(&c->path);
	if (fd < 0) {
		(void)snprintf(why, why_cap, "the control socket in %s cannot be made: %s",
		               data_dir, strerror(errno));
		return ST_IO;
	}
	*ret = fd;
	return ST_OK;
}

enum status control_open(struct uv_loop_s *loop, const char *data_dir,
                         const struct control_ops *ops, struct control **ret, char *why,
                         size_t why_cap)
{
	struct control *c = calloc(1, sizeof *c);
	enum status st;
	int fd;

	assert(ops->request != NULL);
	if (c == NULL) {
		(void)snprintf(why, why_cap, "%s", status_text(ST_NOMEM));
		return ST_NOMEM;
	}
	c->ops = *ops;
	c->dir = -1;
	st = listen_in(c, data_dir, &fd, why, why_cap);
	if (st != ST_OK)
		goto err_control;
	st = adopt(c, loop, fd);
	if (st != ST_OK)
		goto err_socket;
	*ret = c;
	return ST_OK;
err_socket:
	(void)snprintf(why, why_cap, "the control socket in %s cannot be served: %s", data_dir,
	               status_text(st));
	(void)unlink(c->path.sun_path);
	close(fd);
err_control:
	if (c->dir >= 0)
		close(c->dir);
	free(c);
	return st;
}

enum status control_share(const struct control *of, struct uv_loop_s *loop,
                          const struct control_ops *ops, struct control **ret)
{
	struct control *c = calloc(1, sizeof *c);
	enum status st = ST_IO;
	int fd;

	assert(ops->request != NULL);
	if (c == NULL)
		return ST_NOMEM;
	c->ops = *ops;
	c->dir = -1;
	fd = listener_share(of->listener);
	if (fd >= 0)
		st = adopt(c, loop, fd);
	if (st == ST_OK) {
		*ret = c;
		return ST_OK;
	}
	if (fd >= 0)
		close(fd);
	free(c);
	return st;
}

static void on_listener_closed(void *arg)
{
	struct control *c = arg;

	c->open_handles--;
	maybe_closed(c);
}

void control_leave(struct control *c)
{
	if (c->listener != NULL)
		listener_close(c->listener, on_listener_closed, c);
	c->listener = NULL;
}

size_t control_clients(const struct control *c)
{
	return places_taken(c->places);
}

void control_close(struct control *c, void (*closed_cb)(void *arg), void *arg)
{
	struct place *place;
	size_t at = 0;

	assert(!c->closing);
	c->closing = true;
	c->closed_cb = closed_cb;
	c->closed_arg = arg;
	/* A server created by control_server_share() does not own the socket file. */
	if (c->path.sun_path[0] != '\0')
		(void)unlink(c->path.sun_path);
	while ((place = places_next(c->places, &at)) != NULL)
		on_leave(c, place);
	control_leave(c);
}

void control_free(struct control *c)
{
	if (c == NULL)
		return;
	assert(c->open_handles == 0);
	places_free(c->places);
	free(c);
}

void control_reply(struct control *c, uint64_t id, int exit_code, const struct buf *out,
                   const struct buf *err)
{
	const struct control_said said = {
	    exit_code, out == NULL ? NULL : out->base, out == NULL ? 0 : out->len,
	    err == NULL ? NULL : err->base, err == NULL ? 0 : err->len};
	struct place *place;
	size_t at = 0;

	assert(id != 0);
	while ((place = places_next(c->places, &at)) != NULL) {
		struct client *k = CONTAINER_OF(place, struct client, place);

		if (k->request == id) {
			send_said(k, &said);
			return;
		}
	}
}

void control_reply_text(struct control *c, uint64_t id, int exit_code, const char *out,
                        const char *err)
{
	struct buf o;
	struct buf e;

	buf_init(&o, CONTROL_REPLY_MAX);
	buf_init(&e, CONTROL_REPLY_MAX);
	buf_printf(&o, "%s", out == NULL ? "" : out);
	buf_printf(&e, "%s", err == NULL ? "" : err);
	control_reply(c, id, exit_code, &o, &e);
	buf_close(&o);
	buf_close(&e);
}
