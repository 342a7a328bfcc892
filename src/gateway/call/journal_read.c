/* Reading a call's journal. Every node that executes the call or holds a client connection for it
 * follows the journal and applies its events. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"

static void cache_event(struct gateway_call *x, const struct journal_event *e, uint64_t event)
{
	struct journal_entry *t = malloc(sizeof *t + e->payload.len);

	assert(t != NULL); /* out of memory is fatal; see gateway_call_append() */
	t->type = e->type;
	t->event = event;
	t->input_number = e->type == JOURNAL_INPUT_RESPONSE ? e->number : x->journal.input_requests;
	t->len = e->payload.len;
	if (t->len > 0)
		memcpy(t->text, e->payload.at, t->len);
	queue_push(&x->entries, &t->link);
}

void gateway_call_clear_cache(struct gateway_call *gc)
{
	struct queue *front;

	while ((front = queue_front(&gc->entries)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct journal_entry, link));
	}
}

/* Handle the input requests in t for a sessionless client. If its request already carries responses
 * to all of them, journal the responses and return true. Otherwise send an input_required result,
 * free s and return false. */
static bool resolve_sessionless_input(struct subscriber *s, const struct journal_entry *t)
{
	struct gateway_call *x = s->call;
	struct response *r = s->response;
	struct journal_event e = {.type = JOURNAL_INPUT_RESPONSE, .number = t->input_number};
	struct buf text;

	if (r->input_number != t->input_number ||
	    !modern_has_all_inputs((struct bytes_view){t->text, t->len}, r->input_responses)) {
		modern_send_input_required(gateway_call_unsubscribe(s), &x->session.id,
		                           x->cursor.stream, t->event, t->input_number,
		                           (struct bytes_view){t->text, t->len});
		return false;
	}
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, r->input_responses);
	e.payload = buf_view(&text);
	gateway_call_append(x, &e);
	buf_close(&text);
	return true;
}

/* Send an input request to a subscriber that has not received it yet. Returns false if this
 * completed the subscriber's response and freed s. */
static bool send_input_request(struct subscriber *s, const struct journal_entry *t)
{
	if (t->event <= s->last.number)
		return true;
	s->last.number = t->event;
	if (s->response->id != NULL)
		return resolve_sessionless_input(s, t);
	response_start_sse(s->response);
	response_send_event(s->response,
	                    mcp_supports_resumption(s->response->version) ? &s->last : NULL, -1,
	                    (struct bytes_view){t->text, t->len});
	return true;
}

void gateway_call_replay(struct gateway_call *gc, struct subscriber *s)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &gc->entries) {
		const struct journal_entry *t = CONTAINER_OF(pos, struct journal_entry, link);

		if (t->type == JOURNAL_INPUT_REQUEST && !send_input_request(s, t))
			return;
	}
}

/* Finish a mutating call whose owner failed. The call may or may not have been executed. */
static void fail_outcome_unknown(struct gateway_call *x)
{
	gateway_call_finish_tool_error(
	    x, "Outcome unknown: the node executing this call failed. The call may have taken "
	       "effect, or may still do so. Check before retrying.");
}

static void fail_attempts_exhausted(struct gateway_call *x)
{
	char message[192];

	(void)snprintf(message, sizeof message,
	               "Call failed after %d attempts: each node that ran it stopped or became "
	               "unreachable. It will not be retried, because it may be the cause.",
	               JOURNAL_ATTEMPTS_MAX);
	gateway_call_fail(x, RPC_INTERNAL_ERROR, message);
}

/* Take over a call that this node now owns but is not executing. Dispatch it if that is safe, and
 * fail it otherwise. */
static void take_over_call(struct gateway_call *x)
{
	const struct catalog_entry *entry = NULL;
	const char *reason = "";
	int code = 0;

	if (!x->journal.retryable && !x->undispatched) {
		fail_outcome_unknown(x);
		return;
	}
	/* Checked before the request is resolved, which may be what stopped the other nodes. */
	if (x->journal.failovers >= JOURNAL_ATTEMPTS_MAX) {
		fail_attempts_exhausted(x);
		return;
	}
	if (!retained_fits(&x->retained)) {
		gateway_call_fail(x, RPC_REJECTED, MCP_OVERLOADED);
		return;
	}
	entry = catalog_resolve(x->gateway, x->request, &code, &reason);
	if (entry == NULL || (!entry->read_only && !x->undispatched))
		gateway_call_fail(
		    x, RPC_INTERNAL_ERROR,
		    "the node executing this call failed, and this node cannot retry it");
	else
		gateway_call_route(x, entry);
}

static void apply_begin_event(struct gateway_call *x, const struct journal_event *e)
{
	struct rpc_message message;
	const char *reason;

	x->is_task = e->task;
	if (x->request != NULL)
		return;
	if (e->retryable)
		x->request = rpc_parse_trusted(e->payload.at, e->payload.len, NULL);
	retained_charge(&x->retained, x->gateway, x->request);
	if (x->session.version == MCP_2026_07_28 &&
	    rpc_decode(x->request, &message, &reason) == ST_OK) {
		const struct session_id session_id = x->session.id;

		x->session = modern_parse_client(&message);
		x->session.id = session_id;
	}
	x->id =
	    x->request != NULL ? json_object_get(x->request, "id") : rpc_load(e->id.at, e->id.len);
}

static void apply_event(struct gateway_call *x, const struct journal_event *e, uint64_t event)
{
	struct queue *pos;
	struct queue *after;

	if (e->type != JOURNAL_NOTIFICATION)
		cache_event(x, e, event);
	switch (e->type) {
	case JOURNAL_BEGIN:
		apply_begin_event(x, e);
		/* A load balancer may have sent the request to two nodes. The node that wrote the
		 * first begin event executes it. */
		if (event != x->begin_event && x->begin_event != 0)
			gateway_call_cancel_routing(x);
		else if (event == x->begin_event && !x->executing && !x->has_response)
			gateway_call_on_journal_started(x);
		break;
	case JOURNAL_CLAIM:
		/* Ignore claims made before the call was forwarded to this node. */
		if (e->owner != x->gateway->process &&
		    (!x->remote || x->executing || x->journal.claims > x->claim_number))
			gateway_call_cancel_provider(x);
		break;
	case JOURNAL_NOTIFICATION:
		gateway_call_send_notifications(x, e->payload, event);
		break;
	case JOURNAL_INPUT_REQUEST:
		QUEUE_EACH (pos, after, &x->subscribers)
			(void)send_input_request(
			    CONTAINER_OF(pos, struct subscriber, call_link),
			    CONTAINER_OF(x->entries.prev, struct journal_entry, link));
		break;
	case JOURNAL_INPUT_RESPONSE:
		gateway_call_collect_input(x);
		break;
	case JOURNAL_TASK:
		x->is_task = true;
		gateway_call_send_task(x);
		break;
	case JOURNAL_CANCEL:
		gateway_call_cancel_provider(x);
		gateway_call_abort_subscribers(x, &abort_canceled);
		break;
	case JOURNAL_END:
		gateway_call_cancel_provider(x);
		if (!x->journal.retryable && !queue_empty(&x->subscribers))
			gateway_call_append(x, &(struct journal_event){.type = JOURNAL_DELIVERED});
		gateway_call_send_response(x, event, e->payload);
		break;
	case JOURNAL_DELIVERED:
		break;
	}
}

/* --- Journal lookup -------------------------------------------------------------------------- */

static struct gateway_call *find_journaled_call(struct gateway *m, const struct session_id *session,
                                                uint32_t stream)
{
	struct queue *bucket = &m->journaled_calls[stream % GATEWAY_BUCKETS];
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, bucket) {
		struct gateway_call *x = CONTAINER_OF(pos, struct gateway_call, link);

		if (x->cursor.stream == stream && !x->journal.ended && !x->finished &&
		    memcmp(&x->session.id, session, sizeof *session) == 0)
			return x;
	}
	return NULL;
}

/* Return true if this node is routing, executing or has finished the call, through x or another
 * call object for the same journal. */
static bool is_handled_locally(const struct gateway_call *x)
{
	struct queue *bucket = &x->gateway->journaled_calls[x->cursor.stream % GATEWAY_BUCKETS];
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, bucket) {
		const struct gateway_call *other = CONTAINER_OF(pos, struct gateway_call, link);

		if (other->cursor.stream == x->cursor.stream &&
		    (other->executing || other->has_response || gateway_call_is_routing(other)) &&
		    memcmp(&other->session.id, &x->session.id, sizeof x->session.id) == 0)
			return true;
	}
	return false;
}

struct gateway_call *gateway_call_open(struct gateway *gw, const struct mcp_session *s,
                                       uint32_t stream, uint64_t principal)
{
	struct gateway_call *x = find_journaled_call(gw, &s->id, stream);

	if (x != NULL)
		return x;
	x = gateway_call_new(gw, s);
	assert(x != NULL); /* out of memory is fatal; see gateway_call_append() */
	x->state = CALL_JOURNALED;
	x->principal = principal;
	x->cursor = (struct stream_cursor){.session = s->id, .stream = stream};
	queue_push(&gw->journaled_calls[stream % GATEWAY_BUCKETS], &x->link);
	return x;
}

/* --- Task status queries --------------------------------------------------------------------- */

static void complete_status_queries(struct gateway_call *x)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->status_waiters) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, call_link);

		if (x->cursor.after >= s->last.number || x->journal.ended)
			tasks_send_status(gateway_call_unsubscribe(s), x);
	}
}

static void fail_status_queries(struct gateway_call *x, unsigned code, int error,
                                const char *reason)
{
	struct queue *front;

	while ((front = queue_front(&x->status_waiters)) != NULL) {
		struct response *r =
		    gateway_call_unsubscribe(CONTAINER_OF(front, struct subscriber, call_link));

		response_send_error(r, code, r->id, error, reason);
	}
}

/* The call object outlives the query briefly, because a failed owner is only detected shortly after
 * the last event has been read. */
void gateway_call_query_status(struct response *r, const struct mcp_session *s, uint32_t stream,
                               uint64_t event)
{
	struct gateway_call *x = gateway_call_open(r->gateway, s, stream, r->principal);
	struct subscriber *query;

	gateway_call_ref(x);
	query = gateway_call_subscribe(x, r);
	assert(query != NULL); /* out of memory is fatal; see gateway_call_append() */
	queue_remove(&query->call_link);
	queue_push(&x->status_waiters, &query->call_link);
	query->last.number = event;
	x->lingering = true;
	timer_queue_add(r->gateway->journal_timers, &x->timer);
	if (x->journal.started)
		complete_status_queries(x);
	gateway_call_follow_journal(x);
	gateway_call_unref(x);
}

/* --- Following the journal ------------------------------------------------------------------- */

static void claim_call(struct gateway_call *x)
{
	/* Taking back a forwarded call that its target never claimed does not use an attempt. */
	const struct journal_event e = {.type = JOURNAL_CLAIM,
	                                .failover = x->journal.owner != x->gateway->process,
	                                .owner = x->gateway->process,
	                                .prev_owner = x->journal.owner,
	                                .number = x->journal.claims};

	x->failed_owner = x->forward_to != 0 ? x->forward_to : x->journal.owner;
	x->forward_to = 0;
	x->stored_owner = 0;
	x->claim_number = x->journal.claims;
	x->claiming = true;
	gateway_call_append(x, &e);
}

static void apply_events(struct gateway_call *x, const struct ipc_reply *reply)
{
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view bytes;
	struct journal_event e;

	while (ipc_next_event(&c, &x->cursor.after, &bytes)) {
		if (journal_event_decode(bytes, &e) != ST_OK)
			continue;
		if (e.type == JOURNAL_CLAIM && e.owner == x->gateway->process &&
		    e.number >= x->claim_number)
			x->claiming = false; /* even if another claim won */
		if (journal_apply(&x->journal, &e))
			apply_event(x, &e, x->cursor.after);
	}
	if (x->journal.started && !x->journal.ended && x->journal.owner == x->gateway->process &&
	    !is_handled_locally(x))
		take_over_call(x);
	complete_status_queries(x);
}

/* Abort the call's subscribers because this node is unavailable. Resumable streams get a randomized
 * retry delay, so that their clients reconnect to another node. */
static void abort_unavailable(struct gateway_call *x, enum status st)
{
	const struct abort_error unavailable = {503, RPC_REJECTED, status_text(st)};
	const uint64_t random = frontend_random(x->gateway->frontend);
	const int retry_ms =
	    UNAVAILABLE_RETRY_MIN_MS +
	    (int)(random % (uint64_t)(UNAVAILABLE_RETRY_MAX_MS - UNAVAILABLE_RETRY_MIN_MS));
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, call_link);

		if (mcp_supports_resumption(s->response->version) && s->response->streaming)
			response_send_event(s->response, &s->last, retry_ms,
			                    (struct bytes_view){NULL, 0});
	}
	gateway_call_abort_subscribers(x, &unavailable);
}

/* The call may already be queued, if its client reconnected and was rejected again. */
void gateway_call_retry_read(struct gateway_call *gc)
{
	queue_remove(&gc->retry_link);
	queue_push(&gc->gateway->read_retry_queue, &gc->retry_link);
}

static void on_journal_reply(struct replica_request *a, const struct ipc_reply *reply)
{
	struct gateway_call *x = CONTAINER_OF(a, struct gateway_call, follow);

	gateway_call_ref(x);
	x->cursor.confirm = false;
	switch (reply->outcome) {
	case IPC_EVENTS:
		apply_events(x, reply);
		break;
	case IPC_OWNER_LOST:
		claim_call(x);
		break;
	case IPC_TRIMMED:
		x->cursor.after = reply->first - 1;
		break;
	case IPC_REJECTED:
		abort_unavailable(x, reply->st);
		fail_status_queries(x, 503, RPC_REJECTED, status_text(reply->st));
		if (reply->st != ST_CLOSED)
			gateway_call_retry_read(x);
		break;
	default: /* the session or journal was deleted */
		x->finished = true;
		gateway_call_cancel_provider(x);
		gateway_call_abort_subscribers(x, &abort_session_not_found);
		fail_status_queries(x, 200, RPC_INVALID_PARAMS, "task no longer exists");
	}
	if (reply->outcome != IPC_REJECTED)
		gateway_call_follow_journal(x);
	gateway_call_unref(x);
}

/* Return true if the call uses a cluster-scoped upstream. Takeover must wait longer for these: if
 * the owner stalls, its upstream process is only killed after SUBPROCESS_WATCHDOG_STALL_MS. */
static bool is_cluster_scoped(const struct gateway_call *x)
{
	const struct catalog_entry *entry = x->call.entry;

	return entry != NULL && entry->provider->affinity != NULL &&
	       entry->provider->affinity->cluster_wide;
}

/* The last attempt is not started while the client has yet to answer an elicitation. Otherwise a
 * rolling restart could use up all attempts of a call that is only waiting for its user. */
static bool defers_last_attempt(const struct gateway_call *x)
{
	return x->journal.retryable && x->journal.failovers == JOURNAL_ATTEMPTS_MAX - 2 &&
	       x->journal.input_requests > 0 &&
	       gateway_call_find_event(x, JOURNAL_INPUT_RESPONSE, x->journal.input_requests) ==
	           NULL;
}

void gateway_call_follow_journal(struct gateway_call *gc)
{
	const bool owned_locally =
	    !gc->journal.started || gc->journal.owner == gc->gateway->process || gc->claiming;

	if (gc->journal.ended || gc->finished || gc->follow.id != 0)
		return;
	gc->follow.on_reply = on_journal_reply;
	gc->cursor.owner = owned_locally ? gc->forward_to : gc->journal.owner;
	gc->cursor.extended_grace = !gc->journal.retryable || is_cluster_scoped(gc);
	if (!owned_locally && defers_last_attempt(gc))
		gc->cursor.owner = 0;
	frontend_read_events(gc->gateway->frontend, &gc->follow, &gc->cursor);
}

void gateway_call_resume(struct response *r, const struct mcp_session *s,
                         const struct sse_event_id *at)
{
	struct gateway_call *x = gateway_call_open(r->gateway, s, at->stream, r->principal);
	struct subscriber *subscriber;

	gateway_call_ref(x);
	subscriber = gateway_call_subscribe(x, r);
	assert(subscriber != NULL);
	subscriber->last = *at;
	if (mcp_supports_resumption(s->version)) {
		response_start_sse(r);
		response_send_event(r, at, SSE_RETRY_MS, (struct bytes_view){NULL, 0});
	}
	gateway_call_replay(x, subscriber);
	gateway_call_arm_keepalive(x);
	gateway_call_follow_journal(x);
	gateway_call_unref(x);
}
