#include "gateway/transport/post.h"

#include <stdio.h>
#include <string.h>

#include "gateway/audit/audit.h"
#include "gateway/core/retained.h"
#include "gateway/core/state.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "mcp/footprint.h"
#include "upstream/core/state.h"
#include "upstream/forward_headers.h"

enum { SMALL_MESSAGE_BYTES = 16 << 10 };

/* --- Requests handled by providers ----------------------------------------------------------- */

/* Return the name of the first required prompt argument that is missing, or NULL if all are
 * present. */
static const char *find_missing_argument(const struct catalog_entry *entry, const json_t *arguments)
{
	const json_t *declared = json_object_get(entry->definition, "arguments");
	const json_t *argument;
	size_t i;

	json_array_foreach (declared, i, argument) {
		const char *name = json_opt_str(argument, "name");

		if (entry->kind == CATALOG_PROMPT && json_get_bool(argument, "required") &&
		    json_object_get(arguments, name) == NULL)
			return name;
	}
	return NULL;
}

/* Decode the arguments of a request and check them against the entry's definition. */
static bool arguments_are_valid(const struct catalog_entry *entry, const json_t *opaque,
                                char reason[SCHEMA_REASON_MAX])
{
	char decode_error[PAYLOAD_REASON_MAX];
	json_auto_t *arguments = footprint_decode_arguments(opaque, decode_error);
	const char *missing = find_missing_argument(entry, arguments);
	bool valid = false;

	if (arguments == NULL)
		(void)snprintf(reason, SCHEMA_REASON_MAX, "%.200s", decode_error);
	else if (missing != NULL)
		(void)snprintf(reason, SCHEMA_REASON_MAX, "missing required prompt argument %.200s",
		               missing);
	else
		valid = entry->input_schema == NULL ||
		        schema_validate(entry->input_schema, arguments, reason);
	return valid;
}

void gateway_send_tool_error(struct response *response, const char *prefix, const char *reason)
{
	struct rejection rejection = {.form = REJECTION_TOOL_ERROR, .http_status = 200};
	AUTO_BUF cause = buf_with_limit(SIZE_MAX);

	buf_printf(&cause, "%s%s", prefix, reason);
	rejection.cause = buf_text(&cause) != NULL ? buf_text(&cause) : reason;
	response_reject(response, NULL, &rejection);
}

/* Invalid tool arguments are reported in a tool result, so that the model can correct them. */
bool gateway_validate_arguments(struct response *response, const json_t *root,
                                const struct catalog_entry *entry)
{
	const json_t *arguments = json_object_get(json_object_get(root, "params"), "arguments");
	struct error *failure = &response->request->failure;
	char reason[SCHEMA_REASON_MAX];

	if (entry->provider_validates || arguments_are_valid(entry, arguments, reason))
		return true;
	if (failure->message == NULL && !audit_log_has_arguments(response->gateway->audit)) {
		(void)error_set(failure, ST_INVALID, "Invalid arguments");
		error_set_detail(failure, "audit_log_arguments logs why");
	}
	if (entry->kind != CATALOG_TOOL) {
		response_send_error(response, 200, json_object_get(root, "id"), RPC_INVALID_PARAMS,
		                    reason);
		return false;
	}
	gateway_send_tool_error(response, "Invalid arguments: ", reason);
	return false;
}

/* --- Parsing --------------------------------------------------------------------------------- */

static bool check_media_types(struct mcp_request *request)
{
	if (!http_accepts(request->head, "application/json") ||
	    !http_accepts(request->head, "text/event-stream"))
		return request_reject(
		    request, 406, RPC_REJECTED,
		    "Not Acceptable: Accept must include application/json and text/event-stream");
	if (!http_content_type_is(request->head, "application/json"))
		return request_reject(
		    request, 415, RPC_REJECTED,
		    "Unsupported Media Type: Content-Type must be application/json");
	return true;
}

/* Copy the tracestate header to ret. It is dropped if it is too long or not printable ASCII. */
static const char *copy_tracestate(const struct http_head *head, char ret[TRACESTATE_MAX + 1])
{
	const struct http_text *state = http_header(head, "tracestate");

	if (state == NULL || !tracestate_is_valid(state->at, state->len))
		return NULL;
	memcpy(ret, state->at, state->len);
	ret[state->len] = '\0';
	return ret;
}

/* Give each request its context, and remove any that the client supplied. The trace context comes
 * from the HTTP headers or, failing that, from _meta, where MCP 2026-07-28 defines it. */
static bool attach_context(struct mcp_request *request, json_t *headers)
{
	const json_t *parent =
	    json_object_get(json_object_get(request->message.params, "_meta"), "traceparent");
	const size_t count = json_is_array(request->root) ? json_array_size(request->root) : 1;
	struct call_context context = {.caller = *request->caller,
	                               .endpoint = request->endpoint,

	                               .address = request->address,
	                               .request_id = request->id,
	                               .headers = headers};
	char tracestate[TRACESTATE_MAX + 1];
	char batch_id[REQUEST_ID_SIZE];
	bool ok = true;

	if (request->traceparent[0] != '\0')
		context.tracestate = copy_tracestate(request->head, tracestate);
	else if (json_is_string(parent))
		(void)traceparent_parse(json_string_value(parent), json_string_length(parent),
		                        request->traceparent);
	context.traceparent = request->traceparent[0] == '\0' ? NULL : request->traceparent;
	for (size_t i = 0; ok && i < count; i++) {
		json_t *message =
		    json_is_array(request->root) ? json_array_get(request->root, i) : request->root;

		if (json_is_array(request->root)) {
			(void)snprintf(batch_id, sizeof batch_id, "%.35s.%u", request->id,
			               (uint8_t)(i + 1));
			context.request_id = batch_id;
		}
		(void)json_object_del(message, GATEWAY_CONTEXT_KEY);
		if (json_object_get(message, "method") != NULL)
			ok = call_context_attach(message, &context);
	}
	if (!ok)
		request_send_unavailable(request, request->message.id, ST_NOMEM);
	return ok;
}

static bool attach_context_with_headers(struct mcp_request *request)
{
	const struct upstream_set *upstreams = request->gateway->config.upstreams;
	json_auto_t *headers = NULL;
	const enum status st =
	    upstreams == NULL ? ST_OK : forward_headers_collect(upstreams, request->head, &headers);

	return st == ST_OK ? attach_context(request, headers)
	                   : request_reject(request, 503, RPC_REJECTED, status_text(st));
}

/* Decode a single JSON-RPC message, or check the size of a batch. */
static enum status read_message(json_t *root, struct rpc_message *ret, const char **ret_error)
{
	const size_t n = json_array_size(root);

	if (!json_is_array(root))
		return rpc_decode(root, ret, ret_error);
	memset(ret, 0, sizeof *ret);
	*ret_error = "a JSON-RPC batch must contain 1 to 50 messages";
	return n > 0 && n <= RPC_BATCH_MAX ? ST_OK : ST_INVALID;
}

/* Fail only the request if its ID is known. HTTP+SSE clients ignore the body of a successful POST,
 * so they need an error status. */
static void reject_too_complex(struct mcp_request *request, struct bytes_view body)
{
	json_auto_t *envelope = rpc_parse_envelope(body.at, body.len);
	struct rpc_message message;
	const char *error;
	const bool is_request =
	    rpc_decode(envelope, &message, &error) == ST_OK && message.kind == RPC_REQUEST;

	request_send_error(request, is_request && !request->legacy_sse ? 200 : 413,
	                   is_request ? message.id : NULL, RPC_INVALID_REQUEST, RPC_TOO_COMPLEX);
}

bool post_parse(struct mcp_request *request)
{
	const struct bytes_view body =
	    request->restart.active
	        ? buf_view(&request->restart.body)
	        : (struct bytes_view){request->http->body, request->http->body_len};
	AUTO_ERROR failure = {0};
	const char *error;
	enum status st;

	if (!request->legacy_sse && !request->restart.active && !check_media_types(request))
		return false;
	request->body_len = body.len;
	request->root = rpc_parse(body.at, body.len, &failure);
	if (failure.code == ST_LIMIT) {
		reject_too_complex(request, body);
		return false;
	}
	if (request->root == NULL)
		return request_reject(request, 400, RPC_PARSE_ERROR, failure.message);
	st = read_message(request->root, &request->message, &error);
	return st == ST_OK ? attach_context_with_headers(request)
	                   : request_reject(request, 400, RPC_INVALID_REQUEST, error);
}

/* Small notifications and responses are always admitted, because they let pending calls end. */
bool post_check_memory(struct mcp_request *request)
{
	const bool single = json_is_object(request->root);
	const bool is_request = single && request->message.kind == RPC_REQUEST;
	const struct rejection rejection = {.http_status =
	                                        is_request && !request->legacy_sse ? 200 : 429,
	                                    .rpc_code = RPC_REJECTED,
	                                    .cause = MCP_OVERLOADED,
	                                    .advice = "retry later"};

	if ((single && !is_request && request->retained.bytes <= SMALL_MESSAGE_BYTES) ||
	    retained_fits(&request->retained))
		return true;
	request->overloaded = true;
	rejection_send(request, NULL, &rejection);
	return false;
}
