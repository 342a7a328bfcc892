/* EPMD TCP server. See server.h. */
#include "erlang/epmd/server.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/net/limits.h"
#include "lib/net/listener.h"
#include "lib/net/socket.h"

/* Connection ID reserved for the in-process registration. Real connections have higher IDs. */
enum { IN_PROCESS_CONN_ID = 1 };

enum { LISTENERS_MAX = EPMD_ADDRESSES_MAX + 2 }; /* with both loopback addresses */

struct epmd_service {
	struct uv_loop_s *loop;
	struct listener *listeners[LISTENERS_MAX];
	size_t n_listeners;
	struct conn_limiter *limiter;
	struct epmd_server table;
	size_t handles; /* handles not yet closed */
	bool closing;
	void (*quit_cb)(void *arg);
	void *quit_arg;
	void (*closed_cb)(void *arg);
	void *closed_arg;
};

struct epmd_conn {
	struct epmd_service *service;
	uv_tcp_t tcp;
	struct conn_slot slot; /* exempt from the idle timeout once a name is registered */
	struct buf in;         /* partially received request */
	char chunk[1024];      /* read buffer */
};

static void maybe_finish_close(struct epmd_service *s)
{
	if (!s->closing || s->handles > 0)
		return;
	if (s->closed_cb != NULL)
		s->closed_cb(s->closed_arg);
	conn_limiter_free(s->limiter);
	free(s);
}

static void on_listener_closed(void *arg)
{
	struct epmd_service *s = arg;

	s->handles--;
	maybe_finish_close(s);
}

static void on_conn_closed(uv_handle_t *handle)
{
	struct epmd_conn *c = handle->data;
	struct epmd_service *s = c->service;

	buf_close(&c->in);
	free(c);
	s->handles--;
	maybe_finish_close(s);
}

static void conn_close(struct epmd_conn *c)
{
	if (uv_is_closing((uv_handle_t *)&c->tcp))
		return;
	epmd_server_on_disconnect(&c->service->table, c->slot.id);
	conn_limiter_remove(c->service->limiter, &c->slot);
	uv_close((uv_handle_t *)&c->tcp, on_conn_closed);
}

static void on_conn_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct epmd_conn *c = handle->data;

	(void)suggested;
	*ret = uv_buf_init(c->chunk, sizeof c->chunk);
}

static bool conn_is_local(struct epmd_conn *c)
{
	union address local;
	union address remote;
	uv_os_fd_t fd;

	return uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0 &&
	       net_socket_addresses(fd, &local, &remote) &&
	       (address_is_loopback(&remote) || address_is_same_host(&remote, &local));
}

static void handle_request(struct epmd_conn *c, const struct epmd_request *request)
{
	struct epmd_caller caller = {.conn = c->slot.id, .local = conn_is_local(c)};
	enum epmd_action action = EPMD_ACTION_CLOSE;
	struct epmd_service *s = c->service;
	AUTO_BUF out = buf_with_limit(EPMD_RESPONSE_MAX);
	uv_buf_t bytes;

	net_socket_random(&caller.creation, sizeof caller.creation);
	if (epmd_server_handle_request(&s->table, &caller, request, &out, &action) != ST_OK ||
	    buf_status(&out) != ST_OK)
		action = EPMD_ACTION_CLOSE;
	bytes = uv_buf_init((char *)out.base, (unsigned)out.len);
	/* A response fits in an empty socket buffer, so close the connection on a short write. */
	if (out.len > 0 && uv_try_write((uv_stream_t *)&c->tcp, &bytes, 1) != (int)out.len)
		action = EPMD_ACTION_CLOSE;
	if (action == EPMD_ACTION_KEEP_OPEN)
		conn_limiter_set_priority(s->limiter, &c->slot, CONN_PRIORITY_PROTECTED,
		                          (int64_t)uv_now(s->loop));
	else
		conn_close(c);
	if (action == EPMD_ACTION_QUIT && s->quit_cb != NULL)
		s->quit_cb(s->quit_arg);
}

static void on_conn_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct epmd_conn *c = stream->data;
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
	handle_request(c, &request);
}

static enum status on_accept(void *arg, int fd, const union address *from)
{
	struct epmd_service *s = arg;
	struct epmd_conn *c = xcalloc(1, sizeof *c);

	listener_adopt_socket(s->loop, fd, &c->tcp);
	c->service = s;
	c->tcp.data = c;
	buf_init(&c->in, EPMD_REQUEST_MAX + 2);
	s->handles++;
	conn_limiter_add(s->limiter, &c->slot, address_network(from), (int64_t)uv_now(s->loop));
	if (uv_read_start((uv_stream_t *)&c->tcp, on_conn_alloc, on_conn_read) != 0)
		conn_close(c);
	return ST_OK;
}

static void on_evict(void *arg, struct conn_slot *slot)
{
	(void)arg;
	conn_close(CONTAINER_OF(slot, struct epmd_conn, slot));
}

static enum status add_listener(struct epmd_service *s, const char *address, uint16_t port)
{
	const struct listener_ops ops = {
	    .arg = s, .on_accept = on_accept, .evict = on_evict, .idle_timeout_ms = EPMD_IDLE_MS};
	int fd;
	enum status st = net_socket_listen(address, port, &fd);

	if (st != ST_OK)
		return st;
	st = listener_open(s->loop, fd, s->limiter, &ops, &s->listeners[s->n_listeners]);
	if (st == ST_OK)
		s->handles = ++s->n_listeners;
	else
		close(fd);
	return st;
}

static bool covers_ipv4_loopback(const char *address)
{
	return strcmp(address, "127.0.0.1") == 0 || strcmp(address, "0.0.0.0") == 0 ||
	       strcmp(address, "::") == 0;
}

/* As in Erlang/OTP, loopback is always included, because local nodes register there. */
static enum status add_listeners(struct epmd_service *s, const struct epmd_endpoint *at)
{
	enum status st = ST_OK;
	bool has_loopback = false;

	if (at->n_addresses == 0)
		return add_listener(s, "", at->port);
	for (size_t i = 0; i < at->n_addresses && st == ST_OK; i++) {
		st = add_listener(s, at->addresses[i], at->port);
		has_loopback = has_loopback || covers_ipv4_loopback(at->addresses[i]);
	}
	if (st == ST_OK && !has_loopback)
		st = add_listener(s, "127.0.0.1", at->port);
	if (st == ST_OK)
		(void)add_listener(s, "::1", at->port); /* already bound, or IPv6 is disabled */
	return st;
}

enum status epmd_service_open(struct uv_loop_s *loop, const struct epmd_endpoint *at,
                              bool allow_kill, void (*quit_cb)(void *arg), void *arg,
                              struct epmd_service **ret)
{
	const unsigned max_conns = listener_conn_limit(EPMD_CONNS_MAX, LISTENER_UNAUTH_DIVISOR);
	const struct conn_limits limits = {max_conns, max_conns, max_conns, CONN_EVICTION_GRACE_MS};
	struct epmd_service *s = xcalloc(1, sizeof *s);
	enum status st = conn_limiter_new(&limits, &s->limiter);

	if (st != ST_OK) {
		free(s);
		return st;
	}
	net_socket_ignore_sigpipe();
	epmd_server_init(&s->table, at->port, allow_kill);
	s->loop = loop;
	s->quit_cb = quit_cb;
	s->quit_arg = arg;
	st = add_listeners(s, at);
	if (st == ST_OK)
		*ret = s;
	else
		epmd_service_close(s, NULL, NULL);
	return st;
}

void epmd_service_close(struct epmd_service *s, void (*closed_cb)(void *arg), void *arg)
{
	struct conn_slot *slot;
	size_t at = 0;

	assert(!s->closing);
	s->closing = true;
	s->closed_cb = closed_cb;
	s->closed_arg = arg;
	while ((slot = conn_limiter_next(s->limiter, &at)) != NULL)
		on_evict(s, slot);
	for (size_t i = 0; i < s->n_listeners; i++)
		listener_close(s->listeners[i], on_listener_closed, s);
	maybe_finish_close(s);
}

enum status epmd_service_register(struct epmd_service *s, const struct epmd_node *node)
{
	struct epmd_caller caller = {.conn = IN_PROCESS_CONN_ID, .local = true, .creation = 4};
	struct epmd_request request = {.type = EPMD_ALIVE2, .node = *node};
	enum epmd_action action = EPMD_ACTION_CLOSE;
	AUTO_BUF out = buf_with_limit(EPMD_RESPONSE_MAX);
	enum status st = epmd_server_handle_request(&s->table, &caller, &request, &out, &action);

	if (st != ST_OK)
		return st;
	return action == EPMD_ACTION_KEEP_OPEN ? ST_OK : ST_EXISTS;
}
