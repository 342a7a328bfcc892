/* The MCP tasks extension (SEP-2663). A long-running request returns a task immediately, and the
 * client polls it on any node. A task is backed by the call's journal, so it survives the failure
 * of its node. The task ID is a tamper-proof token that identifies the journal. */
#include "gateway/call/tasks.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "gateway/call/call.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/transport/modern.h"
#include "gateway/transport/response.h"
#include "gateway/transport/session_write.h"
#include "mcp/catalog.h"

enum { POLL_INTERVAL_MS = 500 }; /* minimum polling interval advertised to clients */

static bool client_supports_tasks(const struct rpc_message *message)
{
	const json_t *meta = json_object_get(message->params, "_meta");
	const json_t *capabilities = json_object_get(meta, MCP_META("clientCapabilities"));

	return json_object_get(json_object_get(capabilities, "extensions"), MCP_META("tasks")) !=
	       NULL;
}

bool tasks_supported(const struct catalog_entry *entry, const struct rpc_message *message)
{
	return entry->task_supported && client_supports_tasks(message);
}

/* Format Unix time in milliseconds as an RFC 3339 timestamp in UTC. */
static json_t *timestamp_to_json(int64_t wall_ms)
{
	const time_t seconds = (time_t)(wall_ms / 1000);
	char text[40];
	struct tm tm;

	(void)gmtime_r(&seconds, &tm);
	(void)strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &tm);
	return json_sprintf("%s.%03dZ", text, (int)(wall_ms % 1000));
}

static json_t *task_to_json(const struct response *r, const struct resume_token *token,
                            const char *status, int64_t created_ms, int64_t updated_ms)
{
	char id[RESUME_TOKEN_TEXT_MAX];

	resume_token_format(token, r->principal, r->gateway->digest_key, id);
	return json_pack("{s:s, s:s, s:o, s:o, s:i, s:i}", "taskId", id, "status", status,
	                 "createdAt", timestamp_to_json(created_ms), "lastUpdatedAt",
	                 timestamp_to_json(updated_ms), "ttlMs", INTERNAL_SESSION_TTL_MS,
	                 "pollIntervalMs", POLL_INTERVAL_MS);
}

void tasks_send_created(struct response *r, const struct resume_token *token, int64_t wall_ms)
{
	json_t *task = task_to_json(r, token, "working", wall_ms, wall_ms);

	(void)json_object_set_new(task, "resultType", json_string("task"));
	modern_send_result(r, task);
}

/* --- tasks/get, tasks/update and tasks/cancel ------------------------------------------------ */

static void handle_task_get(struct response *r, const struct gateway_call *call,
                            const struct resume_token *token)
{
	json_t *response = gateway_call_get_response(call);
	json_t *pending = gateway_call_pending_inputs(call);
	json_t *result = json_object_get(response, "result");
	const char *status = "working";
	json_t *task;

	if (response != NULL)
		status = result != NULL ? "completed" : "failed";
	else if (call->journal.ended)
		status = "cancelled";
	else if (json_object_size(pending) > 0)
		status = "input_required";
	task = task_to_json(r, token, status, call->journal.started_ms, call->journal.updated_ms);
	if (response != NULL)
		(void)json_object_set(task, result != NULL ? "result" : "error",
		                      result != NULL ? result : json_object_get(response, "error"));
	else if (!call->journal.ended && json_object_size(pending) > 0)
		(void)json_object_set(task, "inputRequests", pending);
	json_decref(pending);
	json_decref(response);
	modern_send_result(r, task);
}

/* Handle tasks/update: journal the responses to pending input requests and ignore any others. */
static void handle_task_update(struct response *r, const struct gateway_call *call)
{
	json_t *pending = gateway_call_pending_inputs(call);
	json_t *responses = json_object();
	struct gateway *m = r->gateway;
	struct journal_event e = {.type = JOURNAL_INPUT_RESPONSE,
	                          .number = call->journal.input_requests};
	const char *name;
	json_t *request;
	struct buf text;
	json_t *id;

	json_object_foreach (pending, name, request) {
		json_t *response = json_object_get(r->input_responses, name);

		if (payload_is_object(response))
			(void)json_object_set(responses, name, response);
	}
	json_decref(pending);
	if (call->journal.ended || json_object_size(responses) == 0) {
		json_decref(responses);
		modern_send_result(r, json_object());
		return;
	}
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, responses);
	json_decref(responses);
	e.payload = (struct bytes_view){text.base, text.len};
	id = json_incref(r->id);
	gateway_append_client_event(m, response_detach(r), &call->session.id, call->cursor.stream,
	                            &e, id);
	json_decref(id);
	buf_close(&text);
}

static void handle_task_cancel(struct response *r, const struct gateway_call *call)
{
	struct gateway *m = r->gateway;
	json_t *id;

	if (call->journal.ended) {
		modern_send_result(r, json_object());
		return;
	}
	id = json_incref(r->id);
	gateway_append_client_event(m, response_detach(r), &call->session.id, call->cursor.stream,
	                            &(struct journal_event){.type = JOURNAL_CANCEL}, id);
	json_decref(id);
}

void tasks_send_status(struct response *r, const struct gateway_call *call)
{
	struct resume_token token = {.stream = call->cursor.stream};

	memcpy(token.session, call->session.id.bytes, sizeof token.session);
	switch (r->task) {
	case TASKS_UPDATE:
		handle_task_update(r, call);
		break;
	case TASKS_CANCEL:
		handle_task_cancel(r, call);
		break;
	default:
		handle_task_get(r, call, &token);
	}
}

void tasks_handle_request(struct response *r, const struct rpc_message *message,
                          enum tasks_request task)
{
	const char *id = json_string_value(json_object_get(message->params, "taskId"));
	const struct mcp_session client = {.version = MCP_2026_07_28, .log_level = 8};
	struct resume_token token;

	r->task = task;
	if (!client_supports_tasks(message)) {
		modern_send_capability_error(
		    r, json_pack("{s:{s:{}}}", "extensions", MCP_META("tasks")));
	} else if (id == NULL ||
	           !resume_token_parse(id, r->principal, r->gateway->digest_key, &token)) {
		response_send_error(r, 200, r->id, RPC_INVALID_PARAMS, "task not found");
	} else {
		r->input_responses =
		    json_incref(json_object_get(message->params, "inputResponses"));
		modern_resume(r, &client, &token);
	}
}
