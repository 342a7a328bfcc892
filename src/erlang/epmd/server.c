/* EPMD TCP server. See server.h. */
#include "erlang/epmd/server.h"

#include <assert.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "net/limits.h"
#include "net/listener.h"
#include "net/socket.h"

/* Connection ID reserved for the in-process registration. Real connections have higher IDs. */
enum { CONN_OF_OWNER = 1 };

struct epmd_serve {
	struct uv_loop_s *loop;
	struct listener *listener;
	struct places *places;
	struct epmd_server table;
	size_t handles; /* handles not yet closed */
	bool closing;
	void (*quit_cb)(void *arg);
	void *quit_arg;
	void (*closed_cb)(void *arg);
	void *closed_arg;
};

struct serve_conn {
	struct epmd_serve *serve;
	uv_tcp_t tcp;
	struct place place; /* exempt from the idle timeout once a name is registered */
	struct buf in;      /* partially received request */
	char chunk[1024];   /* read buffer */
};

static void serve_maybe_closed(struct epmd_serve *s)
{
	if (!s->closing || s->handles > 0)
		return;
	if (s->closed_cb != NULL)
		s->closed_cb(s->closed_arg);
	places_free(s->places);
	free(s);
}

static void on_listener_closed(void *arg)
{
	struct epmd_serve *s = arg;

	s->handles--;
	serve_maybe_closed(s);
}

static void conn_closed(uv_handle_t *handle)
{
	struct serve_conn *c = handle->data;
	struct epmd_serve *s = c->serve;

	buf_close(&c->in);
	free(c);
	s->handles--;
	serve_maybe_closed(s);
}

static void conn_close(struct serve_conn *c)
{
	if (uv_is_closing((uv_handle_t *)&c->tcp))
		return;
	epmd_server_gone(&c->serve->table, c->place.number);
	places_leave(c->serve->places, &c->place);
	uv_close((uv_handle_t *)&c->tcp, conn_closed);
}

static void conn_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct serve_conn *c = handle->data;

	(void)suggested;
	*ret = uv_buf_init(c->chunk, sizeof c->chunk);
}

static bool conn_is_local(struct serve_conn *c)
{
	union address own;
	union address other;
	uv_os_fd_t fd;

	return uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0 && net_socket_ends(fd, &own, &other) &&
	       (address_is_loopback(&other) || address_is_same_host(&other, &own));
}

static void conn_answer(struct serve_conn *c, const struct epmd_request *request)
{
	struct epmd_caller caller = {.conn = c->place.number, .local = conn_is_local(c)};
	enum epmd_after after = EPMD_AFTER_CLOSE;
	struct epmd_serve *s = c->serve;
	struct buf out;
	uv_buf_t bytes;

	net_socket_random(&caller.creation, sizeof caller.creation);
	buf_init(&out, EPMD_ANSWER_MAX);
	if (epmd_server_step(&s->table, &caller, request, &out, &after) != ST_OK ||
	    buf_status(&out) != ST_OK)
		after = EPMD_AFTER_CLOSE;
	bytes = uv_buf_init((char *)out.base, (unsigned)out.len);
	/* A response fits in an empty socket buffer, so close the connection on a short write. */
	if (out.len > 0 && uv_try_write((uv_stream_t *)&c->tcp, &bytes, 1) != (int)out.len)
		after = EPMD_AFTER_CLOSE;
	buf_close(&out);
	if (after == EPMD_AFTER_KEEP)
		places_move(s->places, &c->place, PLACE_KEPT, (int64_t)uv_now(s->loop));
	else
		conn_close(c);
	if (after == EPMD_AFTER_QUIT && s->quit_cb != NULL)
		s->quit_cb(s->quit_arg);
}

static void conn_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct serve_conn *c = stream->data;
	struct epmd_request request;
	size_t used;
	enum status st;

	if (n < 0) {
		conn_close(c);
		return;
	}
	buf_bytes(&c->in, chunk->base, (size_t)n);
	st = buf_status(&c->in);
	if (st == ST_OK)
		st = epmd_request_decode(c->in.base, c->in.len, &used, &request);
	if (st == ST_AGAIN)
		return;
	if (st != ST_OK) {
		conn_close(c);
		return;
	}
	buf_consume(&c->in, used);
	conn_answer(c, &request);
}

static enum status on_came(void *arg, int fd, const union address *from)
{
	struct epmd_serve *s = arg;
	struct serve_conn *c = calloc(1, sizeof *c);

	if (c == NULL)
		return ST_NOMEM;
	listener_adopt(s->loop, fd, &c->tcp);
	c->serve = s;
	c->tcp.data = c;
	buf_init(&c->in, EPMD_REQUEST_MAX + 2);
	s->handles++;
	places_enter(s->places, &c->place, address_network(from), (int64_t)uv_now(s->loop));
	if (uv_read_start((uv_stream_t *)&c->tcp, conn_alloc, conn_read) != 0)
		conn_close(c);
	return ST_OK;
}

static void on_leave(void *arg, struct place *place)
{
	(void)arg;
	conn_close(CONTAINER_OF(place, struct serve_conn, place));
}

/* Create the connection limiter and start accepting on fd. Takes ownership of fd on success. */
static enum status serve_start(struct epmd_serve *s, int fd)
{
	const unsigned most = listener_places(EPMD_CONNS_MAX, LISTENER_STRANGERS);
	const struct places_limits limits = {most, most, most, PLACES_GRACE_MS};
	const struct listener_ops ops = {
	    .arg = s, .came = on_came, .leave = on_leave, .patience_ms = EPMD_IDLE_MS};
	enum status st = places_new(&limits, &s->places);

	if (st == ST_OK)
		st = listener_open(s->loop, fd, s->places, &ops, &s->listener);
	s->handles = 1;
	return st;
}

enum status epmd_serve_open(struct uv_loop_s *loop, uint16_t port, bool may_stop,
                            void (*quit_cb)(void *arg), void *arg, struct epmd_serve **ret)
{
	struct epmd_serve *s;
	enum status st;
	int fd;

	net_socket_no_sigpipe();
	st = net_socket_listen("", port, &fd);
	if (st != ST_OK)
		return st;
	s = calloc(1, sizeof *s);
	if (s == NULL) {
		st = ST_NOMEM;
		goto err_socket;
	}
	epmd_server_init(&s->table, port, may_stop);
	s->loop = loop;
	s->quit_cb = quit_cb;
	s->quit_arg = arg;
	st = serve_start(s, fd);
	if (st != ST_OK)
		goto err_serve;
	*ret = s;
	return ST_OK;
err_serve:
	places_free(s->places);
	free(s);
err_socket:
	close(fd);
	return st;
}

void epmd_serve_close(struct epmd_serve *s, void (*closed_cb)(void *arg), void *arg)
{
	struct place *place;
	size_t at = 0;

	assert(!s->closing);
	s->closing = true;
	s->closed_cb = closed_cb;
	s->closed_arg = arg;
	while ((place = places_next(s->places, &at)) != NULL)
		on_leave(s, place);
	listener_close(s->listener, on_listener_closed, s);
}

enum status epmd_serve_register(struct epmd_serve *s, const struct epmd_node *node)
{
	struct epmd_caller caller = {.conn = CONN_OF_OWNER, .local = true, .creation = 4};
	struct epmd_request request = {.type = EPMD_ALIVE2, .node = *node};
	enum epmd_after after = EPMD_AFTER_CLOSE;
	struct buf out;
	enum status st;

	buf_init(&out, EPMD_ANSWER_MAX);
	st = epmd_server_step(&s->table, &caller, &request, &out, &after);
	buf_close(&out);
	if (st != ST_OK)
		return st;
	return after == EPMD_AFTER_KEEP ? ST_OK : ST_EXISTS;
}
