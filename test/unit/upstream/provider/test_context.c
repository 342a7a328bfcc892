#include "testing.h"

#include <string.h>

#include "mcp/jsonrpc.h"
#include "telemetry/trace/context.h"
#include "upstream/provider/context.h"

#define IDS "-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

static json_t *request_with(const struct call_context *context)
{
	static const char text[] = "{\"" GATEWAY_CONTEXT_KEY "\":{\"principal\":\"root\",\"x\":1},"
	                           "\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\"}";
	json_t *request = rpc_parse_trusted(text, sizeof text - 1, NULL);

	assert_true(call_context_attach(request, context));
	return request;
}

TEST(context_replaces_the_clients_and_survives_serialization)
{
	json_t *headers = json_pack("{s:s}", "x-tenant", "a\"b");
	json_t *request = request_with(&(struct call_context){
	    .caller.principal = "token", .request_id = "7", .headers = headers});
	struct call_context got;
	struct buf text;
	json_t *copy;

	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, request);
	assert_null(strstr(buf_text(&text), "root"));
	copy = rpc_parse_trusted(text.base, text.len, NULL);
	got = call_context_get(copy);
	assert_string_equal(got.caller.principal, "token");
	assert_string_equal(got.request_id, "7");
	assert_true(json_equal(got.headers, headers));
	assert_null(got.traceparent);
	buf_close(&text);
	json_decref(copy);
	json_decref(request);
	json_decref(headers);
}

static bool same_identity(const struct call_context *a, const struct call_context *b)
{
	json_t *values[] = {request_with(a), request_with(b), NULL, NULL};
	bool same;

	values[2] = call_context_identity(values[0]);
	values[3] = call_context_identity(values[1]);
	same = json_equal(values[2], values[3]);
	for (size_t i = 0; i < 4; i++)
		json_decref(values[i]);
	return same;
}

TEST(identity_ignores_only_what_differs_between_attempts)
{
	const struct call_context first = {.caller.principal = "a", .request_id = "1"};

	assert_true(same_identity(&first, &(struct call_context){.caller.principal = "a",
	                                                         .request_id = "2",
	                                                         .traceparent = "00" IDS}));
	assert_false(same_identity(&first, &(struct call_context){.caller.principal = "b"}));
	assert_false(same_identity(
	    &first, &(struct call_context){.caller.principal = "a", .endpoint = "e"}));
}

TEST(traceparent_is_validated)
{
	static const char *const valid[] = {"00" IDS, "01" IDS, "cc" IDS "-future"};
	static const char *const invalid[] = {
	    "",
	    "ff" IDS,
	    "00" IDS "-x",
	    "01" IDS "x",
	    "0G" IDS,
	    "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
	    "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
	    "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01"};
	char parsed[TRACEPARENT_SIZE];

	for (size_t i = 0; i < sizeof valid / sizeof valid[0]; i++) {
		assert_true(traceparent_parse(valid[i], strlen(valid[i]), parsed));
		assert_string_equal(parsed, "00" IDS);
	}
	for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
		assert_false(traceparent_parse(invalid[i], strlen(invalid[i]), parsed));
}
