#include "gateway/call/journal_read.h"

#include <assert.h>
#include <string.h>

#include "gateway/call/authorize.h"
#include "gateway/call/brief.h"
#include "gateway/call/forward.h"
#include "gateway/call/input.h"
#include "gateway/call/journal.h"
#include "gateway/call/journal_cache.h"
#include "gateway/call/journal_payload.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/late_outcome.h"
#include "gateway/call/listeners.h"
#include "gateway/call/outcome.h"
#include "gateway/call/result_cache.h"
#include "gateway/call/route.h"
#include "gateway/call/subscriber.h"
#include "gateway/call/timeout.h"
#include "gateway/core/sealing.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"

#define UNAVAILABLE_MESSAGE(cause)                                                              \
	"The call completed, but its result is unavailable: " cause ". Do not repeat the call " \
	"unless it is safe to run twice."

/* --- Applying events ------------------------------------------------------------------------- */

/* Learn the request from the BEGIN event, as far as it is journaled. */
static void load_request(struct gateway_call *call, const struct journal_event *e)
{
	json_t *request =
	    e->retryable ? rpc_parse_trusted(e->payload.at, e->payload.len, NULL) : NULL;
	struct rpc_message message;
	const char *reason;
	INPUT_SCOPE(call_request_source(request));

	if (request == NULL) {
		json_decref(call->id);
		call->id = rpc_load(e->id.at, e->id.len);
		return;
	}
	gateway_call_set_request(call, request);
	json_decref(request);
	if (call->client.sessionless && rpc_decode(call->request, &message, &reason) == ST_OK) {
		const struct session_id session_id = call->session.id;

		call->session = mcp_session_from_meta(&message);
		call->session.id = session_id;
	}
}

/* Return whether the journal names this object as the one that executes the call. */
static bool owns_journal(const struct gateway_call *call)
{
	return call->journal.started && call->execution != 0 &&
	       call->journal.execution == call->execution;
}

bool gateway_call_has_other_id(const struct gateway_call *call, struct bytes_view id)
{
	struct buf own;
	bool differs;

	if (call->client.sessionless)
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

static void apply_begin_event(struct gateway_call *call, const struct journal_event *e,
                              uint64_t request_id_floor)
{
	call->is_task = call->is_task || e->task;
	call->retryable = e->retryable;
	call->cursor.require_stream = false;
	if (call->request == NULL)
		load_request(call, e);
	if (!e->retryable && !owns_journal(call))
		buf_bytes(&call->audit.begin_record, e->payload.at, e->payload.len);
	gateway_call_authorize_waiting(call);
	gateway_call_mark_journaled(call);
	if (e->task)
		gateway_call_send_task(call);
	/* The provider may have promoted the call while this event was being written. */
	if (owns_journal(call) && call->is_task && (!e->task || call->status_message != NULL))
		gateway_call_journal_task(call);
	/* A load balancer may have sent the request to two nodes. The first BEGIN wins. */
	if (!owns_journal(call) && call->state != CALL_CLAIMING)
		gateway_call_enter(call, CALL_FOLLOWING);
	/* If the store has forgotten request IDs, an earlier attempt may have run undetected. */
	if (!call->retryable && call->begin.after != 0 && request_id_floor > call->begin.after)
		call->begin.duplicate = true;
}

static void apply_event(struct gateway_call *call, const struct journal_event *e, uint64_t event)
{
	switch (e->type) {
	case JOURNAL_CLAIM:
		call->forward.orphaned = false;
		call->claim_rejected_us = 0;
		if (!owns_journal(call))
			gateway_call_await_late_outcome(call);
		/* Ignore claims that precede this node's pending one. */
		if (!owns_journal(call) &&
		    (call->state != CALL_CLAIMING || call->journal.claims > call->claim_number))
			gateway_call_enter(call, CALL_FOLLOWING);
		break;
	case JOURNAL_INPUT_REQUEST:
		call->waits.deferred_us = call->waits.fetch_us = 0;
		gateway_call_send_input_request(call);
		break;
	case JOURNAL_INPUT_RESPONSE:
		gateway_call_collect_input(call);
		break;
	case JOURNAL_TASK:
		call->is_task = true;
		gateway_call_send_task(call);
		break;
	case JOURNAL_CANCEL:
		gateway_call_end_canceled(call);
		break;
	case JOURNAL_END:
	case JOURNAL_COMPLETED:
		call->outcome_event = event;
		break;
	case JOURNAL_BEGIN:
	case JOURNAL_RENEW:
	case JOURNAL_DELIVERED:
		break;
	}
}

/* Send the call's clients to a node that can decrypt its journal. */
static void turn_clients_away(struct gateway_call *call)
{
	static const char message[] = SEALING_UNAVAILABLE_MESSAGE;

	gateway_call_abort_queue(call, &call->status_waiters, ABORT_UNAVAILABLE, message);
	gateway_call_abort_subscribers(call, ABORT_NODE_UNAVAILABLE, message);
	gateway_call_enter(call, CALL_DONE);
}

/* Handle an event whose payload cannot be unsealed, and return whether to apply it without one. If
 * this node's key file is usable, the event's key has been removed, and no other node has it. */
static bool on_undecryptable(struct gateway_call *call, const struct journal_event *e)
{
	const bool is_input = e->type == JOURNAL_INPUT_REQUEST || e->type == JOURNAL_INPUT_RESPONSE;
	/* A relay can still deliver the response; see deliver_end(). */
	const bool is_relayed = e->type == JOURNAL_END && call->forward.relay != 0 &&
	                        queue_empty(&call->status_waiters);

	call->undecryptable = call->undecryptable || is_input || e->type == JOURNAL_END;
	if (is_input && call->state == CALL_RUNNING)
		gateway_call_finish_tool_error(
		    call, "Outcome unknown: the node executing this call cannot decrypt the "
		          "client's input; see secrets_key_file.");
	else if (e->type != JOURNAL_TASK && !is_relayed && !sealing_is_available(call->gateway))
		turn_clients_away(call);
	return !is_input && call->state != CALL_DONE;
}

/* Cache and apply an event other than BEGIN. plain is its unsealed payload, if it has one. */
static void apply_later_event(struct gateway_call *call, struct journal_event e, bool unsealed,
                              struct buf *plain)
{
	if (e.type == JOURNAL_END && e.payload.len == 0) {
		call->result_discarded = unsealed;
		gateway_call_put_tool_error(
		    call,
		    !unsealed
		        ? UNDECRYPTABLE_MESSAGE
		        : UNAVAILABLE_MESSAGE("it was sent once, and has since been discarded "
		                              "to make room for newer results"),
		    plain);
		e.payload = buf_view(plain);
	}
	gateway_call_cache_event(call, &e, call->cursor.after);
	if (call->is_task && !call->client.sessionless && owns_journal(call))
		gateway_call_notify_status(call);
	apply_event(call, &e, call->cursor.after);
}

static struct input_source source_of_event(const struct gateway_call *call,
                                           const struct journal_event *event)
{
	if (event->type == JOURNAL_INPUT_REQUEST || event->type == JOURNAL_TASK)
		return gateway_call_output_source(call);
	return gateway_call_source(call);
}

static void unseal_and_apply(struct gateway_call *call, struct journal_event e,
                             uint64_t request_id_floor)
{
	bool unsealed = true;
	struct buf plain;
	INPUT_SCOPE(source_of_event(call, &e));

	buf_init(&plain, SIZE_MAX);
	if (e.type != JOURNAL_BEGIN || call->request == NULL)
		unsealed = journal_event_unseal(call->gateway, &call->cursor.session, &e, &plain);
	if (unsealed || on_undecryptable(call, &e)) {
		if (e.type == JOURNAL_BEGIN)
			apply_begin_event(call, &e, request_id_floor);
		else
			apply_later_event(call, e, unsealed, &plain);
	}
	buf_close(&plain);
}

static void apply_events(struct gateway_call *call, const struct ipc_reply *reply)
{
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view bytes;
	struct journal_event e;

	while (call->state != CALL_DONE && ipc_next_event(&c, &call->cursor.after, &bytes)) {
		if (journal_event_decode(bytes, &e) != ST_OK || !journal_apply(&call->journal, &e))
			continue;
		if (e.type == JOURNAL_BEGIN && is_collision(call, &e))
			gateway_call_respond_tool_error(
			    call, "Outcome unknown: another call uses the journal of this call.");
		else
			unseal_and_apply(call, e, reply->request_id_floor);
	}
}

void gateway_call_assume_begin(struct gateway_call *call, struct bytes_view begin, uint64_t event)
{
	struct journal_event e;
	const bool is_valid =
	    journal_event_decode(begin, &e) == ST_OK && journal_apply(&call->journal, &e);

	assert(is_valid && owns_journal(call));
	call->cursor.after = event;
	call->is_unwatched = true;
	apply_begin_event(call, &e, 0);
	gateway_call_on_begin_progress(call);
}

/* --- Ownership ------------------------------------------------------------------------------- */

void gateway_call_claim(struct gateway_call *call, uint64_t prev_owner, uint32_t claims,
                        bool failover)
{
	const struct journal_event e = {.type = JOURNAL_CLAIM,
	                                .failover = failover,
	                                .owner = call->gateway->process,
	                                .execution = frontend_random(call->gateway->frontend) | 1,
	                                .prev_owner = prev_owner,
	                                .number = claims};

	gateway_call_enter(call, CALL_CLAIMING);
	call->owner = (struct placement_owner){0, 0};
	call->execution = e.execution;
	call->claim_number = claims;
	gateway_call_append(call, &e);
}

/* This node's claim has won. Dispatch the call if that is safe, and fail it otherwise. */
static void take_over_call(struct gateway_call *call)
{
	if (!call->retryable && !call->undispatched)
		gateway_call_finish_tool_error(
		    call,
		    "Outcome unknown: the node executing this call failed. The call may have taken "
		    "effect, or may still do so. Check before retrying.");
	else if (call->request == NULL)
		gateway_call_fail(call, RPC_REJECTED,
		                  "the node executing this call failed, and its request was not "
		                  "stored with a key of secrets_key_file: send it again");
	/* Checked before the request is resolved, which may be what stopped the other nodes. */
	else if (call->journal.failovers >= JOURNAL_ATTEMPTS_MAX)
		gateway_call_fail_exhausted(call);
	else if (gateway_call_resolve(call))
		gateway_call_route(call);
}

/* The journal names this process, but not this object. Move the subscribers to the object that
 * executes the call. If there is none, and none is about to store its response, the call has been
 * orphaned. */
static void join_local_executor(struct gateway_call *call)
{
	struct gateway_call *other = NULL;
	struct queue *front;

	if (brief_doubt_delivery(call->gateway, &call->session.id, call->cursor.stream) ==
	    call->journal.execution)
		return;
	do
		other = gateway_call_next_at(call->gateway, &call->session.id, call->cursor.stream,
		                             other);
	while (other != NULL && !gateway_call_is_executor(other) &&
	       (other->state != CALL_FORWARDED || other->replication != CALL_JOURNALED));
	if (other == NULL) {
		gateway_call_claim(call, call->journal.owner, call->journal.claims, false);
		return;
	}
	while ((front = queue_front(&call->subscribers)) != NULL) {
		struct subscriber *s = CONTAINER_OF(front, struct subscriber, link);

		queue_remove(front);
		queue_push(&other->subscribers, front);
		s->call = other;
		gateway_call_replay(other, s);
	}
}

/* --- Outcomes -------------------------------------------------------------------------------- */

/* Deliver the response that is not in the journal, but in the memory of the journal's owner. */
static void deliver_completed(struct gateway_call *call)
{
	const bool local = call->journal.owner == call->gateway->process;
	struct bytes_view cached;

	if (local && call->state == CALL_COMPLETING && call->provider_response) {
		gateway_call_respond(call, call->outcome_event, buf_view(&call->response));
		return;
	}
	gateway_call_enter(call, CALL_FOLLOWING);
	if (queue_empty(&call->subscribers) || (!local && forward_attach(call)))
		return;
	if (local && result_cache_get(call->gateway, &call->session.id, call->cursor.stream,
	                              &cached, &call->group))
		gateway_call_respond(call, call->outcome_event, cached);
	else if (call->retryable)
		gateway_call_claim(call, call->journal.owner, call->journal.claims, true);
	else if (call->journal.no_room)
		gateway_call_respond_tool_error(
		    call, UNAVAILABLE_MESSAGE("the cluster had no room to store it, and the node "
		                              "that ran the call no longer has it"));
	else
		gateway_call_respond_tool_error(
		    call,
		    UNAVAILABLE_MESSAGE("it was too large to replicate, and the node that ran "
		                        "the call no longer has it"));
}

/* A relay delivers the owner's notifications before its response, so it is preferred to the
 * journal. */
static void deliver_end(struct gateway_call *call)
{
	const struct journal_entry *end =
	    gateway_call_find_event(call, JOURNAL_END, call->journal.input_requests);

	if (call->state == CALL_FOLLOWING && call->forward.relay != 0 &&
	    call->forward.target == call->journal.owner)
		return;
	if (call->undecryptable && !sealing_is_available(call->gateway))
		turn_clients_away(call);
	else
		gateway_call_respond(call, end->event, (struct bytes_view){end->text, end->len});
}

/* Do what the journal, as read so far, requires of this node. */
static void reconcile(struct gateway_call *call)
{
	if (!call->journal.started || call->state == CALL_DONE)
		return;
	if (call->state == CALL_CLAIMING && call->journal.claims <= call->claim_number &&
	    !call->journal.ended)
		return;
	if (call->state == CALL_SENT) {
		if (call->journal.ended)
			gateway_call_enter(call, CALL_DONE);
	} else if (call->journal.completed) {
		deliver_completed(call);
	} else if (call->journal.ended) {
		deliver_end(call);
	} else if (owns_journal(call) && call->state == CALL_CLAIMING) {
		take_over_call(call);
	} else if (owns_journal(call) && call->state != CALL_FOLLOWING) {
		gateway_call_on_begin_progress(call);
	} else {
		gateway_call_enter(call, CALL_FOLLOWING);
		if (call->journal.owner == call->gateway->process)
			join_local_executor(call);
		else if (!queue_empty(&call->subscribers))
			(void)forward_attach(call);
	}
}

/* --- Journal lookup -------------------------------------------------------------------------- */

/* A call that is writing BEGIN must not read the journal yet, so it is not shared. */
struct gateway_call *gateway_call_open(struct gateway *gw, const struct mcp_session *s,
                                       uint32_t stream, uint64_t principal)
{
	struct gateway_call *call = NULL;

	while ((call = gateway_call_next_at(gw, &s->id, stream, call)) != NULL) {
		if (call->replication == CALL_JOURNALED && call->state != CALL_DONE &&
		    call->state != CALL_SENT && !call->journal.ended && !call->journal_deleted)
			return call;
	}
	call = gateway_call_new(gw, s);
	call->replication = CALL_JOURNALED;
	call->principal = principal;
	gateway_call_set_stream(call, stream);
	call->cursor.require_stream = true;
	gateway_call_enter(call, CALL_FOLLOWING);
	return call;
}

/* --- Task status queries --------------------------------------------------------------------- */

/* An answer can start other queries, which can end any of the remaining waiters. */
void gateway_call_answer_status_queries(struct gateway_call *call)
{
	struct queue *pos = call->status_waiters.next;

	while (call->journal.started && pos != &call->status_waiters) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, link);

		pos = pos->next;
		if (call->cursor.after < s->event && !call->journal.ended)
			continue;
		gateway_call_send_status(call, s);
		pos = call->status_waiters.next;
	}
}

static void fail_status_queries(struct gateway_call *call, enum abort_reason reason,
                                const char *message)
{
	gateway_call_abort_queue(call, &call->status_waiters, reason, message);
}

/* --- Following the journal ------------------------------------------------------------------- */

static void on_owner_lost(struct gateway_call *call, uint64_t process, enum forward_failure failure)
{
	const struct failed_owner failed = {.process = process,
	                                    .unreachable = failure == FORWARD_TARGET_UNREACHABLE};

	if (call->state == CALL_FORWARDED) {
		forward_retry(call, failure);
		return;
	}
	forward_detach(call);
	if (call->journal_deleted)
		return;
	if (!call->journal.started) {
		gateway_call_expect_journal(call);
	} else if (process == call->journal.owner && call->journal.completed) {
		call->failed_owner = failed;
		call->forward = (struct call_forward){
		    .target = process, .claims = call->journal.claims, .fetch = true};
	} else if (process == call->journal.owner && !call->journal.ended) {
		call->failed_owner = failed;
		gateway_call_claim(call, process, call->journal.claims, true);
	}
}

/* Return whether this node has committed an outcome that it may deliver without reading it back.
 * Any result of a read-only call will do. Otherwise, no unread event may precede it. */
static bool has_committed_outcome(const struct gateway_call *call)
{
	return call->state == CALL_COMPLETING && call->appended_outcome != 0 &&
	       (call->retryable || call->appended_outcome == call->cursor.after + 1);
}

/* The journal was evicted or has expired, which happens only after the call has an outcome or has
 * passed its deadline. This node may not have
 * read any of it. */
static void on_journal_deleted(struct gateway_call *call)
{
	call->journal_deleted = true;
	gateway_call_await_late_outcome(call);
	if (call->state == CALL_FORWARDED && call->forward.relay != 0) {
		/* The log has overtaken FORWARD_STARTED. */
		gateway_call_mark_journaled(call);
		gateway_call_enter(call, CALL_FOLLOWING);
	}
	if (call->state == CALL_FOLLOWING && call->forward.relay != 0)
		return; /* the response may be in transit */
	if (call->state == CALL_COMPLETING && call->pending_writes > 0)
		return;
	if (has_committed_outcome(call))
		gateway_call_respond(call, call->appended_outcome, buf_view(&call->response));
	else if (call->id != NULL && !call->retryable)
		gateway_call_respond_tool_error(call, CALL_DUPLICATE_MESSAGE);
	gateway_call_enter(call, CALL_DONE);
	gateway_call_abort_subscribers(call, call->id != NULL ? ABORT_RESEND : ABORT_UNAVAILABLE,
	                               "the result of this call is no longer stored");
	fail_status_queries(call, ABORT_TASK_GONE, "task no longer exists");
}

/* The owner of a "user" or "cluster" instance accepts a forwarded call without reading its session,
 * and may not have applied its creation yet. */
static void on_session_missing(struct gateway_call *call, bool confirmed)
{
	if (!confirmed) {
		call->cursor.confirm = true;
		return;
	}
	gateway_call_end_without_session(call);
	fail_status_queries(call, ABORT_TASK_GONE, "task no longer exists");
}

static void on_journal_reply(struct replica_request *a, const struct ipc_reply *reply)
{
	struct gateway_call *call = CONTAINER_OF(a, struct gateway_call, follow);
	INPUT_SCOPE(gateway_call_source(call));

	gateway_call_ref(call);
	call->cursor.confirm = call->cursor.confirm && reply->outcome == IPC_REJECTED;
	switch (reply->outcome) {
	case IPC_EVENTS:
		apply_events(call, reply);
		break;
	case IPC_OWNER_LOST:
		on_owner_lost(call, a->cursor.owner, FORWARD_TARGET_UNREACHABLE);
		break;
	case IPC_REJECTED:
		gateway_call_abort_subscribers(call, ABORT_NODE_UNAVAILABLE,
		                               status_text(reply->st));
		fail_status_queries(call, ABORT_UNAVAILABLE, status_text(reply->st));
		if (reply->st != ST_CLOSED)
			gateway_call_retry_later(call);
		break;
	case IPC_CLOSED:
		on_journal_deleted(call);
		break;
	default:
		on_session_missing(call, a->cursor.confirm);
	}
	if (reply->outcome != IPC_REJECTED)
		gateway_call_continue(call);
	gateway_call_unref(call);
}

/* A journal is deleted only as a whole, so nothing was missed: its first event is not number 1. But
 * if a mutating call has read its own, an identical call has since taken over the stream. */
static void on_journal_gap(struct replica_request *follow, uint64_t after)
{
	struct gateway_call *call = CONTAINER_OF(follow, struct gateway_call, follow);

	gateway_call_ref(call);
	call->cursor.confirm = false;
	if (call->journal.started && !call->retryable)
		on_journal_deleted(call);
	else
		call->cursor.after = after;
	gateway_call_continue(call);
	gateway_call_unref(call);
}

/* Return the process whose loss requires this node to act, or 0 if there is none. */
static uint64_t monitored_process(const struct gateway_call *call)
{
	if (call->state == CALL_FORWARDED)
		return call->forward.target;
	if (call->state != CALL_FOLLOWING || gateway_call_defers_last_attempt(call))
		return 0;
	if (call->forward.relay != 0)
		return call->forward.target;
	if (call->journal.ended || call->journal.completed ||
	    call->journal.owner == call->gateway->process)
		return 0;
	return call->journal.owner;
}

/* Return how long the monitored process may be unreachable. A mutating call cannot be repeated, so
 * it waits longest, unless its instance is stopped on fencing anyway. */
static int64_t monitor_grace_us(const struct gateway_call *call)
{
	if (call->state == CALL_FOLLOWING &&
	    (!call->journal.started || (call->journal.ended && !call->journal.completed)))
		return 0;
	if (gateway_call_is_cluster_wide(call))
		return INSTANCE_GRACE_US;
	if (call->retryable)
		return 0;
	return call->state == CALL_FORWARDED ? INSTANCE_GRACE_US
	                                     : call->gateway->config.partition_grace_ms * 1000;
}

void gateway_call_check_blocked_owner(struct gateway_call *call, uint64_t process,
                                      int64_t blocked_us)
{
	if (monitored_process(call) != process || blocked_us < monitor_grace_us(call))
		return;
	on_owner_lost(call, process, FORWARD_TARGET_BLOCKED);
	gateway_call_continue(call);
}

void gateway_call_expect_journal(struct gateway_call *call)
{
	frontend_cancel_request(call->gateway->frontend, &call->follow);
	call->cursor.confirm = call->cursor.require_stream = true;
}

void gateway_call_follow_journal(struct gateway_call *call)
{
	const bool may_have_journal =
	    call->replication == CALL_JOURNALED || call->state == CALL_FORWARDED;
	const bool expects_more = !call->journal.ended || call->forward.relay != 0;
	struct stream_cursor cursor;

	if (call->state == CALL_DONE || !may_have_journal || !expects_more)
		return;
	if (call->state == CALL_SENT && !owns_journal(call))
		return;
	if (call->is_unwatched) /* this node may not have applied BEGIN */
		gateway_call_expect_journal(call);
	call->is_unwatched = false;
	cursor = call->cursor;
	cursor.owner = monitored_process(call);
	cursor.owner_grace_us = monitor_grace_us(call);
	/* The owner of a sessionless call creates its session. */
	cursor.await_session =
	    call->client.sessionless && cursor.owner != 0 && !call->journal.started;
	if (call->journal_deleted) { /* only monitor the owner: no stream has ID 0 */
		cursor.stream = 0;
		cursor.after = 0;
		cursor.require_stream = false;
	}
	if (call->follow.id != 0 && call->follow.cursor.owner == cursor.owner &&
	    call->follow.cursor.owner_grace_us == cursor.owner_grace_us)
		return;
	frontend_cancel_request(call->gateway->frontend, &call->follow);
	call->follow.on_reply = on_journal_reply;
	call->follow.on_gap = on_journal_gap;
	frontend_read_events(call->gateway->frontend, &call->follow, &cursor);
}

void gateway_call_continue(struct gateway_call *call)
{
	INPUT_SCOPE(gateway_call_source(call));

	gateway_call_send_open_inputs(call);
	if (call->journal_deleted && call->journal.ended && !call->journal.completed)
		reconcile(call);
	if (call->journal_deleted && call->state != CALL_DONE)
		on_journal_deleted(call);
	else
		reconcile(call);
	gateway_call_answer_status_queries(call);
	if (call->state == CALL_DONE)
		fail_status_queries(call, ABORT_UNAVAILABLE, "the task's status has changed");
	gateway_call_follow_journal(call);
}
