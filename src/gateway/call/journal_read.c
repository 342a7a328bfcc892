/* Reading a call's journal. Every node that executes the call or holds a client connection for it
 * follows the journal and applies its events. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"
#include "gateway/call/calls.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"
#include "gateway/transport/modern.h"
#include "gateway/transport/response.h"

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
	subscriber_send(s, (struct bytes_view){t->text, t->len});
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

/* --- Applying events ------------------------------------------------------------------------- */

/* Learn the request from the BEGIN event, as far as it is journaled. */
static void load_request(struct gateway_call *x, const struct journal_event *e)
{
	json_t *request =
	    e->retryable ? rpc_parse_trusted(e->payload.at, e->payload.len, NULL) : NULL;
	struct rpc_message message;
	const char *reason;

	if (request == NULL) {
		x->id = rpc_load(e->id.at, e->id.len);
		return;
	}
	gateway_call_set_request(x, request);
	json_decref(request);
	if (x->session.version == MCP_2026_07_28 &&
	    rpc_decode(x->request, &message, &reason) == ST_OK) {
		const struct session_id session_id = x->session.id;

		x->session = modern_parse_client(&message);
		x->session.id = session_id;
	}
}

/* Return whether the journal names this object as the one that executes the call. */
static bool owns_journal(const struct gateway_call *x)
{
	return x->journal.started && x->execution != 0 && x->journal.execution == x->execution;
}

bool gateway_call_has_other_id(const struct gateway_call *call, struct bytes_view id)
{
	struct buf own;
	bool differs;

	if (call->session.version == MCP_2026_07_28)
		return false;
	buf_init(&own, SIZE_MAX);
	rpc_put_value(&own, call->id);
	differs = own.len != id.len || memcmp(own.base, id.at, id.len) != 0;
	buf_close(&own);
	return differs;
}

/* Return whether a BEGIN event is that of another request. Stream IDs have 31 bits, which are
 * random or from the digest, so two calls of a session can select the same one. */
static bool is_collision(const struct gateway_call *call, const struct journal_event *begin)
{
	return call->request != NULL && !owns_journal(call) &&
	       gateway_call_has_other_id(call, begin->id);
}

static void apply_begin_event(struct gateway_call *x, const struct journal_event *e,
                              uint64_t request_id_floor)
{
	x->is_task = x->is_task || e->task;
	x->retryable = e->retryable;
	x->cursor.require_stream = false;
	if (x->request == NULL)
		load_request(x, e);
	if (!e->retryable && !owns_journal(x))
		buf_bytes(&x->audit.begin_record, e->payload.at, e->payload.len);
	gateway_call_authorize_waiting(x);
	gateway_call_mark_journaled(x);
	/* A load balancer may have sent the request to two nodes. The first BEGIN wins. */
	if (!owns_journal(x) && x->state != CALL_CLAIMING)
		gateway_call_enter(x, CALL_FOLLOWING);
	/* If the store has forgotten request IDs, an earlier attempt may have run undetected. */
	if (!x->retryable && x->begin.after != 0 && request_id_floor > x->begin.after)
		x->begin.duplicate = true;
}

static void apply_event(struct gateway_call *x, const struct journal_event *e, uint64_t event)
{
	struct queue *pos;
	struct queue *after;

	switch (e->type) {
	case JOURNAL_CLAIM:
		x->forward.orphaned = false;
		x->claim_rejected_us = 0;
		/* Ignore claims that precede this node's pending one. */
		if (!owns_journal(x) &&
		    (x->state != CALL_CLAIMING || x->journal.claims > x->claim_number))
			gateway_call_enter(x, CALL_FOLLOWING);
		break;
	case JOURNAL_INPUT_REQUEST:
		x->waits.input_us = 0;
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
		relay_signal(x, FORWARD_CANCELED);
		gateway_call_enter(x, CALL_DONE);
		gateway_call_abort_subscribers(x, &abort_canceled);
		break;
	case JOURNAL_END:
	case JOURNAL_COMPLETED:
		x->outcome_event = event;
		break;
	case JOURNAL_BEGIN:
	case JOURNAL_DELIVERED:
		break;
	}
}

static void apply_events(struct gateway_call *x, const struct ipc_reply *reply)
{
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view bytes;
	struct journal_event e;

	while (x->state != CALL_DONE && ipc_next_event(&c, &x->cursor.after, &bytes)) {
		if (journal_event_decode(bytes, &e) != ST_OK || !journal_apply(&x->journal, &e))
			continue;
		if (e.type == JOURNAL_BEGIN && is_collision(x, &e)) {
			gateway_call_respond_tool_error(
			    x, "Outcome unknown: another call uses the journal of this call.");
		} else if (e.type == JOURNAL_BEGIN) {
			apply_begin_event(x, &e, reply->request_id_floor);
		} else {
			cache_event(x, &e, x->cursor.after);
			apply_event(x, &e, x->cursor.after);
		}
	}
}

/* --- Ownership ------------------------------------------------------------------------------- */

void gateway_call_claim(struct gateway_call *gc, uint64_t prev_owner, uint32_t claims,
                        bool failover)
{
	const struct journal_event e = {.type = JOURNAL_CLAIM,
	                                .failover = failover,
	                                .owner = gc->gateway->process,
	                                .execution = frontend_random(gc->gateway->frontend) | 1,
	                                .prev_owner = prev_owner,
	                                .number = claims};

	gateway_call_enter(gc, CALL_CLAIMING);
	gc->owner = (struct placement_owner){0, 0};
	gc->execution = e.execution;
	gc->claim_number = claims;
	gateway_call_append(gc, &e);
}

/* This node's claim has won. Dispatch the call if that is safe, and fail it otherwise. */
static void take_over_call(struct gateway_call *x)
{
	if (!x->retryable && !x->undispatched)
		gateway_call_finish_tool_error(
		    x,
		    "Outcome unknown: the node executing this call failed. The call may have taken "
		    "effect, or may still do so. Check before retrying.");
	/* Checked before the request is resolved, which may be what stopped the other nodes. */
	else if (x->journal.failovers >= JOURNAL_ATTEMPTS_MAX)
		gateway_call_fail_exhausted(x);
	else if (gateway_call_resolve(x))
		gateway_call_route(x);
}

/* The journal names this process, but not this object. Move the subscribers to the object that
 * executes the call. If there is none, the call has been orphaned. */
static void join_local_executor(struct gateway_call *x)
{
	struct gateway_call *other = NULL;
	struct queue *front;

	do
		other = gateway_call_next_at(x->gateway, &x->session.id, x->cursor.stream, other);
	while (other != NULL && !gateway_call_is_executor(other) &&
	       (other->state != CALL_FORWARDED || other->replication != CALL_JOURNALED));
	if (other == NULL) {
		gateway_call_claim(x, x->journal.owner, x->journal.claims, false);
		return;
	}
	while ((front = queue_front(&x->subscribers)) != NULL) {
		struct subscriber *s = CONTAINER_OF(front, struct subscriber, call_link);

		queue_remove(front);
		queue_push(&other->subscribers, front);
		s->call = other;
		gateway_call_replay(other, s);
	}
	gateway_call_arm_keepalive(other);
}

/* --- Outcomes -------------------------------------------------------------------------------- */

/* Deliver the response that is not in the journal, but in the memory of the journal's owner. */
static void deliver_completed(struct gateway_call *x)
{
	const bool local = x->journal.owner == x->gateway->process;
	struct bytes_view cached;

	if (local && x->state == CALL_COMPLETING && x->provider_response) {
		gateway_call_respond(x, x->outcome_event, buf_view(&x->response));
		return;
	}
	gateway_call_enter(x, CALL_FOLLOWING);
	if (queue_empty(&x->subscribers) || (!local && forward_attach(x)))
		return;
	if (local &&
	    result_cache_get(x->gateway, &x->session.id, x->cursor.stream, &cached, &x->group))
		gateway_call_respond(x, x->outcome_event, cached);
	else if (x->retryable)
		gateway_call_claim(x, x->journal.owner, x->journal.claims, true);
	else
		gateway_call_respond_tool_error(
		    x, "The call completed, but its result is unavailable: it was too large to "
		       "replicate, and the node that ran the call no longer has it. Do not repeat "
		       "the call unless it is safe to run twice.");
}

/* A relay delivers the owner's notifications before its response, so it is preferred to the
 * journal. */
static void deliver_end(struct gateway_call *x)
{
	const struct journal_entry *end =
	    gateway_call_find_event(x, JOURNAL_END, x->journal.input_requests);

	if (x->state == CALL_FOLLOWING && x->forward.relay != 0 &&
	    x->forward.target == x->journal.owner)
		return;
	gateway_call_respond(x, end->event, (struct bytes_view){end->text, end->len});
}

/* Do what the journal, as read so far, requires of this node. */
static void reconcile(struct gateway_call *x)
{
	if (!x->journal.started || x->state == CALL_DONE)
		return;
	if (x->state == CALL_CLAIMING && x->journal.claims <= x->claim_number && !x->journal.ended)
		return;
	if (x->journal.completed) {
		deliver_completed(x);
	} else if (x->journal.ended) {
		deliver_end(x);
	} else if (owns_journal(x) && x->state == CALL_CLAIMING) {
		take_over_call(x);
	} else if (owns_journal(x) && x->state != CALL_FOLLOWING) {
		gateway_call_on_begin_progress(x);
	} else {
		gateway_call_enter(x, CALL_FOLLOWING);
		if (x->journal.owner == x->gateway->process)
			join_local_executor(x);
		else if (!queue_empty(&x->subscribers))
			(void)forward_attach(x);
	}
}

/* --- Journal lookup -------------------------------------------------------------------------- */

/* A call that is writing BEGIN must not read the journal yet, so it is not shared. */
struct gateway_call *gateway_call_open(struct gateway *gw, const struct mcp_session *s,
                                       uint32_t stream, uint64_t principal)
{
	struct gateway_call *x = NULL;

	while ((x = gateway_call_next_at(gw, &s->id, stream, x)) != NULL) {
		if (x->replication == CALL_JOURNALED && x->state != CALL_DONE &&
		    !x->journal.ended && !x->journal_deleted)
			return x;
	}
	x = gateway_call_new(gw, s);
	assert(x != NULL); /* out of memory is fatal; see gateway_call_append() */
	x->replication = CALL_JOURNALED;
	x->principal = principal;
	gateway_call_set_stream(x, stream);
	x->cursor.require_stream = true;
	gateway_call_enter(x, CALL_FOLLOWING);
	return x;
}

/* --- Task status queries --------------------------------------------------------------------- */

static void complete_status_queries(struct gateway_call *x)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->status_waiters) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, call_link);

		if (x->journal.started && (x->cursor.after >= s->last.number || x->journal.ended))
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
	(void)gateway_call_authorize(query);
	timer_queue_add(r->gateway->journal_timers, &x->timer); /* keeps the call alive briefly */
	complete_status_queries(x);
	gateway_call_follow_journal(x);
	gateway_call_unref(x);
}

/* --- Following the journal ------------------------------------------------------------------- */

void gateway_call_abort_unavailable(struct gateway_call *gc, enum status st)
{
	const struct abort_error unavailable = {503, RPC_REJECTED, status_text(st)};
	const uint64_t random = frontend_random(gc->gateway->frontend);
	const int retry_ms =
	    UNAVAILABLE_RETRY_MIN_MS +
	    (int)(random % (uint64_t)(UNAVAILABLE_RETRY_MAX_MS - UNAVAILABLE_RETRY_MIN_MS));
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &gc->subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, call_link);

		if (mcp_supports_priming(s->response->version) && s->response->streaming)
			response_send_event(s->response, &s->last, retry_ms,
			                    (struct bytes_view){NULL, 0});
	}
	gateway_call_abort_subscribers(gc, &unavailable);
}

static void on_owner_lost(struct gateway_call *x, uint64_t process)
{
	if (x->state == CALL_FORWARDED) {
		forward_retry(x, true);
		return;
	}
	forward_detach(x);
	if (x->journal_deleted)
		return;
	if (!x->journal.started) {
		gateway_call_expect_journal(x);
	} else if (process == x->journal.owner && x->journal.completed) {
		x->failed_owner = process;
		x->forward = (struct call_forward){
		    .target = process, .claims = x->journal.claims, .fetch = true};
	} else if (process == x->journal.owner && !x->journal.ended) {
		x->failed_owner = process;
		gateway_call_claim(x, process, x->journal.claims, true);
	}
}

/* The journal was evicted, which happens only after the call has an outcome. */
static void on_journal_deleted(struct gateway_call *x)
{
	static const struct abort_error evicted = {
	    503, RPC_REJECTED,
	    "the result of this call is no longer stored: send the request again"};

	x->journal_deleted = true;
	if (x->state == CALL_FOLLOWING && x->forward.relay != 0)
		return; /* the response may be in transit */
	if (x->state == CALL_COMPLETING && x->pending_writes > 0)
		return;
	/* This node's outcome has won if no unread event precedes it. */
	if (x->state == CALL_COMPLETING && x->appended_outcome == x->cursor.after + 1)
		gateway_call_respond(x, x->appended_outcome, buf_view(&x->response));
	else if (x->id != NULL && !x->retryable)
		gateway_call_respond_tool_error(x, CALL_DUPLICATE_MESSAGE);
	gateway_call_enter(x, CALL_DONE);
	gateway_call_abort_subscribers(x, &evicted);
	fail_status_queries(x, 200, RPC_INVALID_PARAMS, "task no longer exists");
}

/* The owner of a "user" or "cluster" instance accepts a forwarded call without reading its session,
 * and may not have applied its creation yet. */
static void on_session_missing(struct gateway_call *x, bool confirmed)
{
	if (!confirmed) {
		x->cursor.confirm = true;
		return;
	}
	gateway_call_enter(x, CALL_DONE);
	gateway_call_abort_subscribers(x, &abort_session_not_found);
	fail_status_queries(x, 200, RPC_INVALID_PARAMS, "task no longer exists");
}

static void on_journal_reply(struct replica_request *a, const struct ipc_reply *reply)
{
	struct gateway_call *x = CONTAINER_OF(a, struct gateway_call, follow);

	gateway_call_ref(x);
	x->cursor.confirm = x->cursor.confirm && reply->outcome == IPC_REJECTED;
	switch (reply->outcome) {
	case IPC_EVENTS:
		apply_events(x, reply);
		break;
	case IPC_OWNER_LOST:
		on_owner_lost(x, a->cursor.owner);
		break;
	case IPC_TRIMMED:
		x->cursor.after = reply->first - 1;
		break;
	case IPC_REJECTED:
		gateway_call_abort_unavailable(x, reply->st);
		fail_status_queries(x, 503, RPC_REJECTED, status_text(reply->st));
		if (reply->st != ST_CLOSED)
			gateway_call_retry_later(x);
		break;
	case IPC_CLOSED:
		on_journal_deleted(x);
		break;
	default:
		on_session_missing(x, a->cursor.confirm);
	}
	if (reply->outcome != IPC_REJECTED)
		gateway_call_continue(x);
	gateway_call_unref(x);
}

/* Return the process whose loss requires this node to act, or 0 if there is none. */
static uint64_t monitored_process(const struct gateway_call *x)
{
	if (x->state == CALL_FORWARDED)
		return x->forward.target;
	if (x->state != CALL_FOLLOWING || gateway_call_defers_last_attempt(x))
		return 0;
	if (x->forward.relay != 0)
		return x->forward.target;
	if (x->journal.ended || x->journal.completed || x->journal.owner == x->gateway->process)
		return 0;
	return x->journal.owner;
}

/* Return how long the monitored process may be unreachable. A mutating call cannot be repeated, so
 * it waits longest, unless its instance is stopped on fencing anyway. */
static int64_t monitor_grace_us(const struct gateway_call *x)
{
	if (x->state == CALL_FOLLOWING &&
	    (!x->journal.started || (x->journal.ended && !x->journal.completed)))
		return 0;
	if (gateway_call_is_cluster_wide(x))
		return INSTANCE_GRACE_US;
	if (x->retryable)
		return 0;
	return x->state == CALL_FORWARDED ? INSTANCE_GRACE_US
	                                  : x->gateway->config.partition_grace_ms * 1000;
}

struct blocked_owner {
	uint64_t process;
	int64_t blocked_us;
};

static void take_over_from_blocked_owner(struct gateway_call *x, void *arg)
{
	const struct blocked_owner *owner = arg;

	if (monitored_process(x) != owner->process || owner->blocked_us < monitor_grace_us(x))
		return;
	on_owner_lost(x, owner->process);
	gateway_call_continue(x);
}

void gateway_call_on_owner_blocked(struct gateway *gw, uint64_t process, int64_t blocked_us)
{
	gateway_call_for_each(gw, take_over_from_blocked_owner,
	                      &(struct blocked_owner){process, blocked_us});
}

void gateway_call_expect_journal(struct gateway_call *gc)
{
	frontend_cancel_request(gc->gateway->frontend, &gc->follow);
	gc->cursor.confirm = gc->cursor.require_stream = true;
}

void gateway_call_follow_journal(struct gateway_call *gc)
{
	struct stream_cursor cursor = gc->cursor;

	if (gc->state == CALL_DONE ||
	    (gc->replication != CALL_JOURNALED && gc->state != CALL_FORWARDED) ||
	    (gc->journal.ended && gc->forward.relay == 0))
		return;
	cursor.owner = monitored_process(gc);
	cursor.owner_grace_us = monitor_grace_us(gc);
	/* The owner of a sessionless call creates its session. */
	cursor.await_session =
	    gc->session.version == MCP_2026_07_28 && cursor.owner != 0 && !gc->journal.started;
	if (gc->journal_deleted) { /* only monitor the owner: no stream has ID 0 */
		cursor.stream = 0;
		cursor.after = 0;
	}
	if (gc->follow.id != 0 && gc->follow.cursor.owner == cursor.owner &&
	    gc->follow.cursor.owner_grace_us == cursor.owner_grace_us)
		return;
	frontend_cancel_request(gc->gateway->frontend, &gc->follow);
	gc->follow.on_reply = on_journal_reply;
	frontend_read_events(gc->gateway->frontend, &gc->follow, &cursor);
}

void gateway_call_continue(struct gateway_call *gc)
{
	if (gc->journal_deleted && gc->journal.ended && !gc->journal.completed)
		reconcile(gc);
	if (gc->journal_deleted && gc->state != CALL_DONE)
		on_journal_deleted(gc);
	else
		reconcile(gc);
	complete_status_queries(gc);
	if (gc->state == CALL_DONE)
		fail_status_queries(gc, 503, RPC_REJECTED,
		                    "the task's status has changed: try again");
	gateway_call_follow_journal(gc);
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
	if (mcp_supports_priming(s->version))
		subscriber_prime(subscriber);
	if (gateway_call_authorize(subscriber))
		gateway_call_replay(x, subscriber);
	gateway_call_arm_keepalive(x);
	gateway_call_continue(x);
	gateway_call_unref(x);
}
