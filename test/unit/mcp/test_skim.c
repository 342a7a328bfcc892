/* Tests for what is read of a message whose sender may have no credential. */
#include "mcp/skim.h"

#include <string.h>

#include "mcp/jsonrpc.h"
#include "mcp/protocol.h"
#include "testing.h"

#define VERSION "\"" MCP_META("protocolVersion") "\":\"v\""

static json_t *skim(const char *text)
{
	return rpc_skim((struct bytes_view){(const uint8_t *)text, strlen(text)});
}

static void assert_skimmed(const char *text, const char *want)
{
	json_auto_t *value = skim(text);
	AUTO_BUF written = buf_with_limit(SIZE_MAX);

	assert_non_null(value);
	rpc_put_value(&written, value);
	assert_string_equal(buf_text(&written), want);
}

TEST(only_what_a_rejection_needs_is_kept)
{
	assert_skimmed("{\"x\":[0.1],\"method\":\"m\",\"i\\u0064\":\"a\",\"jsonrpc\":\"2.0\"}",
	               "{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"m\"}");
	assert_skimmed("{\"params\":{\"arguments\":{\"id\":1},\"task\":{},\"requestState\":\"s\"}}",
	               "{\"params\":{\"task\":{},\"requestState\":\"s\"}}");
	assert_skimmed("{\"params\":{\"_meta\":{\"x\":1," VERSION "}}}",
	               "{\"params\":{\"_meta\":{" VERSION "}}}");
	assert_skimmed("[{\"id\":1,\"id\":2,\"params\":null},0.1]", "[{\"id\":2},null]");
}

TEST(containers_in_kept_members_stay_opaque)
{
	json_auto_t *value = skim("{\"method\":[0.1],\"params\":{\"task\":{\"a\":0.1}}}");

	assert_true(payload_is_opaque(json_object_get(value, "method")));
	assert_true(payload_is_opaque(json_object_get(json_object_get(value, "params"), "task")));
}

TEST(invalid_text_has_no_stand_in)
{
	static const char *const bad[] = {"", "1", "{\"id\":1", "{\"id\":1} x", "[{}", "[{}] x"};

	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		assert_null(skim(bad[i]));
}

TEST(batch_is_read_only_up_to_its_limit)
{
	for (size_t n = RPC_BATCH_MAX; n <= RPC_BATCH_MAX + 1; n++) {
		AUTO_BUF text = buf_with_limit(SIZE_MAX);
		json_auto_t *batch = NULL;

		for (size_t i = 0; i < n; i++)
			buf_printf(&text, "%c{}", i == 0 ? '[' : ',');
		buf_u8(&text, ']');
		batch = rpc_skim(buf_view(&text));
		assert_int_equal(json_array_size(batch), n == RPC_BATCH_MAX ? n : 0);
	}
}
