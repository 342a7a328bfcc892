/* Writing a call's journal: creation, appending events with retries, and deletion after the call
 * has finished. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"

enum {
	BEGIN_TRIES = 50, /* 100 ms apart, enough to outlast an election */
	SHORT = 1024,     /* bytes; every error that the gateway generates is smaller */
};

/* An in-flight append of one event to a call's journal. */
struct write {
	struct append append;
	struct exchange *exchange;
	enum record_type type;
};

static void on_appended(struct append *a, enum status st, const struct store_answer *answer);

void exchange_append(struct exchange *x, const struct record_event *e)
{
	struct write *w = calloc(1, sizeof *w);
	struct record_event now = *e;

	now.wall_ms = frontend_wall_ms(x->mcp->frontend);
	/* Failure of a small allocation is fatal, as it is when applying Raft commands. */
	assert(w != NULL);
	w->exchange = x;
	w->type = e->type;
	w->append.mcp = x->mcp;
	w->append.place = x->place;
	w->append.place.session = x->session.id;
	w->append.done = on_appended;
	buf_init(&w->append.event, SIZE_MAX);
	record_put(&w->append.event, &now);
	x->writes++;
	append_begin(&w->append);
}

static void begin_record(struct exchange *x)
{
	struct record_event e = {.type = RECORD_BEGIN, .owner = x->mcp->process};
	struct buf request;
	struct buf id;

	x->place.session = x->session.id;
	if (x->place.stream == 0)
		x->place.stream = (uint32_t)frontend_random(x->mcp->frontend) | MCP_RECORD;
	buf_init(&request, SIZE_MAX);
	buf_init(&id, SIZE_MAX);
	rpc_put_value(&id, x->id);
	e.again = x->call.offer->read_only;
	e.task = x->task;
	e.digest = exchange_digest(x->mcp, x->request);
	e.id = buf_view(&id);
	if (e.again)
		rpc_put_value(&request, x->request);
	e.text = buf_view(&request);
	exchange_append(x, &e);
	buf_close(&request);
	buf_close(&id);
}

/* Pending creation of an internal session for a sessionless request. The session holds the journal,
 * so that any node can resume the call. */
struct home {
	struct state_call call;
	struct exchange *exchange;
};

static void on_not_begun(struct exchange *x, const char *why);

/* Describe a failure to create the journal. ST_UNKNOWN means the write may have committed. The call
 * was never dispatched, however, so report "not executed" rather than "outcome unknown". */
static const char *why_not(enum status st)
{
	return st == ST_UNKNOWN ? "this attempt was not executed: no quorum confirmed it"
	                        : status_text(st);
}

/* The record could not be written through this node. If a read-only call needs it for an
 * elicitation, respond with 503 so that the call is retried elsewhere. Continuing without the input
 * would make the tool's reaction to that the final result. */
static void on_begin_failed(struct exchange *x, enum status st)
{
	static const struct refusal unavailable = {
	    503, RPC_REFUSED,
	    "no quorum confirmed this call's request for input: try another node"};
	struct queue *front = queue_front(&x->subscribers);

	if (st == ST_INVALID || x->answered == NULL || !x->call.offer->read_only) {
		on_not_begun(x, why_not(st));
		return;
	}
	x->state = EXCHANGE_HELD;
	/* An unrecorded call has at most one subscriber. An open stream gets the error instead. */
	if (front != NULL &&
	    !CONTAINER_OF(front, struct subscriber, in_exchange)->response->streams)
		exchange_tell_none(x, &unavailable);
	exchange_fail(x, unavailable.error, unavailable.why);
}

static void on_home(struct state_call *call, enum status st, const struct store_answer *answer)
{
	struct home *h = CONTAINER_OF(call, struct home, call);
	struct exchange *x = h->exchange;

	exchange_enter(x);
	x->writes--;
	/* RESULT_EXISTS means that another node received the same request and created the session.
	 * Both nodes then write to the same journal. */
	if (st == ST_OK && (answer->result == RESULT_OK || answer->result == RESULT_EXISTS))
		begin_record(x);
	else if (st == ST_OK)
		on_not_begun(x, store_result_text(answer->result));
	else
		on_begin_failed(x, st);
	free(h);
	exchange_exit(x);
}

static void make_home(struct exchange *x)
{
	static const struct session_id nobody = {{0}};
	const struct frontend *f = x->mcp->frontend;
	const char *protocol = mcp_version_name(x->session.version);
	const uint64_t random[2] = {frontend_random(f), frontend_random(f)};
	struct home *h = calloc(1, sizeof *h);

	assert(h != NULL); /* out of memory is fatal; see exchange_append() */
	if (memcmp(&x->session.id, &nobody, sizeof nobody) == 0)
		memcpy(x->session.id.bytes, random, sizeof random);
	h->exchange = x;
	h->call.id = x->session.id;
	h->call.done = on_home;
	x->writes++;
	mcp_make_session(x->mcp, &h->call, protocol);
}

void exchange_record(struct exchange *x)
{
	if (x->state != EXCHANGE_HELD)
		return;
	x->state = EXCHANGE_RECORDING;
	later_drop(&x->hold);
	if (x->session.version == MCP_2026_07_28)
		make_home(x);
	else
		begin_record(x);
}

/* Open SSE streams and send an initial event ID, from which the client can resume on any node.
 * Clients that do not resume just wait for the response, because older clients cannot parse an
 * event without data. */
static void open_streams(struct exchange *x)
{
	struct queue *pos;
	struct queue *after;

	if (x->task)
		exchange_tell_task(x);
	QUEUE_EACH (pos, after, &x->subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, in_exchange);

		s->last.stream = x->place.stream;
		if (!mcp_resumes(x->session.version))
			continue;
		response_begin(s->response);
		response_event(s->response, &s->last, MCP_RETRY_MS, (struct bytes_view){NULL, 0});
	}
	exchange_tell_said(x, buf_view(&x->said), 0);
	buf_close(&x->said);
	buf_init(&x->said, MCP_SAID_MAX);
}

static void on_begun(struct exchange *x, uint64_t number)
{
	struct mcp *m = x->mcp;

	x->state = EXCHANGE_RECORDED;
	x->begin = number;
	x->place.after = 0; /* another node may have written earlier events */
	/* session may not be applied yet */
	x->place.confirm = x->session.version == MCP_2026_07_28;
	queue_remove(&x->link);
	queue_push(&m->records[x->place.stream % MCP_BUCKETS], &x->link);
	if (x->over) {
		exchange_append(x, &(struct record_event){.type = RECORD_CANCEL});
		return;
	}
	open_streams(x);
	exchange_be_patient(x);
	exchange_follow(x);
	if (x->ended)
		exchange_record_end(x);
	else if (x->answered != NULL)
		exchange_record_questions(x);
}

/* Continue without a journal after its creation failed. Fail the call or input request if it
 * depends on the journal. */
static void on_not_begun(struct exchange *x, const char *why)
{
	x->state = EXCHANGE_HELD;
	if (x->answered != NULL) {
		exchange_answer(x);
	} else if (x->ended) {
		exchange_tell_end(x, 0, buf_view(&x->response));
	} else if (!x->working) {
		exchange_fail(x, RPC_REFUSED, why);
	}
}

/* A finished call's journal, queued for deletion after the retention period. It may be deleted
 * earlier if its session has too many journals. */
struct ended {
	struct queue link;
	bool whole; /* the session was created for this call only */
	struct session_id session;
	uint32_t stream;
	int64_t at_us;
};

static void remove_later(struct exchange *x)
{
	struct ended *e = calloc(1, sizeof *e);

	if (e == NULL)
		return; /* the journal is deleted with its session */
	e->session = x->session.id;
	e->stream = x->place.stream;
	e->whole = x->session.version == MCP_2026_07_28;
	e->at_us = frontend_now_us(x->mcp->frontend) + MCP_KEPT_US;
	queue_push(&x->mcp->ended, &e->link);
}

/* Handle a response that is too large for the journal. Connected clients receive it in full;
 * clients that resume later are only told that the call completed. */
static void tell_but_not_keep(struct exchange *x)
{
	if (!x->task)
		exchange_tell_end(x, 0, buf_view(&x->response));
	exchange_excuse(x, "This was done, but its result was too long to be kept for you.");
}

static void on_refused(struct exchange *x, const struct write *w, enum store_result result)
{
	char why[160];

	(void)snprintf(why, sizeof why, "the cluster cannot keep this request: %s",
	               store_result_text(result));
	if (w->type == RECORD_BEGIN) {
		on_not_begun(x, why);
	} else if (result == RESULT_NOT_FOUND) {
		exchange_stop_work(x);
		exchange_tell_none(x, &exchange_gone);
		x->over = true;
	} else if (w->type == RECORD_END && w->append.event.len > SHORT) {
		tell_but_not_keep(x);
	} else if (w->type == RECORD_END) {
		/* Even a small event was rejected, so only connected clients get the response. */
		x->over = true;
		exchange_tell_end(x, 0, buf_view(&x->response));
	} else if (w->type == RECORD_QUESTION && x->answered != NULL) {
		exchange_answer(x);
	} else if (w->type == RECORD_CLAIM) {
		/* The store is full. Retry on the next tick. */
		x->claiming = false;
		frontend_forget(x->mcp->frontend, &x->follow);
		exchange_drift(x);
	}
}

/* Return true if a failed append should be retried. Retries of the begin event are limited because
 * a client is waiting; other events are retried indefinitely. */
static bool is_worth(const struct write *w, enum status st)
{
	if (st == ST_CLOSED || st == ST_INVALID)
		return false;
	return w->type != RECORD_BEGIN ||
	       (st != ST_FENCED && st != ST_BEHIND && w->append.tries < BEGIN_TRIES);
}

static void on_appended(struct append *a, enum status st, const struct store_answer *answer)
{
	const struct write *w = CONTAINER_OF(a, struct write, append);
	struct exchange *x = w->exchange;

	if (st != ST_OK && is_worth(w, st)) {
		append_again(a);
		return;
	}
	exchange_enter(x);
	x->writes--;
	if (st != ST_OK && w->type == RECORD_BEGIN) {
		on_begin_failed(x, st);
		/* The begin event may have committed anyway. End the journal, since no node will
		 * execute the call. */
		if (x->ended && (a->tries > 1 || st == ST_UNKNOWN))
			exchange_record_end(x);
	} else if (st == ST_INVALID) /* exceeds the maximum value size */
		on_refused(x, w, RESULT_EVENT_LIMIT);
	else if (st == ST_OK && answer->result != RESULT_OK)
		on_refused(x, w, answer->result);
	else if (st == ST_OK && w->type == RECORD_BEGIN)
		on_begun(x, answer->detail);
	else if (st == ST_OK && w->type == RECORD_END && !x->task)
		remove_later(x); /* tasks instead expire once they are no longer polled */
	append_free(a);
	exchange_exit(x);
}

void exchange_record_end(struct exchange *x)
{
	const struct record_event e = {.type = RECORD_END, .text = buf_view(&x->response)};

	exchange_record_said(x);
	if (!x->record.ended)
		exchange_append(x, &e);
}

void exchange_record_later(struct exchange *x)
{
	exchange_append(x, &(struct record_event){.type = RECORD_LATER});
}

/* --- Dispatch markers ----------------------------------------------------------------------- */

static void dispatch_if_first(struct exchange *x, enum store_result result)
{
	char why[160];

	if (result == RESULT_OK) {
		exchange_give(x, x->call.offer);
	} else if (result == RESULT_EXISTS) {
		exchange_excuse(x, "Outcome unknown: this call was already received, and its "
		                   "result is no longer stored. It was not run again.");
	} else {
		(void)snprintf(why, sizeof why, "the cluster cannot keep this request: %s",
		               store_result_text(result));
		exchange_fail(x, RPC_REFUSED, why);
	}
}

static void on_marked(struct append *a, enum status st, const struct store_answer *answer)
{
	struct exchange *x = CONTAINER_OF(a, struct write, append)->exchange;
	const bool wanted = x->marking;

	if (wanted && st != ST_OK && st != ST_CLOSED && st != ST_INVALID) {
		append_again(a);
		return;
	}
	exchange_enter(x);
	x->writes--;
	x->marking = false;
	if (wanted && st == ST_OK)
		dispatch_if_first(x, answer->result);
	else if (wanted && st == ST_INVALID)
		exchange_fail(x, RPC_REFUSED, status_text(st));
	append_free(a);
	exchange_exit(x);
}

void exchange_mark_dispatch(struct exchange *x)
{
	struct write *w = calloc(1, sizeof *w);
	char session[SESSION_ID_TEXT];
	uint64_t id[2] = {exchange_digest(x->mcp, x->request)};
	json_t *scope;

	session_id_text(&x->session.id, session);
	scope = json_pack("{s:s}", "marker", session);
	assert(w != NULL && scope != NULL); /* see exchange_append() */
	id[1] = exchange_digest(x->mcp, scope);
	json_decref(scope);
	w->exchange = x;
	w->append.mcp = x->mcp;
	w->append.marker = true;
	memcpy(w->append.place.session.bytes, id, sizeof id);
	w->append.done = on_marked;
	buf_init(&w->append.event, 0);
	x->marking = true;
	x->writes++;
	append_begin(&w->append);
}

/* --- Periodic work and cleanup --------------------------------------------------------------- */

static void on_removed(struct state_call *call, enum status st, const struct store_answer *answer)
{
	(void)st; /* on failure, the journal is deleted when its session expires */
	(void)answer;
	free(call);
}

/* A stream of 0 deletes the whole session. */
void exchange_remove(struct mcp *m, const struct session_id *session, uint32_t stream)
{
	struct state_call *call = calloc(1, sizeof *call);

	if (call == NULL)
		return;
	call->id = *session;
	call->done = on_removed;
	if (stream == 0)
		state_delete(frontend_state(m->frontend), call);
	else
		state_close(frontend_state(m->frontend), call, stream);
}

void exchange_tick(struct mcp *m)
{
	const int64_t now_us = frontend_now_us(m->frontend);
	struct queue *front;

	exchange_talk(m);
	while ((front = queue_front(&m->adrift)) != NULL) {
		struct exchange *x = CONTAINER_OF(front, struct exchange, adrift);

		queue_remove(front);
		exchange_enter(x);
		exchange_follow(x);
		exchange_exit(x);
	}
	while ((front = queue_front(&m->ended)) != NULL) {
		struct ended *e = CONTAINER_OF(front, struct ended, link);

		if (e->at_us > now_us)
			break;
		exchange_remove(m, &e->session, e->whole ? 0 : e->stream);
		queue_remove(front);
		free(e);
	}
}

static void close_one(struct exchange *x)
{
	exchange_enter(x);
	exchange_stop_work(x);
	exchange_tell_none(x, &exchange_gone);
	x->over = true;
	x->lingers = false;
	x->writes = 0;
	queue_remove(&x->link);
	exchange_exit(x);
}

/* Pending writes are abandoned, because no replies arrive after this point. */
void exchange_close_all(struct mcp *m)
{
	struct queue *front;

	while ((front = queue_front(&m->held)) != NULL)
		close_one(CONTAINER_OF(front, struct exchange, link));
	for (size_t i = 0; i < MCP_BUCKETS; i++) {
		while ((front = queue_front(&m->records[i])) != NULL)
			close_one(CONTAINER_OF(front, struct exchange, link));
	}
	while ((front = queue_front(&m->ended)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct ended, link));
	}
}
