/* The MCP tasks extension (SEP-2663). A long-running request returns a task immediately, and the
 * client polls it on any node. A task is backed by the call's journal, so it survives the failure
 * of its node. The task ID is a tamper-proof token that identifies the journal. */
#include "gateway/transport/tasks.h"

#include <string.h>

#include "gateway/call/journal.h"
#include "gateway/call/subscriber.h"
#include "gateway/call/task.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/transport/result.h"
#include "gateway/transport/session_write.h"
#include "gateway/transport/sessionless.h"
#include "lib/base/json_text.h"
#include "upstream/catalog.h"

static bool client_supports_tasks(const struct rpc_message *message)
{
	const json_t *meta = json_object_get(message->params, "_meta");

	return mcp_declares_tasks_extension(json_object_get(meta, MCP_META("clientCapabilities")));
}

/* An upstream decides for each call whether it is a task. */
bool tasks_supported(const struct catalog_entry *entry, const struct rpc_message *message)
{
	return (entry->task_supported ||
	        (entry->kind == CATALOG_TOOL && provider_is_upstream(entry->provider))) &&
	       client_supports_tasks(message);
}

static json_t *task_to_json(const struct response *response, const struct journal_position *journal,
                            const char *status, int64_t created_ms, int64_t updated_ms)
{
	struct resume_token token = {.stream = journal->stream};
	char id[RESUME_TOKEN_TEXT_MAX];

	memcpy(token.session, journal->session.bytes, sizeof token.session);
	resume_token_format(&token, response->principal, response->gateway->digest_key, id);
	return json_pack("{s:s, s:s, s:o, s:o, s:i, s:i}", "taskId", id, "status", status,
	                 "createdAt", task_timestamp(created_ms), "lastUpdatedAt",
	                 task_timestamp(updated_ms), "ttlMs", TASK_RETENTION_MS, "pollIntervalMs",
	                 TASK_POLL_INTERVAL_MS);
}

void tasks_send_created(struct response *response, const struct journal_position *journal)
{
	const int64_t wall_ms = frontend_wall_ms(response->gateway->frontend);
	json_t *task = task_to_json(response, journal, "working", wall_ms, wall_ms);

	(void)json_object_set_new(task, "resultType", json_string("task"));
	sessionless_send_result(response, task);
}

/* --- tasks/get, tasks/update and tasks/cancel ------------------------------------------------ */

static void handle_task_get(struct response *response, const struct task_status *status)
{
	json_t *result = json_object_get(status->response, "result");
	const char *name = "working";
	json_t *task;

	if (status->response != NULL)
		name = result != NULL ? "completed" : "failed";
	else if (status->ended)
		name = "cancelled";
	else if (json_object_size(status->pending_inputs) > 0)
		name = "input_required";
	task =
	    task_to_json(response, &status->journal, name, status->started_ms, status->updated_ms);
	if (!status->ended && status->message != NULL)
		(void)json_object_set(task, "statusMessage", status->message);
	if (result != NULL)
		(void)json_object_set_new(
		    task, "result",
		    payload_patched(result, json_pack("{s:s}", "resultType", "complete")));
	else if (status->response != NULL)
		(void)json_object_set(task, "error", json_object_get(status->response, "error"));
	else if (!status->ended && json_object_size(status->pending_inputs) > 0)
		(void)json_object_set(task, "inputRequests", status->pending_inputs);
	sessionless_send_result(response, task);
}

/* Handle tasks/update: journal the responses to pending input requests and ignore any others. */
static void handle_task_update(struct response *response, const struct task_status *status)
{
	json_auto_t *responses = json_object();
	struct journal_event e = {.type = JOURNAL_INPUT_RESPONSE,
	                          .number = status->input_number,
	                          .sealed = status->sealed};
	const char *name;
	json_t *input;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_auto_t *id = NULL;

	json_object_foreach (status->pending_inputs, name, input) {
		json_t *answer = json_object_get(response->input_responses, name);

		if (payload_is_object(answer))
			(void)json_object_set(responses, name, answer);
	}
	if (status->ended || json_object_size(responses) == 0) {
		sessionless_send_result(response, json_object());
		return;
	}
	rpc_put_value(&text, responses);
	e.payload = (struct bytes_view){text.base, text.len};
	id = json_incref(response->id);
	append_client_event(response_detach(response), &status->journal.session,
	                    status->journal.stream, &e, id);
}

static void handle_task_cancel(struct response *response, const struct task_status *status)
{
	json_auto_t *id = NULL;

	if (status->ended) {
		sessionless_send_result(response, json_object());
		return;
	}
	id = json_incref(response->id);
	append_client_event(response_detach(response), &status->journal.session,
	                    status->journal.stream,
	                    &(struct journal_event){.type = JOURNAL_CANCEL, .task = true}, id);
}

void tasks_send_status(struct response *response, const struct task_status *status)
{
	if (response->task == TASKS_UPDATE)
		handle_task_update(response, status);
	else if (response->task == TASKS_CANCEL)
		handle_task_cancel(response, status);
	else
		handle_task_get(response, status);
}

void tasks_handle_request(struct response *response, const struct rpc_message *message,
                          enum tasks_request task)
{
	const char *id = json_opt_str(message->params, "taskId");
	const struct mcp_session client = {.version = MCP_2026_07_28, .log_level = 8};
	struct resume_token token;

	response->task = task;
	if (!client_supports_tasks(message)) {
		sessionless_send_capability_error(
		    response, json_pack("{s:{s:{}}}", "extensions", MCP_META("tasks")));
	} else if (id == NULL || !resume_token_parse(id, response->principal,
	                                             response->gateway->digest_key, &token)) {
		response_send_error(response, 200, response->id, RPC_INVALID_PARAMS,
		                    "task not found");
	} else {
		response->input_responses =
		    json_incref(json_object_get(message->params, "inputResponses"));
		sessionless_resume(response, &client, &token);
	}
}
