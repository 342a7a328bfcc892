#include "gateway/transport/session_tasks.h"

#include "gateway/call/calls.h"
#include "gateway/call/journal.h"
#include "gateway/call/journal_index.h"
#include "gateway/call/task.h"
#include "gateway/transport/subscriber.h"
#include "mcp/protocol.h"
#include "upstream/catalog.h"
#include "upstream/catalog/catalog.h"

static const char ended_message[] = "cannot cancel the task: it has already ended";

/* With the extension, the upstream decides for each call whether it is a task. */
bool session_tasks_requested(const struct mcp_request *request)
{
	const struct catalog_entry *entry = request->entry;

	if (request->session.version != MCP_2025_11_25 || request->sink != NULL ||
	    entry->kind != CATALOG_TOOL ||
	    !payload_is_object(json_object_get(request->message.params, "task")))
		return false;
	return entry->task_supported || (provider_is_upstream(entry->provider) &&
	                                 mcp_declares_tasks_extension(json_object_get(
	                                     upstream_handshake(entry->provider), "capabilities")));
}

/* Takes ownership of result, and frees the response. */
static void send_result(struct response *response, const json_t *id, json_t *result)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	rpc_begin_result(&text, id);
	rpc_put_value(&text, result);
	buf_u8(&text, '}');
	json_decref(result);
	response_send_final(response, NULL, buf_view(&text));
}

void session_tasks_send_created(struct response *response, const json_t *id,
                                const struct journal_position *journal)
{
	const int64_t wall_ms = frontend_wall_ms(response->gateway->frontend);
	const struct task_status status = {
	    .journal = *journal, .started_ms = wall_ms, .updated_ms = wall_ms};

	send_result(response, id,
	            json_pack("{s:o}", "task", task_describe(response->gateway, &status)));
}

void session_tasks_put_message(struct buf *out, const struct response *response,
                               struct bytes_view message)
{
	const struct journal_position journal = {response->request->session.id,
	                                         response->subscriber.stream, 0};
	struct bytes_view part;
	const bool has_params = payload_find(message, "params", &part);
	json_auto_t *patch = json_object();

	if (has_params || payload_find(message, "result", &part))
		(void)json_object_set_new(patch, has_params ? "params" : "result",
		                          task_relation(response->gateway, &journal));
	if (!has_params && !payload_find(message, "method", &part))
		(void)json_object_set(patch, "id", response->task_request_id);
	payload_patch(out, message, patch);
}

/* --- Status queries -------------------------------------------------------------------------- */

/* Responding can free the request, so the session is copied. */
static void query(struct response *response, uint32_t stream, uint64_t last_event)
{
	const struct mcp_session session = response->request->session;

	response_query_task(response, &session, &(struct sse_event_id){stream, last_event, -1});
}

/* Only its journal has the exact status and the target of a task, so the tasks are queried in turn.
 * The recursion is bounded by STREAMS_MAX. */
static void list_next(struct response *response)
{
	const json_t *next = json_array_get(response->unlisted_tasks, 0);
	const uint32_t stream = (uint32_t)json_integer_value(json_array_get(next, 0));
	const uint64_t last_event = (uint64_t)json_integer_value(json_array_get(next, 1));

	if (json_array_remove(response->unlisted_tasks, 0) == 0)
		query(response, stream, last_event);
	else
		send_result(response, response->task_request_id,
		            json_pack("{s:O}", "tasks", response->listed_tasks));
}

void session_tasks_send_status(struct response *response, const struct task_status *status)
{
	const json_t *id = response->task_request_id;

	if (response->task == TASKS_LIST) {
		if (status != NULL)
			(void)json_array_append_new(response->listed_tasks,
			                            task_describe(response->gateway, status));
		list_next(response);
	} else if (status == NULL) {
		response_send_error(response, 200, id, RPC_INVALID_PARAMS, "task not found");
	} else if (response->task == TASKS_CANCEL && status->response != NULL) {
		response_send_error(response, 200, id, RPC_INVALID_PARAMS, ended_message);
	} else {
		send_result(response, id, task_describe(response->gateway, status));
	}
}

/* --- Requests -------------------------------------------------------------------------------- */

/* Advance to the next journal of a task. Returns false if there are no more. */
static bool next_task(struct ipc_session *session, struct ipc_stream *ret)
{
	struct journal_event begin;

	while (ipc_next_stream(session, ret)) {
		if ((ret->id & MCP_STREAM_JOURNAL_BIT) != 0 &&
		    journal_event_decode(ret->first, &begin) == ST_OK &&
		    begin.type == JOURNAL_BEGIN && begin.task)
			return true;
	}
	return false;
}

static void list_tasks(struct response *response)
{
	const struct mcp_request *request = response->request;
	struct ipc_session stored = *request->stored;
	struct ipc_stream stream;

	if (json_is_string(json_object_get(request->message.params, "cursor"))) {
		response_send_error(response, 200, response->task_request_id, RPC_INVALID_PARAMS,
		                    "invalid cursor: the list of tasks has only one page");
		return;
	}
	response->listed_tasks = json_array();
	response->unlisted_tasks = json_array();
	while (next_task(&stored, &stream))
		(void)json_array_append_new(
		    response->unlisted_tasks,
		    json_pack("[I, I]", (json_int_t)stream.id, (json_int_t)stream.next - 1));
	list_next(response);
}

/* The journal decides between the cancellation and the outcome, so the response waits for it. */
static void cancel_task(struct response *response, uint32_t stream)
{
	const struct mcp_request *request = response->request;

	if (!journal_stream_is_active(*request->stored, stream,
	                              &(struct journal_event){.task = true})) {
		response_send_error(response, 200, response->task_request_id, RPC_INVALID_PARAMS,
		                    ended_message);
		return;
	}
	gateway_call_cancel_journaled(response->gateway, &request->session, stream,
	                              response->principal, true);
	query(response, stream, UINT64_MAX);
}

void session_tasks_handle_request(struct response *response, enum tasks_request task)
{
	const struct mcp_request *request = response->request;
	const uint32_t wanted = task_id_parse(response->gateway, &request->session.id,
	                                      json_object_get(request->message.params, "taskId"));
	struct ipc_session stored = *request->stored;
	struct ipc_stream stream;
	bool found = false;

	response->task = task;
	response->task_request_id = json_incref(request->message.id);
	while (!found && next_task(&stored, &stream))
		found = stream.id == wanted;
	if (task == TASKS_LIST)
		list_tasks(response);
	else if (!found)
		session_tasks_send_status(response, NULL);
	else if (task == TASKS_CANCEL)
		cancel_task(response, wanted);
	else if (task == TASKS_RESULT)
		response_await_task(response, wanted);
	else
		query(response, wanted, stream.next - 1);
}
