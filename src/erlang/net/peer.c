/* Per-peer state and outbound connection attempts; see internal.h.
 *
 *     resolve the host ──► query EPMD for the port ──► connect, handshake ──► up
 *
 * Each step has its own short timeout. After a failure, the attempt backs off
 * (erlang/dist/backoff.h) and restarts from name resolution, because the address may have changed.
 * If the name does not resolve, the last known addresses are tried. Another node may have taken one
 * over, but the handshake checks its name, and only an established link can prove an exit.
 * Cluster members are retried indefinitely, other nodes only while requests to them are pending. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/epmd/client.h"
#include "erlang/net/internal.h"
#include "lib/base/alloc.h"
#include "lib/net/resolver.h"

#define UNRESOLVED_HOST "host name does not resolve"

struct net_peer *peer_find(struct net *n, const char *name)
{
	QUEUE_EACH (struct net_peer, p, &n->peers, queue) {
		if (strcmp(p->name, name) == 0)
			return p;
	}
	return NULL;
}

enum status peer_find_or_create(struct net *n, const char *name, struct net_peer **ret)
{
	struct net_peer *p = peer_find(n, name);

	if (p == NULL) {
		if (n->n_peers >= NET_FOREIGN_MAX + NET_MEMBERS_MAX)
			return ST_LIMIT;
		p = xcalloc(1, sizeof *p);
		p->net = n;
		snprintf(p->name, sizeof p->name, "%s", name);
		p->connect_ms = -1;
		dial_backoff_init(&p->backoff, net_now(n));
		queue_push(&n->peers, &p->queue);
		n->n_peers++;
	}
	*ret = p;
	return ST_OK;
}

void peer_free(struct net_peer *p)
{
	peer_attempt_cancel(p);
	if (p->resolving != NULL)
		net_resolve_cancel(p->resolving);
	p->net->n_peers--;
	queue_remove(&p->queue);
	free(p);
}

/* Return whether the peer has any connection, including one that is still being established. */
static bool peer_in_use(const struct net_peer *p)
{
	QUEUE_EACH (const struct net_conn, c, &p->net->conns, queue) {
		if (c->peer == p && c->state != CONN_CLOSED)
			return true;
	}
	return false;
}

static void peer_unlink_conns(const struct net_peer *p)
{
	QUEUE_EACH (struct net_conn, c, &p->net->conns, queue) {
		if (c->peer == p)
			c->peer = NULL;
	}
}

void peer_free_if_unused(struct net_peer *p)
{
	if (p->member || p->n_requests > 0 || p->stage != ATTEMPT_NONE || peer_in_use(p))
		return;
	peer_unlink_conns(p);
	peer_free(p);
}

void peer_attempt_cancel(struct net_peer *p)
{
	struct epmd_query *query = p->query;
	struct net_conn *conn = p->conn;

	p->stage = ATTEMPT_NONE;
	p->address_index = 0;
	p->uses_previous_cookie = false;
	p->query = NULL;
	p->conn = NULL;
	if (query != NULL)
		epmd_query_cancel(query);
	if (conn != NULL)
		conn_close(conn, "superseded by another connection");
}

/* Throttle reports of consecutive connection failures. Report the 16th (after a few seconds), 64th,
 * 256th and 1024th, and then every 4096th (about every ten minutes). */
static bool should_report_failure(unsigned failures)
{
	return failures == 16 || failures == 64 || failures == 256 || failures == 1024 ||
	       (failures > 0 && failures % 4096 == 0);
}

bool peer_report_stall(struct net_peer *p)
{
	const struct net_ops *ops = &p->net->ops;

	if (!p->member || ops->on_member_stalled == NULL)
		return false;
	if (p->link == NULL && p->dns_failed)
		return false; /* the address may belong to another host by now */
	return ops->on_member_stalled(ops->arg, p->name);
}

void peer_attempt_failed(struct net_peer *p, enum net_obstacle obstacle, const char *reason)
{
	struct net *n = p->net;

	if (p->dns_failed && p->addresses.n > 0) {
		(void)snprintf(p->error, sizeof p->error,
		               UNRESOLVED_HOST "; at its last known address: %s", reason);
		reason = UNRESOLVED_HOST;
		obstacle = NET_OBSTACLE_HOST_NOT_FOUND;
	} else {
		(void)snprintf(p->error, sizeof p->error, "%s", reason);
	}
	p->conn = NULL;
	peer_attempt_cancel(p);
	if (p->link == NULL)
		net_requests_fail(p, NULL, reason);
	dial_backoff_on_failure(&p->backoff, net_now(n), prng_next(&n->jitter));
	net_wake_at(n, p->backoff.next_attempt_ms);
	if (p->member && p->link == NULL && n->ops.on_connect_status != NULL &&
	    should_report_failure(p->backoff.failures)) {
		p->dns_error_reported |= obstacle == NET_OBSTACLE_HOST_NOT_FOUND;
		n->ops.on_connect_status(n->ops.arg, p->name, obstacle, reason);
	}
}

/* Try the peer's next address without backing off, or fail the attempt if no address is left. */
void peer_try_next_address(struct net_peer *p, enum net_obstacle obstacle, const char *reason)
{
	const unsigned next = p->address_index + 1;

	if (next >= p->addresses.n) {
		peer_attempt_failed(p, obstacle, reason);
		return;
	}
	p->conn = NULL;
	peer_attempt_cancel(p);
	p->address_index = next;
	p->backoff.next_attempt_ms = net_now(p->net);
	net_wake_at(p->net, p->backoff.next_attempt_ms);
}

void peer_try_previous_cookie(struct net_peer *p)
{
	p->conn = NULL;
	peer_attempt_cancel(p);
	p->uses_previous_cookie = true;
	p->backoff.next_attempt_ms = net_now(p->net);
}

void peer_attempt_connected(struct net_peer *p, int64_t elapsed_ms)
{
	const union address first = p->addresses.addrs[0];

	p->connect_ms = elapsed_ms;
	p->addresses.addrs[0] = p->addresses.addrs[p->address_index];
	p->addresses.addrs[p->address_index] = first;
	p->address_index = 0;
}

/* The measured connect time applies only to the first address; the others use the default
 * timeout. */
int64_t peer_connect_timeout_ms(const struct net_peer *p)
{
	/* Only a member without a link is tried again and again until a partition heals. */
	if (!p->member || p->link != NULL)
		return DIAL_TIMEOUT_DISTANT_MS;
	return dial_timeout_ms(p->address_index == 0 ? p->connect_ms : -1, p->backoff.failures);
}

static void set_stage(struct net_peer *p, enum attempt_stage stage, int64_t timeout_ms)
{
	p->stage = stage;
	p->stage_deadline_ms = net_now(p->net) + timeout_ms;
	net_wake_at(p->net, p->stage_deadline_ms);
}

static void attempt_connect(struct net_peer *p, uint16_t port)
{
	union address address = p->addresses.addrs[p->address_index];
	struct net_conn *c;

	address_set_port(&address, port);
	if (conn_new(p->net, true, &c) != ST_OK) {
		peer_attempt_failed(p, NET_OBSTACLE_OTHER, "out of memory");
		return;
	}
	p->conn = c;
	p->stage = ATTEMPT_CONN;
	if (conn_connect(c, p, &address) != ST_OK)
		conn_close(c, "connection failed");
}

static void on_epmd_reply(void *arg, const uint8_t *bytes, size_t len, const char *reason)
{
	struct net_peer *p = arg;
	struct epmd_node node;

	p->query = NULL;
	if (bytes == NULL)
		peer_try_next_address(p, NET_OBSTACLE_OTHER, reason);
	else if (epmd_port_response_decode(bytes, len, &node) != ST_OK)
		peer_attempt_failed(p, NET_OBSTACLE_NOT_REGISTERED,
		                    "node is not registered with EPMD");
	else
		attempt_connect(p, node.port);
}

/* Query EPMD on the peer's host for its port. The result is not cached, because a restarted node
 * may listen on a different port. When EPMD is disabled, all nodes use the same port. */
static void attempt_query_epmd(struct net_peer *p)
{
	struct epmd_request request = {.type = EPMD_PORT2};
	union address address = p->addresses.addrs[p->address_index];
	size_t len = strcspn(p->name, "@");

	if (p->net->config.listen && !p->net->config.epmd) {
		attempt_connect(p, p->net->port);
		return;
	}
	if (p->net->config.epmd_port == 0 && p->net->config.listen_min != 0) {
		attempt_connect(p, p->net->config.listen_min);
		return;
	}
	if (len < sizeof request.node.name) {
		memcpy(request.node.name, p->name, len);
		request.node.name[len] = '\0';
	}
	address_set_port(&address, p->net->config.epmd_port);
	set_stage(p, ATTEMPT_EPMD, peer_connect_timeout_ms(p));
	if (epmd_query_start(p->net->loop, &address, &request, on_epmd_reply, p, &p->query) !=
	    ST_OK)
		peer_try_next_address(p, NET_OBSTACLE_OTHER, "no connection to EPMD");
}

/* Store the peer's resolved addresses, with the one that last worked first, so that a broken
 * address family does not delay every attempt. */
static void update_addresses(struct net_peer *p, const struct address_list *found)
{
	const union address last = p->addresses.addrs[0];

	p->addresses = *found;
	p->address_index = 0;
	for (unsigned i = 1; i < found->n; i++) {
		if (address_is_same_host(&found->addrs[i], &last)) {
			p->addresses.addrs[0] = found->addrs[i];
			p->addresses.addrs[i] = found->addrs[0];
		}
	}
}

/* Report that the peer's host name resolves again, if a resolution failure was reported earlier. */
static void report_dns_recovery(struct net_peer *p, bool resolved)
{
	const struct net_ops *ops = &p->net->ops;

	if (resolved && p->dns_error_reported && p->link == NULL && ops->on_connect_status != NULL)
		ops->on_connect_status(ops->arg, p->name, NET_OBSTACLE_OTHER,
		                       "host name now resolves");
	p->dns_error_reported &= !resolved;
}

static void on_host_resolved(void *arg, const struct address_list *found)
{
	struct net_peer *p = arg;

	p->resolving = NULL;
	p->dns_failed = found == NULL;
	if (found != NULL)
		update_addresses(p, found);
	report_dns_recovery(p, found != NULL);
	if (p->stage != ATTEMPT_RESOLVE)
		return; /* late result; the next attempt can use the addresses */
	if (p->addresses.n > 0)
		attempt_query_epmd(p);
	else
		peer_attempt_failed(p, NET_OBSTACLE_HOST_NOT_FOUND, UNRESOLVED_HOST);
}

void peer_refresh_addresses(struct net_peer *p)
{
	const char *host = dist_name_host(p->name);
	union address literal;

	if (address_parse(host, 0, &literal))
		p->addresses = (struct address_list){.addrs = {literal}, .n = 1};
	else if (p->resolving == NULL &&
	         net_resolve_start(p->net->loop, host, on_host_resolved, p, &p->resolving) != ST_OK)
		net_trace(p->net, "cannot look up %s", host);
}

static void attempt_start(struct net_peer *p)
{
	const char *host = dist_name_host(p->name);

	p->deadline_extended = false;
	if (p->address_index > 0) {
		attempt_query_epmd(p);
		return;
	}
	if (address_parse(host, 0, &p->addresses.addrs[0])) {
		p->addresses.n = 1;
		attempt_query_epmd(p);
		return;
	}
	set_stage(p, ATTEMPT_RESOLVE, DIAL_TIMEOUT_MAX_MS);
	if (p->resolving == NULL &&
	    net_resolve_start(p->net->loop, host, on_host_resolved, p, &p->resolving) != ST_OK)
		on_host_resolved(p, NULL);
}

/* Handle a timeout in name resolution or in the EPMD query. A partition may affect the resolver
 * too, so fall back to the cached addresses. An EPMD that accepted the connection is reachable and
 * may just be busy, so extend its deadline once. */
static void handle_attempt_timeout(struct net_peer *p)
{
	bool epmd_connected = p->stage == ATTEMPT_EPMD && epmd_query_connected(p->query);

	if (p->stage == ATTEMPT_RESOLVE && p->addresses.n > 0) {
		attempt_query_epmd(p);
	} else if (epmd_connected && !p->deadline_extended) {
		p->deadline_extended = true;
		p->stage_deadline_ms += DIAL_TIMEOUT_DISTANT_MS;
	} else if (epmd_connected && p->member) {
		/* A member is usually its host's EPMD. */
		peer_try_next_address(p, NET_OBSTACLE_STALLED, NET_REASON_STALLED);
		(void)peer_report_stall(p);
	} else if (p->stage == ATTEMPT_RESOLVE) {
		peer_try_next_address(p, NET_OBSTACLE_DNS_TIMEOUT, "DNS lookup timed out");
	} else {
		peer_try_next_address(p, NET_OBSTACLE_EPMD_TIMEOUT, "EPMD query timed out");
	}
}

int64_t peer_tick(struct net_peer *p, int64_t now_ms)
{
	bool should_connect =
	    p->link == NULL && (p->member || p->n_requests > 0) && !p->net->closing;

	if (p->stage == ATTEMPT_RESOLVE || p->stage == ATTEMPT_EPMD) {
		if (now_ms >= p->stage_deadline_ms)
			handle_attempt_timeout(p);
	} else if (p->stage == ATTEMPT_NONE && should_connect &&
	           now_ms >= p->backoff.next_attempt_ms) {
		attempt_start(p);
	}
	if (p->stage == ATTEMPT_RESOLVE || p->stage == ATTEMPT_EPMD)
		return p->stage_deadline_ms;
	if (p->stage == ATTEMPT_NONE && p->link == NULL && (p->member || p->n_requests > 0))
		return p->backoff.next_attempt_ms;
	return INT64_MAX;
}
