/* Reading a call's journal. Every node that executes the call or holds a client connection for it
 * follows the journal and applies its events. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"

static void remember(struct exchange *x, const struct record_event *e, uint64_t event)
{
	struct told *t = malloc(sizeof *t + e->text.len);

	assert(t != NULL); /* out of memory is fatal; see exchange_append() */
	t->type = e->type;
	t->event = event;
	t->question = e->type == RECORD_ANSWER ? e->number : x->record.questions;
	t->len = e->text.len;
	if (t->len > 0)
		memcpy(t->text, e->text.at, t->len);
	queue_push(&x->told, &t->link);
}

void exchange_forget_told(struct exchange *x)
{
	struct queue *front;

	while ((front = queue_front(&x->told)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct told, link));
	}
}

/* Handle the input requests in t for a sessionless client. If its request already carries responses
 * to all of them, journal the responses and return true. Otherwise send an input_required result,
 * free s and return false. */
static bool tell_at_once(struct subscriber *s, const struct told *t)
{
	struct exchange *x = s->exchange;
	struct response *r = s->response;
	struct record_event e = {.type = RECORD_ANSWER, .number = t->question};
	struct buf text;

	if (r->answering != t->question ||
	    !modern_covers((struct bytes_view){t->text, t->len}, r->answers)) {
		modern_ask(exchange_unsubscribe(s), &x->session.id, x->place.stream, t->event,
		           t->question, (struct bytes_view){t->text, t->len});
		return false;
	}
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, r->answers);
	e.text = buf_view(&text);
	exchange_append(x, &e);
	buf_close(&text);
	return true;
}

/* Send an input request to a subscriber that has not received it yet. Returns false if this
 * completed the subscriber's response and freed s. */
static bool tell_question(struct subscriber *s, const struct told *t)
{
	if (t->event <= s->last.number)
		return true;
	s->last.number = t->event;
	if (s->response->id != NULL)
		return tell_at_once(s, t);
	response_begin(s->response);
	response_event(s->response, mcp_resumes(s->response->version) ? &s->last : NULL, -1,
	               (struct bytes_view){t->text, t->len});
	return true;
}

void exchange_tell_known(struct exchange *x, struct subscriber *s)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->told) {
		const struct told *t = CONTAINER_OF(pos, struct told, link);

		if (t->type == RECORD_QUESTION && !tell_question(s, t))
			return;
	}
}

/* Finish a mutating call whose owner failed. The call may or may not have been executed. */
static void say_unknown(struct exchange *x)
{
	exchange_excuse(x, "Outcome unknown: the node that worked on this was lost. It may have "
	                   "happened, or still happen. Look before you do it again.");
}

static void fail_attempts_exhausted(struct exchange *x)
{
	char message[192];

	(void)snprintf(message, sizeof message,
	               "Call failed after %d attempts: each node that ran it stopped or became "
	               "unreachable. It will not be retried, because it may be the cause.",
	               RECORD_ATTEMPTS_MAX);
	exchange_fail(x, RPC_INTERNAL_ERROR, message);
}

/* Take over a call that this node now owns but is not executing. Dispatch it if that is safe, and
 * fail it otherwise. */
static void take_over(struct exchange *x)
{
	const struct offer *offer = NULL;
	const char *why = "";
	int code = 0;

	if (!x->record.again && !x->fresh) {
		say_unknown(x);
		return;
	}
	/* Checked before the request is resolved, which may be what stopped the other nodes. */
	if (x->record.failovers >= RECORD_ATTEMPTS_MAX) {
		fail_attempts_exhausted(x);
		return;
	}
	if (!retained_fits(&x->retained)) {
		exchange_fail(x, RPC_REFUSED, MCP_OVERLOADED);
		return;
	}
	offer = mcp_offer(x->mcp, x->request, &code, &why);
	if (offer == NULL || (!offer->read_only && !x->fresh))
		exchange_fail(x, RPC_INTERNAL_ERROR,
		              "its node was lost, and here nothing can go on with it");
	else
		exchange_give(x, offer);
}

static void take_begin(struct exchange *x, const struct record_event *e)
{
	struct rpc_message message;
	const char *why;

	x->task = e->task;
	if (x->request != NULL)
		return;
	if (e->again)
		x->request =
		    json_loadb((const char *)e->text.at, e->text.len, JSON_ALLOW_NUL, NULL);
	retained_charge(&x->retained, x->mcp, x->request);
	if (x->session.version == MCP_2026_07_28 && rpc_read(x->request, &message, &why) == ST_OK) {
		const struct session_id home = x->session.id;

		x->session = modern_client(&message);
		x->session.id = home;
	}
	x->id = x->request != NULL
	            ? json_object_get(x->request, "id")
	            : json_loadb((const char *)e->id.at, e->id.len, JSON_DECODE_ANY, NULL);
}

static void take(struct exchange *x, const struct record_event *e, uint64_t event)
{
	struct queue *pos;
	struct queue *after;

	if (e->type != RECORD_SAID)
		remember(x, e, event);
	switch (e->type) {
	case RECORD_BEGIN:
		take_begin(x, e);
		/* A load balancer may have sent the request to two nodes. The node that wrote the
		 * first begin event executes it. */
		if (event != x->begin && x->begin != 0)
			exchange_stay(x);
		else if (event == x->begin && !x->working && !x->ended)
			exchange_begun(x);
		break;
	case RECORD_CLAIM:
		/* Ignore claims made before the call was forwarded to this node. */
		if (e->owner != x->mcp->process &&
		    (!x->remote || x->working || x->record.claims > x->wanted))
			exchange_stop_work(x);
		break;
	case RECORD_SAID:
		exchange_tell_said(x, e->text, event);
		break;
	case RECORD_QUESTION:
		QUEUE_EACH (pos, after, &x->subscribers)
			(void)tell_question(CONTAINER_OF(pos, struct subscriber, in_exchange),
			                    CONTAINER_OF(x->told.prev, struct told, link));
		break;
	case RECORD_ANSWER:
		exchange_take_answers(x);
		break;
	case RECORD_LATER:
		x->task = true;
		exchange_tell_task(x);
		break;
	case RECORD_CANCEL:
		exchange_stop_work(x);
		exchange_tell_none(x, &exchange_cancelled);
		break;
	case RECORD_END:
		exchange_stop_work(x);
		if (!x->record.again && !queue_empty(&x->subscribers))
			exchange_append(x, &(struct record_event){.type = RECORD_TAKEN});
		exchange_tell_end(x, event, e->text);
		break;
	case RECORD_TAKEN:
		break;
	}
}

/* --- Journal lookup -------------------------------------------------------------------------- */

static struct exchange *find_record(struct mcp *m, const struct session_id *session,
                                    uint32_t stream)
{
	struct queue *bucket = &m->records[stream % MCP_BUCKETS];
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, bucket) {
		struct exchange *x = CONTAINER_OF(pos, struct exchange, link);

		if (x->place.stream == stream && !x->record.ended && !x->over &&
		    memcmp(&x->session.id, session, sizeof *session) == 0)
			return x;
	}
	return NULL;
}

/* Return true if this node is routing, executing or has finished the call, through x or another
 * call object for the same journal. */
static bool is_worked_on(const struct exchange *x)
{
	struct queue *bucket = &x->mcp->records[x->place.stream % MCP_BUCKETS];
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, bucket) {
		const struct exchange *other = CONTAINER_OF(pos, struct exchange, link);

		if (other->place.stream == x->place.stream &&
		    (other->working || other->ended || exchange_is_on_way(other)) &&
		    memcmp(&other->session.id, &x->session.id, sizeof x->session.id) == 0)
			return true;
	}
	return false;
}

struct exchange *exchange_open(struct mcp *m, const struct mcp_session *s, uint32_t stream,
                               uint64_t owner)
{
	struct exchange *x = find_record(m, &s->id, stream);

	if (x != NULL)
		return x;
	x = exchange_new(m, s);
	assert(x != NULL); /* out of memory is fatal; see exchange_append() */
	x->state = EXCHANGE_RECORDED;
	x->owner = owner;
	x->place = (struct frontend_place){.session = s->id, .stream = stream};
	queue_push(&m->records[stream % MCP_BUCKETS], &x->link);
	return x;
}

/* --- Task status queries --------------------------------------------------------------------- */

static void tell_looks(struct exchange *x)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->looks) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, in_exchange);

		if (x->place.after >= s->last.number || x->record.ended)
			tasks_told(exchange_unsubscribe(s), x);
	}
}

static void refuse_looks(struct exchange *x, unsigned code, int error, const char *why)
{
	struct queue *front;

	while ((front = queue_front(&x->looks)) != NULL) {
		struct response *r =
		    exchange_unsubscribe(CONTAINER_OF(front, struct subscriber, in_exchange));

		response_refuse(r, code, r->id, error, why);
	}
}

/* The call object outlives the query briefly, because a failed owner is only detected shortly after
 * the last event has been read. */
void exchange_look(struct response *r, const struct mcp_session *s, uint32_t stream, uint64_t event)
{
	struct exchange *x = exchange_open(r->mcp, s, stream, r->owner);
	struct subscriber *look;

	exchange_enter(x);
	look = exchange_subscribe(x, r);
	assert(look != NULL); /* out of memory is fatal; see exchange_append() */
	queue_remove(&look->in_exchange);
	queue_push(&x->looks, &look->in_exchange);
	look->last.number = event;
	x->lingers = true;
	later_put(r->mcp->holds, &x->hold);
	if (x->record.begun)
		tell_looks(x);
	exchange_follow(x);
	exchange_exit(x);
}

/* --- Following the journal ------------------------------------------------------------------- */

static void claim(struct exchange *x)
{
	/* Taking back a forwarded call that its target never claimed does not use an attempt. */
	const struct record_event e = {.type = RECORD_CLAIM,
	                               .failover = x->record.owner != x->mcp->process,
	                               .owner = x->mcp->process,
	                               .before = x->record.owner,
	                               .number = x->record.claims};

	x->lost = x->there != 0 ? x->there : x->record.owner;
	x->there = 0;
	x->known = 0;
	x->wanted = x->record.claims;
	x->claiming = true;
	exchange_append(x, &e);
}

static void take_events(struct exchange *x, const struct port_reply *reply)
{
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view bytes;
	struct record_event e;

	while (port_next_event(&c, &x->place.after, &bytes)) {
		if (record_read(bytes, &e) != ST_OK)
			continue;
		if (e.type == RECORD_CLAIM && e.owner == x->mcp->process && e.number >= x->wanted)
			x->claiming = false; /* even if another claim won */
		if (record_take(&x->record, &e))
			take(x, &e, x->place.after);
	}
	if (x->record.begun && !x->record.ended && x->record.owner == x->mcp->process &&
	    !is_worked_on(x))
		take_over(x);
	tell_looks(x);
}

/* Abort the call's subscribers because this node is unavailable. Resumable streams get a randomized
 * retry delay, so that their clients reconnect to another node. */
static void send_away(struct exchange *x, enum status st)
{
	const struct refusal away = {503, RPC_REFUSED, status_text(st)};
	const uint64_t random = frontend_random(x->mcp->frontend);
	const int retry_ms =
	    MCP_AWAY_MIN_MS + (int)(random % (uint64_t)(MCP_AWAY_MAX_MS - MCP_AWAY_MIN_MS));
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, in_exchange);

		if (mcp_resumes(s->response->version) && s->response->streams)
			response_event(s->response, &s->last, retry_ms,
			               (struct bytes_view){NULL, 0});
	}
	exchange_tell_none(x, &away);
}

/* The call may already be queued, if its client reconnected and was rejected again. */
void exchange_drift(struct exchange *x)
{
	queue_remove(&x->adrift);
	queue_push(&x->mcp->adrift, &x->adrift);
}

static void on_followed(struct frontend_ask *a, const struct port_reply *reply)
{
	struct exchange *x = CONTAINER_OF(a, struct exchange, follow);

	exchange_enter(x);
	x->place.confirm = false;
	switch (reply->outcome) {
	case PORT_EVENTS:
		take_events(x, reply);
		break;
	case PORT_LOST:
		claim(x);
		break;
	case PORT_GONE:
		x->place.after = reply->first - 1;
		break;
	case PORT_REFUSED:
		send_away(x, reply->st);
		refuse_looks(x, 503, RPC_REFUSED, status_text(reply->st));
		if (reply->st != ST_CLOSED)
			exchange_drift(x);
		break;
	default: /* the session or journal was deleted */
		x->over = true;
		exchange_stop_work(x);
		exchange_tell_none(x, &exchange_gone);
		refuse_looks(x, 200, RPC_INVALID_PARAMS, "it is gone");
	}
	if (reply->outcome != PORT_REFUSED)
		exchange_follow(x);
	exchange_exit(x);
}

/* Return true if the call uses a cluster-scoped upstream. Takeover must wait longer for these: if
 * the owner stalls, its upstream process is only killed after CHILD_GUARD_PATIENCE_MS. */
static bool is_common(const struct exchange *x)
{
	const struct offer *offer = x->call.offer;

	return offer != NULL && offer->provider->memory != NULL && offer->provider->memory->common;
}

/* The last attempt is not started while the client has yet to answer an elicitation. Otherwise a
 * rolling restart could use up all attempts of a call that is only waiting for its user. */
static bool defers_last_attempt(const struct exchange *x)
{
	return x->record.again && x->record.failovers == RECORD_ATTEMPTS_MAX - 2 &&
	       x->record.questions > 0 &&
	       exchange_told(x, RECORD_ANSWER, x->record.questions) == NULL;
}

void exchange_follow(struct exchange *x)
{
	const bool ours = !x->record.begun || x->record.owner == x->mcp->process || x->claiming;

	if (x->record.ended || x->over || x->follow.ticket != 0)
		return;
	x->follow.told = on_followed;
	x->place.owner = ours ? x->there : x->record.owner;
	x->place.patient = !x->record.again || is_common(x);
	if (!ours && defers_last_attempt(x))
		x->place.owner = 0;
	frontend_follow(x->mcp->frontend, &x->follow, &x->place);
}

void exchange_resume(struct response *r, const struct mcp_session *s, const struct event_place *at)
{
	struct exchange *x = exchange_open(r->mcp, s, at->stream, r->owner);
	struct subscriber *subscriber;

	exchange_enter(x);
	subscriber = exchange_subscribe(x, r);
	assert(subscriber != NULL);
	subscriber->last = *at;
	if (mcp_resumes(s->version)) {
		response_begin(r);
		response_event(r, at, MCP_RETRY_MS, (struct bytes_view){NULL, 0});
	}
	exchange_tell_known(x, subscriber);
	exchange_be_patient(x);
	exchange_follow(x);
	exchange_exit(x);
}
