/* Life cycle of a TCP connection between two Erlang nodes; see internal.h.
 *
 *     connecting ──► handshake ──────────► up ──► closed
 *                        ├──► name conflict ┘
 *                        └──► liveness ──► closed
 *
 * The protocol itself is handled in handshake.c and link.c. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "erlang/net/internal.h"
#include "lib/base/alloc.h"
#include "lib/net/outgoing.h"
#include "lib/net/socket.h"

#define BIT(n) (1U << (n))

static const unsigned conn_transitions[CONN_STATE_COUNT] = {
    [CONN_CONNECTING] = BIT(CONN_HANDSHAKE) | BIT(CONN_CLOSED),
    [CONN_HANDSHAKE] =
        BIT(CONN_NAME_CONFLICT) | BIT(CONN_UP) | BIT(CONN_LIVENESS) | BIT(CONN_CLOSED),
    [CONN_NAME_CONFLICT] = BIT(CONN_UP) | BIT(CONN_CLOSED),
    [CONN_UP] = BIT(CONN_CLOSED),
    [CONN_LIVENESS] = BIT(CONN_CLOSED),
    [CONN_CLOSED] = 0,
};

void conn_set_state(struct net_conn *c, enum conn_state next)
{
	assert(conn_transitions[c->state] & BIT(next));
	c->state = next;
	if (next == CONN_CLOSED)
		conn_limiter_remove(c->net->limiter, &c->slot);
	else if (!c->outgoing)
		conn_limiter_set_priority(c->net->limiter, &c->slot, CONN_PRIORITY_PROTECTED,
		                          net_now(c->net));
}

enum status conn_new(struct net *n, bool outgoing, struct net_conn **ret)
{
	struct net_conn *c = xcalloc(1, sizeof *c);

	if (uv_tcp_init(n->loop, &c->tcp) != 0) {
		free(c);
		return ST_IO;
	}
	c->net = n;
	c->outgoing = outgoing;
	c->state = outgoing ? CONN_CONNECTING : CONN_HANDSHAKE;
	c->tcp.data = c;
	c->connect.data = c;
	c->write.data = c;
	c->since_ms = net_now(n);
	c->last_read_ms = c->since_ms;
	c->last_write_ms = c->since_ms;
	queue_init(&c->dirty);
	queue_init(&c->secure.link);
	buf_init(&c->packets, 4 * HANDSHAKE_PACKET_MAX + NET_READ_MAX);
	queue_push(&n->conns, &c->queue);
	n->handles++;
	*ret = c;
	return ST_OK;
}

static void conn_on_close(uv_handle_t *handle)
{
	struct net_conn *c = handle->data;
	struct net *n = c->net;

	queue_remove(&c->queue);
	queue_remove(&c->dirty);
	link_close(c);
	secure_close(c);
	buf_close(&c->packets);
	free(c);
	n->handles--;
	net_maybe_finish_close(n);
}

/* Handle the loss of an established link: fail its requests, schedule a reconnect and notify the
 * application. */
static void handle_link_down(struct net_conn *c, const char *reason)
{
	struct net_peer *p = c->peer;
	struct net *n = c->net;

	p->link = NULL;
	(void)snprintf(p->error, sizeof p->error, "%s", reason);
	p->prior_bytes_in += c->bytes_in;
	p->prior_bytes_out += c->bytes_out;
	net_trace(n, "link to %s (epoch %llu) is down: %s", p->name, (unsigned long long)c->epoch,
	          reason);
	net_requests_fail(p, c, reason);
	/* Reset the backoff only if the link stayed up for a while. Otherwise, a peer that always
	 * closes the link immediately would cause a tight reconnect loop. */
	if (net_now(n) - c->since_ms >= NET_SIMULTANEOUS_CONNECT_MS)
		dial_backoff_reset(&p->backoff, net_now(n));
	else
		dial_backoff_on_failure(&p->backoff, net_now(n), prng_next(&n->jitter));
	net_wake_at(n, p->backoff.next_attempt_ms);
	if (p->member && n->ops.on_member_down != NULL)
		n->ops.on_member_down(n->ops.arg, p->name, c->epoch, reason);
	else if (!p->member && n->ops.on_foreign_node != NULL)
		n->ops.on_foreign_node(n->ops.arg, p->name, false, reason);
}

/* The initiator proves its cookie first, so it cannot know which one the peer has. Erlang/OTP
 * rejects a cookie by closing the connection. */
bool conn_can_try_previous_cookie(const struct net_conn *c)
{
	const struct net_config *config = &c->net->config;
	const struct handshake *h = &c->handshake;

	return c->outgoing && config->previous_cookie[0] != '\0' && h->cookie == config->cookie &&
	       (h->state == HANDSHAKE_WAIT_ACK || h->refusal == REFUSAL_WRONG_COOKIE);
}

void conn_close(struct net_conn *c, const char *reason)
{
	const enum conn_state old_state = c->state;
	struct net_peer *p = c->peer;

	if (c->state == CONN_CLOSED)
		return;
	conn_set_state(c, CONN_CLOSED);
	queue_remove(&c->secure.link);
	if (old_state == CONN_LIVENESS)
		liveness_conn_close_socket(c, conn_on_close);
	else
		uv_close((uv_handle_t *)&c->tcp, conn_on_close);
	if (p == NULL)
		return;
	if (p->link == c)
		handle_link_down(c, reason);
	else if (p->conn == c && old_state == CONN_CONNECTING)
		peer_try_next_address(p, NET_OBSTACLE_OTHER, reason);
	else if (p->conn == c && conn_can_try_previous_cookie(c))
		peer_try_previous_cookie(p);
	else if (p->conn == c)
		peer_attempt_failed(p, c->stalled ? NET_OBSTACLE_STALLED : NET_OBSTACLE_OTHER,
		                    reason);
	net_wake_at(c->net, net_now(c->net)); /* let the timer free an unused non-member peer */
}

static void conn_on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct net_conn *c = handle->data;

	(void)suggested;
	/* All connections can share one buffer, because libuv invokes the read callback before it
	 * requests another. */
	*ret = uv_buf_init(c->net->read_buffer, NET_READ_MAX);
}

static bool awaits_certificate(const struct net_conn *c)
{
	return c->outgoing && c->net->config.tls != NULL && secure_is_handshaking(c);
}

static const char *read_error_text(const struct net_conn *c, int n)
{
	if (c->state == CONN_UP)
		return n == UV_EOF ? "connection closed by peer" : uv_strerror(n);
	if (awaits_certificate(c))
		return "TLS handshake failed: connection closed by peer. Check that it uses TLS "
		       "too";
	if (c->handshake.state == HANDSHAKE_WAIT_ACK)
		return "connection closed by peer: the cookies differ, or this node's name is in "
		       "use";
	return n == UV_EOF ? "connection closed by peer during the handshake" : uv_strerror(n);
}

void conn_on_read_error(struct net_conn *c, int error)
{
	const char *reason = read_error_text(c, error);

	if (c->handshake.state == HANDSHAKE_WAIT_ACK && !conn_can_try_previous_cookie(c))
		net_report_rejection(c->net, c->handshake.peer, c->address, reason);
	else if (awaits_certificate(c))
		secure_report_failure(c, reason);
	conn_close(c, reason);
}

void conn_deliver(struct net_conn *c, const uint8_t *bytes, size_t len)
{
	c->bytes_in += len;
	if (c->state == CONN_UP)
		link_read(c, bytes, len);
	else
		conn_handshake_read(c, bytes, len);
}

static void conn_on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct net_conn *c = stream->data;
	const uint8_t *bytes = (const uint8_t *)chunk->base;

	if (c->state == CONN_CLOSED || n == 0)
		return;
	if (c->state == CONN_LIVENESS) {
		liveness_conn_on_read(c);
		return;
	}
	if (n < 0) {
		conn_on_read_error(c, (int)n);
		return;
	}
	c->last_read_ms = net_now(c->net);
	c->idle_expired = false;
	c->stalled = false;
	secure_read(c, bytes, (size_t)n);
}

enum status conn_resume_reading(struct net_conn *c)
{
	return uv_read_start((uv_stream_t *)&c->tcp, conn_on_alloc, conn_on_read) == 0 ? ST_OK
	                                                                               : ST_IO;
}

static enum status conn_start_reading(struct net_conn *c)
{
	uv_os_fd_t fd;

	if (uv_fileno((uv_handle_t *)&c->tcp, &fd) != 0 ||
	    !net_socket_addresses(fd, &c->local, &c->remote))
		return ST_IO;
	address_text(&c->remote, c->address);
	net_socket_tune(fd, NET_USER_TIMEOUT_MS);
	return conn_resume_reading(c);
}

static void conn_on_connect(uv_connect_t *req, int status)
{
	struct net_conn *c = req->data;

	if (c->state == CONN_CLOSED)
		return;
	if (status != 0) {
		conn_close(c, uv_strerror(status));
		return;
	}
	if (conn_start_reading(c) != ST_OK) {
		conn_close(c, "connection lost during socket setup");
		return;
	}
	conn_set_state(c, CONN_HANDSHAKE);
	if (c->is_liveness) {
		liveness_conn_on_connect(c);
		return;
	}
	peer_attempt_connected(c->peer, net_now(c->net) - c->since_ms);
	if (c->net->config.tls != NULL)
		secure_connect(c);
	else
		conn_handshake_start(c);
}

enum status conn_connect(struct net_conn *c, struct net_peer *peer, const union address *address)
{
	assert(c->state == CONN_CONNECTING);
	c->peer = peer;
	c->deadline_ms = net_now(c->net) + peer_connect_timeout_ms(peer);
	net_wake_at(c->net, c->deadline_ms);
	return outgoing_connect(&c->connect, &c->tcp, address, conn_on_connect) ? ST_OK : ST_IO;
}

enum status conn_on_accept(void *arg, int fd, const union address *from)
{
	struct net *n = arg;
	struct net_conn *c;
	enum status st = conn_new(n, false, &c);
	int rc;

	if (st != ST_OK)
		return st;
	rc = uv_tcp_open(&c->tcp, fd);
	assert(rc == 0); /* cannot fail for a newly accepted socket */
	conn_limiter_add(n->limiter, &c->slot, address_network(from), net_now(n));
	if (conn_start_reading(c) != ST_OK) {
		conn_close(c, "connection lost during socket setup");
		return ST_OK;
	}
	conn_handshake_start(c);
	return ST_OK;
}

void conn_on_evict(void *arg, struct conn_slot *slot)
{
	(void)arg;
	conn_close(CONTAINER_OF(slot, struct net_conn, slot), "evicted: connection limit reached");
}

void conn_on_reject(void *arg, const union address *from)
{
	char address[ADDRESS_TEXT_MAX];

	address_text(from, address);
	net_report_rejection(arg, "", address, "too many unauthenticated connections");
}

bool conn_is_acknowledged(const struct net_conn *c)
{
	struct link_tcp_stats path;
	uv_os_fd_t fd;

	if (uv_fileno((const uv_handle_t *)&c->tcp, &fd) != 0)
		return false;
	net_socket_path_stats(fd, &path);
	/* In a handshake, the peer may have responded with a certificate that exceeds the path MTU.
	 */
	if (c->state != CONN_UP && path.has_seen_gap)
		return false;
	return path.acknowledging;
}

static void conn_on_timeout(struct net_conn *c)
{
	if (c->state == CONN_CONNECTING) {
		conn_close(c, "connection timed out");
		return;
	}
	if (c->outgoing && c->peer->member && conn_is_acknowledged(c)) {
		c->stalled = true;
		conn_close(c, NET_REASON_STALLED);
		(void)peer_report_stall(c->peer);
		return;
	}
	if (!c->outgoing)
		net_report_rejection(c->net, c->handshake.peer, c->address, "handshake timed out");
	conn_close(c, "handshake timed out");
}

int64_t conn_tick(struct net_conn *c, int64_t now_ms)
{
	switch (c->state) {
	case CONN_CONNECTING:
	case CONN_HANDSHAKE:
		if (now_ms < c->deadline_ms)
			return c->deadline_ms;
		conn_on_timeout(c);
		return INT64_MAX;
	case CONN_NAME_CONFLICT:
		return conn_name_conflict_tick(c, now_ms);
	case CONN_UP:
		return link_tick(c, now_ms);
	case CONN_LIVENESS:
	case CONN_CLOSED:
	case CONN_STATE_COUNT:
		break;
	}
	return INT64_MAX;
}
