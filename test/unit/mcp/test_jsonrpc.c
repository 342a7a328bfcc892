/* Tests for strict JSON-RPC parsing: invalid messages are rejected, and IDs are echoed
 * unchanged. */
#include "mcp/jsonrpc.h"

#include <string.h>

#include "testing.h"

static json_t *parse(const char *text)
{
	AUTO_ERROR error = {0};

	return rpc_parse(text, strlen(text), &error);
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
	    "",
	    "1",
	    "{\"id\":1,\"id\":2}",
	    "{\"id\":1,\"i\\u0064\":2}",
	    "{\"a\":\"\xff\"}",
	    "{\"a\":01}",
	    "{\"a\":1} x",
	    "{\"method\":\"m\",\"params\":{\"name\":\"a\",\"na\\u006de\":\"b\"}}",
	    "{\"params\":{\"name\\u0000\":\"a\"},\"method\":\"m\"}",
	    "[{\"method\":\"m\",\"params\":{\"ref\":{\"uri\":1,\"uri\":2}}}]",
	};

	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		assert_null(parse(bad[i]));
}

static void assert_written_back(const char *text, const char *wanted)
{
	char reason[RPC_REASON_MAX];
	json_t *value = rpc_parse_from_server(text, strlen(text), reason);
	struct buf b;

	buf_init(&b, SIZE_MAX);
	rpc_put_value(&b, value);
	assert_string_equal(buf_text(&b), wanted == NULL ? text : wanted);
	buf_close(&b);
	json_decref(value);
}

#define ODD "{\"n\": [18446744073709551616,1e400,-0,1.50],\"n\":\"\\ud83d\\u0000\\/\"}"

TEST(repair_that_keeps_the_length_is_used)
{
	assert_written_back("{\"result\":\"\xf0\x9f\x98\"}", "{\"result\":\"\xef\xbf\xbd\"}");
}

TEST(payloads_are_written_back_unchanged)
{
	assert_written_back("{\"result\":" ODD "}", NULL);
	assert_written_back("{\"error\":{\"code\":1,\"message\":\"\\udc00\",\"data\":" ODD "}}",
	                    NULL);
	assert_written_back("[{\"method\":\"m\",\"params\":{\"arguments\":" ODD ",\"x\":" ODD
	                    ",\"_meta\":{\"y\":" ODD "},\"inputResponses\":{\"z\":" ODD "}}}]",
	                    NULL);
	assert_written_back("{\"params\":" ODD ",\"method\":\"elicitation/create\"}", NULL);
	assert_written_back("{\"result\":{\r\n \"a\":\n\"\\n\"}}", "{\"result\":{ \"a\":\"\\n\"}}");
}

TEST(invalid_utf8_from_a_server_is_replaced)
{
	/* A truncated character is one error; an encoded surrogate is three. */
	assert_written_back("{\"result\":\"\xf0\x9f\x98 \xed\xa0\x80\"}",
	                    "{\"result\":\"\uFFFD \uFFFD\uFFFD\uFFFD\"}");
}

TEST(only_the_envelope_counts_against_the_memory_limit)
{
	AUTO_ERROR error = {0};
	json_t *value;
	struct buf b;

	for (int nested = 0; nested < 2; nested++) {
		buf_init(&b, SIZE_MAX);
		buf_printf(&b, "{\"method\":\"m\",\"params\":{%s", nested ? "\"arguments\":{" : "");
		for (int i = 0; i < 5000; i++)
			buf_printf(&b, "\"%d\":{},", i);
		buf_printf(&b, "\"z\":0%s}}", nested ? "}" : "");
		value = rpc_parse(b.base, b.len, &error);
		assert_int_equal(value != NULL, nested);
		if (!nested)
			assert_int_equal(error.code, ST_LIMIT);
		json_decref(value);
		buf_close(&b);
	}
}

TEST(null_params_count_as_absent)
{
	static const char text[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\",\"params\":null}";
	json_auto_t *value = parse(text);

	assert_string_equal(validation_error(text), "");
	assert_null(json_object_get(value, "params"));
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
	assert_id_echoed("-0");
	assert_id_echoed("1.0");
	assert_id_echoed("1E3");
	assert_id_echoed("18446744073709551617");
	assert_id_echoed("\"\\ud83d\"");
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
