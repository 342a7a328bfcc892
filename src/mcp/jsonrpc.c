#include "mcp/jsonrpc.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/json_scan.h"
#include "lib/base/json_text.h"
#include "mcp/outline.h"
#include "mcp/protocol.h"

enum { RPC_BATCH_ELEMENT_BYTES_MIN = 4096 };
enum { SERVER_ENVELOPE_BYTES_MAX = 4 << 20 }; /* a server's batch can be much longer */

/* --- Parsing --------------------------------------------------------------------------------- */

/* These tables list every field that the gateway reads. All others stay opaque. */
static const struct payload_shape opaque_members[] = {{.mode = PAYLOAD_OPAQUE}};

static const struct payload_shape meta_members[] = {
    {.key = "progressToken", .mode = PAYLOAD_EXACT},
    {.key = "traceparent", .mode = PAYLOAD_EXACT},
    {.key = "tracestate", .mode = PAYLOAD_EXACT},
    {.key = MCP_META("subscriptionId"), .mode = PAYLOAD_EXACT},
    {.key = MCP_META("protocolVersion")},
    {.key = MCP_META("clientCapabilities")},
    {.key = MCP_META("clientInfo")},
    {.key = MCP_META("logLevel")},
    {.mode = PAYLOAD_OPAQUE},
};

static const struct payload_shape params_members[] = {
    {.key = "name"},
    {.key = "uri"},
    {.key = "_meta", .mode = PAYLOAD_EXACT, .members = meta_members},
    {.key = "ref"},
    {.key = "argument", .mode = PAYLOAD_EXACT, .levels = 1},
    {.key = "cursor"},
    {.key = "level"},
    {.key = "taskId"},
    {.key = "requestState"},
    {.key = "inputResponses", .mode = PAYLOAD_OPAQUE, .members = opaque_members},
    {.key = "notifications"},
    {.key = "protocolVersion"},
    {.key = "capabilities"},
    {.key = "clientInfo"},
    {.key = "requestId", .mode = PAYLOAD_EXACT},
    {.key = "progressToken", .mode = PAYLOAD_EXACT},
    {.mode = PAYLOAD_OPAQUE},
};

static const struct payload_shape message_members[] = {
    {.key = "jsonrpc"},
    {.key = "method"},
    {.key = "id", .mode = PAYLOAD_EXACT},
    {.key = "params", .mode = PAYLOAD_OPAQUE}, /* see decode_params() */
    {.key = "result", .mode = PAYLOAD_OPAQUE},
    {.key = "error", .mode = PAYLOAD_EXACT, .levels = 1},
    /* Members that a node adds for its own use, such as the call context. */
    {.mode = PAYLOAD_EXACT, .levels = PAYLOAD_DEPTH_MAX},
};

/* The params of a server's input request are relayed as a whole. */
static bool has_opaque_params(const json_t *message)
{
	const char *method = json_opt_str(message, "method");

	return method == NULL || strcmp(method, "sampling/createMessage") == 0 ||
	       strcmp(method, "elicitation/create") == 0 || strcmp(method, "roots/list") == 0;
}

/* This is a second pass because the method may follow the params. */
static bool decode_params(json_t *message, size_t max_bytes, struct error *error)
{
	static const struct payload_shape shape = {.members = params_members};
	const json_t *params = json_object_get(message, "params");

	if (json_is_null(params)) /* some serializers write null for an absent field */
		return json_object_del(message, "params") == 0;
	if (!payload_is_object(params) || has_opaque_params(message))
		return true;
	return json_object_set_new(
	           message, "params",
	           payload_parse_or_explain(payload_bytes(params), &shape, max_bytes, error)) == 0;
}

static json_t *parse_message(struct bytes_view text, size_t max_bytes, struct error *error)
{
	static const struct payload_shape shape = {.mode = PAYLOAD_EXACT,
	                                           .members = message_members};
	json_t *message = payload_parse_or_explain(text, &shape, max_bytes, error);

	if (message == NULL || decode_params(message, max_bytes, error))
		return message;
	json_decref(message);
	return NULL;
}

/* Every element gets an equal share of max_bytes. Elements of a batch that is too long to be
 * accepted stay opaque. */
static json_t *parse_batch(struct bytes_view text, size_t max_bytes, struct error *error)
{
	static const struct payload_shape shape = {.mode = PAYLOAD_EXACT, .levels = 1};
	json_t *batch = payload_parse_or_explain(text, &shape, max_bytes, error);
	const size_t count = json_array_size(batch);

	for (size_t i = 0; i < count && count <= max_bytes / RPC_BATCH_ELEMENT_BYTES_MIN; i++) {
		const json_t *element = json_array_get(batch, i);

		if (payload_is_object(element) &&
		    json_array_set_new(
		        batch, i,
		        parse_message(payload_bytes(element), max_bytes / count, error)) != 0) {
			json_decref(batch);
			return NULL;
		}
	}
	return batch;
}

static json_t *parse_within(struct bytes_view text, size_t max_bytes, struct error *error)
{
	struct json_scanner s = json_scanner_of(text);
	const uint8_t first = json_scan_peek(&s);

	if (first == '{')
		return parse_message(text, max_bytes, error);
	if (first == '[')
		return parse_batch(text, max_bytes, error);
	(void)error_set(error, ST_MALFORMED, "invalid JSON-RPC: expected an object or an array");
	return NULL;
}

json_t *rpc_parse(const void *text, size_t len, struct error *error)
{
	return parse_within((struct bytes_view){text, len}, RPC_ENVELOPE_BYTES_MAX, error);
}

json_t *rpc_parse_trusted(const void *text, size_t len, char reason[RPC_REASON_MAX])
{
	AUTO_ERROR error = {0};
	json_t *value = parse_within((struct bytes_view){text, len}, SIZE_MAX, &error);

	if (value == NULL && reason != NULL)
		error_format(&error, ERROR_FOR_USER, reason, RPC_REASON_MAX);
	return value;
}

json_t *rpc_parse_from_server(const void *text, size_t len, char reason[RPC_REASON_MAX])
{
	AUTO_BUF repaired = buf_with_limit(RPC_REPAIRED_BYTES_MAX);
	AUTO_ERROR error = {0};
	json_t *value =
	    parse_within((struct bytes_view){text, len}, SERVER_ENVELOPE_BYTES_MAX, &error);

	if (error.code == ST_MALFORMED)
		utf8_append_sanitized(&repaired, (struct bytes_view){text, len});
	if (buf_status(&repaired) == ST_OK && repaired.len > 0 &&
	    (repaired.len != len || memcmp(repaired.base, text, len) != 0))
		value = parse_within(buf_view(&repaired), SERVER_ENVELOPE_BYTES_MAX, &error);
	if (value == NULL)
		error_format(&error, ERROR_FOR_USER, reason, RPC_REASON_MAX);
	return value;
}

json_t *rpc_parse_envelope(const void *text, size_t len)
{
	struct rpc_outline outline = {0};
	json_t *id;

	rpc_outline_feed(&outline, (struct bytes_view){text, len});
	id = rpc_outline_finish(&outline);
	return json_pack("{s:s, s:o*, s:s}", "jsonrpc", "2.0", "id", id,
	                 outline.has_method ? "method" : "result", "");
}

json_t *rpc_load(const void *text, size_t len)
{
	static const struct payload_shape shape = {.mode = PAYLOAD_EXACT,
	                                           .levels = PAYLOAD_DEPTH_MAX};

	return payload_parse((struct bytes_view){text, len}, &shape, payload_tree_limit(), NULL);
}

/* --- Validation ------------------------------------------------------------------------------ */

static bool is_valid_id(const json_t *id)
{
	double number;

	if (payload_stored_bytes(id).len > RPC_ID_MAX)
		return false;
	return payload_number(id, &number) ? number == floor(number)
	                                   : payload_type(id) == JSON_STRING;
}

static enum status report_invalid(const char **ret_reason, const char *reason)
{
	*ret_reason = reason;
	return ST_INVALID;
}

static enum status decode_response(json_t *value, struct rpc_message *ret, const char **ret_reason)
{
	ret->kind = RPC_RESPONSE;
	ret->result = json_object_get(value, "result");
	ret->error = json_object_get(value, "error");
	/* Some serializers write null for an absent field. */
	if (json_is_null(ret->error) && ret->result != NULL)
		ret->error = NULL;
	if (json_is_null(ret->result) && ret->error != NULL)
		ret->result = NULL;
	if ((ret->result == NULL) == (ret->error == NULL))
		return report_invalid(
		    ret_reason, "message must have a method, or exactly one of result and error");
	if (ret->error != NULL && !payload_is_object(ret->error))
		return report_invalid(ret_reason, "error must be an object");
	if (ret->id == NULL)
		return report_invalid(ret_reason, "response must have an id");
	return ST_OK;
}

enum status rpc_decode(json_t *value, struct rpc_message *ret, const char **ret_reason)
{
	const json_t *method = json_object_get(value, "method");
	const char *version = json_opt_str(value, "jsonrpc");
	json_t *id = json_object_get(value, "id");

	memset(ret, 0, sizeof *ret);
	if (!json_is_object(value))
		return report_invalid(ret_reason, "message must be a JSON object");
	if (is_valid_id(id))
		ret->id = id;
	if (version == NULL || strcmp(version, "2.0") != 0)
		return report_invalid(ret_reason, "jsonrpc must be \"2.0\"");
	if (id != NULL && ret->id == NULL)
		return report_invalid(ret_reason,
		                      "id must be an integer or a string of at most 256 bytes");
	if (method == NULL)
		return decode_response(value, ret, ret_reason);
	ret->kind = id != NULL ? RPC_REQUEST : RPC_NOTIFICATION;
	ret->method = json_string_value(method);
	if (ret->method == NULL || json_string_length(method) > RPC_METHOD_MAX ||
	    strlen(ret->method) != json_string_length(method))
		return report_invalid(ret_reason, "method must be a string of at most 128 bytes");
	ret->params = json_object_get(value, "params");
	if (ret->params != NULL && !payload_is_object(ret->params))
		return report_invalid(ret_reason, "params must be an object");
	return ST_OK;
}

/* --- Serialization --------------------------------------------------------------------------- */

void rpc_put_value(struct buf *b, const json_t *value)
{
	payload_write(b, value);
}

static void put_response_prefix(struct buf *b, const json_t *id)
{
	buf_printf(b, "{\"jsonrpc\":\"2.0\",\"id\":");
	if (id == NULL)
		buf_printf(b, "null");
	else
		rpc_put_value(b, id);
}

void rpc_begin_result(struct buf *b, const json_t *id)
{
	put_response_prefix(b, id);
	buf_printf(b, ",\"result\":");
}

void rpc_put_result(struct buf *b, const json_t *id, struct bytes_view result)
{
	rpc_begin_result(b, id);
	buf_bytes(b, result.at, result.len);
	buf_u8(b, '}');
}

bool rpc_extract_result(struct bytes_view response, struct bytes_view *ret)
{
	static const char result_key[] = ",\"result\":";
	static const char error_key[] = ",\"error\":";
	const uint8_t *at = memmem(response.at, response.len, result_key, sizeof result_key - 1);
	size_t begin;

	/* Only the ID precedes the top-level key, and it cannot match because quotes in strings are
	 * escaped. Keys nested in the result or error come later. */
	if (at == NULL || memmem(response.at, (size_t)(at - response.at), error_key,
	                         sizeof error_key - 1) != NULL)
		return false;
	begin = (size_t)(at - response.at) + sizeof result_key - 1;
	if (begin == response.len)
		return false;
	*ret = (struct bytes_view){response.at + begin, response.len - begin - 1};
	return true;
}

void rpc_put_error_object(struct buf *b, const json_t *id, const json_t *error)
{
	put_response_prefix(b, id);
	buf_printf(b, ",\"error\":");
	rpc_put_value(b, error);
	buf_u8(b, '}');
}

json_t *rpc_error_new(int code, const char *message, json_t *data)
{
	return json_pack("{s:i, s:o, s:o*}", "code", code, "message", json_text(message), "data",
	                 data);
}

void rpc_put_error(struct buf *b, const json_t *id, int code, const char *message, json_t *data)
{
	json_auto_t *error = rpc_error_new(code, message, data);

	rpc_put_error_object(b, id, error);
}

void rpc_put_request(struct buf *b, const char *id, const char *method, json_t *params)
{
	buf_printf(b, "{\"jsonrpc\":\"2.0\",");
	if (id != NULL)
		buf_printf(b, "\"id\":\"%s\",", id);
	buf_printf(b, "\"method\":\"%s\"", method);
	if (params != NULL) {
		buf_printf(b, ",\"params\":");
		rpc_put_value(b, params);
		json_decref(params);
	}
	buf_u8(b, '}');
}
