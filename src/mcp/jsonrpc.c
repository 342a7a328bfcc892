#include "mcp/jsonrpc.h"

#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/json_text.h"

static const double exact_integer_max = 9007199254740992; /* 2^53: doubles are exact up to here */

/* NOLINTBEGIN(misc-no-recursion): the depth is limited */
static bool is_within_depth(json_t *value, unsigned levels)
{
	const char *key;
	json_t *child;
	size_t i;

	if (!json_is_object(value) && !json_is_array(value))
		return true;
	if (levels == 0)
		return false;
	json_array_foreach (value, i, child) {
		if (!is_within_depth(child, levels - 1))
			return false;
	}
	json_object_foreach (value, key, child) {
		if (!is_within_depth(child, levels - 1))
			return false;
	}
	return true;
}

/* NOLINTEND(misc-no-recursion) */

/* Undo JSON_DECODE_INT_AS_REAL for one value if the conversion is exact. Returns a new
 * reference. */
static json_t *to_integer_if_exact(json_t *value)
{
	const double v = json_real_value(value);

	if (!json_is_real(value) || !(fabs(v) <= exact_integer_max) || v != floor(v))
		return json_incref(value);
	return json_integer((json_int_t)v);
}

/* NOLINTBEGIN(misc-no-recursion): jansson read it, so it is at most 2048 levels deep */
static void restore_integers(json_t *value)
{
	const char *key;
	json_t *child;
	size_t i;

	json_array_foreach (value, i, child) {
		restore_integers(child);
		(void)json_array_set_new(value, i, to_integer_if_exact(child));
	}
	json_object_foreach (value, key, child) {
		restore_integers(child);
		(void)json_object_set_new(value, key, to_integer_if_exact(child));
	}
}

/* NOLINTEND(misc-no-recursion) */

/* Offset after the string that starts at text[at], or at + 1 if no string starts there. */
static size_t token_end(const char *text, size_t len, size_t at)
{
	if (text[at++] != '"')
		return at;
	while (at < len && text[at] != '"')
		at += text[at] == '\\' ? 2 : 1;
	return at < len ? at + 1 : len;
}

bool rpc_too_complex(const void *text, size_t len)
{
	/* Heap bytes that Jansson 2.14 needs on 64-bit glibc, by the character that introduces the
	 * value. A comma pays for a number and its slot in the container. */
	enum { COST_MAX = 224 };
	static const uint8_t costs[256] = {
	    ['{'] = COST_MAX, ['['] = 160, ['"'] = 48, [','] = 48, [':'] = 32};
	const uint8_t *bytes = text;
	size_t total = 0;

	if (len <= RPC_TREE_BYTES_MAX / COST_MAX)
		return false;
	for (size_t at = 0; at < len && total <= RPC_TREE_BYTES_MAX; at = token_end(text, len, at))
		total += costs[bytes[at]];
	return total > RPC_TREE_BYTES_MAX;
}

json_t *rpc_parse_envelope(const void *text, size_t len)
{
	enum { ENVELOPE_MAX = 4096 };
	const char *bytes = text;
	char envelope[ENVELOPE_MAX];
	size_t used = 0;
	size_t end;
	long depth = 0;

	for (size_t at = 0; at < len; at = end) {
		end = token_end(bytes, len, at);
		depth -= bytes[at] == '}' || bytes[at] == ']';
		if (depth <= 1) {
			if (end - at > sizeof envelope - used)
				return NULL;
			memcpy(envelope + used, bytes + at, end - at);
			used += end - at;
		}
		depth += bytes[at] == '{' || bytes[at] == '[';
	}
	return used == 0 ? NULL : json_loadb(envelope, used, JSON_REJECT_DUPLICATES, NULL);
}

static json_t *load_json(const void *text, size_t len, size_t flags, json_error_t *ret_error)
{
	json_t *value = json_loadb(text, len, flags | JSON_ALLOW_NUL, ret_error);

	if (value != NULL || json_error_code(ret_error) != json_error_numeric_overflow)
		return value;
	value = json_loadb(text, len, flags | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, ret_error);
	restore_integers(value);
	return value;
}

json_t *rpc_load(const void *text, size_t len)
{
	json_error_t error;

	return rpc_too_complex(text, len) ? NULL : load_json(text, len, 0, &error);
}

json_t *rpc_parse(const void *text, size_t len, char reason[RPC_REASON_MAX])
{
	if (!rpc_too_complex(text, len))
		return rpc_parse_trusted(text, len, reason);
	(void)snprintf(reason, RPC_REASON_MAX, "%s", RPC_TOO_COMPLEX);
	return NULL;
}

json_t *rpc_parse_trusted(const void *text, size_t len, char reason[RPC_REASON_MAX])
{
	json_error_t error;
	json_t *value = load_json(text, len, JSON_REJECT_DUPLICATES, &error);

	if (value == NULL)
		(void)snprintf(reason, RPC_REASON_MAX, "%s (line %d, column %d)", error.text,
		               error.line, error.column);
	return value;
}

static bool is_valid_id(const json_t *id)
{
	return json_is_integer(id) || (json_is_string(id) && json_string_length(id) <= RPC_ID_MAX);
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
	if ((ret->result == NULL) == (ret->error == NULL))
		return report_invalid(
		    ret_reason, "message must have a method, or exactly one of result and error");
	if (ret->error != NULL && !json_is_object(ret->error))
		return report_invalid(ret_reason, "error must be an object");
	if (ret->id == NULL)
		return report_invalid(ret_reason, "response must have an id");
	return ST_OK;
}

enum status rpc_decode(json_t *value, struct rpc_message *ret, const char **ret_reason)
{
	const json_t *method = json_object_get(value, "method");
	const char *version = json_string_value(json_object_get(value, "jsonrpc"));
	json_t *id = json_object_get(value, "id");

	memset(ret, 0, sizeof *ret);
	if (!json_is_object(value))
		return report_invalid(ret_reason, "message must be a JSON object");
	if (is_valid_id(id))
		ret->id = id;
	if (!is_within_depth(value, RPC_DEPTH_MAX)) {
		*ret_reason = "message must be nested at most 64 levels deep";
		return ST_LIMIT;
	}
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
	if (ret->params != NULL && !json_is_object(ret->params))
		return report_invalid(ret_reason, "params must be an object");
	return ST_OK;
}

static int append_to_buf(const char *bytes, size_t len, void *arg)
{
	struct buf *b = arg;

	buf_bytes(b, bytes, len);
	return b->st == ST_OK ? 0 : -1;
}

void rpc_put_value(struct buf *b, const json_t *value)
{
	/* Keep the default precision so that numbers round-trip unchanged. */
	if (json_dump_callback(value, append_to_buf, b, JSON_COMPACT | JSON_ENCODE_ANY) != 0 &&
	    b->st == ST_OK)
		b->st = ST_NOMEM;
}

static void put_response_prefix(struct buf *b, const json_t *id)
{
	buf_printf(b, "{\"jsonrpc\":\"2.0\",\"id\":");
	if (id == NULL)
		buf_printf(b, "null");
	else
		rpc_put_value(b, id);
}

void rpc_put_result(struct buf *b, const json_t *id, struct bytes_view result)
{
	put_response_prefix(b, id);
	buf_printf(b, ",\"result\":");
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

void rpc_put_error(struct buf *b, const json_t *id, int code, const char *message, json_t *data)
{
	json_t *error = json_pack("{s:i, s:o}", "code", code, "message", json_text(message));

	if (data != NULL && json_object_set_new(error, "data", data) != 0)
		b->st = ST_NOMEM;
	put_response_prefix(b, id);
	buf_printf(b, ",\"error\":");
	if (error == NULL)
		b->st = ST_NOMEM;
	else
		rpc_put_value(b, error);
	json_decref(error);
	buf_u8(b, '}');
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
