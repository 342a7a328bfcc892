/* Journaling of input requests (elicitation, sampling and roots) and the client's responses. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "gateway/call/call.h"

const struct told *exchange_told(const struct exchange *x, enum record_type type, uint32_t question)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->told) {
		const struct told *t = CONTAINER_OF(pos, struct told, link);

		if (t->type == type && t->question == question)
			return t;
	}
	return NULL;
}

/* A sessionless client receives all input requests together, as one journal event. */
static bool asks_at_once(const struct exchange *x)
{
	return x->session.version == MCP_2026_07_28;
}

static void put_question(struct buf *b, const struct exchange *x, uint32_t number, json_t *question)
{
	const char *method = json_string_value(json_object_get(question, "method"));
	char id[EVENT_ID_MAX];

	if (asks_at_once(x)) {
		rpc_put_value(b, question);
		return;
	}
	(void)snprintf(id, sizeof id, "%08" PRIx32 "-%" PRIu32, x->place.stream, number);
	rpc_put_call(b, id, method, json_incref(json_object_get(question, "params")));
}

/* Return a new reference to the first response for name in the input request with the given number,
 * or NULL. Responses to a batch may arrive in separate events. */
static json_t *find_answer(const struct exchange *x, uint32_t number, const char *name)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->told) {
		const struct told *t = CONTAINER_OF(pos, struct told, link);
		json_t *answer;
		json_t *all;

		if (t->type != RECORD_ANSWER || t->question != number)
			continue;
		all = json_loadb((const char *)t->text, t->len, JSON_ALLOW_NUL, NULL);
		answer = json_incref(json_object_get(all, name));
		json_decref(all);
		if (answer != NULL)
			return answer;
	}
	return NULL;
}

static bool matches_recorded_question(const struct exchange *x, uint32_t number, json_t *question)
{
	const struct told *recorded = exchange_told(x, RECORD_QUESTION, number);
	struct buf text;
	bool same;

	buf_init(&text, SIZE_MAX);
	put_question(&text, x, number, question);
	same = recorded != NULL && recorded->len == text.len &&
	       memcmp(recorded->text, text.base, text.len) == 0;
	buf_close(&text);
	return same;
}

static void fail_changed_question(struct exchange *x)
{
	exchange_fail(x, RPC_INTERNAL_ERROR,
	              "Call failed after failover: the restarted call requested different input "
	              "than the first attempt. Send the request again.");
}

void exchange_take_answers(struct exchange *x)
{
	const bool at_once = asks_at_once(x);
	uint32_t number = x->asked + at_once;
	const char *name;
	json_t *question;

	if (x->answered == NULL)
		return;
	json_object_foreach (x->asking, name, question) {
		json_t *answer;

		number += !at_once;
		answer = find_answer(x, number, at_once ? name : "result");
		if (answer == NULL && (at_once || exchange_told(x, RECORD_ANSWER, number) == NULL))
			return;
		if (answer != NULL)
			(void)json_object_set_new(x->answers, name, answer);
		/* A delayed write from the previous owner may have taken this input request's
		 * number. */
		if (!matches_recorded_question(x, number, at_once ? x->asking : question)) {
			fail_changed_question(x);
			return;
		}
	}
	x->asked = number;
	exchange_answer(x);
}

/* Journal an input request, unless an earlier attempt of the call already wrote one with this
 * number. Returns false if that request differs from this one. */
static bool record_question(struct exchange *x, uint32_t number, json_t *question)
{
	const struct told *before = exchange_told(x, RECORD_QUESTION, number);
	struct record_event e = {.type = RECORD_QUESTION};
	struct buf text;

	if (before != NULL)
		return matches_recorded_question(x, number, question);
	buf_init(&text, SIZE_MAX);
	put_question(&text, x, number, question);
	e.text = buf_view(&text);
	exchange_append(x, &e);
	buf_close(&text);
	return true;
}

void exchange_record_questions(struct exchange *x)
{
	uint32_t number = x->asked;
	const char *name;
	json_t *question;
	bool same = true;

	exchange_record_said(x);
	if (asks_at_once(x)) {
		same = record_question(x, number + 1, x->asking);
	} else {
		json_object_foreach (x->asking, name, question)
			same = same && record_question(x, ++number, question);
	}
	if (same)
		exchange_take_answers(x);
	else
		fail_changed_question(x);
}

/* --- Task status ----------------------------------------------------------------------------- */

json_t *exchange_pending(const struct exchange *x)
{
	const struct told *t = exchange_told(x, RECORD_QUESTION, x->record.questions);
	json_t *pending = json_object();
	json_t *asked;
	const char *name;
	json_t *question;

	asked = t == NULL ? NULL : json_loadb((const char *)t->text, t->len, JSON_ALLOW_NUL, NULL);
	json_object_foreach (asked, name, question) {
		json_t *answer = find_answer(x, x->record.questions, name);

		if (answer == NULL)
			(void)json_object_set(pending, name, question);
		json_decref(answer);
	}
	json_decref(asked);
	return pending;
}

json_t *exchange_end(const struct exchange *x)
{
	const struct told *t = exchange_told(x, RECORD_END, x->record.questions);

	return t == NULL ? NULL : json_loadb((const char *)t->text, t->len, JSON_ALLOW_NUL, NULL);
}
