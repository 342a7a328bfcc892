/* Client side of a simulated sessionless tool call (MCP 2026-07-28). The client responds to an
 * input request by resending the call with its requestState, and polls tasks on any node. */
#include <inttypes.h>
#include <string.h>

#include "sim/checkers/check.h"
#include "sim/workloads/mcp_client.h"

enum {
	INPUT_DELAY_MAX_US = 50000, /* maximum time the user takes to respond */
	CANCEL_PERCENT = 4,
	POLL_US = 500000, /* matches the gateway's pollIntervalMs */
	BODY_MAX = 4096,
};

/* Send a JSON-RPC request with the members in `params`, followed by the _meta that every
 * sessionless request carries. Closes `params`. */
static void send_request(struct tool_call *t, const char *method, const char *name,
                         struct buf *params)
{
	const struct mcp_caller *c = t->caller;
	struct buf body;

	buf_init(&body, BODY_MAX);
	t->id = t->caller->next_id++;
	t->state = TOOL_CALL_ACTIVE;
	t->progress = -1; /* progress restarts under the new request ID */
	t->streaming = false;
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
	sim_http_close(&t->conn); /* the previous stream may not have ended yet */
	sim_http_send(&t->conn, &(struct sim_http_request){.http_method = HTTP_METHOD_POST,
	                                                   .version = mcp_version_name(c->version),
	                                                   .method = method,
	                                                   .name = name,
	                                                   .body = (const char *)body.base});
	buf_close(&body);
	buf_close(params);
}

static void append_input_response(const struct tool_call *t, struct buf *b)
{
	buf_printf(b,
	           ",\"inputResponses\":{\"%s\":{\"action\":\"accept\",\"content\":"
	           "{\"value\":%" PRIu64 "}}}",
	           t->input_name,
	           tools_expected_input(t->elicited_by, t->elicitations, t->variant));
}

void sessionless_call_send(struct tool_call *t)
{
	const char *name = tools_ledger_entry(t->caller->world, t->number)->name;
	struct buf params;

	buf_init(&params, BODY_MAX);
	buf_printf(&params, "\"name\":\"%s\",\"arguments\":{\"call\":%" PRIu64 "}", name,
	           t->number);
	if (t->resume_token[0] != '\0') {
		buf_printf(&params, ",\"requestState\":\"%s\"", t->resume_token);
		append_input_response(t, &params);
	}
	send_request(t, "tools/call", name, &params);
}

void sessionless_call_continue(struct tool_call *t)
{
	struct prng *random = &t->caller->world->mcp_clients->random;
	const char *method = t->input_ready ? "tasks/update" : "tasks/get";
	struct buf params;

	if (!t->is_task) {
		sessionless_call_send(t);
		return;
	}
	buf_init(&params, BODY_MAX);
	buf_printf(&params, "\"taskId\":\"%s\"", t->resume_token);
	if (t->input_ready) {
		append_input_response(t, &params);
	} else if (!t->cancelled && world_chance(random, CANCEL_PERCENT)) {
		method = "tasks/cancel";
		t->cancelled = true;
		t->caller->world->stats.calls[SIM_CALL_CANCELLED]++;
	}
	t->input_ready = false;
	send_request(t, method, t->resume_token, &params);
}

static void schedule_continue(struct tool_call *t, int64_t delay_us)
{
	t->state = TOOL_CALL_WAITING;
	tool_call_set_timer(t, delay_us);
}

/* --- Receiving ------------------------------------------------------------------------------- */

static void save_resume_token(struct tool_call *t, const json_t *token)
{
	(void)snprintf(t->resume_token, sizeof t->resume_token, "%s", json_string_value(token));
}

static void handle_input_requests(struct tool_call *t, json_t *requests)
{
	void *first = json_object_iter(requests);

	(void)snprintf(t->input_name, sizeof t->input_name, "%s", json_object_iter_key(first));
	(void)tool_call_on_elicitation(t, json_object_iter_value(first));
	t->input_ready = true;
	schedule_continue(
	    t, prng_range(&t->caller->world->mcp_clients->random, 0, INPUT_DELAY_MAX_US));
}

static void handle_task_working(struct tool_call *t)
{
	if (!t->cancelled)
		check_task_not_stuck(t);
	schedule_continue(t, POLL_US);
}

static void handle_task_status(struct tool_call *t, const json_t *task)
{
	const char *status = json_string_value(json_object_get(task, "status"));
	json_t *requests = json_object_get(task, "inputRequests");

	if (status != NULL && (strcmp(status, "completed") == 0 || strcmp(status, "failed") == 0))
		tool_call_complete(t, task);
	else if (status != NULL && strcmp(status, "cancelled") == 0)
		tool_call_fail(t, "task was canceled");
	else if (requests != NULL)
		handle_input_requests(t, requests);
	else
		handle_task_working(t);
}

void sessionless_call_on_response(struct tool_call *t, const json_t *message)
{
	const json_t *result = json_object_get(message, "result");
	const char *type = json_string_value(json_object_get(result, "resultType"));

	if (type != NULL && strcmp(type, "input_required") == 0) {
		save_resume_token(t, json_object_get(result, "requestState"));
		handle_input_requests(t, json_object_get(result, "inputRequests"));
	} else if (type != NULL && strcmp(type, "task") == 0) {
		t->is_task = true;
		t->caller->world->stats.calls[SIM_CALL_TASK]++;
		save_resume_token(t, json_object_get(result, "taskId"));
		schedule_continue(t, POLL_US);
	} else if (t->is_task && result != NULL) {
		handle_task_status(t, result);
	} else {
		tool_call_complete(t, message);
	}
}

void sessionless_call_on_error(struct tool_call *t, unsigned code)
{
	if (t->state == TOOL_CALL_WAITING)
		return; /* the next request is already scheduled */
	if (code == 400 || code == 404 || t->streaming)
		tool_call_fail(t, t->streaming ? "stream ended without a response"
		                               : "requestState or task ID is no longer valid");
	else if (t->resume_token[0] == '\0')
		tool_call_fail(t, code == 503 ? "request was rejected"
		                              : "connection closed before the response");
	else /* a request with a requestState or task ID can be retried */
		schedule_continue(t, POLL_US);
}
