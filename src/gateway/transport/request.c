#include "gateway/transport/request.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "gateway/access/rules.h"
#include "gateway/audit/audit.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/telemetry/telemetry.h"

/* --- Responses ------------------------------------------------------------------------------- */

const struct http_field request_default_headers[] = {
    {"Access-Control-Allow-Origin", "*"}, /* Origin is validated separately */
    {"Access-Control-Expose-Headers", "Mcp-Session-Id, X-Request-Id, Retry-After"},
    {"X-Accel-Buffering", "no"}, /* stop nginx from buffering SSE events */
    {NULL, NULL},
};

void request_close_sink(struct mcp_request *rq, unsigned http_status)
{
	struct response_sink *sink = rq->sink;

	queue_remove(&rq->sink_link);
	rq->client.on_complete(&rq->client, http_status);
	sink->end(sink);
}

/* Returns false, without sending anything, if the response needs no conversion. */
static bool respond_to_restart(struct mcp_request *rq, const struct http_response *response)
{
	const uint32_t suffix = (uint32_t)frontend_random(rq->gateway->frontend);
	struct buf event;
	bool converted;

	buf_init(&event, SIZE_MAX);
	converted = restart_put_response(&event, &rq->restart, response, suffix);
	if (converted) {
		request_begin_stream(rq);
		request_write_event(rq, buf_view(&event), (struct bytes_view){NULL, 0});
		request_end_stream(rq);
	}
	buf_close(&event);
	return converted;
}

void request_respond(struct mcp_request *rq, struct http_response *response)
{
	const struct bytes_view body = {response->body, response->len};

	server_span_set_response(rq->span, body);
	if (rq->restart.active && respond_to_restart(rq, response))
		return;
	if (rq->sink == NULL) {
		frontend_respond(rq->gateway->frontend, rq->client.connection, response);
		return;
	}
	if (body.len > 0)
		rq->sink->send(rq->sink, body);
	request_close_sink(rq, response->code);
}

void request_send_json(struct mcp_request *rq, unsigned http_status, const struct http_field *extra,
                       struct bytes_view body)
{
	struct http_field fields[1 + sizeof request_default_headers / sizeof *extra];
	struct http_response response = {.code = http_status,
	                                 .content_type = body.len > 0 ? "application/json" : NULL,
	                                 .headers = request_default_headers,
	                                 .body = body.at,
	                                 .len = body.len};

	if (extra != NULL) {
		fields[0] = *extra;
		memcpy(fields + 1, request_default_headers, sizeof request_default_headers);
		response.headers = fields;
	}
	request_respond(rq, &response);
}

void request_send_status(struct mcp_request *rq, unsigned http_status)
{
	request_send_json(rq, http_status, NULL, (struct bytes_view){NULL, 0});
}

void request_begin_stream(struct mcp_request *rq)
{
	struct http_response head = {.code = 200, .headers = request_default_headers};

	if (rq->sink == NULL)
		frontend_begin_stream(rq->gateway->frontend, rq->client.connection, &head);
	else if (rq->sink->begin != NULL)
		rq->sink->begin(rq->sink);
}

void request_write_event(struct mcp_request *rq, struct bytes_view event, struct bytes_view message)
{
	if (rq->sink == NULL)
		(void)frontend_write(rq->gateway->frontend, rq->client.connection, event.at,
		                     event.len);
	else
		rq->sink->send(rq->sink, message);
}

void request_end_stream(struct mcp_request *rq)
{
	if (rq->sink == NULL)
		frontend_end_stream(rq->gateway->frontend, rq->client.connection);
	else
		request_close_sink(rq, 200);
}

void request_abandon(struct mcp_request *rq)
{
	struct cleanup *cleanup = rq->cleanup;

	rq->cleanup = NULL;
	if (cleanup != NULL)
		cleanup->run(cleanup);
}

void request_add_label(const struct mcp_request *rq, enum access_label type,
                       const struct access_target *target)
{
	if (rq->sink != NULL && rq->sink->label != NULL)
		rq->sink->label(rq->sink, type, target);
}

/* --- Errors ---------------------------------------------------------------------------------- */

const char *request_quote_id(const struct mcp_request *rq, struct buf *b, const char *message)
{
	buf_init(b, SIZE_MAX);
	return call_record_quote_id(b, message, rq->id);
}

void request_put_error(const struct mcp_request *rq, struct buf *text, const json_t *id,
                       int rpc_code, const char *reason, json_t *data)
{
	struct buf quoted;

	rpc_put_error(text, id, rpc_code, request_quote_id(rq, &quoted, reason), data);
	buf_close(&quoted);
}

void request_send_buf(struct mcp_request *rq, unsigned http_status, const struct http_field *extra,
                      struct buf *text)
{
	request_send_json(
	    rq, http_status, extra,
	    (struct bytes_view){text->base, buf_status(text) == ST_OK ? text->len : 0});
	buf_close(text);
}

void request_send_error(struct mcp_request *rq, unsigned http_status, const json_t *id,
                        int rpc_code, const char *reason)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	request_put_error(rq, &text, id, rpc_code, reason, NULL);
	request_send_buf(rq, http_status, NULL, &text);
}

bool request_reject(struct mcp_request *rq, unsigned http_status, int rpc_code, const char *reason)
{
	request_send_error(rq, http_status, rq->message.id, rpc_code, reason);
	return false;
}

void request_send_unavailable(struct mcp_request *rq, const json_t *id, enum status st)
{
	char reason[160];

	(void)snprintf(reason, sizeof reason, "%s; this attempt was not executed: try another node",
	               status_text(st));
	request_send_error(rq, 503, id, RPC_REJECTED, reason);
}

void request_note_limited(struct mcp_request *rq, enum principal_limit limit)
{
	frontend_count_limited(rq->gateway->frontend, limit);
	if (!rq->has_call) /* a call is recorded by the node that rejected it */
		rq->denial = DENIAL_LIMITED;
}

void request_send_limited(struct mcp_request *rq, const json_t *id,
                          struct limit_rejection rejection, const json_t *error)
{
	json_t *usual = error == NULL ? limit_error_new(rejection, NULL, rq->id) : NULL;
	char seconds[16];
	struct buf text;

	if (error == NULL && usual == NULL) {
		request_send_unavailable(rq, id, ST_NOMEM);
		return;
	}
	(void)snprintf(seconds, sizeof seconds, "%" PRIu32,
	               (limit_rejection_delay_ms(rejection) + 999) / 1000);
	buf_init(&text, SIZE_MAX);
	rpc_put_error_object(&text, id, error != NULL ? error : usual);
	json_decref(usual);
	request_note_limited(rq, rejection.limit);
	request_send_buf(rq, 429, &(struct http_field){"Retry-After", seconds}, &text);
}

void request_send_store_error(struct mcp_request *rq, const json_t *id, enum store_result result)
{
	const struct limit_rejection rejection = {principal_limit_of_result(result), 0};

	if (rejection.limit != PRINCIPAL_LIMIT_NONE)
		request_send_limited(rq, id, rejection, NULL);
	else
		request_send_error(rq, 503, id, RPC_REJECTED, store_result_text(result));
}

/* --- Audit records --------------------------------------------------------------------------- */

/* A request that was denied before it was parsed has no context. */
struct call_record request_describe(const struct mcp_request *rq, int64_t duration_us)
{
	const struct user_identity identity = rq->caller->identity;
	struct call_record record =
	    gateway_describe_call(rq->gateway, rq->message.method == NULL ? NULL : rq->root,
	                          rq->entry, frontend_now_us(rq->gateway->frontend) - duration_us);

	record.request_id = rq->id;
	record.user = identity.user;
	record.key_id = identity.key_id;
	record.address = rq->address;
	record.traceparent = rq->traceparent[0] == '\0' ? NULL : rq->traceparent;
	if (record.method == NULL && rq->method != NULL)
		record.method = rq->method->name;
	if (record.upstream == NULL)
		record.upstream = rq->endpoint;
	return record;
}

void request_record_denial(const struct mcp_request *rq, const char *upstream, const char *tool)
{
	struct call_record record = request_describe(rq, 0);

	record.upstream = upstream;
	record.tool = tool;
	record.outcome = CALL_OUTCOME_FORBIDDEN;
	(void)gateway_record_call(rq->gateway, &record);
}
