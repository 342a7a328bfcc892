/* Drives the handshake of a connection and resolves duplicate connections to the same node
 * (erl_dist_protocol, "Distribution Handshake").
 *
 * If two nodes connect to each other simultaneously, the attempt of the node with the greater name
 * wins. A node that connects while we have a link to it evidently has no link on its side. If its
 * creation is unchanged, it is the same process, and the old link is replaced immediately.
 * Otherwise, it has either restarted or is a second node with the same name. To distinguish the two
 * cases, we wait briefly for traffic on the old link. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "erlang/net/internal.h"
#include "lib/base/cursor.h"
#include "lib/net/socket.h"

/* The largest handshake write consists of two packets: a status and a challenge. */
enum { HANDSHAKE_WRITE_MAX = 2 * HANDSHAKE_PACKET_MAX };

enum {
	/* The last messages of a process can arrive after its successor has connected. Two
	 * processes are running only if the same link keeps winning for this long. */
	DUPLICATE_CONFIRM_MS = 3000,
	DUPLICATE_REPORT_MS = 10000, /* a duplicate tries again much sooner */
};

/* Return how long to wait for traffic on a member's existing link before a new connection with the
 * same node name replaces it. */
static int64_t name_conflict_wait_ms(const struct net *n)
{
	return (int64_t)n->config.peer_idle_timeout_ms / 2 + 20;
}

/* Encrypt and send the packets in out, widening each length to the 4 bytes of inet_tls_dist. */
static bool write_secure_packets(struct net_conn *c, const struct buf *out)
{
	struct cursor at = cursor_of(out->base, out->len);
	const uint8_t *packet;
	AUTO_BUF wide = buf_with_limit(TLS_RECORD_MAX);
	uint16_t len;
	bool ok;

	while (cursor_u16(&at, &len) == ST_OK && cursor_bytes(&at, len, &packet) == ST_OK) {
		buf_u32(&wide, len);
		buf_bytes(&wide, packet, len);
	}
	ok =
	    buf_status(&wide) == ST_OK && tls_stream_encrypt(c->secure.stream, wide.base, wide.len);
	return ok && secure_flush(c);
}

/* Write out to the socket and release it. Handshake packets are small and the send buffer is empty,
 * so a short write is treated as a failure and returns false. */
static bool write_packets(struct net_conn *c, struct buf *out)
{
	uv_buf_t bytes = uv_buf_init((char *)out->base, (unsigned)out->len);
	bool ok = buf_status(out) == ST_OK;

	if (ok && out->len > 0) {
		ok = c->secure.stream != NULL
		         ? write_secure_packets(c, out)
		         : uv_try_write((uv_stream_t *)&c->tcp, &bytes, 1) == (int)out->len;
		c->bytes_out += out->len;
	}
	buf_close(out);
	return ok;
}

void conn_arm_handshake_timeout(struct net_conn *c)
{
	struct net *n = c->net;

	/* Allow for two round trips and the peer's duplicate name check. The timeout is short so
	 * that a partition during the handshake does not delay the next attempt for long. */
	c->deadline_ms = net_now(n) + NET_FOREIGN_HANDSHAKE_MS;
	if (c->peer->member)
		c->deadline_ms = net_now(n) + name_conflict_wait_ms(n) +
		                 4 * dial_timeout_ms(c->peer->connect_ms, 0);
	net_wake_at(n, c->deadline_ms);
}

void conn_handshake_start(struct net_conn *c)
{
	struct net *n = c->net;
	struct handshake_params start = {.self = n->config.name, .creation = n->creation};
	struct buf out = buf_with_limit(HANDSHAKE_WRITE_MAX);

	net_socket_random(&start.challenge, sizeof start.challenge);
	if (!c->outgoing) {
		start.cookie = n->config.cookie;
		start.previous_cookie = n->config.previous_cookie;
		handshake_accept(&c->handshake, &start);
		c->deadline_ms = net_now(n) + DIAL_HANDSHAKE_TIMEOUT_MS;
		net_wake_at(n, c->deadline_ms);
		return;
	}
	start.cookie = c->peer->uses_previous_cookie ? n->config.previous_cookie : n->config.cookie;
	start.peer = c->peer->name;
	start.offers_tls = secure_is_exposed(c);
	handshake_connect(&c->handshake, &start, &out);
	conn_arm_handshake_timeout(c);
	if (!write_packets(c, &out))
		conn_close(c, "connection lost during the handshake");
}

/* Whether a client that is named after an IP address has connected to the address in this node's
 * name. It then expects that name, as in a cluster on 127.0.0.1, 127.0.0.2 and 127.0.0.3. */
static bool is_addressed_by_name(const struct net_conn *c, const char *client_host)
{
	char local[ADDRESS_TEXT_MAX];

	address_text(&c->local, local);
	return strcmp(client_host, "localhost") != 0 &&
	       strcmp(local, dist_name_host(c->net->config.name)) == 0;
}

/* Choose the node name to present to a connecting peer. EPMD only knows the part before the @, so a
 * client named x@127.0.0.1 that connects over loopback expects that host in our name, regardless of
 * the configured one. Members always get the real name, even if the whole cluster runs on loopback
 * addresses. */
static void choose_local_name(const struct net_conn *c, char ret[NET_NAME_MAX])
{
	const char *host = dist_name_host(c->handshake.peer);
	const struct net_peer *peer = peer_find(c->net, c->handshake.peer);
	union address address;
	bool alias = address_is_loopback(&c->remote) && (peer == NULL || !peer->member) &&
	             !is_addressed_by_name(c, host) &&
	             (strcmp(host, "localhost") == 0 ||
	              (address_parse(host, 0, &address) && address_is_loopback(&address)));

	snprintf(ret, NET_NAME_MAX, "%s", c->net->config.name);
	if (alias && strlen(c->net->alive_name) + 1 + strlen(host) < NET_NAME_MAX) {
		size_t len = strlen(c->net->alive_name);

		memcpy(ret, c->net->alive_name, len);
		ret[len] = '@';
		snprintf(ret + len + 1, NET_NAME_MAX - len - 1, "%s", host);
	}
}

/* Decide whether the incoming connection c may proceed, given any outgoing attempt to the same
 * peer. */
static enum handshake_decision resolve_simultaneous(struct net_conn *c, struct net_peer *p,
                                                    const char *self)
{
	const struct net_conn *outgoing = p->conn;

	if (p->stage != ATTEMPT_CONN || outgoing->state == CONN_CONNECTING)
		return HANDSHAKE_OK; /* our attempt has not reached the peer yet */
	if (strcmp(self, p->name) < 0)
		return HANDSHAKE_OK_SIMULTANEOUS;
	/* With TLS, our handshake takes up to four round trips. */
	if (net_now(c->net) - outgoing->since_ms > NET_OUTBOUND_PRIORITY_MS + 4 * p->connect_ms)
		return HANDSHAKE_OK;
	return HANDSHAKE_NOK;
}

static enum handshake_decision admit_peer(struct net_conn *c, const char *self)
{
	struct net *n = c->net;
	enum handshake_decision decision;
	struct net_peer *p;

	if (c->handshake.is_tls_offered && c->secure.stream == NULL)
		return HANDSHAKE_START_TLS;
	if (strcmp(c->handshake.peer, self) == 0 ||
	    strcmp(c->handshake.peer, n->config.name) == 0) {
		net_report_rejection(n, c->handshake.peer, c->address,
		                     "duplicate node name: the peer uses this node's name");
		return HANDSHAKE_NOT_ALLOWED;
	}
	if (peer_find_or_create(n, c->handshake.peer, &p) != ST_OK) {
		net_report_rejection(n, c->handshake.peer, c->address,
		                     "too many nodes are connected");
		return HANDSHAKE_NOT_ALLOWED;
	}
	if (secure_forbids_plaintext(c, p))
		return HANDSHAKE_NOT_ALLOWED;
	decision = resolve_simultaneous(c, p, self);
	if (decision == HANDSHAKE_NOK)
		return decision;
	/* Keep our own attempt running until this connection is authenticated, so that an impostor
	 * cannot cancel it merely by claiming the peer's name. */
	c->peer = p;
	if (!p->member)
		c->deadline_ms = c->since_ms + NET_FOREIGN_HANDSHAKE_MS;
	return decision;
}

/* Generate a random node name for a peer that sent only its host and requested a dynamic name. */
static void generate_peer_name(const struct net_conn *c, char ret[DIST_NAME_MAX])
{
	uint32_t random[2];

	net_socket_random(random, sizeof random);
	snprintf(ret, DIST_NAME_MAX, "n%08x%08x@%.200s", random[0], random[1], c->handshake.peer);
}

static enum status handle_peer_name(struct net_conn *c, struct buf *out)
{
	char self[NET_NAME_MAX];
	char dynamic_name[DIST_NAME_MAX];
	bool wants_name = c->handshake.name_requested;

	if (wants_name) {
		generate_peer_name(c, dynamic_name);
		snprintf(c->handshake.peer, sizeof c->handshake.peer, "%s", dynamic_name);
	}
	choose_local_name(c, self);
	return handshake_decide(&c->handshake, admit_peer(c, self), self,
	                        wants_name ? dynamic_name : NULL, out);
}

/* Report a rejected handshake with a member, for outgoing connections only. An impostor can claim
 * any name when it connects, but cannot accept connections at the member's address. */
static void report_member_rejection(struct net_conn *c)
{
	const struct net_ops *ops = &c->net->ops;

	if (c->outgoing && c->peer != NULL && c->peer->member && c->peer->link == NULL &&
	    c->handshake.refusal != REFUSAL_NONE && ops->on_member_rejected != NULL)
		ops->on_member_rejected(ops->arg, c->peer->name, c->handshake.refusal);
}

static void handle_handshake_error(struct net_conn *c)
{
	const char *reason = c->handshake.error;

	/* Losing a simultaneous connect is not an error, and rejections of outgoing connections are
	 * reported by report_member_rejection(). */
	if ((!c->outgoing || c->handshake.refusal == REFUSAL_NONE) && !c->handshake.is_declined)
		net_report_rejection(c->net, c->handshake.peer, c->address, reason);
	if (!conn_can_try_previous_cookie(c))
		report_member_rejection(c);
	conn_close(c, reason);
}

void conn_reject_cookie(struct net_conn *c)
{
	handshake_reject_cookie(&c->handshake, c->outgoing);
	handle_handshake_error(c);
}

static void establish_link(struct net_conn *c)
{
	struct net *n = c->net;
	struct net_peer *p = c->peer;
	struct buf rest = c->packets;

	if (p->conn == c) {
		p->conn = NULL;
		p->stage = ATTEMPT_NONE;
	}
	peer_attempt_cancel(p);
	if (link_init(c) != ST_OK) {
		conn_close(c, "out of memory");
		return;
	}
	liveness_conn_close_all(p);
	conn_set_state(c, CONN_UP);
	c->epoch = ++n->last_epoch;
	c->since_ms = net_now(n);
	c->last_read_ms = c->since_ms;
	p->link = c;
	if (p->member && !c->outgoing)
		peer_refresh_addresses(p);
	p->n_connects++;
	net_wake_at(n, c->since_ms);
	net_trace(n, "link to %s (epoch %llu, %s) is up", p->name, (unsigned long long)c->epoch,
	          c->address);
	if (p->member && n->ops.on_member_up != NULL)
		n->ops.on_member_up(n->ops.arg, p->name, c->epoch);
	else if (!p->member && n->ops.on_foreign_node != NULL)
		n->ops.on_foreign_node(n->ops.arg, p->name, true, "connected");
	if (c->state == CONN_UP)
		liveness_conn_open(c);
	if (c->state == CONN_UP)
		net_requests_send_pending(p);
	/* Bytes received after the last handshake packet belong to the link. */
	memset(&c->packets, 0, sizeof c->packets);
	if (c->state == CONN_UP && rest.len > 0)
		link_read(c, rest.base, rest.len);
	buf_close(&rest);
}

/* Close the peer's current link and replace it with c. */
static void replace_link(struct net_conn *c)
{
	assert(c->peer->link != NULL && c->peer->link != c);
	conn_close(c->peer->link, "replaced by a newer connection");
	if (c->state != CONN_CLOSED && c->peer->link == NULL)
		establish_link(c);
	else
		conn_close(c, "superseded by another connection");
}

/* Return true if the link `old` takes precedence over c. After a simultaneous connect, both sides
 * keep the connection initiated by the node with the greater name. */
static bool existing_link_wins(const struct net_conn *c, const struct net_conn *old)
{
	bool we_are_greater = strcmp(c->handshake.self, c->peer->name) > 0;

	if (old->handshake.peer_creation != c->handshake.peer_creation)
		return false;
	if (old->outgoing == c->outgoing ||
	    net_now(c->net) - old->since_ms > NET_SIMULTANEOUS_CONNECT_MS)
		return false;
	return old->outgoing == we_are_greater;
}

/* Make a mutually authenticated connection the peer's link, unless the existing link takes
 * precedence. */
static void complete_handshake(struct net_conn *c)
{
	if (c->peer->link == NULL)
		establish_link(c);
	else if (existing_link_wins(c, c->peer->link))
		conn_close(c, "simultaneous connect: keeping the other connection");
	else
		replace_link(c);
}

/* Send the challenge acknowledgment to an authenticated peer and complete the handshake. */
static void send_challenge_ack(struct net_conn *c)
{
	struct buf out = buf_with_limit(HANDSHAKE_WRITE_MAX);
	enum status st = handshake_confirm(&c->handshake, &out);

	if (!write_packets(c, &out) || st != ST_OK)
		conn_close(c, "connection lost during the handshake");
	else
		complete_handshake(c);
}

/* Accept an authenticated incoming connection, or defer the decision if it may come from a second
 * node that uses a member's name. */
static void on_peer_authenticated(struct net_conn *c)
{
	const struct net_conn *old = c->peer->link;

	if (old == NULL || !c->peer->member ||
	    old->handshake.peer_creation == c->handshake.peer_creation) {
		send_challenge_ack(c);
		return;
	}
	conn_set_state(c, CONN_NAME_CONFLICT);
	c->since_ms = net_now(c->net);
	c->deadline_ms = c->since_ms + name_conflict_wait_ms(c->net);
	net_wake_at(c->net, c->deadline_ms);
}

static void reject_duplicate_name(struct net_conn *c)
{
	struct buf out = buf_with_limit(HANDSHAKE_WRITE_MAX);

	handshake_reject_duplicate_name(&c->handshake, &out);
	(void)write_packets(c, &out); /* best effort: the connection is about to close */
}

static void record_duplicate(const struct net_conn *rejected, int64_t now_ms)
{
	struct net_peer *p = rejected->peer;

	if (p->link->contested_since_ms == 0)
		p->link->contested_since_ms = now_ms;
	if (rejected->since_ms - p->link->contested_since_ms < DUPLICATE_CONFIRM_MS)
		return;
	memcpy(p->duplicate.node, p->name, sizeof p->name);
	memcpy(p->duplicate.linked_address, p->link->address, ADDRESS_TEXT_MAX);
	memcpy(p->duplicate.rejected_address, rejected->address, ADDRESS_TEXT_MAX);
	p->duplicate_until_ms = now_ms + DUPLICATE_REPORT_MS;
}

int64_t conn_name_conflict_tick(struct net_conn *c, int64_t now_ms)
{
	const struct net_conn *old = c->peer->link;

	if (old != NULL && old->last_read_ms > c->since_ms) {
		record_duplicate(c, now_ms);
		net_report_rejection(
		    c->net, c->peer->name, c->address,
		    "duplicate node name: a node of this name is connected and alive");
		reject_duplicate_name(c);
		conn_close(c, "duplicate node name");
		return INT64_MAX;
	}
	if (old != NULL && now_ms < c->deadline_ms)
		return c->deadline_ms;
	send_challenge_ack(c);
	return INT64_MAX;
}

/* Read the length of a packet. One that does not fit is above HANDSHAKE_PACKET_MAX either way. */
static bool read_packet_length(const struct net_conn *c, struct cursor *at, uint16_t *ret)
{
	uint32_t wide;

	if (c->secure.stream == NULL)
		return cursor_u16(at, ret) == ST_OK;
	if (cursor_u32(at, &wide) != ST_OK)
		return false;
	*ret = wide > UINT16_MAX ? UINT16_MAX : (uint16_t)wide;
	return true;
}

/* Process one buffered handshake packet. Returns false if no complete packet is available or
 * processing must stop. */
static bool process_packet(struct net_conn *c)
{
	struct cursor at = cursor_of(c->packets.base, c->packets.len);
	const uint8_t *packet = NULL;
	struct buf out = buf_with_limit(HANDSHAKE_WRITE_MAX);
	uint16_t len;
	enum status st;

	if (!read_packet_length(c, &at, &len))
		return false;
	if (len <= HANDSHAKE_PACKET_MAX && cursor_bytes(&at, len, &packet) != ST_OK)
		return false;
	if (len <= HANDSHAKE_PACKET_MAX && c->secure.stream == NULL &&
	    liveness_conn_accept(c, packet, len))
		return false;
	if (c->net->config.tls != NULL && c->secure.stream == NULL) {
		secure_reject_plaintext(c);
		return false;
	}
	/* An initiator learns from the status whether it gets TLS, and must not prove its cookie
	 * without. Later steps check again, because the peer may have become a member. */
	if (c->peer != NULL && c->handshake.state != HANDSHAKE_WAIT_STATUS &&
	    secure_forbids_plaintext(c, c->peer)) {
		conn_close(c, NET_REASON_PLAINTEXT);
		return false;
	}
	st = handshake_process_packet(&c->handshake, len <= HANDSHAKE_PACKET_MAX ? packet : at.at,
	                              len, &out);
	if (st == ST_OK && c->handshake.state == HANDSHAKE_WAIT_DECISION)
		st = handle_peer_name(c, &out);
	if (len <= HANDSHAKE_PACKET_MAX)
		buf_consume(&c->packets, (size_t)(at.at - c->packets.base));
	if (!write_packets(c, &out) && st == ST_OK) {
		conn_close(c, "connection lost during the handshake");
		return false;
	}
	if (st != ST_OK && c->state != CONN_CLOSED)
		handle_handshake_error(c);
	return st == ST_OK;
}

/* An acceptor starts TLS when the first record arrives. */
static void on_tls_agreed(struct net_conn *c)
{
	/* These bytes would otherwise pass for ones that arrived encrypted. */
	if (c->packets.len > 0)
		conn_close(c, "malformed handshake: plain text where TLS was expected");
	else if (c->outgoing)
		secure_connect(c);
}

void conn_handshake_read(struct net_conn *c, const uint8_t *bytes, size_t len)
{
	buf_bytes(&c->packets, bytes, len);
	if (buf_status(&c->packets) != ST_OK) {
		conn_close(c, "too many bytes during the handshake");
		return;
	}
	while (c->state == CONN_HANDSHAKE && process_packet(c)) {
		if (c->handshake.state == HANDSHAKE_VERIFIED)
			on_peer_authenticated(c);
		else if (c->handshake.state == HANDSHAKE_DONE)
			complete_handshake(c);
		else if (c->handshake.state == HANDSHAKE_WAIT_TLS)
			on_tls_agreed(c);
	}
}
