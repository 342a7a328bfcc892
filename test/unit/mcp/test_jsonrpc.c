/* Tests for strict JSON-RPC parsing: invalid messages are rejected, and IDs are echoed
 * unchanged. */
#include "mcp/jsonrpc.h"

#include <string.h>

#include "testing.h"

static json_t *parse(const char *text)
{
	char reason[RPC_REASON_MAX];

	return rpc_parse(text, strlen(text), reason);
}

/* Return the reason why text is not a valid JSON-RPC message, or "" if it is valid. */
static const char *validation_error(const char *text)
{
	struct rpc_message m;
	const char *reason = "";
	json_t *value = parse(text);

	assert_non_null(value);
	(void)!rpc_decode(value, &m, &reason);
	json_decref(value);
	return reason;
}

TEST(ambiguous_json_is_rejected)
{
	static const char *const bad[] = {
	    "",           "{\"id\":1,\"id\":2}", "{\"a\":\"\xff\"}", "{\"a\":\"\\ud800\"}",
	    "{\"a\":01}", "{\"a\":1e400}",       "{\"a\":1} x",      "1",
	};

	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		assert_null(parse(bad[i]));
}

/* Parse a request nested `levels` deep, counting the top-level object. The caller releases
 * *ret_value. */
static enum status parse_nested_request(size_t levels, struct rpc_message *ret, json_t **ret_value)
{
	char text[400] = "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"m\",\"params\":{\"a\":";
	const char *reason;
	size_t len = strlen(text);

	memset(text + len, '[', levels - 2);
	memset(text + len + levels - 2, ']', levels - 2);
	memcpy(text + len + 2 * (levels - 2), "}}", 3);
	*ret_value = parse(text);
	assert_non_null(*ret_value);
	return rpc_decode(*ret_value, ret, &reason);
}

TEST(id_is_available_when_the_depth_limit_is_exceeded)
{
	struct rpc_message m;
	json_t *value;

	assert_int_equal(parse_nested_request(RPC_DEPTH_MAX, &m, &value), ST_OK);
	json_decref(value);
	assert_int_equal(parse_nested_request(RPC_DEPTH_MAX + 1, &m, &value), ST_LIMIT);
	assert_int_equal(json_integer_value(m.id), 7);
	json_decref(value);
}

TEST(only_oversized_integers_are_rounded)
{
	json_t *value = parse("{\"id\":9007199254740991,\"a\":[18446744073709551616,-3,0.5]}");
	struct buf b;

	buf_init(&b, 200);
	rpc_put_value(&b, value);
	assert_string_equal(buf_text(&b),
	                    "{\"id\":9007199254740991,\"a\":[1.8446744073709552e19,-3,0.5]}");
	buf_close(&b);
	json_decref(value);
}

TEST(invalid_message_is_rejected_with_a_reason)
{
	assert_string_equal(validation_error("[]"), "message must be a JSON object");
	assert_string_equal(validation_error("{\"id\":1,\"method\":\"ping\"}"),
	                    "jsonrpc must be \"2.0\"");
	assert_non_null(
	    strstr(validation_error("{\"jsonrpc\":\"2.0\",\"id\":null,\"method\":\"ping\"}"),
	           "id must be"));
	assert_non_null(
	    strstr(validation_error("{\"jsonrpc\":\"2.0\",\"id\":1.5,\"method\":\"ping\"}"),
	           "id must be"));
	assert_non_null(
	    strstr(validation_error("{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"p\\u0000\"}"),
	           "method must be"));
	assert_non_null(strstr(
	    validation_error("{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\",\"params\":[]}"),
	    "params must be"));
	assert_non_null(strstr(validation_error("{\"jsonrpc\":\"2.0\",\"id\":1}"),
	                       "exactly one of result and error"));
	assert_non_null(
	    strstr(validation_error("{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":1,\"error\":{}}"),
	           "exactly one of"));
	assert_string_equal(validation_error("{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{}}"), "");
}

static void assert_id_echoed(const char *id)
{
	char request[128];
	char wanted[128];
	struct rpc_message m;
	const char *reason;
	json_t *value;
	struct buf b;

	(void)snprintf(request, sizeof request, "{\"jsonrpc\":\"2.0\",\"id\":%s,\"method\":\"a\"}",
	               id);
	(void)snprintf(wanted, sizeof wanted, "{\"jsonrpc\":\"2.0\",\"id\":%s,\"result\":{}}", id);
	value = parse(request);
	assert_int_equal(rpc_decode(value, &m, &reason), ST_OK);
	assert_int_equal(m.kind, RPC_REQUEST);
	buf_init(&b, 1000);
	rpc_put_result(&b, m.id, (struct bytes_view){(const uint8_t *)"{}", 2});
	assert_string_equal(buf_text(&b), wanted);
	buf_close(&b);
	json_decref(value);
}

TEST(ids_are_echoed_unchanged)
{
	assert_id_echoed("0");
	assert_id_echoed("-1");
	assert_id_echoed("9007199254740993");
	assert_id_echoed("9223372036854775807");
	assert_id_echoed("\"\"");
	assert_id_echoed("\"1\"");
	assert_id_echoed("\"\\\"\xc3\xa4\\\\\"");
}

TEST(errors_and_calls_are_written_in_one_line)
{
	struct buf b;

	buf_init(&b, 1000);
	rpc_put_error(&b, NULL, RPC_PARSE_ERROR, "two\nlines", json_pack("{s:i}", "at", 3));
	assert_string_equal(buf_text(&b),
	                    "{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":-32700,"
	                    "\"message\":\"two\\nlines\",\"data\":{\"at\":3}}}");
	buf_reset(&b);
	rpc_put_request(&b, "a-1", "roots/list", json_object());
	assert_string_equal(
	    buf_text(&b),
	    "{\"jsonrpc\":\"2.0\",\"id\":\"a-1\",\"method\":\"roots/list\",\"params\":{}}");
	buf_close(&b);
}

/* Encode a response with the given ID and result, and assert that rpc_extract_result() extracts
 * that result. */
static void assert_result(const char *id, const char *result)
{
	json_t *value = json_loads(id, JSON_DECODE_ANY, NULL);
	struct bytes_view found;
	struct buf b;

	assert_non_null(value);
	buf_init(&b, 1000);
	rpc_put_result(&b, value, (struct bytes_view){(const uint8_t *)result, strlen(result)});
	assert_true(rpc_extract_result(buf_view(&b), &found));
	assert_int_equal(found.len, strlen(result));
	assert_memory_equal(found.at, result, found.len);
	buf_close(&b);
	json_decref(value);
}

TEST(result_is_extracted_regardless_of_id)
{
	static const char *const ids[] = {
	    "1", "\"\"", "\",\"", "\",\\\"result\\\":\"", "\"\\\\\\\",\\\"error\\\":{}\"", "\"}\"",
	};

	for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
		assert_result(ids[i], "{}");
		assert_result(ids[i], "{\"a\":1,\"result\":2,\"error\":3}");
	}
}

TEST(an_error_has_no_result)
{
	static const char truncated[] = "{\"id\":1,\"result\":";
	struct bytes_view found;
	struct buf b;

	buf_init(&b, 1000);
	rpc_put_error(&b, NULL, 1, ",\"result\":", json_pack("{s:i, s:i}", "a", 1, "result", 2));
	assert_false(rpc_extract_result(buf_view(&b), &found));
	buf_close(&b);
	assert_false(rpc_extract_result(
	    (struct bytes_view){(const uint8_t *)truncated, strlen(truncated)}, &found));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(ambiguous_json_is_rejected),
	    cmocka_unit_test(id_is_available_when_the_depth_limit_is_exceeded),
	    cmocka_unit_test(only_oversized_integers_are_rounded),
	    cmocka_unit_test(invalid_message_is_rejected_with_a_reason),
	    cmocka_unit_test(ids_are_echoed_unchanged),
	    cmocka_unit_test(errors_and_calls_are_written_in_one_line),
	    cmocka_unit_test(result_is_extracted_regardless_of_id),
	    cmocka_unit_test(an_error_has_no_result),
	};

	return RUN_TESTS(tests);
}
