/* Tests that adding the result fields of MCP 2026-07-28 to serialized JSON is equivalent to adding
 * them to a parsed value. */
#include "mcp/protocol.h"

#include <string.h>

#include "testing.h"

/* Return true if mcp_splice_result_meta() added the fields to result without parsing it. If so,
 * also assert that the output equals that of mcp_add_result_meta(). */
static bool fast_path_applies(const char *result)
{
	json_t *parsed = json_loads(result, 0, NULL);
	json_t *got;
	struct buf b;
	bool done;

	assert_non_null(parsed);
	buf_init(&b, 1000);
	done = mcp_splice_result_meta(&b,
	                              (struct bytes_view){(const uint8_t *)result, strlen(result)});
	if (done) {
		got = json_loadb((const char *)b.base, b.len, JSON_REJECT_DUPLICATES, NULL);
		assert_non_null(got);
		assert_true(json_equal(got, mcp_add_result_meta(parsed)));
		json_decref(got);
	} else {
		assert_int_equal(b.len, 0);
	}
	buf_close(&b);
	json_decref(parsed);
	return done;
}

TEST(fast_path_matches_the_parsing_path)
{
	assert_true(fast_path_applies("{\"content\":[]}"));
	assert_true(
	    fast_path_applies("{\"content\":[{\"text\":\"}\\\"_meta\\\":{\"}],\"isError\":true}"));
	assert_true(fast_path_applies("{\"a\":\"\\\\\\\"resultType\\\":\\n\"}"));
}

TEST(fast_path_is_skipped_when_keys_may_collide)
{
	static const char *const texts[] = {
	    "{}",
	    "{ }",
	    "{ \"content\": [] }",
	    "{\"_meta\":{\"a\":1}}",
	    "{\"_meta\" : {}}",
	    "{\"\\u005fmeta\":{}}",
	    "{\"_met\\u0061\":{}}",
	    "{\"resultType\":\"input_required\"}",
	    "{\"result\\u0054ype\":\"input_required\"}",
	    "{\"content\":[{\"_meta\":{}}]}",
	};

	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
		assert_false(fast_path_applies(texts[i]));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(fast_path_matches_the_parsing_path),
	    cmocka_unit_test(fast_path_is_skipped_when_keys_may_collide),
	};

	return RUN_TESTS(tests);
}
