#include "gateway/transport/response.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/call/calls.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/frontend/internal.h"
#include "gateway/telemetry/telemetry.h"
#include "gateway/transport/attempt.h"
#include "gateway/transport/reissue.h"
#include "gateway/transport/rejection.h"
#include "lib/base/alloc.h"

struct mcp_request *response_detach(struct response *response)
{
	struct mcp_request *request = response->request;

	request->cleanup = NULL;
	if (response->source != NULL)
		response->source->run(response->source);
	queue_remove(&response->idle_link);
	queue_remove(&response->call_stream.link);
	timer_queue_cancel(&response->upgrade_timer);
	buf_close(&response->held_logs);
	buf_close(&response->held_progress);
	json_decref(response->id);
	json_decref(response->progress_token);
	json_decref(response->input_responses);
	json_decref(response->task_request_id);
	json_decref(response->listed_tasks);
	json_decref(response->unlisted_tasks);
	free(response);
	return request;
}

void response_leave_call(struct response *response)
{
	/* In MCP 2026-07-28, closing the stream cancels the call. A client that was waiting for a
	 * plain JSON response may still retry with the same input responses. */
	const bool cancels = response->version == MCP_2026_07_28 && response->streaming;
	const bool is_handled = reissue_on_disconnect(response->request, cancels);

	gateway_call_on_disconnect(&response->subscriber, cancels && !is_handled);
}

static void on_abandoned(struct cleanup *cleanup)
{
	struct response *response = CONTAINER_OF(cleanup, struct response, cleanup);

	response_leave_call(response);
	(void)response_detach(response);
}

struct response *response_of_request(const struct mcp_request *request)
{
	if (request->cleanup == NULL || request->cleanup->run != on_abandoned)
		return NULL;
	return CONTAINER_OF(request->cleanup, struct response, cleanup);
}

bool response_can_resume(const struct response *response)
{
	return response->has_event_id || response->has_restart_id ||
	       response->request->http_method == HTTP_METHOD_GET;
}

struct response *response_new(struct mcp_request *request, enum mcp_version version)
{
	struct response *response = xcalloc(1, sizeof *response);

	response->request = request;
	response->gateway = request->gateway;
	response->version = version;
	response->principal =
	    gateway_principal_digest(request->gateway, request->caller->principal);
	buf_init(&response->held_logs, SIZE_MAX);
	buf_init(&response->held_progress, HELD_BYTES_MAX);
	queue_init(&response->idle_link);
	queue_init(&response->call_stream.link);
	queue_init(&response->upgrade_timer.link);
	response->cleanup.run = on_abandoned;
	request->cleanup = &response->cleanup;
	return response;
}

static void note_write(struct response *response)
{
	response->last_write_us = frontend_now_us(response->gateway->frontend);
	queue_remove(&response->idle_link);
	queue_push(&response->gateway->transport->sse_responses, &response->idle_link);
}

void response_start_sse(struct response *response)
{
	if (response->streaming)
		return;
	response->streaming = true;
	request_begin_stream(response->request);
	call_stream_open(&response->call_stream, response->request);
	if (response->held_logs.len > 0)
		request_write_event(response->request, buf_view(&response->held_logs),
		                    (struct bytes_view){NULL, 0});
	buf_close(&response->held_logs);
	note_write(response);
}

static void send_tagged_event(struct response *response, const struct sse_event_id *position,
                              const char *tag, int retry_ms, struct bytes_view data)
{
	/* Priming events and list changes need a unique ID for a position already sent. */
	const bool may_repeat = data.len == 0 || (position != NULL && position->stream == 0);
	struct frontend *f = response->gateway->frontend;
	char salt[SESSION_ID_STR_SIZE] = "";
	char id[SSE_EVENT_ID_MAX];
	AUTO_BUF event = buf_with_limit(SIZE_MAX);

	if (response->names_session)
		session_id_format(&response->request->session.id, salt);
	else if (may_repeat)
		(void)snprintf(salt, sizeof salt, "%" PRIx32 "%s", (uint32_t)frontend_random(f),
		               tag);
	else
		(void)snprintf(salt, sizeof salt, "%s", tag);
	if (position != NULL)
		sse_event_id_format(position, salt, id);
	sse_append_event(&event, position == NULL ? NULL : id, retry_ms, data);
	if (buf_status(&event) == ST_OK)
		request_write_event(response->request, buf_view(&event), data);
	note_write(response);
}

void response_send_event(struct response *response, const struct sse_event_id *position,
                         int retry_ms, struct bytes_view data)
{
	char tag[ATTEMPT_TAG_SIZE];

	attempt_format_tag(response->request, tag);
	send_tagged_event(response, position, tag, retry_ms, data);
}

void response_close(struct response *response)
{
	/* Without a stream, the client is waiting for a JSON response that will never be produced,
	 * so send 202. */
	if (response->streaming)
		request_end_stream(response_detach(response));
	else
		request_send_status(response_detach(response), 202);
}

void response_send_final(struct response *response, const struct sse_event_id *position,
                         struct bytes_view text)
{
	if (response->held_logs.len > 0)
		response_start_sse(response);
	if (!response->streaming) {
		request_send_json(response_detach(response), 200, NULL, text);
		return;
	}
	server_span_set_response(response->request->span, text);
	send_tagged_event(response, position, "", -1, text); /* no other response may follow */
	response_close(response);
}

void response_reject(struct response *response, const json_t *id, const struct rejection *rejection)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (!response->streaming) {
		rejection_send(response_detach(response), NULL, rejection);
		return;
	}
	rejection_put(response->request, &text, id, rejection);
	response_send_final(response, response_can_resume(response) ? &final_event_id : NULL,
	                    buf_view(&text));
}

static void send_error(struct response *response, unsigned http_status, const json_t *id,
                       int rpc_code, const char *reason, json_t *data)
{
	const struct rejection rejection = {
	    .http_status = http_status, .rpc_code = rpc_code, .cause = reason, .data = data};

	response_reject(response, id, &rejection);
	json_decref(data);
}

void response_send_error_data(struct response *response, unsigned http_status, int rpc_code,
                              const char *reason, json_t *data)
{
	send_error(response, http_status, response->id, rpc_code, reason, data);
}

void response_send_error(struct response *response, unsigned http_status, const json_t *id,
                         int rpc_code, const char *reason)
{
	send_error(response, http_status, id, rpc_code, reason, NULL);
}

/* Once a stream has had an event ID, the Python SDK takes every blank line for an event without
 * data, which its releases before MCP 2025-11-25 report as an error. Omit that line for them. */
static struct bytes_view keepalive_for(const struct response *response, struct bytes_view comment)
{
	if (mcp_supports_resumption(response->version) &&
	    !mcp_supports_priming(response->version) && comment.len > 0)
		comment.len--;
	return comment;
}

void response_send_keepalives(struct gateway *gw)
{
	const int64_t now_us = frontend_now_us(gw->frontend);
	struct response *response;
	AUTO_BUF comment = buf_with_limit(16);

	sse_append_keepalive(&comment);
	while ((response = QUEUE_FIRST(struct response, &gw->transport->sse_responses,
	                               idle_link)) != NULL) {
		if (now_us - response->last_write_us < SSE_KEEPALIVE_US)
			break;
		request_write_event(response->request, keepalive_for(response, buf_view(&comment)),
		                    (struct bytes_view){NULL, 0});
		note_write(response);
	}
}
