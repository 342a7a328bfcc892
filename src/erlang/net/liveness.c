/* Life lines: a silent connection beside each member's link, whose only purpose is its end.
 *
 * A kernel ends the connections of a dead process, in good order where that has read everything.
 * On a busy link something is always unread, and its end is a reset, as it may come from anybody.
 * On a life line nobody says a word, so its end tells the truth: a FIN comes when no process
 * there holds it any more. Therefore a living process ends life lines with a reset.
 *
 * Who made the link makes its life line, to the same port, with a digest that only the two ends of
 * this very link can know as its first and last word. */
#include <assert.h>
#include <openssl/crypto.h>
#include <string.h>

#include "erlang/net/internal.h"
#include "net/socket.h"

enum { LIFE_TAG = 'l', DIGEST_LEN = 16, LIFE_PACKET = 1 + DIGEST_LEN };

/* Both sides know both challenges of the link, and the cookie. */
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
	/* A firewall that forgets silent connections would swallow the end of this one. */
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

/* The member's link that this digest belongs to; NULL: none. */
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

/* A link gets one; who repeats its first packet has only listened. */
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
	assert(rc == 0); /* it is open, and was never shut down in one direction */
}
