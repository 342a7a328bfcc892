/* Outbound requests to Erlang nodes (pings, RPCs and EPMD name queries), and replies to inbound
 * calls.
 *
 * A request to a disconnected node waits for one connection attempt. It fails if that attempt
 * fails, if the link it was sent on closes, or if its deadline expires. */
#include <stdlib.h>
#include <string.h>

#include "erlang/epmd/client.h"
#include "erlang/net/internal.h"
#include "erlang/term/term.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/net/resolver.h"

static struct net_request *net_request_new(struct net *n, void *arg)
{
	struct net_request *q = xcalloc(1, sizeof *q);

	queue_init(&q->queue);
	q->id = ++n->last_request_id;
	q->arg = arg;
	buf_init(&q->call, LINK_MESSAGE_MAX);
	return q;
}

static void net_request_free(struct net_request *q)
{
	buf_close(&q->call);
	free(q);
}

static void net_request_finish(struct net *n, struct net_request *q, const struct term *result,
                               const char *reason)
{
	bool pong = result != NULL && term_is_atom(result, "yes");

	queue_remove(&q->queue);
	n->n_requests--;
	if (q->peer != NULL)
		q->peer->n_requests--;
	if (q->ping_cb != NULL)
		q->ping_cb(q->arg, pong);
	else
		q->rpc_cb(q->arg, result, reason);
	net_request_free(q);
	net_wake_at(n, net_now(n));
}

static struct dist_message build_request_message(const struct net_request *q, struct net_conn *c,
                                                 struct arena *a)
{
	struct dist_message none = {NULL, NULL};
	const struct term *call;
	size_t used;

	if (q->ping_cb != NULL)
		return services_build_ping(&c->services, a, q->id);
	if (term_decode(a, q->call.base, q->call.len, &used, &call) != ST_OK)
		return none;
	return services_build_rpc(&c->services, a, q->id, term_atom_text(term_element(call, 0)),
	                          term_atom_text(term_element(call, 1)), term_element(call, 2));
}

static enum status request_send(struct net_request *q, struct net_conn *c)
{
	AUTO_ARENA arena = arena_with_limit(SERVICE_ARENA_MAX);
	struct dist_message message = build_request_message(q, c, &arena);
	enum status st = message.control == NULL ? ST_NOMEM : link_send_message(c, &message);

	if (st != ST_OK)
		return st;
	q->sent = true;
	q->conn = c;
	return ST_OK;
}

void net_requests_send_pending(struct net_peer *p)
{
	struct net *n = p->net;

	QUEUE_EACH (struct net_request, q, &n->requests, queue) {
		if (q->peer == p && !q->sent && request_send(q, p->link) != ST_OK) {
			q->deadline_ms = 0; /* fail the request on the next tick */
			net_wake_at(n, net_now(n));
		}
	}
}

/* Return the first request whose deadline has passed, or NULL. Completion callbacks may add or
 * remove requests, so callers mark requests as expired first and then fetch them one at a time. */
static struct net_request *find_expired_request(struct net *n, int64_t now_ms)
{
	QUEUE_EACH (struct net_request, q, &n->requests, queue) {
		if (q->deadline_ms <= now_ms)
			return q;
	}
	return NULL;
}

void net_requests_fail(struct net_peer *p, const struct net_conn *conn, const char *reason)
{
	struct net *n = p->net;
	struct net_request *q;

	QUEUE_EACH (struct net_request, existing, &n->requests, queue) {
		if (existing->peer == p && existing->conn == conn)
			existing->deadline_ms = INT64_MIN;
	}
	while ((q = find_expired_request(n, INT64_MIN)) != NULL)
		net_request_finish(n, q, NULL, reason);
}

/* IDs are predictable, so only the connection that carried a request may answer it. */
static struct net_request *net_request_find(const struct net_conn *c, uint64_t id)
{
	QUEUE_EACH (struct net_request, q, &c->net->requests, queue) {
		if (q->id == id && q->conn == c)
			return q;
	}
	return NULL;
}

void net_requests_on_reply(const struct net_conn *c, uint64_t id, const struct term *result)
{
	struct net_request *q = net_request_find(c, id);

	if (q != NULL)
		net_request_finish(c->net, q, result, NULL);
}

/* Complete an EPMD names query (net_adm:names): cancel pending I/O, invoke its callback and free
 * it. */
static void names_query_finish(struct net_names_query *q, const struct net_epmd_entry *names,
                               size_t count, const char *reason)
{
	struct net *n = q->net;

	queue_remove(&q->queue);
	if (q->resolving != NULL)
		net_resolve_cancel(q->resolving);
	if (q->query != NULL)
		epmd_query_cancel(q->query);
	q->cb(q->arg, names, count, reason);
	free(q);
	net_wake_at(n, net_now(n));
}

/* Record that EPMD is unreachable at the current address. The next tick tries the next address. */
static void names_query_address_failed(struct net_names_query *q, const char *reason)
{
	q->reason = reason;
	q->deadline_ms = net_now(q->net);
	net_wake_at(q->net, q->deadline_ms);
}

static void on_names_reply(void *arg, const uint8_t *bytes, size_t len, const char *reason)
{
	struct net_names_query *q = arg;
	struct net_epmd_entry *names;
	struct epmd_node node;
	size_t count = 0;
	size_t at = 0;

	q->query = NULL;
	if (bytes == NULL) {
		names_query_address_failed(q, reason);
		return;
	}
	names = xcalloc(NET_NAMES_MAX, sizeof *names);
	while (count < NET_NAMES_MAX && epmd_names_next(bytes, len, &at, &node) == ST_OK) {
		memcpy(names[count].name, node.name, sizeof names[count].name);
		names[count].port = node.port;
		count++;
	}
	names_query_finish(q, names, count, NULL);
	free(names);
}

/* Send the EPMD names request to the current address. The remaining time is divided equally among
 * the remaining addresses. */
static void names_query_send(struct net_names_query *q)
{
	const struct epmd_request request = {.type = EPMD_NAMES};
	union address address = q->addresses.addrs[q->address_index];
	const int64_t now_ms = net_now(q->net);

	address_set_port(&address, q->net->config.epmd_port);
	q->reason = "timed out";
	q->deadline_ms =
	    now_ms + (q->final_deadline_ms - now_ms) / (q->addresses.n - q->address_index);
	net_wake_at(q->net, q->deadline_ms);
	if (epmd_query_start(q->net->loop, &address, &request, on_names_reply, q, &q->query) !=
	    ST_OK)
		names_query_address_failed(q, "no connection to EPMD");
}

/* Abandon the current address and query the next one, or fail the query if no address is left. */
static void names_query_try_next(struct net_names_query *q)
{
	if (q->query != NULL)
		epmd_query_cancel(q->query);
	q->query = NULL;
	if (++q->address_index < q->addresses.n)
		names_query_send(q);
	else
		names_query_finish(q, NULL, 0, q->reason);
}

int64_t net_requests_tick(struct net *n, int64_t now_ms)
{
	int64_t next = INT64_MAX;
	struct net_request *q;

	while ((q = find_expired_request(n, now_ms)) != NULL)
		net_request_finish(n, q, NULL, "timed out");
	QUEUE_EACH (struct net_request, existing, &n->requests, queue)
		next = existing->deadline_ms < next ? existing->deadline_ms : next;
	QUEUE_EACH (struct net_names_query, names, &n->names, queue) {
		if (names->deadline_ms <= now_ms)
			names_query_try_next(names);
		else if (names->deadline_ms < next)
			next = names->deadline_ms;
	}
	return next;
}

void net_requests_close(struct net *n)
{
	struct net_request *front;

	while ((front = QUEUE_FIRST(struct net_request, &n->requests, queue)) != NULL)
		net_request_finish(n, front, NULL, "closing");
	QUEUE_EACH (struct net_names_query, query, &n->names, queue)
		names_query_finish(query, NULL, 0, "closing");
}

/* Send q, or queue it until the link is established. Takes ownership of q only on success. */
static enum status net_request_start(struct net *n, const char *node, int64_t timeout_ms,
                                     struct net_request *q)
{
	enum status st;

	if (n->closing)
		return ST_CLOSED;
	if (n->n_requests >= NET_CALLS_MAX)
		return ST_LIMIT;
	if (!dist_name_valid(node))
		return ST_INVALID;
	st = peer_find_or_create(n, node, &q->peer);
	if (st != ST_OK)
		return st;
	if (q->peer->link != NULL) {
		st = request_send(q, q->peer->link);
		if (st != ST_OK)
			return st;
	}
	q->deadline_ms = net_now(n) + timeout_ms;
	q->peer->n_requests++;
	queue_push(&n->requests, &q->queue);
	n->n_requests++;
	net_wake_at(n, q->peer->link != NULL ? q->deadline_ms : net_now(n));
	return ST_OK;
}

static bool is_self(const struct net *n, const char *node)
{
	return strcmp(node, n->config.name) == 0;
}

void net_ping(struct net *n, const char *node, net_ping_cb cb, void *arg)
{
	const struct net_peer *p = peer_find(n, node);
	struct net_request *q;

	if (is_self(n, node)) {
		cb(arg, true);
		return;
	}
	/* Links to members are retried continuously, so fail immediately if the link is down. */
	if (p != NULL && p->member && p->link == NULL) {
		cb(arg, false);
		return;
	}
	q = net_request_new(n, arg);
	q->ping_cb = cb;
	if (net_request_start(n, node, NET_PING_TIMEOUT_MS, q) != ST_OK) {
		net_request_free(q);
		cb(arg, false);
	}
}

static enum status encode_call(struct net_request *q, const char *module, const char *function,
                               const struct term *args)
{
	AUTO_ARENA arena = arena_with_limit(SERVICE_ARENA_MAX);
	const struct term *call =
	    term_tuple3(&arena, term_atom(&arena, module), term_atom(&arena, function), args);

	return call == NULL ? ST_NOMEM : term_encode(call, &q->call);
}

/* NOLINTNEXTLINE(readability-function-size): one parameter per RPC field */
void net_rpc(struct net *n, const char *node, const char *module, const char *function,
             const struct term *args, unsigned timeout_ms, net_rpc_cb cb, void *arg)
{
	struct net_request *q = net_request_new(n, arg);
	enum status st = encode_call(q, module, function, args);

	if (st == ST_OK) {
		q->rpc_cb = cb;
		st = net_request_start(n, node, timeout_ms, q);
	}
	if (st != ST_OK) {
		net_request_free(q);
		cb(arg, NULL, status_text(st));
	}
}

static void on_names_host_resolved(void *arg, const struct address_list *found)
{
	struct net_names_query *q = arg;

	q->resolving = NULL;
	if (found == NULL) {
		names_query_finish(q, NULL, 0, "the host name has no address");
	} else {
		q->addresses = *found;
		names_query_send(q);
	}
}

void net_epmd_names(struct net *n, const char *host, net_names_cb cb, void *arg)
{
	struct net_names_query *q;

	if (n->closing) {
		cb(arg, NULL, 0, status_text(ST_CLOSED));
		return;
	}
	q = xcalloc(1, sizeof *q);
	q->net = n;
	q->cb = cb;
	q->arg = arg;
	q->reason = "host name resolution timed out";
	q->final_deadline_ms = net_now(n) + NET_NAMES_TIMEOUT_MS;
	q->deadline_ms = q->final_deadline_ms;
	queue_push(&n->names, &q->queue);
	net_wake_at(n, q->deadline_ms);
	if (address_parse(host, 0, &q->addresses.addrs[0])) {
		q->addresses.n = 1;
		names_query_send(q);
	} else if (net_resolve_start(n->loop, host, on_names_host_resolved, q, &q->resolving) !=
	           ST_OK) {
		names_query_finish(q, NULL, 0, "the host name cannot be resolved");
	}
}

static enum status finish_inbound_call(struct net *n, uint64_t call_id,
                                       const struct service_outcome *outcome)
{
	struct service_result result;
	AUTO_ARENA arena = arena_with_limit(SERVICE_ARENA_MAX);
	enum status st = ST_NOT_FOUND;

	QUEUE_EACH (struct net_conn, c, &n->conns, queue) {
		if (c->state != CONN_UP)
			continue;
		st = services_complete_call(&c->services, &arena, call_id, outcome, &result);
		if (st == ST_NOT_FOUND)
			continue;
		for (size_t i = 0; st == ST_OK && i < result.n_out; i++)
			st = link_send_message(c, &result.out[i]);
		break;
	}
	return st;
}

enum status net_call_reply(struct net *n, uint64_t call_id, const struct term *value)
{
	struct service_outcome outcome = {NULL, value};

	return finish_inbound_call(n, call_id, &outcome);
}

enum status net_call_fail(struct net *n, uint64_t call_id, const char *klass,
                          const struct term *reason)
{
	struct service_outcome outcome = {klass, reason};

	return finish_inbound_call(n, call_id, &outcome);
}
