/* Responses to MCP clients: either a single JSON body or an SSE stream. */
#include "gateway/transport/response.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/call_record.h"
#include "frontend/internal.h"
#include "gateway/auth/auth.h"
#include "gateway/call/calls.h"
#include "gateway/core/state.h"
#include "gateway/telemetry/telemetry.h"
#include "gateway/transport/modern.h"
#include "gateway/transport/request.h"
#include "gateway/transport/sink.h"

static const char json_content_type[] = "application/json";

void gateway_send_status(struct gateway *gw, uint64_t connection, unsigned http_status)
{
	struct http_response a = {.code = http_status, .headers = gateway_headers};

	gateway_send_response(gw, connection, &a);
}

const char *gateway_quote_request_id(const struct gateway *gw, uint64_t connection, struct buf *b,
                                     const char *message)
{
	const struct mcp_request *rq = request_of_connection(gw, connection);

	buf_init(b, SIZE_MAX);
	return call_record_quote_id(b, message, rq == NULL ? NULL : rq->id);
}

void gateway_send_error(struct gateway *gw, uint64_t connection, unsigned http_status,
                        const json_t *id, int rpc_code, const char *reason)
{
	struct http_response a = {
	    .code = http_status, .content_type = json_content_type, .headers = gateway_headers};
	struct buf quoted;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, id, rpc_code,
	              gateway_quote_request_id(gw, connection, &quoted, reason), NULL);
	buf_close(&quoted);
	a.body = text.base;
	a.len = buf_status(&text) == ST_OK ? text.len : 0;
	gateway_send_response(gw, connection, &a);
	buf_close(&text);
}

void gateway_send_unavailable(struct gateway *gw, uint64_t connection, const json_t *id,
                              enum status st)
{
	char reason[160];

	(void)snprintf(reason, sizeof reason, "%s; this attempt was not executed: try another node",
	               status_text(st));
	gateway_send_error(gw, connection, 503, id, RPC_REJECTED, reason);
}

static void response_free(struct response *r)
{
	queue_remove(&r->idle_link);
	queue_remove(&r->session_link);
	queue_remove(&r->listener_link);
	frontend_cancel_request(r->gateway->frontend, &r->follow);
	frontend_cancel_request(r->gateway->frontend, &r->session_read);
	timer_queue_cancel(&r->upgrade_timer);
	modern_cancel_resume(r);
	json_decref(r->id);
	json_decref(r->progress_token);
	json_decref(r->input_responses);
	json_decref(r->filter);
	json_decref(r->changed_uris);
	json_decref(r->targets);
	free(r);
}

static void on_disconnect(struct frontend_client *c)
{
	struct response *r = CONTAINER_OF(c, struct response, client);

	/* In MCP 2026-07-28, closing the stream cancels the call. A client that was waiting for a
	 * plain JSON response may still retry with the same input responses. */
	gateway_call_on_disconnect(&r->subscriber, r->version == MCP_2026_07_28 && r->streaming);
	response_free(r);
}

struct response *response_new(struct gateway *gw, uint64_t connection, enum mcp_version version)
{
	struct response *r = calloc(1, sizeof *r);

	if (r == NULL) {
		gateway_send_unavailable(gw, connection, NULL, ST_NOMEM);
		return NULL;
	}
	r->gateway = gw;
	r->version = version;
	r->client.on_disconnect = on_disconnect;
	queue_init(&r->idle_link);
	queue_init(&r->session_link);
	queue_init(&r->listener_link);
	queue_init(&r->upgrade_timer.link);
	frontend_attach(gw->frontend, &r->client, connection);
	return r;
}

void response_start_sse(struct response *r)
{
	struct http_response head = {.code = 200, .headers = gateway_headers};

	if (r->streaming)
		return;
	r->streaming = true;
	gateway_sse_begin(r->gateway, r->client.connection, &head);
	r->last_write_us = frontend_now_us(r->gateway->frontend);
	queue_push(&r->gateway->sse_responses, &r->idle_link);
}

void response_send_event(struct response *r, const struct sse_event_id *position, int retry_ms,
                         struct bytes_view data)
{
	const bool priming = data.len == 0; /* needs a unique ID for a position already sent */
	struct frontend *f = r->gateway->frontend;
	char salt[SESSION_ID_STR_SIZE] = "";
	char id[SSE_EVENT_ID_MAX];
	struct buf event;

	if (r->legacy_sse)
		session_id_format(&r->cursor.session, salt);
	else if (priming)
		(void)snprintf(salt, sizeof salt, "%" PRIx32, (uint32_t)frontend_random(f));
	if (position != NULL)
		sse_event_id_format(position, salt, id);
	buf_init(&event, SIZE_MAX);
	sse_append_event(&event, position == NULL ? NULL : id, retry_ms, data);
	if (buf_status(&event) == ST_OK)
		gateway_sse_write(r->gateway, r->client.connection, buf_view(&event), data);
	buf_close(&event);
	queue_remove(&r->idle_link);
	queue_push(&r->gateway->sse_responses, &r->idle_link);
	r->last_write_us = frontend_now_us(f);
}

void response_close(struct response *r)
{
	if (r->keep_open)
		return;
	frontend_detach(&r->client);
	/* Without a stream, the client is waiting for a JSON response that will never be produced,
	 * so send 202. */
	if (r->streaming)
		gateway_sse_end(r->gateway, r->client.connection);
	else
		gateway_send_status(r->gateway, r->client.connection, 202);
	response_free(r);
}

void response_send_final(struct response *r, const struct sse_event_id *position,
                         struct bytes_view text)
{
	struct http_response a = {.code = 200,
	                          .content_type = json_content_type,
	                          .headers = gateway_headers,
	                          .body = text.at,
	                          .len = text.len};

	if (r->streaming) {
		server_span_set_response(r->gateway, r->client.connection, text);
		response_send_event(r, position, -1, text);
		response_close(r);
		return;
	}
	frontend_detach(&r->client);
	gateway_send_response(r->gateway, r->client.connection, &a);
	response_free(r);
}

uint64_t response_detach(struct response *r)
{
	const uint64_t connection = r->client.connection;

	frontend_detach(&r->client);
	response_free(r);
	return connection;
}

static void send_error_body(struct response *r, unsigned code, const struct buf *text)
{
	struct http_response a = {.code = code,
	                          .content_type = json_content_type,
	                          .headers = gateway_headers,
	                          .body = text->base,
	                          .len = text->len};

	if (r->streaming) {
		response_send_final(r, NULL, (struct bytes_view){text->base, text->len});
		return;
	}
	frontend_detach(&r->client);
	gateway_send_response(r->gateway, r->client.connection, &a);
	response_free(r);
}

void response_send_error_data(struct response *r, unsigned http_status, int rpc_code,
                              const char *reason, json_t *data)
{
	struct buf quoted;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, r->id, rpc_code,
	              gateway_quote_request_id(r->gateway, r->client.connection, &quoted, reason),
	              data);
	buf_close(&quoted);
	send_error_body(r, http_status, &text);
	buf_close(&text);
}

void response_send_error(struct response *r, unsigned http_status, const json_t *id, int rpc_code,
                         const char *reason)
{
	struct buf quoted;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, id, rpc_code,
	              gateway_quote_request_id(r->gateway, r->client.connection, &quoted, reason),
	              NULL);
	buf_close(&quoted);
	send_error_body(r, http_status, &text);
	buf_close(&text);
}
