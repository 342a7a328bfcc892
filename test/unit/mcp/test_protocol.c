/* Tests that adding the result fields of MCP 2026-07-28 to serialized JSON is equivalent to adding
 * them to a parsed value. */
#include "mcp/protocol.h"

#include <string.h>

#include "testing.h"

/* Return true if mcp_complete_text() added the fields to result without parsing it. If so, also
 * assert that the output equals that of mcp_complete(). */
static bool completes(const char *result)
{
	json_t *read = json_loads(result, 0, NULL);
	json_t *got;
	struct buf b;
	bool done;

	assert_non_null(read);
	buf_init(&b, 1000);
	done = mcp_complete_text(&b, (struct bytes_view){(const uint8_t *)result, strlen(result)});
	if (done) {
		got = json_loadb((const char *)b.base, b.len, JSON_REJECT_DUPLICATES, NULL);
		assert_non_null(got);
		assert_true(json_equal(got, mcp_complete(read)));
		json_decref(got);
	} else {
		assert_int_equal(b.len, 0);
	}
	buf_close(&b);
	json_decref(read);
	return done;
}

TEST(what_is_added_to_a_text_is_what_is_added_to_its_value)
{
	assert_true(completes("{\"content\":[]}"));
	assert_true(completes("{\"content\":[{\"text\":\"}\\\"_meta\\\":{\"}],\"isError\":true}"));
	assert_true(completes("{\"a\":\"\\\\\\\"resultType\\\":\\n\"}"));
}

TEST(a_text_that_may_have_the_same_keys_is_left_alone)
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
		assert_false(completes(texts[i]));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(what_is_added_to_a_text_is_what_is_added_to_its_value),
	    cmocka_unit_test(a_text_that_may_have_the_same_keys_is_left_alone),
	};

	return RUN_TESTS(tests);
}
