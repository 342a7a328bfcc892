/* The MCP tasks extension (SEP-2663). A long-running request returns a task immediately, and the
 * client polls it on any node. A task is backed by the call's journal, so it survives the failure
 * of its node. The task ID is a tamper-proof token that identifies the journal. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "gateway/call/call.h"

enum { POLL_MS = 500 }; /* minimum polling interval advertised to clients */

static bool is_declared(const struct rpc_message *message)
{
	const json_t *meta = json_object_get(message->params, "_meta");
	const json_t *can = json_object_get(meta, MCP_META("clientCapabilities"));

	return json_object_get(json_object_get(can, "extensions"), MCP_META("tasks")) != NULL;
}

bool tasks_wanted(const struct offer *offer, const struct rpc_message *message)
{
	return offer->may_be_task && is_declared(message);
}

/* Format Unix time in milliseconds as an RFC 3339 timestamp in UTC. */
static json_t *time_text(int64_t wall_ms)
{
	const time_t seconds = (time_t)(wall_ms / 1000);
	char text[40];
	struct tm tm;

	(void)gmtime_r(&seconds, &tm);
	(void)strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &tm);
	return json_sprintf("%s.%03dZ", text, (int)(wall_ms % 1000));
}

static json_t *describe(const struct response *r, const struct place *p, const char *status,
                        int64_t begun_ms, int64_t changed_ms)
{
	char id[PLACE_TEXT_MAX];

	place_text(p, r->owner, r->mcp->key, id);
	return json_pack("{s:s, s:s, s:o, s:o, s:i, s:i}", "taskId", id, "status", status,
	                 "createdAt", time_text(begun_ms), "lastUpdatedAt", time_text(changed_ms),
	                 "ttlMs", MCP_HOME_MS, "pollIntervalMs", POLL_MS);
}

void tasks_made(struct response *r, const struct place *p, int64_t wall_ms)
{
	json_t *task = describe(r, p, "working", wall_ms, wall_ms);

	(void)json_object_set_new(task, "resultType", json_string("task"));
	modern_answer(r, task);
}

/* --- tasks/get, tasks/update and tasks/cancel ------------------------------------------------ */

static void tell(struct response *r, const struct exchange *x, const struct place *p)
{
	json_t *end = exchange_end(x);
	json_t *pending = exchange_pending(x);
	json_t *result = json_object_get(end, "result");
	const char *status = "working";
	json_t *task;

	if (end != NULL)
		status = result != NULL ? "completed" : "failed";
	else if (x->record.ended)
		status = "cancelled";
	else if (json_object_size(pending) > 0)
		status = "input_required";
	task = describe(r, p, status, x->record.begun_ms, x->record.changed_ms);
	if (end != NULL)
		(void)json_object_set(task, result != NULL ? "result" : "error",
		                      result != NULL ? result : json_object_get(end, "error"));
	else if (!x->record.ended && json_object_size(pending) > 0)
		(void)json_object_set(task, "inputRequests", pending);
	json_decref(pending);
	json_decref(end);
	modern_answer(r, task);
}

/* Handle tasks/update: journal the responses to pending input requests and ignore any others. */
static void update(struct response *r, const struct exchange *x)
{
	json_t *pending = exchange_pending(x);
	json_t *answers = json_object();
	struct mcp *m = r->mcp;
	struct record_event e = {.type = RECORD_ANSWER, .number = x->record.questions};
	const char *name;
	json_t *question;
	struct buf text;
	json_t *id;

	json_object_foreach (pending, name, question) {
		json_t *answer = json_object_get(r->answers, name);

		if (json_is_object(answer))
			(void)json_object_set(answers, name, answer);
	}
	json_decref(pending);
	if (x->record.ended || json_object_size(answers) == 0) {
		json_decref(answers);
		modern_answer(r, json_object());
		return;
	}
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, answers);
	json_decref(answers);
	e.text = (struct bytes_view){text.base, text.len};
	id = json_incref(r->id);
	mcp_append(m, response_release(r), &x->session.id, x->place.stream, &e, id);
	json_decref(id);
	buf_close(&text);
}

static void cancel(struct response *r, const struct exchange *x)
{
	struct mcp *m = r->mcp;
	json_t *id;

	if (x->record.ended) {
		modern_answer(r, json_object());
		return;
	}
	id = json_incref(r->id);
	mcp_append(m, response_release(r), &x->session.id, x->place.stream,
	           &(struct record_event){.type = RECORD_CANCEL}, id);
	json_decref(id);
}

void tasks_told(struct response *r, const struct exchange *x)
{
	struct place place = {.stream = x->place.stream};

	memcpy(place.home, x->session.id.bytes, sizeof place.home);
	switch (r->task) {
	case TASKS_UPDATE:
		update(r, x);
		break;
	case TASKS_CANCEL:
		cancel(r, x);
		break;
	default:
		tell(r, x, &place);
	}
}

bool tasks_take(struct response *r, const struct rpc_message *message)
{
	static const struct {
		const char *method;
		enum tasks_request task;
	} methods[] = {{"tasks/get", TASKS_GET},
	               {"tasks/update", TASKS_UPDATE},
	               {"tasks/cancel", TASKS_CANCEL}};
	const char *id = json_string_value(json_object_get(message->params, "taskId"));
	const struct mcp_session client = {.version = MCP_2026_07_28, .level = 8};
	struct place place;
	size_t i = 0;

	while (i < sizeof methods / sizeof methods[0] &&
	       strcmp(methods[i].method, message->method) != 0)
		i++;
	if (i == sizeof methods / sizeof methods[0])
		return false;
	r->task = methods[i].task;
	if (!is_declared(message)) {
		modern_not_able(r, json_pack("{s:{s:{}}}", "extensions", MCP_META("tasks")));
	} else if (id == NULL || !place_parse(id, r->owner, r->mcp->key, &place)) {
		response_refuse(r, 200, r->id, RPC_INVALID_PARAMS, "there is no such task");
	} else {
		r->answers = json_incref(json_object_get(message->params, "inputResponses"));
		modern_go_on(r, &client, &place);
	}
	return true;
}
