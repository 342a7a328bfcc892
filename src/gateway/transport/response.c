#include "gateway/transport/response.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "frontend/internal.h"
#include "gateway/call/calls.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/telemetry/telemetry.h"
#include "gateway/transport/request.h"

struct mcp_request *response_detach(struct response *r)
{
	struct mcp_request *rq = r->request;

	rq->cleanup = NULL;
	if (r->source != NULL)
		r->source->run(r->source);
	queue_remove(&r->idle_link);
	timer_queue_cancel(&r->upgrade_timer);
	json_decref(r->id);
	json_decref(r->progress_token);
	json_decref(r->input_responses);
	free(r);
	return rq;
}

static void on_abandoned(struct cleanup *cleanup)
{
	struct response *r = CONTAINER_OF(cleanup, struct response, cleanup);

	/* In MCP 2026-07-28, closing the stream cancels the call. A client that was waiting for a
	 * plain JSON response may still retry with the same input responses. */
	gateway_call_on_disconnect(&r->subscriber, r->version == MCP_2026_07_28 && r->streaming);
	(void)response_detach(r);
}

struct response *response_new(struct mcp_request *rq, enum mcp_version version)
{
	struct response *r = calloc(1, sizeof *r);

	if (r == NULL) {
		request_send_unavailable(rq, NULL, ST_NOMEM);
		return NULL;
	}
	r->request = rq;
	r->gateway = rq->gateway;
	r->version = version;
	r->principal = gateway_principal_digest(rq->gateway, rq->caller->principal);
	queue_init(&r->idle_link);
	queue_init(&r->upgrade_timer.link);
	r->cleanup.run = on_abandoned;
	rq->cleanup = &r->cleanup;
	return r;
}

static void note_write(struct response *r)
{
	r->last_write_us = frontend_now_us(r->gateway->frontend);
	queue_remove(&r->idle_link);
	queue_push(&r->gateway->transport->sse_responses, &r->idle_link);
}

void response_start_sse(struct response *r)
{
	if (r->streaming)
		return;
	r->streaming = true;
	request_begin_stream(r->request);
	note_write(r);
}

void response_send_event(struct response *r, const struct sse_event_id *position, int retry_ms,
                         struct bytes_view data)
{
	const bool priming = data.len == 0; /* needs a unique ID for a position already sent */
	struct frontend *f = r->gateway->frontend;
	char salt[SESSION_ID_STR_SIZE] = "";
	char id[SSE_EVENT_ID_MAX];
	struct buf event;

	if (r->names_session)
		session_id_format(&r->request->session.id, salt);
	else if (priming)
		(void)snprintf(salt, sizeof salt, "%" PRIx32, (uint32_t)frontend_random(f));
	if (position != NULL)
		sse_event_id_format(position, salt, id);
	buf_init(&event, SIZE_MAX);
	sse_append_event(&event, position == NULL ? NULL : id, retry_ms, data);
	if (buf_status(&event) == ST_OK)
		request_write_event(r->request, buf_view(&event), data);
	buf_close(&event);
	note_write(r);
}

void response_close(struct response *r)
{
	/* Without a stream, the client is waiting for a JSON response that will never be produced,
	 * so send 202. */
	if (r->streaming)
		request_end_stream(response_detach(r));
	else
		request_send_status(response_detach(r), 202);
}

void response_send_final(struct response *r, const struct sse_event_id *position,
                         struct bytes_view text)
{
	if (!r->streaming) {
		request_send_json(response_detach(r), 200, NULL, text);
		return;
	}
	server_span_set_response(r->request->span, text);
	response_send_event(r, position, -1, text);
	response_close(r);
}

static void send_error(struct response *r, unsigned http_status, const json_t *id, int rpc_code,
                       const char *reason, json_t *data)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	request_put_error(r->request, &text, id, rpc_code, reason, data);
	if (r->streaming)
		response_send_final(r, NULL, buf_view(&text));
	else
		request_send_json(response_detach(r), http_status, NULL, buf_view(&text));
	buf_close(&text);
}

void response_send_error_data(struct response *r, unsigned http_status, int rpc_code,
                              const char *reason, json_t *data)
{
	send_error(r, http_status, r->id, rpc_code, reason, data);
}

void response_send_error(struct response *r, unsigned http_status, const json_t *id, int rpc_code,
                         const char *reason)
{
	send_error(r, http_status, id, rpc_code, reason, NULL);
}

/* Once a stream has had an event ID, the Python SDK takes every blank line for an event without
 * data, which its releases before MCP 2025-11-25 report as an error. Omit that line for them. */
static struct bytes_view keepalive_for(const struct response *r, struct bytes_view comment)
{
	if (mcp_supports_resumption(r->version) && !mcp_supports_priming(r->version) &&
	    comment.len > 0)
		comment.len--;
	return comment;
}

void response_send_keepalives(struct gateway *gw)
{
	const int64_t now_us = frontend_now_us(gw->frontend);
	struct queue *front;
	struct buf comment;

	buf_init(&comment, 16);
	sse_append_keepalive(&comment);
	while ((front = queue_front(&gw->transport->sse_responses)) != NULL) {
		struct response *r = CONTAINER_OF(front, struct response, idle_link);

		if (now_us - r->last_write_us < SSE_KEEPALIVE_US)
			break;
		request_write_event(r->request, keepalive_for(r, buf_view(&comment)),
		                    (struct bytes_view){NULL, 0});
		note_write(r);
	}
	buf_close(&comment);
}
