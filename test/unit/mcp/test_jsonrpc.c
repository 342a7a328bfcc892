/* Tests for strict JSON-RPC parsing: invalid messages are rejected, and IDs are echoed
 * unchanged. */
#include "mcp/jsonrpc.h"

#include <string.h>

#include "testing.h"

static json_t *parse(const char *text)
{
	char why[RPC_WHY_MAX];

	return rpc_parse(text, strlen(text), why);
}

/* Return the reason why text is not a valid JSON-RPC message, or "" if it is valid. */
static const char *rule_of(const char *text)
{
	struct rpc_message m;
	const char *why = "";
	json_t *value = parse(text);

	assert_non_null(value);
	(void)!rpc_read(value, &m, &why);
	json_decref(value);
	return why;
}

TEST(texts_that_two_readers_could_understand_differently_are_refused)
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
static enum status read_deep(size_t levels, struct rpc_message *ret, json_t **ret_value)
{
	char text[400] = "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"m\",\"params\":{\"a\":";
	const char *why;
	size_t len = strlen(text);

	memset(text + len, '[', levels - 2);
	memset(text + len + levels - 2, ']', levels - 2);
	memcpy(text + len + 2 * (levels - 2), "}}", 3);
	*ret_value = parse(text);
	assert_non_null(*ret_value);
	return rpc_read(*ret_value, ret, &why);
}

TEST(whose_message_is_too_deep_is_known)
{
	struct rpc_message m;
	json_t *value;

	assert_int_equal(read_deep(RPC_DEPTH_MAX, &m, &value), ST_OK);
	json_decref(value);
	assert_int_equal(read_deep(RPC_DEPTH_MAX + 1, &m, &value), ST_LIMIT);
	assert_int_equal(json_integer_value(m.id), 7);
	json_decref(value);
}

TEST(large_integers_are_the_nearest_numbers_and_others_stay_exact)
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

TEST(each_broken_rule_is_named)
{
	assert_string_equal(rule_of("[]"), "a message is a JSON object");
	assert_string_equal(rule_of("{\"id\":1,\"method\":\"ping\"}"), "jsonrpc must be \"2.0\"");
	assert_non_null(
	    strstr(rule_of("{\"jsonrpc\":\"2.0\",\"id\":null,\"method\":\"ping\"}"), "id must be"));
	assert_non_null(
	    strstr(rule_of("{\"jsonrpc\":\"2.0\",\"id\":1.5,\"method\":\"ping\"}"), "id must be"));
	assert_non_null(strstr(rule_of("{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"p\\u0000\"}"),
	                       "method must be"));
	assert_non_null(
	    strstr(rule_of("{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\",\"params\":[]}"),
	           "params must be"));
	assert_non_null(strstr(rule_of("{\"jsonrpc\":\"2.0\",\"id\":1}"), "either a result"));
	assert_non_null(
	    strstr(rule_of("{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":1,\"error\":{}}"), "either"));
	assert_string_equal(rule_of("{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{}}"), "");
}

static void assert_answer(const char *id)
{
	char request[128];
	char wanted[128];
	struct rpc_message m;
	const char *why;
	json_t *value;
	struct buf b;

	(void)snprintf(request, sizeof request, "{\"jsonrpc\":\"2.0\",\"id\":%s,\"method\":\"a\"}",
	               id);
	(void)snprintf(wanted, sizeof wanted, "{\"jsonrpc\":\"2.0\",\"id\":%s,\"result\":{}}", id);
	value = parse(request);
	assert_int_equal(rpc_read(value, &m, &why), ST_OK);
	assert_int_equal(m.kind, RPC_REQUEST);
	buf_init(&b, 1000);
	rpc_put_result(&b, m.id, (struct bytes_view){(const uint8_t *)"{}", 2});
	assert_string_equal(buf_text(&b), wanted);
	buf_close(&b);
	json_decref(value);
}

TEST(ids_come_back_as_they_were_sent)
{
	assert_answer("0");
	assert_answer("-1");
	assert_answer("9007199254740993");
	assert_answer("9223372036854775807");
	assert_answer("\"\"");
	assert_answer("\"1\"");
	assert_answer("\"\\\"\xc3\xa4\\\\\"");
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
	rpc_put_call(&b, "a-1", "roots/list", json_object());
	assert_string_equal(
	    buf_text(&b),
	    "{\"jsonrpc\":\"2.0\",\"id\":\"a-1\",\"method\":\"roots/list\",\"params\":{}}");
	buf_close(&b);
}

/* Encode a response with the given ID and result, and assert that rpc_result_in() extracts that
 * result. */
static void assert_result(const char *id, const char *result)
{
	json_t *value = json_loads(id, JSON_DECODE_ANY, NULL);
	struct bytes_view found;
	struct buf b;

	assert_non_null(value);
	buf_init(&b, 1000);
	rpc_put_result(&b, value, (struct bytes_view){(const uint8_t *)result, strlen(result)});
	assert_true(rpc_result_in(buf_view(&b), &found));
	assert_int_equal(found.len, strlen(result));
	assert_memory_equal(found.at, result, found.len);
	buf_close(&b);
	json_decref(value);
}

TEST(a_result_is_found_whatever_its_id_looks_like)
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
	static const char cut[] = "{\"id\":1,\"result\":";
	struct bytes_view found;
	struct buf b;

	buf_init(&b, 1000);
	rpc_put_error(&b, NULL, 1, ",\"result\":", json_pack("{s:i, s:i}", "a", 1, "result", 2));
	assert_false(rpc_result_in(buf_view(&b), &found));
	buf_close(&b);
	assert_false(rpc_result_in((struct bytes_view){(const uint8_t *)cut, strlen(cut)}, &found));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(texts_that_two_readers_could_understand_differently_are_refused),
	    cmocka_unit_test(whose_message_is_too_deep_is_known),
	    cmocka_unit_test(large_integers_are_the_nearest_numbers_and_others_stay_exact),
	    cmocka_unit_test(each_broken_rule_is_named),
	    cmocka_unit_test(ids_come_back_as_they_were_sent),
	    cmocka_unit_test(errors_and_calls_are_written_in_one_line),
	    cmocka_unit_test(a_result_is_found_whatever_its_id_looks_like),
	    cmocka_unit_test(an_error_has_no_result),
	};

	return RUN_TESTS(tests);
}
