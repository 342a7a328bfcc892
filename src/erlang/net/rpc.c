/* Outbound requests to Erlang nodes (pings, RPCs and EPMD name queries), and replies to inbound
 * calls. Remote processes are handled in process.c.
 *
 * A request to a disconnected node waits for one connection attempt. It fails if that attempt
 * fails, if the link it was sent on closes, or if its deadline expires. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "erlang/epmd/client.h"
#include "erlang/net/internal.h"
#include "erlang/term/term.h"
#include "net/resolver.h"

struct net_request *request_new(struct net *n, void *arg)
{
	struct net_request *q = calloc(1, sizeof *q);

	if (q == NULL)
		return NULL;
	queue_init(&q->queue);
	q->id = ++n->last_request;
	q->arg = arg;
	buf_init(&q->call, LINK_MESSAGE_MAX);
	buf_init(&q->pid, LINK_CONTROL_MAX);
	return q;
}

void request_free(struct net_request *q)
{
	if (q == NULL)
		return;
	buf_close(&q->call);
	buf_close(&q->pid);
	free(q);
}

void request_end(struct net *n, struct net_request *q, const struct term *result, const char *why)
{
	bool pong = result != NULL && term_is_atom(result, "yes");

	queue_remove(&q->queue);
	n->n_requests--;
	if (q->peer != NULL)
		q->peer->waiting--;
	process_kill(q);
	if (q->ping_cb != NULL)
		q->ping_cb(q->arg, pong);
	else if (q->rpc_cb != NULL)
		q->rpc_cb(q->arg, result, why);
	else if (q->process.ended != NULL)
		q->process.ended(q->process.arg, NULL, NULL, why);
	request_free(q);
	net_wake_at(n, net_now(n));
}

static struct message request_message(const struct net_request *q, struct net_conn *c,
                                      struct arena *a)
{
	struct message none = {NULL, NULL};
	const struct term *call;
	size_t used;

	if (q->ping_cb != NULL)
		return services_ping(&c->services, a, q->id);
	if (term_decode(a, q->call.base, q->call.len, &used, &call) != ST_OK)
		return none;
	if (q->rpc_cb == NULL)
		return process_message(q, c, a, call);
	return services_rpc(&c->services, a, q->id, term_atom_text(term_element(call, 0)),
	                    term_atom_text(term_element(call, 1)), term_element(call, 2));
}

static enum status request_send(struct net_request *q, struct net_conn *c)
{
	struct message message;
	struct arena arena;
	enum status st;

	arena_init(&arena, SERVICE_ARENA_MAX);
	message = request_message(q, c, &arena);
	st = message.control == NULL ? ST_NOMEM : link_send_message(c, &message);
	arena_close(&arena);
	if (st != ST_OK)
		return st;
	q->sent = true;
	q->conn = c;
	return ST_OK;
}

void net_requests_up(struct net_peer *p)
{
	struct net *n = p->net;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &n->requests) {
		struct net_request *q = CONTAINER_OF(pos, struct net_request, queue);

		if (q->peer == p && !q->sent && request_send(q, p->up) != ST_OK) {
			q->deadline_ms = 0; /* fail the request on the next tick */
			net_wake_at(n, net_now(n));
		}
	}
}

/* Return the first request whose deadline has passed, or NULL. Completion callbacks may add or
 * remove requests, so callers mark requests as expired first and then fetch them one at a time. */
static struct net_request *request_due(struct net *n, int64_t now_ms)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &n->requests) {
		struct net_request *q = CONTAINER_OF(pos, struct net_request, queue);

		if (q->deadline_ms <= now_ms)
			return q;
	}
	return NULL;
}

void net_requests_down(struct net_peer *p, const struct net_conn *conn, const char *why)
{
	struct net *n = p->net;
	struct net_request *q;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &n->requests) {
		q = CONTAINER_OF(pos, struct net_request, queue);
		if (q->peer == p && q->conn == conn)
			q->deadline_ms = INT64_MIN;
	}
	while ((q = request_due(n, INT64_MIN)) != NULL)
		request_end(n, q, NULL, why);
}

struct net_request *request_find(struct net *n, uint64_t id)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &n->requests) {
		struct net_request *q = CONTAINER_OF(pos, struct net_request, queue);

		if (q->id == id && q->sent)
			return q;
	}
	return NULL;
}

void net_requests_answer(struct net *n, uint64_t id, const struct term *result)
{
	struct net_request *q = request_find(n, id);

	if (q != NULL && (q->ping_cb != NULL || q->rpc_cb != NULL))
		request_end(n, q, result, NULL);
}

/* Complete an EPMD names query (net_adm:names): cancel pending I/O, invoke its callback and free
 * it. */
static void names_end(struct net_names_query *q, const struct net_name *names, size_t count,
                      const char *why)
{
	struct net *n = q->net;

	queue_remove(&q->queue);
	if (q->resolving != NULL)
		net_resolve_cancel(q->resolving);
	if (q->query != NULL)
		epmd_query_cancel(q->query);
	q->cb(q->arg, names, count, why);
	free(q);
	net_wake_at(n, net_now(n));
}

/* Record that EPMD is unreachable at the current address. The next tick tries the next address. */
static void names_missed(struct net_names_query *q, const char *why)
{
	q->why = why;
	q->deadline_ms = net_now(q->net);
	net_wake_at(q->net, q->deadline_ms);
}

static void names_answered(void *arg, const uint8_t *bytes, size_t len, const char *why)
{
	struct net_names_query *q = arg;
	struct net_name *names;
	struct epmd_node node;
	size_t count = 0;
	size_t at = 0;

	q->query = NULL;
	if (bytes == NULL) {
		names_missed(q, why);
		return;
	}
	names = calloc(NET_NAMES_MAX, sizeof *names);
	if (names == NULL) {
		names_end(q, NULL, 0, status_text(ST_NOMEM));
		return;
	}
	while (count < NET_NAMES_MAX && epmd_names_next(bytes, len, &at, &node) == ST_OK) {
		memcpy(names[count].name, node.name, sizeof names[count].name);
		names[count].port = node.port;
		count++;
	}
	names_end(q, names, count, NULL);
	free(names);
}

/* Send the EPMD names request to the current address. The remaining time is divided equally among
 * the remaining addresses. */
static void names_ask(struct net_names_query *q)
{
	const struct epmd_request request = {.type = EPMD_NAMES};
	union address address = q->addresses.at[q->turn];
	const int64_t now_ms = net_now(q->net);

	address_set_port(&address, q->net->config.epmd_port);
	q->why = "no answer in time";
	q->deadline_ms = now_ms + (q->end_ms - now_ms) / (q->addresses.n - q->turn);
	net_wake_at(q->net, q->deadline_ms);
	if (epmd_query_start(q->net->loop, &address, &request, names_answered, q, &q->query) !=
	    ST_OK)
		names_missed(q, "no connection to EPMD");
}

/* Abandon the current address and query the next one, or fail the query if no address is left. */
static void names_next(struct net_names_query *q)
{
	if (q->query != NULL)
		epmd_query_cancel(q->query);
	q->query = NULL;
	if (++q->turn < q->addresses.n)
		names_ask(q);
	else
		names_end(q, NULL, 0, q->why);
}

int64_t net_requests_tick(struct net *n, int64_t now_ms)
{
	int64_t next = INT64_MAX;
	struct net_request *q;
	struct queue *pos;
	struct queue *after;

	while ((q = request_due(n, now_ms)) != NULL)
		request_end(n, q, NULL, "no answer in time");
	QUEUE_EACH (pos, after, &n->requests) {
		q = CONTAINER_OF(pos, struct net_request, queue);
		next = q->deadline_ms < next ? q->deadline_ms : next;
	}
	QUEUE_EACH (pos, after, &n->names) {
		struct net_names_query *names = CONTAINER_OF(pos, struct net_names_query, queue);

		if (names->deadline_ms <= now_ms)
			names_next(names);
		else if (names->deadline_ms < next)
			next = names->deadline_ms;
	}
	return next;
}

void net_requests_close(struct net *n)
{
	struct queue *front;
	struct queue *pos;
	struct queue *after;

	while ((front = queue_front(&n->requests)) != NULL)
		request_end(n, CONTAINER_OF(front, struct net_request, queue), NULL, "closing");
	QUEUE_EACH (pos, after, &n->names)
		names_end(CONTAINER_OF(pos, struct net_names_query, queue), NULL, 0, "closing");
}

enum status request_start(struct net *n, const char *node, int64_t timeout_ms,
                          struct net_request *q)
{
	enum status st;

	if (n->closing)
		return ST_CLOSED;
	if (n->n_requests >= NET_CALLS_MAX)
		return ST_LIMIT;
	if (!dist_name_valid(node))
		return ST_INVALID;
	st = peer_get(n, node, &q->peer);
	if (st != ST_OK)
		return st;
	if (q->peer->up != NULL) {
		st = request_send(q, q->peer->up);
		if (st != ST_OK)
			return st;
	}
	q->deadline_ms = net_now(n) + timeout_ms;
	q->peer->waiting++;
	queue_push(&n->requests, &q->queue);
	n->n_requests++;
	net_wake_at(n, q->peer->up != NULL ? q->deadline_ms : net_now(n));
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
	if (p != NULL && p->member && p->up == NULL) {
		cb(arg, false);
		return;
	}
	q = request_new(n, arg);
	if (q != NULL)
		q->ping_cb = cb;
	if (q == NULL || request_start(n, node, NET_PING_MS, q) != ST_OK) {
		request_free(q);
		cb(arg, false);
	}
}

static enum status encode_call(struct net_request *q, const char *module, const char *function,
                               const struct term *args)
{
	struct arena arena;
	const struct term *call;
	enum status st;

	arena_init(&arena, SERVICE_ARENA_MAX);
	call = term_tuple3(&arena, term_atom(&arena, module), term_atom(&arena, function), args);
	st = call == NULL ? ST_NOMEM : term_encode(call, &q->call);
	arena_close(&arena);
	return st;
}

/* NOLINTNEXTLINE(readability-function-size): a call has that many parts. */
void net_rpc(struct net *n, const char *node, const char *module, const char *function,
             const struct term *args, unsigned timeout_ms, net_rpc_cb cb, void *arg)
{
	struct net_request *q = request_new(n, arg);
	enum status st = q == NULL ? ST_NOMEM : encode_call(q, module, function, args);

	if (st == ST_OK) {
		q->rpc_cb = cb;
		st = request_start(n, node, timeout_ms, q);
	}
	if (st != ST_OK) {
		request_free(q);
		cb(arg, NULL, status_text(st));
	}
}

static void names_resolved(void *arg, const struct address_list *found)
{
	struct net_names_query *q = arg;

	q->resolving = NULL;
	if (found == NULL) {
		names_end(q, NULL, 0, "the host name has no address");
	} else {
		q->addresses = *found;
		names_ask(q);
	}
}

void net_names(struct net *n, const char *host, net_names_cb cb, void *arg)
{
	struct net_names_query *q = n->closing ? NULL : calloc(1, sizeof *q);

	if (q == NULL) {
		cb(arg, NULL, 0, n->closing ? status_text(ST_CLOSED) : status_text(ST_NOMEM));
		return;
	}
	q->net = n;
	q->cb = cb;
	q->arg = arg;
	q->why = "the host name has no address in time";
	q->end_ms = net_now(n) + NET_NAMES_MS;
	q->deadline_ms = q->end_ms;
	queue_push(&n->names, &q->queue);
	net_wake_at(n, q->deadline_ms);
	if (address_parse(host, 0, &q->addresses.at[0])) {
		q->addresses.n = 1;
		names_ask(q);
	} else if (net_resolve_start(n->loop, host, names_resolved, q, &q->resolving) != ST_OK) {
		names_end(q, NULL, 0, "the host name cannot be resolved");
	}
}

static enum status call_finish(struct net *n, uint64_t call_id,
                               const struct service_outcome *outcome)
{
	struct service_result result;
	struct arena arena;
	struct queue *pos;
	struct queue *after;
	enum status st = ST_NOT_FOUND;

	arena_init(&arena, SERVICE_ARENA_MAX);
	QUEUE_EACH (pos, after, &n->conns) {
		struct net_conn *c = CONTAINER_OF(pos, struct net_conn, queue);

		if (c->state != CONN_UP)
			continue;
		st = services_finish(&c->services, &arena, call_id, outcome, &result);
		if (st == ST_NOT_FOUND)
			continue;
		for (size_t i = 0; st == ST_OK && i < result.n_out; i++)
			st = link_send_message(c, &result.out[i]);
		break;
	}
	arena_close(&arena);
	return st;
}

enum status net_call_reply(struct net *n, uint64_t call_id, const struct term *value)
{
	struct service_outcome outcome = {NULL, value};

	return call_finish(n, call_id, &outcome);
}

enum status net_call_fail(struct net *n, uint64_t call_id, const char *klass,
                          const struct term *reason)
{
	struct service_outcome outcome = {klass, reason};

	return call_finish(n, call_id, &outcome);
}
