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

#include "erlang/net/internal.h"
#include "lib/net/socket.h"

enum { LIVENESS_TAG = 'l', DIGEST_LEN = 16, LIVENESS_PACKET_LEN = 1 + DIGEST_LEN };

/* Compute the digest that authenticates a liveness connection from the cookie and the link's two
 * handshake challenges, which both sides know. With TLS, derive it from the link's keys instead,
 * so that an eavesdropper learns nothing about the cookie. */
static bool compute_link_digest(const struct net_conn *link, uint8_t ret[DIGEST_LEN])
{
	const struct handshake *h = &link->handshake;

	if (link->secure.stream != NULL)
		return tls_stream_export(link->secure.stream, "EXPERIMENTAL erlmcp liveness", ret,
		                         DIGEST_LEN);
	return handshake_digest(h->cookie, h->challenge ^ h->peer_challenge, ret) == ST_OK;
}

static void liveness_conn_establish(struct net_conn *c, const struct net_conn *link)
{
	struct net *n = c->net;

	c->epoch = link->epoch;
	conn_set_state(c, CONN_LIVENESS);
	/* Without TCP keep-alive, a firewall could expire the idle connection and drop its FIN. */
	(void)uv_tcp_keepalive(&c->tcp, 1, NET_LIVENESS_KEEPALIVE_S);
	if (n->ops.on_liveness_up != NULL)
		n->ops.on_liveness_up(n->ops.arg, c->peer->name, c->epoch,
		                      address_endpoint_id(&c->local),
		                      address_endpoint_id(&c->remote));
}

void liveness_conn_close_all(struct net_peer *p)
{
	QUEUE_EACH (struct net_conn, c, &p->net->conns, queue) {
		if (c->peer == p && (c->is_liveness || c->state == CONN_LIVENESS))
			conn_close(c, "liveness connection belongs to a previous link");
	}
}

void liveness_conn_open(struct net_conn *link)
{
	struct net_peer *p = link->peer;
	struct net_conn *c;

	if (!p->member || !link->outgoing || conn_new(p->net, true, &c) != ST_OK)
		return;
	c->is_liveness = true;
	c->epoch = link->epoch;
	if (conn_connect(c, p, &link->remote) != ST_OK)
		conn_close(c, "cannot open liveness connection");
}

void liveness_conn_on_connect(struct net_conn *c)
{
	const struct net_conn *link = c->peer->link;
	uint8_t packet[2 + LIVENESS_PACKET_LEN] = {0, LIVENESS_PACKET_LEN, LIVENESS_TAG};
	uv_buf_t bytes = uv_buf_init((char *)packet, sizeof packet);

	if (link == NULL || link->epoch != c->epoch || !compute_link_digest(link, packet + 3) ||
	    uv_try_write((uv_stream_t *)&c->tcp, &bytes, 1) != (int)sizeof packet)
		conn_close(c, "liveness connection setup failed");
	else
		liveness_conn_establish(c, link);
}

/* Return the incoming member link that matches the received digest, or NULL if there is none. */
static const struct net_conn *find_link_by_digest(const struct net *n, const uint8_t *received)
{
	uint8_t digest[DIGEST_LEN];
	const struct queue *pos;

	for (pos = n->peers.next; pos != &n->peers; pos = pos->next) {
		const struct net_peer *p =
		    (const struct net_peer *)((const char *)pos - offsetof(struct net_peer, queue));

		if (p->member && p->link != NULL && !p->link->outgoing &&
		    compute_link_digest(p->link, digest) &&
		    CRYPTO_memcmp(digest, received, sizeof digest) == 0)
			return p->link;
	}
	return NULL;
}

/* Return true if link already has a liveness connection. Only one is allowed, so that an
 * eavesdropper cannot replay the digest. */
static bool has_liveness_conn(const struct net_conn *link)
{
	const struct net *n = link->net;
	const struct queue *pos;

	for (pos = n->conns.next; pos != &n->conns; pos = pos->next) {
		const struct net_conn *c =
		    (const struct net_conn *)((const char *)pos - offsetof(struct net_conn, queue));

		if (c->state == CONN_LIVENESS && c->peer == link->peer && c->epoch == link->epoch)
			return true;
	}
	return false;
}

bool liveness_conn_accept(struct net_conn *c, const uint8_t *packet, size_t len)
{
	const struct net_conn *link;

	if (c->outgoing || c->handshake.state != HANDSHAKE_WAIT_NAME ||
	    len != LIVENESS_PACKET_LEN || packet[0] != LIVENESS_TAG)
		return false;
	link = find_link_by_digest(c->net, packet + 1);
	if (link == NULL || has_liveness_conn(link)) {
		conn_close(c, "unknown or duplicate liveness connection");
		return true;
	}
	c->peer = link->peer;
	liveness_conn_establish(c, link);
	return true;
}

void liveness_conn_on_read(struct net_conn *c)
{
	struct net *n = c->net;
	uv_os_fd_t fd;
	const bool dead =
	    uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0 && net_socket_received_fin(fd);

	conn_close(c, "liveness connection closed");
	if (dead && n->ops.on_member_dead != NULL)
		n->ops.on_member_dead(n->ops.arg, c->peer->name, c->epoch);
}

void liveness_conn_close_socket(struct net_conn *c, uv_close_cb closed_cb)
{
	int rc;

	if (c->net->closing) {
		uv_close((uv_handle_t *)&c->tcp, closed_cb);
		return;
	}
	rc = uv_tcp_close_reset(&c->tcp, closed_cb);
	assert(rc == 0); /* the socket is open and was never half-closed */
}
