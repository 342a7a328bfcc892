/* Writing a call's journal: creation, appending events with retries, and deletion after the call
 * has finished. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"

enum {
	BEGIN_ATTEMPTS_MAX = 50, /* 100 ms apart, enough to outlast an election */
	SMALL_EVENT_MAX = 1024,  /* bytes; every error that the gateway generates is smaller */
};

/* An in-flight append of one event to a call's journal. */
struct journal_write {
	struct append append;
	struct gateway_call *call;
	enum journal_event_type type;
};

static void on_appended(struct append *a, enum status st, const struct store_reply *reply);

void gateway_call_append(struct gateway_call *gc, const struct journal_event *e)
{
	struct journal_write *w = calloc(1, sizeof *w);
	struct journal_event stamped = *e;

	stamped.wall_ms = frontend_wall_ms(gc->gateway->frontend);
	/* Failure of a small allocation is fatal, as it is when applying Raft commands. */
	assert(w != NULL);
	w->call = gc;
	w->type = e->type;
	w->append.gateway = gc->gateway;
	w->append.target = gc->cursor;
	w->append.target.session = gc->session.id;
	w->append.done = on_appended;
	buf_init(&w->append.event, SIZE_MAX);
	journal_event_encode(&w->append.event, &stamped);
	gc->pending_writes++;
	append_begin(&w->append);
}

static void append_begin_event(struct gateway_call *x)
{
	struct journal_event e = {.type = JOURNAL_BEGIN, .owner = x->gateway->process};
	struct buf request;
	struct buf id;

	x->cursor.session = x->session.id;
	if (x->cursor.stream == 0)
		x->cursor.stream =
		    (uint32_t)frontend_random(x->gateway->frontend) | MCP_STREAM_JOURNAL_BIT;
	buf_init(&request, SIZE_MAX);
	buf_init(&id, SIZE_MAX);
	rpc_put_value(&id, x->id);
	e.retryable = x->call.entry->read_only;
	e.task = x->is_task;
	e.digest = gateway_json_digest(x->gateway, x->request);
	e.id = buf_view(&id);
	if (e.retryable)
		rpc_put_value(&request, x->request);
	e.payload = buf_view(&request);
	gateway_call_append(x, &e);
	buf_close(&request);
	buf_close(&id);
}

/* Pending creation of an internal session for a sessionless request. The session holds the journal,
 * so that any node can resume the call. */
struct pending_request_session {
	struct state_write op;
	struct gateway_call *gateway_call;
};

static void on_not_begun(struct gateway_call *x, const char *reason);

/* Describe a failure to create the journal. ST_UNKNOWN means the write may have committed. The call
 * was never dispatched, however, so report "not executed" rather than "outcome unknown". */
static const char *begin_error_text(enum status st)
{
	return st == ST_UNKNOWN ? "this attempt was not executed: no quorum confirmed it"
	                        : status_text(st);
}

/* The journal could not be written through this node. If a read-only call needs it for an
 * elicitation, respond with 503 so that the call is retried elsewhere. Continuing without the input
 * would make the tool's reaction to that the final result. */
static void on_begin_failed(struct gateway_call *x, enum status st)
{
	static const struct abort_error unavailable = {
	    503, RPC_REJECTED,
	    "no quorum confirmed this call's request for input: try another node"};
	struct queue *front = queue_front(&x->subscribers);

	if (st == ST_INVALID || x->on_input == NULL || !x->call.entry->read_only) {
		on_not_begun(x, begin_error_text(st));
		return;
	}
	x->state = CALL_LOCAL;
	/* An unrecorded call has at most one subscriber. An open stream gets the error instead. */
	if (front != NULL &&
	    !CONTAINER_OF(front, struct subscriber, call_link)->response->streaming)
		gateway_call_abort_subscribers(x, &unavailable);
	gateway_call_fail(x, unavailable.rpc_code, unavailable.message);
}

static void on_request_session_created(struct state_write *call, enum status st,
                                       const struct store_reply *reply)
{
	struct pending_request_session *pending =
	    CONTAINER_OF(call, struct pending_request_session, op);
	struct gateway_call *x = pending->gateway_call;

	gateway_call_ref(x);
	x->pending_writes--;
	/* RESULT_EXISTS means that another node received the same request and created the session.
	 * Both nodes then write to the same journal. */
	if (st == ST_OK && (reply->result == RESULT_OK || reply->result == RESULT_EXISTS))
		append_begin_event(x);
	else if (st == ST_OK)
		on_not_begun(x, store_result_text(reply->result));
	else
		on_begin_failed(x, st);
	free(pending);
	gateway_call_unref(x);
}

static void create_request_session(struct gateway_call *x)
{
	static const struct session_id zero_id = {{0}};
	const struct frontend *f = x->gateway->frontend;
	const char *protocol = mcp_version_name(x->session.version);
	const uint64_t random[2] = {frontend_random(f), frontend_random(f)};
	struct pending_request_session *pending = calloc(1, sizeof *pending);

	assert(pending != NULL); /* out of memory is fatal; see gateway_call_append() */
	if (memcmp(&x->session.id, &zero_id, sizeof zero_id) == 0)
		memcpy(x->session.id.bytes, random, sizeof random);
	pending->gateway_call = x;
	pending->op.id = x->session.id;
	pending->op.done = on_request_session_created;
	x->pending_writes++;
	gateway_create_internal_session(x->gateway, &pending->op, protocol);
}

void gateway_call_start_journal(struct gateway_call *gc)
{
	if (gc->state != CALL_LOCAL)
		return;
	gc->state = CALL_JOURNALING;
	timer_queue_cancel(&gc->timer);
	if (gc->session.version == MCP_2026_07_28)
		create_request_session(gc);
	else
		append_begin_event(gc);
}

/* Open SSE streams and send an initial event ID, from which the client can resume on any node.
 * Clients that do not resume just wait for the response, because older clients cannot parse an
 * event without data. */
static void open_streams(struct gateway_call *x)
{
	struct queue *pos;
	struct queue *after;

	if (x->is_task)
		gateway_call_send_task(x);
	QUEUE_EACH (pos, after, &x->subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, call_link);

		s->last.stream = x->cursor.stream;
		if (!mcp_supports_resumption(x->session.version))
			continue;
		response_start_sse(s->response);
		response_send_event(s->response, &s->last, SSE_RETRY_MS,
		                    (struct bytes_view){NULL, 0});
	}
	gateway_call_send_notifications(x, buf_view(&x->notifications), 0);
	buf_close(&x->notifications);
	buf_init(&x->notifications, NOTIFICATION_BUFFER_MAX);
}

static void on_begin_committed(struct gateway_call *x, uint64_t number)
{
	struct gateway *m = x->gateway;

	x->state = CALL_JOURNALED;
	x->begin_event = number;
	x->cursor.after = 0; /* another node may have written earlier events */
	/* session may not be applied yet */
	x->cursor.confirm = x->session.version == MCP_2026_07_28;
	queue_remove(&x->link);
	queue_push(&m->journaled_calls[x->cursor.stream % GATEWAY_BUCKETS], &x->link);
	if (x->finished) {
		gateway_call_append(x, &(struct journal_event){.type = JOURNAL_CANCEL});
		return;
	}
	open_streams(x);
	gateway_call_arm_keepalive(x);
	gateway_call_follow_journal(x);
	if (x->has_response)
		gateway_call_journal_response(x);
	else if (x->on_input != NULL)
		gateway_call_journal_input_requests(x);
}

/* Continue without a journal after its creation failed. Fail the call or input request if it
 * depends on the journal. */
static void on_not_begun(struct gateway_call *x, const char *reason)
{
	x->state = CALL_LOCAL;
	if (x->on_input != NULL) {
		gateway_call_deliver_input(x);
	} else if (x->has_response) {
		gateway_call_send_response(x, 0, buf_view(&x->response));
	} else if (!x->executing) {
		gateway_call_fail(x, RPC_REJECTED, reason);
	}
}

/* A finished call's journal, queued for deletion after the retention period. It may be deleted
 * earlier if its session has too many journals. */
struct finished_journal {
	struct queue link;
	bool delete_session; /* the session was created for this call only */
	struct session_id session;
	uint32_t stream;
	int64_t delete_at_us;
};

static void schedule_journal_delete(struct gateway_call *x)
{
	struct finished_journal *e = calloc(1, sizeof *e);

	if (e == NULL)
		return; /* the journal is deleted with its session */
	e->session = x->session.id;
	e->stream = x->cursor.stream;
	e->delete_session = x->session.version == MCP_2026_07_28;
	e->delete_at_us = frontend_now_us(x->gateway->frontend) + JOURNAL_RETENTION_US;
	queue_push(&x->gateway->expiry_queue, &e->link);
}

/* Handle a response that is too large for the journal. Connected clients receive it in full;
 * clients that resume later are only told that the call completed. */
static void send_oversized_response(struct gateway_call *x)
{
	if (!x->is_task)
		gateway_call_send_response(x, 0, buf_view(&x->response));
	gateway_call_finish_tool_error(
	    x, "The call completed, but its result was too long to be kept for later delivery.");
}

static void on_append_rejected(struct gateway_call *x, const struct journal_write *w,
                               enum store_result result)
{
	char reason[160];

	(void)snprintf(reason, sizeof reason, "cannot store this request in the cluster: %s",
	               store_result_text(result));
	if (w->type == JOURNAL_BEGIN) {
		on_not_begun(x, reason);
	} else if (result == RESULT_NOT_FOUND) {
		gateway_call_cancel_provider(x);
		gateway_call_abort_subscribers(x, &abort_session_not_found);
		x->finished = true;
	} else if (w->type == JOURNAL_END && w->append.event.len > SMALL_EVENT_MAX) {
		send_oversized_response(x);
	} else if (w->type == JOURNAL_END) {
		/* Even a small event was rejected, so only connected clients get the response. */
		x->finished = true;
		gateway_call_send_response(x, 0, buf_view(&x->response));
	} else if (w->type == JOURNAL_INPUT_REQUEST && x->on_input != NULL) {
		gateway_call_deliver_input(x);
	} else if (w->type == JOURNAL_CLAIM) {
		/* The store is full. Retry on the next tick. */
		x->claiming = false;
		frontend_cancel_request(x->gateway->frontend, &x->follow);
		gateway_call_retry_read(x);
	}
}

/* Return true if a failed append should be retried. Retries of the begin event are limited because
 * a client is waiting; other events are retried indefinitely. */
static bool should_retry_append(const struct journal_write *w, enum status st)
{
	if (st == ST_CLOSED || st == ST_INVALID)
		return false;
	return w->type != JOURNAL_BEGIN || (st != ST_FENCED && st != ST_DISK_STALLED &&
	                                    w->append.attempts < BEGIN_ATTEMPTS_MAX);
}

static void on_appended(struct append *a, enum status st, const struct store_reply *reply)
{
	const struct journal_write *w = CONTAINER_OF(a, struct journal_write, append);
	struct gateway_call *x = w->call;

	if (st != ST_OK && should_retry_append(w, st)) {
		append_retry(a);
		return;
	}
	gateway_call_ref(x);
	x->pending_writes--;
	if (st != ST_OK && w->type == JOURNAL_BEGIN) {
		on_begin_failed(x, st);
		/* The begin event may have committed anyway. End the journal, since no node will
		 * execute the call. */
		if (x->has_response && (a->attempts > 1 || st == ST_UNKNOWN))
			gateway_call_journal_response(x);
	} else if (st == ST_INVALID) /* exceeds the maximum value size */
		on_append_rejected(x, w, RESULT_EVENT_LIMIT);
	else if (st == ST_OK && reply->result != RESULT_OK)
		on_append_rejected(x, w, reply->result);
	else if (st == ST_OK && w->type == JOURNAL_BEGIN)
		on_begin_committed(x, reply->detail);
	else if (st == ST_OK && w->type == JOURNAL_END && !x->is_task)
		schedule_journal_delete(
		    x); /* tasks instead expire once they are no longer polled */
	append_free(a);
	gateway_call_unref(x);
}

void gateway_call_journal_response(struct gateway_call *gc)
{
	const struct journal_event e = {.type = JOURNAL_END, .payload = buf_view(&gc->response)};

	gateway_call_journal_notifications(gc);
	if (!gc->journal.ended)
		gateway_call_append(gc, &e);
}

void gateway_call_journal_task(struct gateway_call *gc)
{
	gateway_call_append(gc, &(struct journal_event){.type = JOURNAL_TASK});
}

/* --- Dispatch markers ----------------------------------------------------------------------- */

static void dispatch_if_first(struct gateway_call *x, enum store_result result)
{
	char reason[160];

	if (result == RESULT_OK) {
		gateway_call_route(x, x->call.entry);
	} else if (result == RESULT_EXISTS) {
		gateway_call_finish_tool_error(
		    x, "Outcome unknown: this call was already received, and its "
		       "result is no longer stored. It was not run again.");
	} else {
		(void)snprintf(reason, sizeof reason, "cannot store the request: %s",
		               store_result_text(result));
		gateway_call_fail(x, RPC_REJECTED, reason);
	}
}

static void on_marked(struct append *a, enum status st, const struct store_reply *reply)
{
	struct gateway_call *x = CONTAINER_OF(a, struct journal_write, append)->call;
	const bool wanted = x->marking;

	if (wanted && st != ST_OK && st != ST_CLOSED && st != ST_INVALID) {
		append_retry(a);
		return;
	}
	gateway_call_ref(x);
	x->pending_writes--;
	x->marking = false;
	if (wanted && st == ST_OK)
		dispatch_if_first(x, reply->result);
	else if (wanted && st == ST_INVALID)
		gateway_call_fail(x, RPC_REJECTED, status_text(st));
	append_free(a);
	gateway_call_unref(x);
}

void gateway_call_mark_dispatch(struct gateway_call *gc)
{
	struct journal_write *w = calloc(1, sizeof *w);
	char session[SESSION_ID_STR_SIZE];
	uint64_t id[2] = {gateway_json_digest(gc->gateway, gc->request)};
	json_t *scope;

	session_id_format(&gc->session.id, session);
	scope = json_pack("{s:s}", "marker", session);
	assert(w != NULL && scope != NULL); /* see gateway_call_append() */
	id[1] = gateway_json_digest(gc->gateway, scope);
	json_decref(scope);
	w->call = gc;
	w->append.gateway = gc->gateway;
	w->append.marker = true;
	memcpy(w->append.target.session.bytes, id, sizeof id);
	w->append.done = on_marked;
	buf_init(&w->append.event, 0);
	gc->marking = true;
	gc->pending_writes++;
	append_begin(&w->append);
}

/* --- Periodic work and cleanup --------------------------------------------------------------- */

static void on_journal_deleted(struct state_write *call, enum status st,
                               const struct store_reply *reply)
{
	(void)st; /* on failure, the journal is deleted when its session expires */
	(void)reply;
	free(call);
}

/* A stream of 0 deletes the whole session. */
void journal_delete(struct gateway *gw, const struct session_id *session, uint32_t stream)
{
	struct state_write *call = calloc(1, sizeof *call);

	if (call == NULL)
		return;
	call->id = *session;
	call->done = on_journal_deleted;
	if (stream == 0)
		state_delete(frontend_state(gw->frontend), call);
	else
		state_close_stream(frontend_state(gw->frontend), call, stream);
}

void gateway_call_tick(struct gateway *gw)
{
	const int64_t now_us = frontend_now_us(gw->frontend);
	struct queue *front;

	gateway_flush_notifications(gw);
	while ((front = queue_front(&gw->read_retry_queue)) != NULL) {
		struct gateway_call *x = CONTAINER_OF(front, struct gateway_call, retry_link);

		queue_remove(front);
		gateway_call_ref(x);
		gateway_call_follow_journal(x);
		gateway_call_unref(x);
	}
	while ((front = queue_front(&gw->expiry_queue)) != NULL) {
		struct finished_journal *e = CONTAINER_OF(front, struct finished_journal, link);

		if (e->delete_at_us > now_us)
			break;
		journal_delete(gw, &e->session, e->delete_session ? 0 : e->stream);
		queue_remove(front);
		free(e);
	}
}

static void close_call(struct gateway_call *x)
{
	gateway_call_ref(x);
	gateway_call_cancel_provider(x);
	gateway_call_abort_subscribers(x, &abort_session_not_found);
	x->finished = true;
	x->lingering = false;
	x->pending_writes = 0;
	queue_remove(&x->link);
	gateway_call_unref(x);
}

/* Pending writes are abandoned, because no replies arrive after this point. */
void gateway_call_close_all(struct gateway *gw)
{
	struct queue *front;

	while ((front = queue_front(&gw->local_calls)) != NULL)
		close_call(CONTAINER_OF(front, struct gateway_call, link));
	for (size_t i = 0; i < GATEWAY_BUCKETS; i++) {
		while ((front = queue_front(&gw->journaled_calls[i])) != NULL)
			close_call(CONTAINER_OF(front, struct gateway_call, link));
	}
	while ((front = queue_front(&gw->expiry_queue)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct finished_journal, link));
	}
}
