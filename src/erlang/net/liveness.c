/* Liveness connections: an idle TCP connection next to each member's link, used only to detect that
 * the peer's process has exited.
 *
 * The kernel closes the sockets of an exited process with a FIN if they have no unread data, and
 * with a reset otherwise. A busy link always has unread data, and a reset proves nothing because it
 * can have other sources. A liveness connection carries no data, so a FIN reliably means that no
 * process holds its remote end. A running process must therefore close liveness connections with a
 * reset.
 *
 * The node that initiated the link opens the liveness connection, to the same port. It sends a
 * single packet with a digest that only the two ends of that link can compute. */
#include <assert.h>
#include <openssl/crypto.h>
#include <string.h>

#include "erlang/net/internal.h"
#include "net/socket.h"

enum { LIFE_TAG = 'l', DIGEST_LEN = 16, LIFE_PACKET = 1 + DIGEST_LEN };

/* Compute the digest that authenticates a liveness connection from the cookie and the link's two
 * handshake challenges, which both sides know. */
static bool digest_of(const struct net_conn *link, uint8_t ret[DIGEST_LEN])
{
	const struct handshake *h = &link->handshake;

	return handshake_digest(h->cookie, h->challenge ^ h->peer_challenge, ret) == ST_OK;
}

static void life_up(struct net_conn *c, const struct net_conn *link)
{
	struct net *n = c->net;

	c->epoch = link->epoch;
	conn_move(c, CONN_LIFE);
	/* Without TCP keep-alive, a firewall could expire the idle connection and drop its FIN. */
	(void)uv_tcp_keepalive(&c->tcp, 1, NET_LIFE_PROBE_S);
	if (n->ops.member_life != NULL)
		n->ops.member_life(n->ops.arg, c->peer->name, c->epoch, address_end(&c->own),
		                   address_end(&c->remote));
}

void life_drop(struct net_peer *p)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &p->net->conns) {
		struct net_conn *c = CONTAINER_OF(pos, struct net_conn, queue);

		if (c->peer == p && (c->life || c->state == CONN_LIFE))
			conn_close(c, "the life line of an older link");
	}
}

void life_open(struct net_conn *link)
{
	struct net_peer *p = link->peer;
	struct net_conn *c;

	if (!p->member || !link->outgoing || conn_new(p->net, true, &c) != ST_OK)
		return;
	c->life = true;
	c->epoch = link->epoch;
	if (conn_connect(c, p, &link->remote) != ST_OK)
		conn_close(c, "no connection");
}

void life_connected(struct net_conn *c)
{
	const struct net_conn *link = c->peer->up;
	uint8_t packet[2 + LIFE_PACKET] = {0, LIFE_PACKET, LIFE_TAG};
	uv_buf_t bytes = uv_buf_init((char *)packet, sizeof packet);

	if (link == NULL || link->epoch != c->epoch || !digest_of(link, packet + 3) ||
	    uv_try_write((uv_stream_t *)&c->tcp, &bytes, 1) != (int)sizeof packet)
		conn_close(c, "no life line");
	else
		life_up(c, link);
}

/* Return the incoming member link that matches the received digest, or NULL if there is none. */
static const struct net_conn *link_of(const struct net *n, const uint8_t *theirs)
{
	uint8_t digest[DIGEST_LEN];
	const struct queue *pos;

	for (pos = n->peers.next; pos != &n->peers; pos = pos->next) {
		const struct net_peer *p =
		    (const struct net_peer *)((const char *)pos - offsetof(struct net_peer, queue));

		if (p->member && p->up != NULL && !p->up->outgoing && digest_of(p->up, digest) &&
		    CRYPTO_memcmp(digest, theirs, sizeof digest) == 0)
			return p->up;
	}
	return NULL;
}

/* Return true if link already has a liveness connection. Only one is allowed, so that an
 * eavesdropper cannot replay the digest. */
static bool has_life(const struct net_conn *link)
{
	const struct net *n = link->net;
	const struct queue *pos;

	for (pos = n->conns.next; pos != &n->conns; pos = pos->next) {
		const struct net_conn *c =
		    (const struct net_conn *)((const char *)pos - offsetof(struct net_conn, queue));

		if (c->state == CONN_LIFE && c->peer == link->peer && c->epoch == link->epoch)
			return true;
	}
	return false;
}

bool life_accept(struct net_conn *c, const uint8_t *packet, size_t len)
{
	const struct net_conn *link;

	if (c->outgoing || c->handshake.state != HANDSHAKE_NAME || len != LIFE_PACKET ||
	    packet[0] != LIFE_TAG)
		return false;
	link = link_of(c->net, packet + 1);
	if (link == NULL || has_life(link)) {
		conn_close(c, "the life line of no link");
		return true;
	}
	c->peer = link->peer;
	life_up(c, link);
	return true;
}

void life_over(struct net_conn *c)
{
	struct net *n = c->net;
	uv_os_fd_t fd;
	const bool dead = uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0 && net_socket_ended(fd);

	conn_close(c, "the life line ended");
	if (dead && n->ops.member_dead != NULL)
		n->ops.member_dead(n->ops.arg, c->peer->name, c->epoch);
}

void life_close(struct net_conn *c, uv_close_cb closed_cb)
{
	int rc;

	if (c->net->closing) {
		uv_close((uv_handle_t *)&c->tcp, closed_cb);
		return;
	}
	rc = uv_tcp_close_reset(&c->tcp, closed_cb);
	assert(rc == 0); /* the socket is open and was never half-closed */
}
