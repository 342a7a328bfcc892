/* Per-peer state and outbound connection attempts; see internal.h.
 *
 *     resolve the host ──► query EPMD for the port ──► connect, handshake ──► up
 *
 * Each step has its own short timeout. After a failure, the attempt backs off
 * (erlang/dist/backoff.h) and restarts from name resolution, because the address may have changed.
 * Cluster members are retried indefinitely, other nodes only while requests to them are pending. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/epmd/client.h"
#include "erlang/net/internal.h"
#include "net/resolver.h"

struct net_peer *peer_find(struct net *n, const char *name)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &n->peers) {
		struct net_peer *p = CONTAINER_OF(pos, struct net_peer, queue);

		if (strcmp(p->name, name) == 0)
			return p;
	}
	return NULL;
}

enum status peer_get(struct net *n, const char *name, struct net_peer **ret)
{
	struct net_peer *p = peer_find(n, name);

	if (p == NULL) {
		if (n->n_peers >= NET_FOREIGN_MAX + NET_MEMBERS_MAX)
			return ST_LIMIT;
		p = calloc(1, sizeof *p);
		if (p == NULL)
			return ST_NOMEM;
		p->net = n;
		snprintf(p->name, sizeof p->name, "%s", name);
		p->connect_ms = -1;
		dial_init(&p->dial, net_now(n));
		queue_push(&n->peers, &p->queue);
		n->n_peers++;
	}
	*ret = p;
	return ST_OK;
}

void peer_free(struct net_peer *p)
{
	peer_attempt_drop(p);
	if (p->resolving != NULL)
		net_resolve_cancel(p->resolving);
	p->net->n_peers--;
	queue_remove(&p->queue);
	free(p);
}

/* Return whether the peer has any connection, including one that is still being established. */
static bool peer_in_use(const struct net_peer *p)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &p->net->conns) {
		const struct net_conn *c = CONTAINER_OF(pos, struct net_conn, queue);

		if (c->peer == p && c->state != CONN_CLOSED)
			return true;
	}
	return false;
}

static void peer_unlink_conns(const struct net_peer *p)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &p->net->conns) {
		struct net_conn *c = CONTAINER_OF(pos, struct net_conn, queue);

		if (c->peer == p)
			c->peer = NULL;
	}
}

void peer_maybe_forget(struct net_peer *p)
{
	if (p->member || p->waiting > 0 || p->stage != ATTEMPT_NONE || peer_in_use(p))
		return;
	peer_unlink_conns(p);
	peer_free(p);
}

void peer_attempt_drop(struct net_peer *p)
{
	struct epmd_query *query = p->query;
	struct net_conn *conn = p->conn;

	p->stage = ATTEMPT_NONE;
	p->turn = 0;
	p->query = NULL;
	p->conn = NULL;
	if (query != NULL)
		epmd_query_cancel(query);
	if (conn != NULL)
		conn_close(conn, "given up for another connection");
}

/* Throttle reports of consecutive connection failures. Report the 16th (after a few seconds), 64th,
 * 256th and 1024th, and then every 4096th (about every ten minutes). */
static bool is_worth_telling(unsigned failures)
{
	return failures == 16 || failures == 64 || failures == 256 || failures == 1024 ||
	       (failures > 0 && failures % 4096 == 0);
}

void peer_attempt_failed(struct net_peer *p, const char *why)
{
	struct net *n = p->net;

	p->conn = NULL;
	peer_attempt_drop(p);
	if (p->up == NULL)
		net_requests_down(p, NULL, why);
	dial_failed(&p->dial, net_now(n), prng_next(&n->jitter));
	net_wake_at(n, p->dial.next_ms);
	if (p->member && p->up == NULL && n->ops.waiting != NULL &&
	    is_worth_telling(p->dial.failures)) {
		p->nameless |= strcmp(why, NET_NAME_UNKNOWN) == 0;
		n->ops.waiting(n->ops.arg, p->name, why);
	}
}

/* Try the peer's next address without backing off, or fail the attempt if no address is left. */
void peer_attempt_missed(struct net_peer *p, const char *why)
{
	const unsigned next = p->turn + 1;

	if (next >= p->addresses.n) {
		peer_attempt_failed(p, why);
		return;
	}
	p->conn = NULL;
	peer_attempt_drop(p);
	p->turn = next;
	p->dial.next_ms = net_now(p->net);
	net_wake_at(p->net, p->dial.next_ms);
}

void peer_attempt_reached(struct net_peer *p, int64_t took_ms)
{
	const union address first = p->addresses.at[0];

	p->connect_ms = took_ms;
	p->addresses.at[0] = p->addresses.at[p->turn];
	p->addresses.at[p->turn] = first;
	p->turn = 0;
}

/* The measured connect time applies only to the first address; the others use the default
 * timeout. */
int64_t peer_patience(const struct net_peer *p)
{
	return dial_patience(p->turn == 0 ? p->connect_ms : -1);
}

static void stage_set(struct net_peer *p, enum attempt_stage stage, int64_t patience_ms)
{
	p->stage = stage;
	p->stage_deadline_ms = net_now(p->net) + patience_ms;
	net_wake_at(p->net, p->stage_deadline_ms);
}

static void attempt_connect(struct net_peer *p, uint16_t port)
{
	union address address = p->addresses.at[p->turn];
	struct net_conn *c;

	address_set_port(&address, port);
	if (conn_new(p->net, true, &c) != ST_OK) {
		peer_attempt_failed(p, "out of memory");
		return;
	}
	p->conn = c;
	p->stage = ATTEMPT_CONN;
	if (conn_connect(c, p, &address) != ST_OK)
		conn_close(c, "no connection");
}

static void attempt_answered(void *arg, const uint8_t *bytes, size_t len, const char *why)
{
	struct net_peer *p = arg;
	struct epmd_node node;

	p->query = NULL;
	if (bytes == NULL)
		peer_attempt_missed(p, why);
	else if (epmd_port_decode(bytes, len, &node) != ST_OK)
		peer_attempt_failed(p, NET_NOT_REGISTERED);
	else
		attempt_connect(p, node.port);
}

/* Query EPMD on the peer's host for its port. The result is not cached, because a restarted node
 * may listen on a different port. When EPMD is disabled, all nodes use the same port. */
static void attempt_ask(struct net_peer *p)
{
	struct epmd_request request = {.type = EPMD_PORT2};
	union address address = p->addresses.at[p->turn];
	size_t len = strcspn(p->name, "@");

	if (p->net->config.listen && !p->net->config.epmd) {
		attempt_connect(p, p->net->port);
		return;
	}
	if (len < sizeof request.node.name) {
		memcpy(request.node.name, p->name, len);
		request.node.name[len] = '\0';
	}
	address_set_port(&address, p->net->config.epmd_port);
	stage_set(p, ATTEMPT_EPMD, peer_patience(p));
	if (epmd_query_start(p->net->loop, &address, &request, attempt_answered, p, &p->query) !=
	    ST_OK)
		peer_attempt_missed(p, "no connection to EPMD");
}

/* Store the peer's resolved addresses, with the one that last worked first, so that a broken
 * address family does not delay every attempt. */
static void addresses_take(struct net_peer *p, const struct address_list *found)
{
	const union address last = p->addresses.at[0];

	p->addresses = *found;
	p->turn = 0;
	for (unsigned i = 1; i < found->n; i++) {
		if (address_is_same_host(&found->at[i], &last)) {
			p->addresses.at[0] = found->at[i];
			p->addresses.at[i] = found->at[0];
		}
	}
}

/* Report that the peer's host name resolves again, if a resolution failure was reported earlier. */
static void tell_known_again(struct net_peer *p, bool known)
{
	const struct net_ops *ops = &p->net->ops;

	if (known && p->nameless && p->up == NULL && ops->waiting != NULL)
		ops->waiting(ops->arg, p->name, NET_NAME_KNOWN);
	p->nameless &= !known;
}

static void attempt_resolved(void *arg, const struct address_list *found)
{
	struct net_peer *p = arg;

	p->resolving = NULL;
	if (found != NULL)
		addresses_take(p, found);
	tell_known_again(p, found != NULL);
	if (p->stage != ATTEMPT_RESOLVE)
		return; /* late result; the next attempt can use the addresses */
	if (found != NULL)
		attempt_ask(p);
	else
		peer_attempt_failed(p, NET_NAME_UNKNOWN);
}

static void attempt_start(struct net_peer *p)
{
	const char *host = dist_name_host(p->name);

	p->extended = false;
	if (p->turn > 0) {
		attempt_ask(p);
		return;
	}
	if (address_parse(host, 0, &p->addresses.at[0])) {
		p->addresses.n = 1;
		attempt_ask(p);
		return;
	}
	stage_set(p, ATTEMPT_RESOLVE, DIAL_CONNECT_MS);
	if (p->resolving == NULL &&
	    net_resolve_start(p->net->loop, host, attempt_resolved, p, &p->resolving) != ST_OK)
		peer_attempt_failed(p, "its host name cannot be resolved");
}

/* Handle a timeout in name resolution or in the EPMD query. A partition may affect the resolver
 * too, so fall back to the cached addresses. An EPMD that accepted the connection is reachable and
 * may just be busy, so extend its deadline once. */
static void attempt_late(struct net_peer *p)
{
	bool there = p->stage == ATTEMPT_EPMD && epmd_query_connected(p->query);

	if (p->stage == ATTEMPT_RESOLVE && p->addresses.n > 0) {
		attempt_ask(p);
	} else if (there && !p->extended) {
		p->extended = true;
		p->stage_deadline_ms += DIAL_CONNECT_MS;
	} else {
		peer_attempt_missed(p, p->stage == ATTEMPT_RESOLVE ? NET_NAME_UNANSWERED
		                                                   : NET_UNANSWERED);
	}
}

int64_t peer_tick(struct net_peer *p, int64_t now_ms)
{
	bool wanted = p->up == NULL && (p->member || p->waiting > 0) && !p->net->closing;

	if (p->stage == ATTEMPT_RESOLVE || p->stage == ATTEMPT_EPMD) {
		if (now_ms >= p->stage_deadline_ms)
			attempt_late(p);
	} else if (p->stage == ATTEMPT_NONE && wanted && now_ms >= p->dial.next_ms) {
		attempt_start(p);
	}
	if (p->stage == ATTEMPT_RESOLVE || p->stage == ATTEMPT_EPMD)
		return p->stage_deadline_ms;
	if (p->stage == ATTEMPT_NONE && p->up == NULL && (p->member || p->waiting > 0))
		return p->dial.next_ms;
	return INT64_MAX;
}
