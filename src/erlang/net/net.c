/* Startup, shutdown, status queries and the shared timer of the Erlang distribution transport. See
 * net.h and internal.h. */
#include "erlang/net/net.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/dist/control.h"
#include "erlang/epmd/register.h"
#include "erlang/net/internal.h"
#include "lib/base/alloc.h"
#include "lib/net/socket.h"

enum { HANDSHAKE_TIME_DIVISOR = 5 }; /* incoming TLS handshakes get a fifth of the loop's time */

int64_t net_now(const struct net *n)
{
	return (int64_t)uv_now(n->loop);
}

void net_trace(struct net *n, const char *fmt, ...)
{
	char text[512];
	va_list args;

	if (n->ops.on_trace == NULL)
		return;
	va_start(args, fmt);
	vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	n->ops.on_trace(n->ops.arg, text);
}

void net_report_rejection(struct net *n, const char *node, const char *address, const char *reason)
{
	uint64_t suppressed;
	char text[256];

	n->n_rejected++;
	if (n->ops.on_rejected == NULL ||
	    !log_throttle_allow(&n->log_throttle, net_now(n), node, address, reason, &suppressed))
		return;
	if (suppressed > 0) {
		snprintf(text, sizeof text, "%s (%llu more rejections were not logged)", reason,
		         (unsigned long long)suppressed);
		reason = text;
	}
	n->ops.on_rejected(n->ops.arg, node, address, reason);
}

uint64_t net_rejection_count(const struct net *n)
{
	return n->n_rejected;
}

static int64_t min_deadline(int64_t x, int64_t y)
{
	return x < y ? x : y;
}

static void net_tick(uv_timer_t *timer)
{
	struct net *n = timer->data;
	int64_t now = net_now(n);
	int64_t next;

	n->timer_at_ms = INT64_MAX;
	next = secure_tick(n);
	if (n->listener != NULL)
		next = min_deadline(next, dist_listener_tick(n->listener, now));
	QUEUE_EACH (struct net_conn, conn, &n->conns, queue)
		next = min_deadline(next, conn_tick(conn, now));
	next = min_deadline(next, net_requests_tick(n, now));
	QUEUE_EACH (struct net_peer, p, &n->peers, queue) {
		next = min_deadline(next, peer_tick(p, now));
		peer_free_if_unused(p);
	}
	net_wake_at(n, next);
}

void net_wake_at(struct net *n, int64_t at_ms)
{
	int64_t now = net_now(n);
	int rc;

	if (n->closing || at_ms >= n->timer_at_ms)
		return;
	n->timer_at_ms = at_ms;
	rc = uv_timer_start(&n->timer, net_tick, at_ms > now ? (uint64_t)(at_ms - now) : 0, 0);
	assert(rc == 0);
}

void net_flush(struct net *n)
{
	struct net_conn *front;

	while ((front = QUEUE_FIRST(struct net_conn, &n->dirty, dirty)) != NULL)
		link_flush(front);
}

static void net_before_poll(uv_prepare_t *prepare)
{
	net_flush(prepare->data);
}

static void net_after_poll(uv_check_t *check)
{
	net_flush(check->data);
}

static void on_epmd_registration(void *arg, bool name_in_use, const char *text)
{
	struct net *n = arg;

	if (name_in_use)
		net_report_rejection(n, n->config.name, "EPMD", text);
	else
		net_trace(n, "%s", text);
}

static enum status validate_config(const struct net_config *config, const char **reason)
{
	if (!dist_name_valid(config->name)) {
		*reason = "the node name is not of the form name@host";
		return ST_INVALID;
	}
	if (config->n_members > NET_MEMBERS_MAX) {
		*reason = "too many members";
		return ST_LIMIT;
	}
	if (config->ticktime_s == 0 || config->peer_idle_timeout_ms == 0) {
		*reason = "net_ticktime and peer_idle_timeout_ms must be greater than 0";
		return ST_INVALID;
	}
	return ST_OK;
}

static void net_init(struct net *n, struct uv_loop_s *loop, const struct net_config *config,
                     const struct net_ops *ops)
{
	n->loop = loop;
	n->config = *config;
	n->ops = *ops;
	snprintf(n->alive_name, sizeof n->alive_name, "%.*s", (int)strcspn(config->name, "@"),
	         config->name);
	net_socket_random(&n->creation, sizeof n->creation);
	net_socket_random(&n->jitter, sizeof n->jitter);
	/* Creations 0 to 3 belong to nodes that predate protocol version 6. */
	n->creation = n->creation < 4 ? 4 : n->creation;
	n->timer_at_ms = INT64_MAX;
	handshake_pacer_init(&n->pacer, HANDSHAKE_TIME_DIVISOR);
	queue_init(&n->peers);
	queue_init(&n->conns);
	queue_init(&n->dirty);
	queue_init(&n->requests);
	queue_init(&n->names);
}

/* Assert the success of a libuv call that cannot fail with valid arguments. */
static void assert_uv_ok(int rc)
{
	assert(rc == 0);
}

static void net_start_handles(struct net *n)
{
	n->timer.data = n;
	n->prepare.data = n;
	n->check.data = n;
	assert_uv_ok(uv_timer_init(n->loop, &n->timer));
	assert_uv_ok(uv_prepare_init(n->loop, &n->prepare));
	assert_uv_ok(uv_check_init(n->loop, &n->check));
	assert_uv_ok(uv_prepare_start(&n->prepare, net_before_poll));
	assert_uv_ok(uv_check_start(&n->check, net_after_poll));
	n->handles += 3;
}

static enum status create_limiter(struct net *n)
{
	const unsigned max_unauth =
	    listener_conn_limit(DIST_UNAUTHENTICATED_MAX, LISTENER_UNAUTH_DIVISOR);
	const struct conn_limits limits = {
	    .max_connections = DIST_UNAUTHENTICATED_MAX + NET_FOREIGN_MAX + NET_MEMBERS_MAX,
	    .max_evictable = max_unauth,
	    .max_per_address = max_unauth < DIST_UNAUTHENTICATED_PER_ADDRESS
	                           ? max_unauth
	                           : DIST_UNAUTHENTICATED_PER_ADDRESS,
	    .grace_ms = CONN_EVICTION_GRACE_MS};

	return conn_limiter_new(&limits, &n->limiter);
}

static void on_listener_moved(void *arg, const char *address)
{
	struct net *n = arg;

	if (n->ops.on_listener_moved != NULL)
		n->ops.on_listener_moved(n->ops.arg, address);
}

static void on_listen_failed(void *arg, const char *address, enum status st)
{
	net_trace(arg, "cannot listen on %s: %s", address, net_socket_listen_error(st));
}

/* Open the distribution port and create its connection limiter. */
static enum status net_start_listening(struct net *n, const char **reason)
{
	const struct dist_listener_ops ops = {.accept = {.arg = n,
	                                                 .on_accept = conn_on_accept,
	                                                 .evict = conn_on_evict,
	                                                 .on_reject = conn_on_reject},
	                                      .on_moved = on_listener_moved,
	                                      .on_failed = on_listen_failed};
	enum status st = create_limiter(n);

	if (st != ST_OK)
		return st;
	st = dist_listener_open(n->loop, &n->config, n->limiter, &ops, &n->listener, reason);
	if (st != ST_OK) {
		conn_limiter_free(n->limiter);
		return st;
	}
	n->port = dist_listener_port(n->listener);
	n->handles++;
	return ST_OK;
}

static void net_start_epmd(struct net *n)
{
	struct epmd_node node = {.port = n->port,
	                         .node_type = EPMD_NODE_HIDDEN,
	                         .highest_version = DIST_VERSION_HIGH,
	                         .lowest_version = DIST_VERSION_LOW};

	memcpy(node.name, n->alive_name, sizeof node.name);
	n->registration =
	    epmd_register_open(n->loop, n->config.epmd_port, &node, on_epmd_registration, n);
	n->handles++;
}

enum status net_open(struct uv_loop_s *loop, const struct net_config *config,
                     const struct net_ops *ops, struct net **ret, const char **reason)
{
	struct net *n;
	enum status st = validate_config(config, reason);

	if (st != ST_OK)
		return st;
	*reason = "out of memory";
	n = xcalloc(1, sizeof *n);
	net_socket_ignore_sigpipe();
	net_init(n, loop, config, ops);
	n->read_buffer = xmalloc(NET_READ_MAX);
	if (config->listen) {
		st = net_start_listening(n, reason);
		if (st != ST_OK)
			goto err_read_buffer;
	}
	net_start_handles(n);
	if (config->listen)
		net_wake_at(n, dist_listener_tick(n->listener, net_now(n)));
	/* Errors from here on are not fatal. */
	for (size_t i = 0; i < config->n_members; i++) {
		if (net_member_add(n, config->members[i]) != ST_OK)
			net_trace(n, "member %s cannot be added", config->members[i]);
	}
	if (config->listen && config->epmd)
		net_start_epmd(n);
	*ret = n;
	return ST_OK;

err_read_buffer:
	free(n->read_buffer);
	free(n);
	return st;
}

void net_maybe_finish_close(struct net *n)
{
	struct net_peer *front;

	if (!n->closing || n->handles > 0 || n->closed)
		return;
	n->closed = true;
	while ((front = QUEUE_FIRST(struct net_peer, &n->peers, queue)) != NULL)
		peer_free(front);
	free(n->read_buffer);
	n->read_buffer = NULL;
	conn_limiter_free(n->limiter);
	if (n->closed_cb != NULL)
		n->closed_cb(n->closed_arg);
}

static void net_handle_closed(uv_handle_t *handle)
{
	struct net *n = handle->data;

	n->handles--;
	net_maybe_finish_close(n);
}

static void net_component_closed(void *arg)
{
	struct net *n = arg;

	n->handles--;
	net_maybe_finish_close(n);
}

void net_close(struct net *n, void (*closed_cb)(void *arg), void *arg)
{
	assert(!n->closing);
	net_flush(n);
	n->closing = true;
	n->closed_cb = closed_cb;
	n->closed_arg = arg;
	net_requests_close(n);
	QUEUE_EACH (struct net_peer, peer, &n->peers, queue)
		peer_attempt_cancel(peer);
	QUEUE_EACH (struct net_conn, conn, &n->conns, queue)
		conn_close(conn, "this node is shutting down");
	if (n->registration != NULL)
		epmd_register_close(n->registration, net_component_closed, n);
	if (n->listener != NULL)
		dist_listener_close(n->listener, net_component_closed, n);
	n->listener = NULL;
	uv_close((uv_handle_t *)&n->timer, net_handle_closed);
	uv_close((uv_handle_t *)&n->prepare, net_handle_closed);
	uv_close((uv_handle_t *)&n->check, net_handle_closed);
}

void net_free(struct net *n)
{
	assert(n == NULL || n->closed);
	free(n);
}

uint16_t net_port(const struct net *n)
{
	return n->port;
}

const char *net_listen_address(const struct net *n)
{
	return n->listener == NULL ? "" : dist_listener_address(n->listener);
}

void net_each_member_address(struct net *n, void (*visit)(void *arg, const union address *address),
                             void *arg)
{
	QUEUE_EACH (const struct net_peer, peer, &n->peers, queue) {
		for (unsigned i = 0; peer->member && i < peer->addresses.n; i++)
			visit(arg, &peer->addresses.addrs[i]);
		if (peer->member && peer->link != NULL)
			visit(arg, &peer->link->remote);
	}
}

static const enum link_class link_priorities[NET_PRIORITY_COUNT] = {
    [NET_URGENT] = LINK_URGENT, [NET_NORMAL] = LINK_NORMAL, [NET_BULK] = LINK_BULK};

size_t net_queued_bytes(struct net *n, const char *node, enum net_priority priority)
{
	const struct net_peer *p = peer_find(n, node);

	return p == NULL || p->link == NULL ? 0 : p->link->out.queued[link_priorities[priority]];
}

enum status net_send(struct net *n, const char *node, enum net_priority priority,
                     const uint8_t *bytes, size_t len)
{
	const struct net_peer *p = peer_find(n, node);
	uint8_t header[DIST_BINARY_HEADER_SIZE];
	struct link_parts parts;
	enum status st;

	if (p == NULL || !p->member || p->link == NULL || p->link->state != CONN_UP)
		return ST_CLOSED;
	if (len > LINK_MESSAGE_MAX)
		return ST_LIMIT;
	dist_encode_binary_header(header, len);
	parts.control =
	    (struct link_chunk){p->link->member_header.base, p->link->member_header.len};
	parts.payload = (struct link_chunk){header, sizeof header};
	parts.tail = (struct link_chunk){bytes, len};
	st = link_out_enqueue(&p->link->out, link_priorities[priority], &parts);
	if (st == ST_OK)
		link_schedule_flush(p->link);
	return st;
}

enum status net_member_add(struct net *n, const char *node)
{
	struct net_peer *p;
	enum status st;

	if (!dist_name_valid(node) || strcmp(node, n->config.name) == 0)
		return ST_INVALID;
	st = peer_find_or_create(n, node, &p);
	if (st != ST_OK || p->member)
		return st;
	p->member = true;
	dial_backoff_reset(&p->backoff, net_now(n));
	net_wake_at(n, net_now(n));
	/* Close any link the node had as a non-member, so that it is reestablished as a member
	 * link. */
	if (p->link != NULL)
		conn_close(p->link, "became a member");
	return ST_OK;
}

void net_member_remove(struct net *n, const char *node)
{
	struct net_peer *p = peer_find(n, node);

	if (p == NULL || !p->member)
		return;
	peer_attempt_cancel(p);
	if (p->link != NULL)
		conn_close(p->link, "no longer a member");
	liveness_conn_close_all(p);
	p->member = false;
	net_wake_at(n, net_now(n));
}

bool net_has_input(struct net *n)
{
	QUEUE_EACH (const struct net_conn, conn, &n->conns, queue) {
		if (conn->state != CONN_CLOSED && conn->bytes_in > 0)
			return true;
	}
	return false;
}

size_t net_list_foreign_nodes(const struct net *n, char ret[][NET_NAME_MAX], size_t cap)
{
	const struct queue *pos;
	size_t count = 0;

	for (pos = n->peers.next; pos != &n->peers && count < cap; pos = pos->next) {
		const struct net_peer *p =
		    (const struct net_peer *)((const char *)pos - offsetof(struct net_peer, queue));

		if (!p->member && p->link != NULL)
			memcpy(ret[count++], p->name, NET_NAME_MAX);
	}
	return count;
}

void net_each_link_error(struct net *n,
                         void (*visit)(void *arg, const char *node, const char *error), void *arg)
{
	QUEUE_EACH (const struct net_peer, peer, &n->peers, queue) {
		if (!peer->member)
			continue;
		if (peer->link == NULL && peer->error[0] != '\0')
			visit(arg, peer->name, peer->error);
		else if (peer->link != NULL && peer->link->stalled)
			visit(arg, peer->name, NET_REASON_STALLED);
	}
}

const struct net_duplicate *net_find_duplicate(struct net *n)
{
	QUEUE_EACH (const struct net_peer, peer, &n->peers, queue) {
		if (net_now(n) < peer->duplicate_until_ms)
			return &peer->duplicate;
	}
	return NULL;
}

static void get_link_status(const struct net_peer *p, struct net_link_status *ret)
{
	memset(ret, 0, sizeof *ret);
	memcpy(ret->node, p->name, sizeof ret->node);
	ret->member = p->member;
	ret->reconnects = p->n_connects > 0 ? p->n_connects - 1 : 0;
	ret->bytes_in = p->prior_bytes_in;
	ret->bytes_out = p->prior_bytes_out;
	if (p->link == NULL)
		return;
	ret->up = true;
	ret->epoch = p->link->epoch;
	ret->bytes_in += p->link->bytes_in;
	ret->bytes_out += p->link->bytes_out;
	ret->queued_bytes = link_out_queued_bytes(&p->link->out);
	memcpy(ret->address, p->link->address, sizeof ret->address);
}

size_t net_list_links(const struct net *n, struct net_link_status *ret, size_t cap)
{
	const struct queue *pos;
	size_t count = 0;

	for (pos = n->peers.next; pos != &n->peers && count < cap; pos = pos->next) {
		const struct net_peer *p =
		    (const struct net_peer *)((const char *)pos - offsetof(struct net_peer, queue));

		if (p->member || p->link != NULL)
			get_link_status(p, &ret[count++]);
	}
	return count;
}
