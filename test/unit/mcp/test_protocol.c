/* Tests for splicing the result fields of MCP 2026-07-28 into serialized JSON. */
#include "mcp/protocol.h"

#include <string.h>

#include "testing.h"

#define SERVER_INFO                                                                 \
	"\"" MCP_META("serverInfo") "\":{\"name\":\"erlmcp\",\"title\":\"erlmcp\"," \
	                            "\"version\":\"" ERLMCP_VERSION "\"}"
#define ADDED "\"resultType\":\"complete\",\"_meta\":{"

static void assert_spliced(const char *result, const char *wanted)
{
	struct buf b;

	buf_init(&b, 1000);
	mcp_splice_result_meta(&b, (struct bytes_view){(const uint8_t *)result, strlen(result)},
	                       NULL);
	assert_string_equal(buf_text(&b), wanted);
	buf_close(&b);
}

TEST(other_members_are_copied_as_written)
{
	assert_spliced("{ }", "{" ADDED SERVER_INFO "}}");
	assert_spliced("{\"a\" : 1.50,\"a\":[{\"_meta\":\"\\ud83d\"}]}",
	               "{\"a\" : 1.50,\"a\":[{\"_meta\":\"\\ud83d\"}]," ADDED SERVER_INFO "}}");
}

TEST(existing_fields_are_merged_in_any_spelling)
{
	assert_spliced("{\"\\u005fmeta\":{\"n\":1e999}}",
	               "{" ADDED "\"n\":1e999," SERVER_INFO "}}");
	assert_spliced("{\"result\\u0054ype\":\"task\",\"_meta\":null}",
	               "{" ADDED SERVER_INFO "}}");
}

static bool is_error(const char *result)
{
	return mcp_result_is_error(text_view(result));
}

TEST(only_the_last_top_level_member_makes_a_result_an_error)
{
	assert_true(is_error("{\"isError\":true}"));
	assert_true(is_error("{\"a\":{\"isError\":false},\"isError\" :\ttrue}"));
	assert_true(is_error("{\"isError\":false,\"isError\":true}"));
	assert_false(is_error("{\"isError\":true,\"isError\":false}"));
	assert_false(is_error("{\"a\":{\"isError\":true},\"isError\":false}"));
	assert_false(is_error("{\"a\":\"{\\\"isError\\\":true}\"}"));
	assert_false(is_error("{\"a\":\"isError\"}"));
	assert_false(is_error(""));
}
