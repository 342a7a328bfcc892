/* Life cycle of a TCP connection between two Erlang nodes; see internal.h.
 *
 *     connecting ──► handshake ──────────► up ──► closed
 *                        ├──► name conflict ┘
 *                        └──► liveness ──► closed
 *
 * The protocol itself is handled in handshake.c and link.c. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/net/internal.h"
#include "net/socket.h"

#define BIT(n) (1U << (n))

static const unsigned conn_next[CONN_STATES] = {
    [CONN_CONNECTING] = BIT(CONN_HANDSHAKE) | BIT(CONN_CLOSED),
    [CONN_HANDSHAKE] = BIT(CONN_RIVAL) | BIT(CONN_UP) | BIT(CONN_LIFE) | BIT(CONN_CLOSED),
    [CONN_RIVAL] = BIT(CONN_UP) | BIT(CONN_CLOSED),
    [CONN_UP] = BIT(CONN_CLOSED),
    [CONN_LIFE] = BIT(CONN_CLOSED),
    [CONN_CLOSED] = 0,
};

void conn_move(struct net_conn *c, enum conn_state next)
{
	assert(conn_next[c->state] & BIT(next));
	c->state = next;
	if (next == CONN_CLOSED)
		places_leave(c->net->places, &c->place);
	else if (!c->outgoing)
		places_move(c->net->places, &c->place, PLACE_KEPT, net_now(c->net));
}

enum status conn_new(struct net *n, bool outgoing, struct net_conn **ret)
{
	struct net_conn *c = calloc(1, sizeof *c);

	if (c == NULL)
		return ST_NOMEM;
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
	c->heard_ms = c->since_ms;
	c->said_ms = c->since_ms;
	queue_init(&c->dirty);
	buf_init(&c->packets, 4 * HANDSHAKE_PACKET_MAX + NET_READ_MAX);
	queue_push(&n->conns, &c->queue);
	n->handles++;
	*ret = c;
	return ST_OK;
}

static void conn_closed(uv_handle_t *handle)
{
	struct net_conn *c = handle->data;
	struct net *n = c->net;

	queue_remove(&c->queue);
	queue_remove(&c->dirty);
	link_close(c);
	buf_close(&c->packets);
	free(c);
	n->handles--;
	net_maybe_closed(n);
}

/* Handle the loss of an established link: fail its requests, schedule a reconnect and notify the
 * application. */
static void conn_down(struct net_conn *c, const char *why)
{
	struct net_peer *p = c->peer;
	struct net *n = c->net;

	p->up = NULL;
	p->past_in += c->bytes_in;
	p->past_out += c->bytes_out;
	net_trace(n, "link to %s (epoch %llu) is down: %s", p->name, (unsigned long long)c->epoch,
	          why);
	net_requests_down(p, c, why);
	/* Reset the backoff only if the link stayed up for a while. Otherwise, a peer that always
	 * closes the link immediately would cause a tight reconnect loop. */
	if (net_now(n) - c->since_ms >= NET_GLARE_MS)
		dial_alive(&p->dial, net_now(n));
	else
		dial_failed(&p->dial, net_now(n), prng_next(&n->jitter));
	net_wake_at(n, p->dial.next_ms);
	if (p->member && n->ops.member_down != NULL)
		n->ops.member_down(n->ops.arg, p->name, c->epoch, why);
	else if (!p->member && n->ops.foreign != NULL)
		n->ops.foreign(n->ops.arg, p->name, false, why);
}

void conn_close(struct net_conn *c, const char *why)
{
	const enum conn_state was = c->state;
	struct net_peer *p = c->peer;

	if (c->state == CONN_CLOSED)
		return;
	conn_move(c, CONN_CLOSED);
	if (was == CONN_LIFE)
		life_close(c, conn_closed);
	else
		uv_close((uv_handle_t *)&c->tcp, conn_closed);
	if (p == NULL)
		return;
	if (p->up == c)
		conn_down(c, why);
	else if (p->conn == c && was == CONN_CONNECTING)
		peer_attempt_missed(p, why);
	else if (p->conn == c)
		peer_attempt_failed(p, why);
	net_wake_at(c->net, net_now(c->net)); /* let the timer free an unused non-member peer */
}

static void conn_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct net_conn *c = handle->data;

	(void)suggested;
	/* All connections can share one buffer, because libuv invokes the read callback before it
	 * requests another. */
	*ret = uv_buf_init(c->net->read_buffer, NET_READ_MAX);
}

static const char *broken(const struct net_conn *c, ssize_t n)
{
	if (c->state == CONN_UP)
		return n == UV_EOF ? "closed by the other side" : uv_strerror((int)n);
	if (c->handshake.state == HANDSHAKE_ACK)
		return "it hung up on us: the cookies differ, or it knows a live node of our name";
	return n == UV_EOF ? "closed by the other side during the handshake" : uv_strerror((int)n);
}

static void conn_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct net_conn *c = stream->data;
	const char *why;

	if (c->state == CONN_CLOSED || n == 0)
		return;
	if (c->state == CONN_LIFE) {
		life_over(c);
		return;
	}
	if (n < 0) {
		why = broken(c, n);
		if (c->handshake.state == HANDSHAKE_ACK)
			net_refused(c->net, c->handshake.peer, c->address, why);
		conn_close(c, why);
		return;
	}
	c->heard_ms = net_now(c->net);
	c->suspect = false;
	c->bytes_in += (uint64_t)n;
	if (c->state == CONN_UP)
		link_read(c, (const uint8_t *)chunk->base, (size_t)n);
	else
		hello_read(c, (const uint8_t *)chunk->base, (size_t)n);
}

static enum status conn_tune(struct net_conn *c)
{
	uv_os_fd_t fd;

	if (uv_fileno((uv_handle_t *)&c->tcp, &fd) != 0 ||
	    !net_socket_ends(fd, &c->own, &c->remote))
		return ST_IO;
	address_text(&c->remote, c->address);
	net_socket_tune(fd, NET_USER_TIMEOUT_MS);
	return uv_read_start((uv_stream_t *)&c->tcp, conn_alloc, conn_read) == 0 ? ST_OK : ST_IO;
}

static void conn_connected(uv_connect_t *req, int status)
{
	struct net_conn *c = req->data;

	if (c->state == CONN_CLOSED)
		return;
	if (status != 0) {
		conn_close(c, uv_strerror(status));
		return;
	}
	if (conn_tune(c) != ST_OK) {
		conn_close(c, "the connection broke at once");
		return;
	}
	conn_move(c, CONN_HANDSHAKE);
	if (c->life) {
		life_connected(c);
	} else {
		peer_attempt_reached(c->peer, net_now(c->net) - c->since_ms);
		hello_connected(c);
	}
}

enum status conn_connect(struct net_conn *c, struct net_peer *peer, const union address *address)
{
	assert(c->state == CONN_CONNECTING);
	c->peer = peer;
	c->deadline_ms = net_now(c->net) + peer_patience(peer);
	net_wake_at(c->net, c->deadline_ms);
	return uv_tcp_connect(&c->connect, &c->tcp, &address->any, conn_connected) == 0 ? ST_OK
	                                                                                : ST_IO;
}

enum status conn_came(void *arg, int fd, const union address *from)
{
	struct net *n = arg;
	struct handshake_start start = {
	    .self = n->config.name, .cookie = n->config.cookie, .creation = n->creation};
	struct net_conn *c;
	enum status st = conn_new(n, false, &c);
	int rc;

	if (st != ST_OK)
		return st;
	rc = uv_tcp_open(&c->tcp, fd);
	assert(rc == 0); /* cannot fail for a newly accepted socket */
	places_enter(n->places, &c->place, address_network(from), net_now(n));
	if (conn_tune(c) != ST_OK) {
		conn_close(c, "the connection broke at once");
		return ST_OK;
	}
	net_socket_random(&start.challenge, sizeof start.challenge);
	handshake_accept(&c->handshake, &start);
	c->deadline_ms = net_now(n) + DIAL_HANDSHAKE_MS;
	net_wake_at(n, c->deadline_ms);
	return ST_OK;
}

void conn_leave(void *arg, struct place *place)
{
	(void)arg;
	conn_close(CONTAINER_OF(place, struct net_conn, place), "its place went to another one");
}

void conn_refused(void *arg, const union address *from)
{
	char address[ADDRESS_TEXT_MAX];

	address_text(from, address);
	net_refused(arg, "", address, "too many connections that do not say who they are");
}

static void conn_late(struct net_conn *c)
{
	if (c->state == CONN_CONNECTING) {
		conn_close(c, "no connection in time");
		return;
	}
	if (!c->outgoing)
		net_refused(c->net, c->handshake.peer, c->address,
		            "it did not finish its handshake in time");
	conn_close(c, "no handshake in time");
}

int64_t conn_tick(struct net_conn *c, int64_t now_ms)
{
	switch (c->state) {
	case CONN_CONNECTING:
	case CONN_HANDSHAKE:
		if (now_ms < c->deadline_ms)
			return c->deadline_ms;
		conn_late(c);
		return INT64_MAX;
	case CONN_RIVAL:
		return hello_rival_tick(c, now_ms);
	case CONN_UP:
		return link_tick(c, now_ms);
	case CONN_LIFE:
	case CONN_CLOSED:
	case CONN_STATES:
		break;
	}
	return INT64_MAX;
}
