#include "gateway/call/task.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/call/call.h"
#include "gateway/call/subscriber.h"
#include "gateway/catalog/changes.h"
#include "gateway/core/digest.h"
#include "lib/base/calendar.h"
#include "mcp/footprint.h"

enum {
	FAILURE_TEXT_MAX = 1024, /* bytes; longer errors are left to tasks/result */
	MESSAGE_MAX = 16 << 10,  /* bytes of a message that passes through the Raft log */
};

json_t *task_timestamp(int64_t wall_ms)
{
	char text[TIMESTAMP_SIZE];

	timestamp_format(wall_ms, text);
	return json_string(text);
}

/* The ID does not reveal the session. */
static json_t *task_id_new(const struct gateway *gw, const struct journal_position *journal)
{
	char session[SESSION_ID_STR_SIZE];
	uint64_t digest;
	json_auto_t *scope = NULL;

	session_id_format(&journal->session, session);
	scope = json_pack("{s:s, s:I}", "task", session, "stream", (json_int_t)journal->stream);
	digest = gateway_json_digest(gw, scope);
	return json_sprintf("%08" PRIx32 "-%016" PRIx64, journal->stream, digest);
}

uint32_t task_id_parse(const struct gateway *gw, const struct session_id *session, const json_t *id)
{
	const char *text = json_string_value(id);
	const struct journal_position journal = {
	    .session = *session, .stream = text == NULL ? 0 : (uint32_t)strtoul(text, NULL, 16)};
	json_auto_t *expected = task_id_new(gw, &journal);
	const bool valid = json_equal(expected, id) != 0;

	return valid ? journal.stream : 0;
}

/* Return a new string that explains a failure, or NULL. Clients do not fetch a failed result. */
static json_t *describe_failure(const json_t *response)
{
	json_auto_t *opaque = payload_member(json_object_get(response, "result"), "content");
	json_auto_t *content = footprint_expand_small(opaque, 1);
	json_t *text = content != NULL
	                   ? payload_member(json_array_get(content, 0), "text")
	                   : payload_member(json_object_get(response, "error"), "message");

	if (payload_type(text) == JSON_STRING && payload_stored_bytes(text).len <= FAILURE_TEXT_MAX)
		return text;
	json_decref(text);
	return NULL;
}

/* The TTL counts from the task's creation. It grows, because retention starts at the outcome. A
 * session that needs the room keeps a task no longer than other calls. */
json_t *task_describe(const struct gateway *gw, const struct task_status *status)
{
	const json_t *result = json_object_get(status->response, "result");
	const int64_t until_ms =
	    status->ended ? status->updated_ms : frontend_wall_ms(gw->frontend);
	const int64_t age_ms = until_ms > status->started_ms ? until_ms - status->started_ms : 0;
	const char *name = status->awaits_input ? "input_required" : "working";
	json_t *message = NULL;

	if (status->response != NULL && !status->discarded &&
	    (result == NULL || mcp_result_is_error(payload_bytes(result)))) {
		name = "failed";
		message = describe_failure(status->response);
	} else if (status->ended) {
		name = status->response != NULL ? "completed" : "cancelled";
	} else {
		message = json_incref(status->message);
	}
	return json_pack("{s:o, s:s, s:o*, s:o, s:o, s:I, s:i}", "taskId",
	                 task_id_new(gw, &status->journal), "status", name, "statusMessage",
	                 message, "createdAt", task_timestamp(status->started_ms), "lastUpdatedAt",
	                 task_timestamp(status->updated_ms), "ttl",
	                 (json_int_t)age_ms + JOURNAL_RETENTION_MS, "pollInterval",
	                 TASK_POLL_INTERVAL_MS);
}

void task_send(const struct gateway_call *call, struct bytes_view message)
{
	if (call->invocation.entry != NULL && !call->gateway->closing && message.len <= MESSAGE_MAX)
		catalog_change_send_task_message(call->gateway, &call->session.id,
		                                 call->invocation.entry, message);
}

void task_notify(const struct gateway_call *call, const char *method, json_t *params)
{
	AUTO_BUF text = buf_with_limit(MESSAGE_MAX);

	rpc_put_request(&text, NULL, method, params);
	if (buf_status(&text) == ST_OK)
		task_send(call, buf_view(&text));
}

json_t *task_relation(const struct gateway *gw, const struct journal_position *journal)
{
	return json_pack("{s:{s:{s:o}}}", "_meta", MCP_META("related-task"), "taskId",
	                 task_id_new(gw, journal));
}
