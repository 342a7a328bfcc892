#include "gateway/call/call.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

const struct refusal exchange_cancelled = {200, RPC_REFUSED, "the request was cancelled"};
const struct refusal exchange_gone = {404, RPC_NO_SESSION, "Session not found"};

/* --- Lifecycle ------------------------------------------------------------------------------- */

/* Switch all subscribers to SSE so that they receive keep-alive comments. */
static void begin_streams(struct exchange *x)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->subscribers)
		response_begin(CONTAINER_OF(pos, struct subscriber, in_exchange)->response);
}

void exchange_be_patient(struct exchange *x)
{
	if (!mcp_resumes(x->session.version) && !queue_empty(&x->subscribers))
		later_put(x->mcp->patience, &x->hold);
}

void exchange_hold(struct exchange *x)
{
	if (mcp_resumes(x->session.version))
		later_put(x->mcp->holds, &x->hold);
	exchange_be_patient(x);
}

static void on_hold_over(struct later_call *hold)
{
	struct exchange *x = CONTAINER_OF(hold, struct exchange, hold);

	exchange_enter(x);
	if (mcp_resumes(x->session.version))
		exchange_record(x);
	else if (!x->lingers)
		begin_streams(x);
	else
		exchange_be_patient(x);
	x->lingers = false;
	exchange_exit(x);
}

struct exchange *exchange_new(struct mcp *m, const struct mcp_session *s)
{
	struct exchange *x = calloc(1, sizeof *x);

	if (x == NULL)
		return NULL;
	x->mcp = m;
	x->session = *s;
	x->progress = -1;
	x->hold.due = on_hold_over;
	queue_init(&x->hold.link);
	queue_init(&x->subscribers);
	queue_init(&x->looks);
	queue_init(&x->link);
	queue_init(&x->adrift);
	queue_init(&x->told);
	queue_init(&x->talks);
	queue_init(&x->placing.link);
	buf_init(&x->response, SIZE_MAX);
	buf_init(&x->said, MCP_SAID_MAX);
	return x;
}

static void forget_questions(struct exchange *x)
{
	x->answered = NULL;
	json_decref(x->asking);
	json_decref(x->answers);
	x->asking = x->answers = NULL;
}

static void exchange_free(struct exchange *x)
{
	forget_questions(x);
	frontend_forget(x->mcp->frontend, &x->follow);
	later_drop(&x->hold);
	queue_remove(&x->link);
	queue_remove(&x->adrift);
	queue_remove(&x->talks);
	placement_forget(&x->placing);
	exchange_forget_told(x);
	buf_close(&x->response);
	buf_close(&x->said);
	if (x->request == NULL)
		json_decref(x->id);
	json_decref(x->request);
	retained_release(&x->retained);
	offer_release(x->call.offer);
	free(x);
}

/* Return whether this node wrote a BEGIN event and has yet to learn whether it was the first, which
 * decides whether it executes the call. */
static bool is_to_begin(const struct exchange *x)
{
	return x->begin != 0 && !x->record.begun && !x->over;
}

/* Return whether this node has an unresolved claim. If the claim wins, this node must continue the
 * call, because other nodes will see a live owner and wait. */
static bool is_to_claim(const struct exchange *x)
{
	return x->claiming && !x->record.ended && !x->over;
}

/* A journaled call keeps running without subscribers, because its client may resume it. A call
 * without a journal cannot be resumed, so it is canceled. */
void exchange_exit(struct exchange *x)
{
	assert(x->busy > 0);
	if (x->busy == 1 && x->working && queue_empty(&x->subscribers) && x->state == EXCHANGE_HELD)
		exchange_stop_work(x);
	if (--x->busy == 0 && !x->working && x->writes == 0 && !x->lingers && !is_to_begin(x) &&
	    !is_to_claim(x) && !exchange_is_on_way(x) && queue_empty(&x->subscribers) &&
	    queue_empty(&x->looks))
		exchange_free(x);
}

/* --- Subscribers ----------------------------------------------------------------------------- */

struct subscriber *exchange_subscribe(struct exchange *x, struct response *r)
{
	struct subscriber *s = calloc(1, sizeof *s);

	if (s == NULL)
		return NULL;
	s->exchange = x;
	s->response = r;
	s->last.progress = -1;
	queue_push(&x->subscribers, &s->in_exchange);
	queue_push(&r->waiting, &s->in_response);
	return s;
}

struct response *exchange_unsubscribe(struct subscriber *s)
{
	struct response *r = s->response;

	queue_remove(&s->in_exchange);
	queue_remove(&s->in_response);
	free(s);
	return r;
}

void exchange_leave(struct subscriber *s)
{
	struct exchange *x = s->exchange;
	const bool streams = s->response->streams;

	exchange_enter(x);
	(void)exchange_unsubscribe(s);
	/* In MCP 2026-07-28, closing the stream cancels the call. A client that was waiting for a
	 * plain JSON response may still retry with the same input responses. */
	if (x->session.version == MCP_2026_07_28 && x->state == EXCHANGE_RECORDED && streams &&
	    queue_empty(&x->subscribers) && !x->task && !x->record.ended)
		exchange_append(x, &(struct record_event){.type = RECORD_CANCEL});
	exchange_exit(x);
}

void exchange_tell_end(struct exchange *x, uint64_t event, struct bytes_view text)
{
	struct queue *front;

	while ((front = queue_front(&x->subscribers)) != NULL) {
		struct subscriber *s = CONTAINER_OF(front, struct subscriber, in_exchange);
		const struct event_place place = {x->place.stream, event, -1};
		struct response *r = exchange_unsubscribe(s);

		if (r->id != NULL)
			modern_final(r, text);
		else
			response_final(
			    r, event != 0 && mcp_resumes(x->session.version) ? &place : NULL, text);
	}
}

void exchange_tell_task(struct exchange *x)
{
	struct place place = {.stream = x->place.stream};
	struct queue *front;

	memcpy(place.home, x->session.id.bytes, sizeof place.home);
	while ((front = queue_front(&x->subscribers)) != NULL)
		tasks_made(
		    exchange_unsubscribe(CONTAINER_OF(front, struct subscriber, in_exchange)),
		    &place, frontend_wall_ms(x->mcp->frontend));
}

void exchange_tell_none(struct exchange *x, const struct refusal *refusal)
{
	struct queue *front;

	while ((front = queue_front(&x->subscribers)) != NULL) {
		struct response *r =
		    exchange_unsubscribe(CONTAINER_OF(front, struct subscriber, in_exchange));

		if (r->streams)
			response_close(r);
		else
			response_refuse(r, refusal->code, r->id != NULL ? r->id : x->id,
			                refusal->error, refusal->why);
	}
}

/* --- Input requests -------------------------------------------------------------------------- */

static bool is_able(const struct exchange *x, const char *method)
{
	static const struct {
		const char *method;
		enum mcp_ability ability;
	} needs[] = {{"sampling/createMessage", CAN_SAMPLE},
	             {"elicitation/create", CAN_ELICIT},
	             {"roots/list", CAN_ROOTS}};

	for (size_t i = 0; i < sizeof needs / sizeof needs[0]; i++) {
		if (strcmp(needs[i].method, method) == 0)
			return (x->session.abilities & needs[i].ability) != 0;
	}
	return false;
}

void exchange_answer(struct exchange *x)
{
	const call_answered_cb answered = x->answered;
	json_t *answers = x->answers;
	const char *name;
	json_t *question;

	json_object_foreach (x->asking, name, question) {
		if (json_object_get(answers, name) == NULL)
			(void)json_object_set_new(answers, name, json_null());
	}
	x->answers = NULL;
	forget_questions(x);
	answered(&x->call, answers);
	json_decref(answers);
}

/* Return the input responses that the client included in the request after an earlier input
 * request, or NULL. */
static const json_t *brought_by(const struct exchange *x)
{
	struct queue *front = x->state == EXCHANGE_HELD ? queue_front(&x->subscribers) : NULL;

	return front == NULL
	           ? NULL
	           : CONTAINER_OF(front, struct subscriber, in_exchange)->response->answers;
}

static void on_ask(struct call *c, json_t *questions, call_answered_cb answered)
{
	struct exchange *x = exchange_of(c);
	const json_t *brought = brought_by(x);
	const char *name;
	json_t *question;

	assert(x->answered == NULL);
	x->answered = answered;
	/* A speculative call does not know its client's capabilities yet. At shutdown, canceling
	 * one call passes its elicitation to another, which is about to be canceled too. */
	if (x->speculative || x->mcp->closing) {
		x->asking = questions;
		return;
	}
	exchange_enter(x);
	x->asking = json_object();
	x->answers = json_object();
	json_object_foreach (questions, name, question) {
		const char *method = json_string_value(json_object_get(question, "method"));

		if (brought != NULL && json_is_object(json_object_get(brought, name)))
			(void)json_object_set(x->answers, name, json_object_get(brought, name));
		else if (method != NULL && is_able(x, method))
			(void)json_object_set(x->asking, name, question);
		else
			(void)json_object_set_new(x->answers, name, json_null());
	}
	json_decref(questions);
	if (json_object_size(x->asking) == 0)
		exchange_answer(x);
	else if (x->state == EXCHANGE_RECORDED)
		exchange_record_questions(x);
	else
		exchange_record(x);
	exchange_exit(x);
}

static void on_later(struct call *c)
{
	struct exchange *x = exchange_of(c);

	if (!x->may_be_task || x->task)
		return;
	exchange_enter(x);
	x->task = true;
	if (x->state == EXCHANGE_RECORDED)
		exchange_record_later(x);
	else
		exchange_record(x);
	exchange_exit(x);
}

static void on_changed(struct call *c, const char *what, const char *uri)
{
	mcp_announce(exchange_of(c)->mcp, what, uri);
}

/* --- Completion ------------------------------------------------------------------------------ */

static void finish(struct exchange *x)
{
	/* A provider that did not end the call itself still points to it. */
	exchange_stop_work(x);
	x->ended = true;
	forget_questions(x);
	if (x->state == EXCHANGE_RECORDED)
		exchange_record_end(x);
	else if (x->state == EXCHANGE_HELD)
		exchange_tell_end(x, 0, (struct bytes_view){x->response.base, x->response.len});
}

static void on_end(struct call *c, struct bytes_view result)
{
	struct exchange *x = exchange_of(c);

	exchange_enter(x);
	x->working = false;
	rpc_put_result(&x->response, x->id, result);
	finish(x);
	exchange_exit(x);
}

void exchange_fail(struct exchange *x, int code, const char *message)
{
	buf_reset(&x->response);
	rpc_put_error(&x->response, x->id, code, message, NULL);
	finish(x);
}

void exchange_excuse(struct exchange *x, const char *text)
{
	json_t *result = json_pack("{s:[{s:s, s:s}], s:b}", "content", "type", "text", "text", text,
	                           "isError", true);
	struct buf b;

	buf_init(&b, SIZE_MAX);
	rpc_put_value(&b, result);
	buf_reset(&x->response);
	rpc_put_result(&x->response, x->id, buf_view(&b));
	buf_close(&b);
	json_decref(result);
	finish(x);
}

static void on_fail(struct call *c, int code, const char *message)
{
	struct exchange *x = exchange_of(c);

	exchange_enter(x);
	x->working = false;
	exchange_fail(x, code, message);
	exchange_exit(x);
}

static const struct call_ops call_ops = {on_end, on_fail,    exchange_progress, exchange_log,
                                         on_ask, on_changed, on_later};

/* The reference keeps the entry valid if it is removed from the catalog during the call. */
void exchange_keep_offer(struct exchange *x, const struct offer *offer)
{
	const struct offer *old = x->call.offer;

	x->call.offer = offer_hold(offer);
	offer_release(old);
}

uint64_t mcp_principal_digest(const struct mcp *m, const char *principal)
{
	json_t *value = json_pack("{s:s}", "principal", principal);
	const uint64_t digest = exchange_digest(m, value);

	json_decref(value);
	return digest;
}

struct call_owner mcp_owner(const struct provider *p, const struct mcp_session *s,
                            uint64_t principal)
{
	struct call_owner owner = {.is_principal = s->version == MCP_2026_07_28 ||
	                                           (p->memory != NULL && p->memory->per_user)};

	_Static_assert(sizeof owner.id == sizeof s->id, "an owner ID holds a session ID");
	if (owner.is_principal)
		memcpy(owner.id, &principal, sizeof principal);
	else
		memcpy(owner.id, s->id.bytes, sizeof owner.id);
	return owner;
}

void exchange_work(struct exchange *x, const struct offer *offer)
{
	json_t *params = json_object_get(x->request, "params");

	exchange_keep_offer(x, offer);
	x->fresh = false;
	x->begun_us = frontend_now_us(x->mcp->frontend);
	x->working = true;
	x->progress = -1;
	x->asked = 0;
	x->call = (struct call){.offer = offer,
	                        .method = json_string_value(json_object_get(x->request, "method")),
	                        .owner = mcp_owner(offer->provider, &x->session, x->owner),
	                        .params = params,
	                        .ops = &call_ops};
	if (x->session.version != MCP_2026_07_28)
		memcpy(&x->call.session, x->session.id.bytes, sizeof x->call.session);
	offer->provider->begin(offer->provider, &x->call);
}

void exchange_stop_work(struct exchange *x)
{
	exchange_stay(x);
	if (!x->working)
		return;
	x->working = false;
	forget_questions(x);
	x->call.offer->provider->cancel(x->call.offer->provider, &x->call);
}

/* --- Starting and canceling ------------------------------------------------------------------ */

uint64_t exchange_digest(const struct mcp *m, const json_t *root)
{
	uint8_t hash[EVP_MAX_MD_SIZE] = {0};
	uint64_t digest;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, root);
	if (buf_status(&text) == ST_OK)
		(void)HMAC(EVP_sha256(), m->key, sizeof m->key, text.base, text.len, hash, NULL);
	buf_close(&text);
	memcpy(&digest, hash, sizeof digest);
	return digest;
}

void exchange_begin(struct response *r, const struct mcp_session *s, json_t *root,
                    const struct offer *offer, uint32_t stream, uint64_t place)
{
	struct exchange *x = exchange_new(r->mcp, s);

	if (x == NULL || exchange_subscribe(x, r) == NULL) {
		free(x);
		response_refuse(r, 503, json_object_get(root, "id"), RPC_REFUSED,
		                status_text(ST_NOMEM));
		return;
	}
	exchange_enter(x);
	x->owner = r->owner;
	x->request = json_incref(root);
	retained_charge(&x->retained, x->mcp, root);
	x->id = json_object_get(root, "id");
	x->place.stream = stream;
	queue_push(&r->mcp->held, &x->link);
	x->may_be_task = r->task == TASKS_CREATE;
	x->task = x->may_be_task && !offer->later;
	x->known = place;
	if (!offer->read_only || x->task) {
		exchange_keep_offer(x, offer);
		exchange_record(x);
	} else {
		exchange_hold(x);
		exchange_give(x, offer);
	}
	exchange_exit(x);
}

bool exchange_cancel(struct mcp *m, const struct session_id *session, const json_t *id)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &m->held) {
		struct exchange *x = CONTAINER_OF(pos, struct exchange, link);

		if (memcmp(&x->session.id, session, sizeof *session) != 0 ||
		    json_equal(x->id, id) != 1)
			continue;
		exchange_enter(x);
		x->over = true;
		exchange_stop_work(x);
		exchange_tell_none(x, &exchange_cancelled);
		exchange_exit(x);
		return true;
	}
	return false;
}
