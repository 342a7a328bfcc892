/* Client side of a simulated sessionless tool call (MCP 2026-07-28). The client responds to an
 * input request by resending the call with its requestState, and polls tasks on any node. */
#include <inttypes.h>
#include <string.h>

#include "sim/checkers/check.h"
#include "sim/workloads/mcp_client.h"

enum {
	ANSWER_US = 50000, /* maximum time the user takes to respond */
	CANCEL_PERCENT = 4,
	POLL_US = 500000, /* matches the gateway's pollIntervalMs */
	BODY_MAX = 4096,
};

/* Send a JSON-RPC request with the members in `params`, followed by the _meta that every
 * sessionless request carries. Closes `params`. */
static void post(struct tool_call *t, const char *method, const char *name, struct buf *params)
{
	const struct caller *c = t->caller;
	struct buf body;

	buf_init(&body, BODY_MAX);
	t->id = t->caller->next_id++;
	t->state = CALL_ASKS;
	t->progress = -1; /* progress restarts under the new request ID */
	t->streams = false;
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"%s\",\"params\":{%s,"
	           "\"_meta\":{\"" MCP_META("protocolVersion") "\":\"%s\",",
	           t->id, method, buf_text(params), mcp_version_name(c->version));
	if (t->number % 3 == 0 && !t->is_task)
		buf_printf(&body, "\"progressToken\":%" PRIu64 ",", t->id);
	buf_printf(&body, "\"" MCP_META("clientCapabilities") "\":{\"elicitation\":{}%s}}}}",
	           t->is_task || t->number % 2 == 0
	               ? ",\"extensions\":{\"" MCP_META("tasks") "\":{}}"
	               : "");
	(void)buf_text(&body);
	wire_close(&t->wire); /* the previous stream may not have ended yet */
	wire_ask(&t->wire, &(struct wire_words){.verb = VERB_POST,
	                                        .version = mcp_version_name(c->version),
	                                        .method = method,
	                                        .name = name,
	                                        .body = (const char *)body.base});
	buf_close(&body);
	buf_close(params);
}

static void put_answer(const struct tool_call *t, struct buf *b)
{
	buf_printf(b,
	           ",\"inputResponses\":{\"question\":{\"action\":\"accept\",\"content\":"
	           "{\"value\":%" PRIu64 "}}}",
	           tools_answer(t->number, t->asked, t->variant));
}

void modern_call(struct tool_call *t)
{
	const char *name = tools_deed(t->caller->world, t->number)->tool->name;
	struct buf params;

	buf_init(&params, BODY_MAX);
	buf_printf(&params, "\"name\":\"%s\",\"arguments\":{\"call\":%" PRIu64 "}", name,
	           t->number);
	if (t->place[0] != '\0') {
		buf_printf(&params, ",\"requestState\":\"%s\"", t->place);
		put_answer(t, &params);
	}
	post(t, "tools/call", name, &params);
}

void modern_return(struct tool_call *t)
{
	struct prng *random = &t->caller->world->callers->random;
	const char *method = t->answers ? "tasks/update" : "tasks/get";
	struct buf params;

	if (!t->is_task) {
		modern_call(t);
		return;
	}
	buf_init(&params, BODY_MAX);
	buf_printf(&params, "\"taskId\":\"%s\"", t->place);
	if (t->answers) {
		put_answer(t, &params);
	} else if (!t->cancelled && world_chance(random, CANCEL_PERCENT)) {
		method = "tasks/cancel";
		t->cancelled = true;
		t->caller->world->stats.calls[SIM_CALL_CANCELLED]++;
	}
	t->answers = false;
	post(t, method, t->place, &params);
}

static void return_in(struct tool_call *t, int64_t us)
{
	t->state = CALL_RETURNS;
	tool_call_wait(t, us);
}

/* --- Receiving ------------------------------------------------------------------------------- */

static void keep_place(struct tool_call *t, const json_t *place)
{
	(void)snprintf(t->place, sizeof t->place, "%s", json_string_value(place));
}

static void take_question(struct tool_call *t, const json_t *questions)
{
	(void)tool_call_answer(t, json_object_get(questions, "question"));
	t->answers = true;
	return_in(t, prng_range(&t->caller->world->callers->random, 0, ANSWER_US));
}

static void take_task(struct tool_call *t, const json_t *task)
{
	const char *status = json_string_value(json_object_get(task, "status"));
	const json_t *questions = json_object_get(task, "inputRequests");

	if (status != NULL && (strcmp(status, "completed") == 0 || strcmp(status, "failed") == 0))
		tool_call_take_end(t, task);
	else if (status != NULL && strcmp(status, "cancelled") == 0)
		tool_call_fail(t, "its task was cancelled");
	else if (questions != NULL)
		take_question(t, questions);
	else
		return_in(t, POLL_US);
}

void modern_take(struct tool_call *t, const json_t *message)
{
	const json_t *result = json_object_get(message, "result");
	const char *type = json_string_value(json_object_get(result, "resultType"));

	if (type != NULL && strcmp(type, "input_required") == 0) {
		keep_place(t, json_object_get(result, "requestState"));
		take_question(t, json_object_get(result, "inputRequests"));
	} else if (type != NULL && strcmp(type, "task") == 0) {
		t->is_task = true;
		t->caller->world->stats.calls[SIM_CALL_TASK]++;
		keep_place(t, json_object_get(result, "taskId"));
		return_in(t, POLL_US);
	} else if (t->is_task && result != NULL) {
		take_task(t, result);
	} else {
		tool_call_take_end(t, message);
	}
}

void modern_stop(struct tool_call *t, unsigned code)
{
	if (t->state == CALL_RETURNS)
		return; /* the next request is already scheduled */
	if (code == 400 || code == 404 || t->streams)
		tool_call_fail(t, t->streams ? "its stream ended" : "its place is gone");
	else if (t->place[0] == '\0')
		tool_call_fail(t, code == 503 ? "it was refused"
		                              : "its connection ended before the answer");
	else /* a request with a requestState or task ID can be retried */
		return_in(t, POLL_US);
}
