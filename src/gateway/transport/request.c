#include "gateway/transport/request.h"

#include <string.h>

#include "gateway/access/rules.h"
#include "gateway/audit/audit.h"
#include "gateway/audit/client.h"
#include "gateway/core/session.h"
#include "gateway/revision/store.h"
#include "gateway/telemetry/telemetry.h"
#include "lib/base/array.h"

struct input_source request_source(const struct mcp_request *request)
{
	if (request == NULL)
		return (struct input_source){.user = NULL};
	return (struct input_source){.user = request->caller->identity.user,
	                             .address = request->address,
	                             .request_id = request->id,
	                             .method =
	                                 request->method == NULL ? NULL : request->method->name};
}

/* --- Responses ------------------------------------------------------------------------------- */

/* CORS and proxy headers of all MCP responses. */
static const struct http_field default_headers[] = {
    {"Access-Control-Allow-Origin", "*"}, /* Origin is validated separately */
    {"Access-Control-Expose-Headers", "Mcp-Session-Id, X-Request-Id, Retry-After"},
    {"X-Accel-Buffering", "no"}, /* stop nginx from buffering SSE events */
    {NULL, NULL},
};

enum { FIELDS_MAX = REQUEST_EXTRA_FIELDS_MAX + 1 + ARRAY_LEN(default_headers) };

/* Fill ret with the headers of a response. extra is as for request_send_json(). */
static void collect_headers(const struct mcp_request *request, const struct http_field *extra,
                            struct http_field ret[static FIELDS_MAX])
{
	size_t n = 0;

	for (; extra != NULL && n < REQUEST_EXTRA_FIELDS_MAX && extra[n].name != NULL; n++)
		ret[n] = extra[n];
	if (request->owner != REQUEST_OWNER_NONE)
		ret[n++] = (struct http_field){"Erlmcp-Forwarded",
		                               request->owner == REQUEST_OWNER_HERE ? "no" : "yes"};
	memcpy(ret + n, default_headers, sizeof default_headers);
}

void request_close_sink(struct mcp_request *request, unsigned http_status)
{
	struct response_sink *sink = request->sink;

	queue_remove(&request->sink_link);
	request->client.on_complete(&request->client, http_status);
	sink->end(sink);
}

/* Returns false, without sending anything, if the response needs no conversion. */
static bool respond_to_restart(struct mcp_request *request, const struct http_response *http)
{
	const uint32_t suffix = (uint32_t)frontend_random(request->gateway->frontend);
	AUTO_BUF event = buf_with_limit(SIZE_MAX);
	bool converted = restart_put_response(&event, &request->restart, http, suffix);

	if (converted) /* in one piece, because a request that is not admitted yet cannot stream */
		frontend_respond(request->gateway->frontend, request->client.connection,
		                 &(struct http_response){.code = 200,
		                                         .content_type = "text/event-stream",
		                                         .headers = default_headers,
		                                         .body = event.base,
		                                         .len = event.len});
	return converted;
}

void request_respond(struct mcp_request *request, struct http_response *http)
{
	const struct bytes_view body = {http->body, http->len};

	server_span_set_response(request->span, body);
	if (request->restart.active && respond_to_restart(request, http))
		return;
	if (request->sink == NULL) {
		frontend_respond(request->gateway->frontend, request->client.connection, http);
		return;
	}
	if (body.len > 0)
		request->sink->send(request->sink, body);
	request_close_sink(request, http->code);
}

void request_send_json(struct mcp_request *request, unsigned http_status,
                       const struct http_field *extra, struct bytes_view body)
{
	struct http_field fields[FIELDS_MAX];
	struct http_response http = {.code = http_status,
	                             .content_type = body.len > 0 ? "application/json" : NULL,
	                             .headers = fields,
	                             .body = body.at,
	                             .len = body.len};

	collect_headers(request, extra, fields);
	request_respond(request, &http);
}

void request_send_status(struct mcp_request *request, unsigned http_status)
{
	request_send_json(request, http_status, NULL, (struct bytes_view){NULL, 0});
}

void request_begin_stream(struct mcp_request *request)
{
	struct http_field fields[FIELDS_MAX];
	struct http_response head = {.code = 200, .headers = fields};

	collect_headers(request, NULL, fields);
	if (request->sink == NULL)
		frontend_begin_stream(request->gateway->frontend, request->client.connection,
		                      &head);
	else if (request->sink->begin != NULL)
		request->sink->begin(request->sink);
}

void request_write_event(struct mcp_request *request, struct bytes_view event,
                         struct bytes_view message)
{
	if (request->sink == NULL)
		(void)frontend_write(request->gateway->frontend, request->client.connection,
		                     event.at, event.len);
	else
		request->sink->send(request->sink, message);
}

void request_end_stream(struct mcp_request *request)
{
	if (request->sink == NULL)
		frontend_end_stream(request->gateway->frontend, request->client.connection);
	else
		request_close_sink(request, 200);
}

void request_abandon(struct mcp_request *request)
{
	struct cleanup *cleanup = request->cleanup;

	request->cleanup = NULL;
	if (cleanup != NULL)
		cleanup->run(cleanup);
}

void request_add_label(const struct mcp_request *request, enum access_label type,
                       const struct access_target *target)
{
	if (request->sink != NULL && request->sink->label != NULL)
		request->sink->label(request->sink, type, target);
}

void request_send_buf(struct mcp_request *request, unsigned http_status,
                      const struct http_field *extra, struct buf *text)
{
	request_send_json(
	    request, http_status, extra,
	    (struct bytes_view){text->base, buf_status(text) == ST_OK ? text->len : 0});
	buf_close(text);
}

/* --- Audit records --------------------------------------------------------------------------- */

/* A request that was denied before it was parsed has no context. */
struct call_record request_describe(const struct mcp_request *request, int64_t duration_us)
{
	struct call_record record = gateway_describe_call(
	    request->gateway, request->message.method == NULL ? NULL : request->root,
	    request->entry, frontend_now_us(request->gateway->frontend) - duration_us);

	record.request_id = request->id;
	gateway_describe_caller(&request->auth, &record);
	record.address = request->address;
	record.traceparent = request->traceparent[0] == '\0' ? NULL : request->traceparent;
	if (record.method == NULL && request->method != NULL)
		record.method = request->method->name;
	if (record.upstream == NULL)
		record.upstream = request->endpoint;
	return record;
}

void request_record_denial(const struct mcp_request *request, const char *upstream,
                           const char *tool)
{
	struct call_record record = request_describe(request, 0);

	record.upstream = upstream;
	record.tool = tool;
	record.outcome = CALL_OUTCOME_FORBIDDEN;
	record.reason = REQUEST_DENIED_REASON;
	(void)gateway_record_call(request->gateway, &record);
}

bool request_needs_confirmation(const struct mcp_request *request)
{
	return !request->auth.confirmed &&
	       (caller_is_user(request->caller) || revision_is_enabled(request->gateway));
}

bool request_lists_shared_catalog(const struct mcp_request *request)
{
	return (request->method->flags & METHOD_LISTS) != 0 &&
	       request->gateway->config.upstreams != NULL &&
	       revision_current(request->gateway).number != 0;
}
