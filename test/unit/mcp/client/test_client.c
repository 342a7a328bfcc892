/* Tests for the MCP client state machine: the messages it sends to a server, and the events it
 * produces from the server's messages. */
#include "mcp/client/client.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "mcp/jsonrpc.h"

#include "testing.h"

enum { PATIENCE_MS = 1000 };

struct scene {
	struct mcp_client *c;
	int64_t now_ms;
	struct buf trace; /* events since the last drain_trace() */
};

static void take(struct buf *b, const struct mcp_client_event *e)
{
	static const char *const names[] = {
	    [MCP_SERVER_READY] = "ready",       [MCP_SERVER_LISTS] = "lists",
	    [MCP_SERVER_ANSWERS] = "answers",   [MCP_SERVER_REFUSES] = "refuses",
	    [MCP_SERVER_PROGRESS] = "progress", [MCP_SERVER_LOGS] = "logs",
	    [MCP_SERVER_ASKS] = "asks",         [MCP_SERVER_UPDATES] = "updates",
	    [MCP_SERVER_NOISE] = "noise",       [MCP_SERVER_FAILED] = "failed",
	};

	if (e->type == MCP_SERVER_IS_TOLD) {
		buf_bytes(b, e->text.at, e->text.len);
		return;
	}
	buf_printf(b, "< %s", names[e->type]);
	if (e->request != 0)
		buf_printf(b, " %" PRIu64, e->request);
	if (e->value != NULL && e->type != MCP_SERVER_READY) {
		buf_u8(b, ' ');
		rpc_put_value(b, e->value);
	}
	buf_printf(b, "%s%s\n", e->why[0] == '\0' ? "" : " ", e->why);
}

/* Return the client's events since the previous call as text, in a static buffer. */
static const char *done(struct scene *s)
{
	static char text[8192];
	struct mcp_client_event e;

	while (mcp_client_next(s->c, &e))
		take(&s->trace, &e);
	(void)snprintf(text, sizeof text, "%.*s", (int)s->trace.len, (char *)s->trace.base);
	buf_reset(&s->trace);
	return text;
}

static const char *says(struct scene *s, const char *line)
{
	mcp_client_line(s->c, s->now_ms, line, strlen(line));
	return done(s);
}

#define HELLO(version, abilities)                                                        \
	"{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{\"protocolVersion\":\"" version "\"," \
	"\"capabilities\":{" abilities "}}}"
#define RESULT(id, result) "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"result\":{" result "}}"
#define INITIALIZED        "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}\n"

static void begin(struct scene *s, bool asks)
{
	const struct mcp_client_config config = {
	    .asks = asks, .roots = asks, .patience_ms = PATIENCE_MS};

	*s = (struct scene){.now_ms = 5000};
	buf_init(&s->trace, SIZE_MAX);
	assert_int_equal(mcp_client_new(&config, s->now_ms, &s->c), ST_OK);
}

/* Open the fixture and complete the handshake with a server that has no capabilities. The next
 * request ID is 2. */
static void begin_ready(struct scene *s)
{
	begin(s, true);
	(void)done(s);
	(void)says(s, HELLO("2025-11-25", ""));
}

static void end(struct scene *s)
{
	mcp_client_free(s->c);
	buf_close(&s->trace);
}

static uint64_t ask(struct scene *s)
{
	return mcp_client_request(s->c, "tools/call", json_pack("{s:s}", "name", "t"),
	                          s->now_ms + PATIENCE_MS);
}

TEST(the_handshake_comes_first_and_then_all_lists_with_all_pages)
{
	struct scene s;

	begin(&s, true);
	assert_string_equal(done(&s), "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"initialize\","
	                              "\"params\":{\"protocolVersion\":\"2025-11-25\","
	                              "\"capabilities\":{\"sampling\":{},\"elicitation\":{},"
	                              "\"roots\":{\"listChanged\":true}},\"clientInfo\":{\"name\":"
	                              "\"erlmcp\",\"version\":\"" ERLMCP_VERSION "\"}}}\n");
	assert_int_equal(ask(&s), 2);
	assert_string_equal(done(&s), ""); /* queued until the handshake completes */
	assert_string_equal(
	    says(&s, HELLO("2024-11-05", "\"tools\":{},\"prompts\":{}")),
	    INITIALIZED "{\"jsonrpc\":\"2.0\",\"id\":2,\"method\":\"tools/call\",\"params\":"
	                "{\"name\":\"t\",\"_meta\":{\"progressToken\":2}}}\n"
	                "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"tools/list\",\"params\":{}}\n"
	                "< ready\n");
	assert_string_equal(
	    says(&s, RESULT("3", "\"tools\":[{\"name\":\"a\"}],\"nextCursor\":\"n\"")),
	    "{\"jsonrpc\":\"2.0\",\"id\":4,\"method\":\"tools/list\",\"params\":"
	    "{\"cursor\":\"n\"}}\n");
	assert_string_equal(
	    says(&s, RESULT("4", "\"tools\":[{\"name\":\"b\"}]")),
	    "{\"jsonrpc\":\"2.0\",\"id\":5,\"method\":\"prompts/list\",\"params\":{}}\n");
	/* "Method not found" means an empty list, despite the declared capability. */
	assert_string_equal(
	    says(&s, "{\"jsonrpc\":\"2.0\",\"id\":5,\"error\":{\"code\":-32601}}"),
	    "< lists {\"tools\":[{\"name\":\"a\"},{\"name\":\"b\"}],\"resources\":[],"
	    "\"resourceTemplates\":[],\"prompts\":[]}\n");
	assert_string_equal(says(&s, RESULT("2", "\"content\":[]")),
	                    "< answers 2 {\"content\":[]}\n");
	end(&s);
}

TEST(lists_that_change_are_asked_for_again_but_not_all_the_time)
{
	static const char changed[] =
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/tools/list_changed\"}";
	struct scene s;

	begin(&s, false);
	(void)done(&s);
	(void)says(&s, HELLO("2025-11-25", "\"tools\":{}"));
	assert_string_equal(says(&s, changed), "");
	assert_string_equal(says(&s, RESULT("2", "\"tools\":[]")),
	                    "< lists {\"tools\":[],\"resources\":[],\"resourceTemplates\":[],"
	                    "\"prompts\":[]}\n");
	assert_string_equal(says(&s, changed), "");
	mcp_client_tick(s.c, s.now_ms + MCP_CLIENT_LIST_MS - 1);
	assert_string_equal(done(&s), "");
	mcp_client_tick(s.c, s.now_ms + MCP_CLIENT_LIST_MS);
	assert_string_equal(
	    done(&s), "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"tools/list\",\"params\":{}}\n");
	/* A list that fails to load is omitted rather than reported as empty. */
	assert_string_equal(says(&s, "{\"jsonrpc\":\"2.0\",\"id\":3,\"error\":{\"code\":-32603}}"),
	                    "< lists {\"resources\":[],\"resourceTemplates\":[],\"prompts\":[]}\n");
	end(&s);
}

TEST(answers_that_nobody_waits_for_are_nothing)
{
	struct scene s;
	uint64_t call;

	begin_ready(&s);
	call = ask(&s);
	assert_int_equal(call, 2);
	(void)done(&s);
	assert_string_equal(says(&s, RESULT("3", "")), "");
	assert_string_equal(says(&s, RESULT("\"2\"", "")), "");
	assert_string_equal(says(&s, RESULT("2", "\"a\":1")), "< answers 2 {\"a\":1}\n");
	assert_string_equal(says(&s, RESULT("2", "\"a\":2")), "");
	call = ask(&s);
	(void)done(&s);
	mcp_client_cancel(s.c, call);
	assert_string_equal(done(&s), "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                              "\"params\":{\"requestId\":3}}\n");
	assert_string_equal(says(&s, RESULT("3", "")), "");
	(void)ask(&s);
	(void)done(&s);
	assert_string_equal(says(&s, "{\"jsonrpc\":\"2.0\",\"id\":4,\"error\":{\"code\":\"x\"}}"),
	                    "< refuses 4 {\"code\":-32603,\"message\":\"it does not say why\"}\n");
	end(&s);
}

TEST(progress_belongs_to_a_call)
{
	static const char progress[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/progress\","
	                               "\"params\":{\"progressToken\":%s,\"progress\":%s}}";
	char line[256];
	struct scene s;

	begin_ready(&s);
	(void)ask(&s);
	(void)done(&s);
	(void)snprintf(line, sizeof line, progress, "2", "0.5");
	assert_string_equal(says(&s, line),
	                    "< progress 2 {\"progressToken\":2,\"progress\":0.5}\n");
	(void)snprintf(line, sizeof line, progress, "7", "1");
	assert_string_equal(says(&s, line), "");
	(void)snprintf(line, sizeof line, progress, "2", "\"much\"");
	assert_string_equal(says(&s, line), "");
	end(&s);
}

TEST(its_questions_are_answered_under_its_own_ids)
{
	static const char question[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"roots/list\"}";
	json_t *roots = json_pack("{s:[]}", "roots");
	struct scene s;

	begin_ready(&s);
	assert_string_equal(says(&s, "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"ping\"}"),
	                    "{\"jsonrpc\":\"2.0\",\"id\":7,\"result\":{}}\n");
	assert_string_equal(says(&s, question),
	                    "< asks 2 {\"method\":\"roots/list\",\"params\":{}}\n");
	mcp_client_answer(s.c, 2, roots);
	mcp_client_answer(s.c, 2, roots);
	assert_string_equal(done(&s),
	                    "{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"result\":{\"roots\":[]}}\n");
	for (int i = 0; i < MCP_CLIENT_QUESTIONS_MAX; i++)
		(void)says(&s, question);
	assert_non_null(strstr(says(&s, question), "too many questions"));
	mcp_client_answer(s.c, 3, NULL);
	assert_non_null(strstr(done(&s), "\"code\":-32601"));
	json_decref(roots);
	end(&s);
	/* A shared upstream has no single client to relay input requests to. */
	begin(&s, false);
	(void)done(&s);
	(void)says(&s, HELLO("2025-11-25", ""));
	assert_non_null(strstr(says(&s, question), "Method not found"));
	end(&s);
}

TEST(who_is_late_is_waited_for_no_longer)
{
	struct scene s;

	begin_ready(&s);
	(void)ask(&s);
	(void)done(&s);
	mcp_client_tick(s.c, s.now_ms + PATIENCE_MS - 1);
	assert_string_equal(done(&s), "");
	mcp_client_tick(s.c, s.now_ms + PATIENCE_MS);
	assert_string_equal(done(&s), "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                              "\"params\":{\"requestId\":2}}\n"
	                              "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"ping\","
	                              "\"params\":{}}\n< refuses 2\n");
	end(&s);
	begin(&s, true);
	(void)done(&s);
	mcp_client_tick(s.c, s.now_ms + PATIENCE_MS);
	assert_string_equal(done(&s), "< failed it does not answer\n");
	assert_string_equal(says(&s, HELLO("2025-11-25", "")), "");
	end(&s);
}

/* A server that stays silent after a request timeout has failed. Any message from it proves that it
 * is alive. */
TEST(who_hangs_is_given_up)
{
	static const int64_t late_ms = PATIENCE_MS + MCP_CLIENT_PING_MS;
	struct scene s;

	for (int speaks = 0; speaks < 2; speaks++) {
		begin_ready(&s);
		(void)ask(&s);
		mcp_client_tick(s.c, s.now_ms + PATIENCE_MS);
		(void)done(&s);
		if (speaks)
			(void)says(&s, RESULT("2", ""));
		mcp_client_tick(s.c, s.now_ms + late_ms - 1);
		assert_string_equal(done(&s), "");
		mcp_client_tick(s.c, s.now_ms + late_ms);
		assert_string_equal(done(&s), speaks ? "" : "< failed it hangs\n");
		end(&s);
	}
}

TEST(who_works_on_a_call_may_tell_his_lists_later)
{
	struct scene s;

	begin(&s, true);
	(void)done(&s);
	(void)says(&s, HELLO("2025-11-25", "\"tools\":{}"));
	s.now_ms += 1;
	(void)ask(&s);
	(void)done(&s);
	mcp_client_tick(s.c, s.now_ms + PATIENCE_MS - 1);
	assert_string_equal(
	    done(&s), "{\"jsonrpc\":\"2.0\",\"id\":4,\"method\":\"tools/list\",\"params\":{}}\n");
	assert_string_equal(says(&s, RESULT("2", "\"tools\":[]")), "");
	assert_string_equal(says(&s, RESULT("3", "")), "< answers 3 {}\n");
	mcp_client_tick(s.c, s.now_ms + 3 * PATIENCE_MS);
	assert_string_equal(done(&s), "< failed it does not answer what it offers\n");
	end(&s);
}

TEST(what_is_no_server_is_given_up)
{
	struct scene s;

	begin(&s, true);
	(void)done(&s);
	assert_string_equal(says(&s, "Server listening"), "< noise Server listening\n");
	assert_string_equal(says(&s, HELLO("2026-07-28", "")),
	                    "< failed it wants to speak a version of MCP that is not known here: "
	                    "2026-07-28\n");
	end(&s);
	begin(&s, true);
	(void)done(&s);
	for (int i = 0; i < MCP_CLIENT_NOISE_MAX; i++)
		assert_string_equal(says(&s, "x"), "< noise x\n");
	assert_string_equal(says(&s, "x"),
	                    "< failed it does not speak MCP on its standard output\n");
	assert_string_equal(says(&s, "x"), "");
	end(&s);
}

#define META                                                                                      \
	"\"io.modelcontextprotocol/protocolVersion\":\"2026-07-28\","                             \
	"\"io.modelcontextprotocol/"                                                              \
	"clientInfo\":{\"name\":\"erlmcp\",\"version\":\"" ERLMCP_VERSION                         \
	"\"},\"io.modelcontextprotocol/clientCapabilities\":{\"sampling\":{},\"elicitation\":{}," \
	"\"roots\":{}},\"io.modelcontextprotocol/logLevel\":\"debug\""
#define NO_VERSION(id) \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"error\":{\"code\":-32022,\"message\":\"no\"}}"

/* Open the fixture and complete discovery with an MCP 2026-07-28 server that has no capabilities.
 * Call 2 is pending, and the next request ID is 4. */
static void begin_modern(struct scene *s)
{
	begin(s, true);
	(void)done(s);
	assert_int_equal(ask(s), 2); /* queued until discovery completes */
	assert_string_equal(says(s, NO_VERSION("1")),
	                    "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"server/discover\","
	                    "\"params\":{\"_meta\":{" META "}}}\n");
	assert_string_equal(says(s, RESULT("3", "\"supportedVersions\":[\"2026-07-28\"],"
	                                        "\"capabilities\":{}")),
	                    "{\"jsonrpc\":\"2.0\",\"id\":2,\"method\":\"tools/call\",\"params\":"
	                    "{\"name\":\"t\",\"_meta\":{\"progressToken\":2," META "}}}\n"
	                    "< ready\n< lists {\"tools\":[],\"resources\":[],"
	                    "\"resourceTemplates\":[],\"prompts\":[]}\n");
}

TEST(modern_servers_ask_by_answering)
{
	json_t *name = json_pack("{s:s}", "action", "accept");
	struct scene s;

	begin_modern(&s);
	assert_string_equal(
	    says(&s,
	         RESULT("2", "\"resultType\":\"input_required\",\"requestState\":\"x\","
	                     "\"inputRequests\":{\"who\":{\"method\":\"elicitation/create\"}}")),
	    "< asks 4 {\"method\":\"elicitation/create\",\"params\":{}}\n");
	mcp_client_answer(s.c, 4, name);
	assert_string_equal(done(&s),
	                    "{\"jsonrpc\":\"2.0\",\"id\":5,\"method\":\"tools/call\",\"params\":"
	                    "{\"name\":\"t\",\"_meta\":{\"progressToken\":2," META "},"
	                    "\"inputResponses\":{\"who\":{\"action\":\"accept\"}},"
	                    "\"requestState\":\"x\"}}\n");
	assert_string_equal(says(&s, RESULT("5", "\"resultType\":\"complete\",\"a\":1")),
	                    "< answers 2 {\"a\":1}\n");
	/* No client can respond to the input request. */
	(void)ask(&s);
	(void)done(&s);
	(void)says(&s, RESULT("6", "\"resultType\":\"input_required\","
	                           "\"inputRequests\":{\"a\":{\"method\":\"b\"}}"));
	mcp_client_answer(s.c, 7, NULL);
	assert_string_equal(done(&s), "< refuses 6 {\"code\":-32603,\"message\":\"it asks, and "
	                              "there is no client that could answer\"}\n");
	/* Canceling a call discards its input request. */
	(void)ask(&s);
	(void)done(&s);
	(void)says(&s, RESULT("8", "\"resultType\":\"input_required\","
	                           "\"inputRequests\":{\"a\":{\"method\":\"b\"}}"));
	mcp_client_cancel(s.c, 8);
	mcp_client_answer(s.c, 9, name);
	assert_string_equal(done(&s), "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                              "\"params\":{\"requestId\":8}}\n");
	json_decref(name);
	end(&s);
}

TEST(who_keeps_no_session_may_be_a_modern_server_too)
{
	static const char probe[] =
	    INITIALIZED "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"server/discover\","
	                "\"params\":{\"_meta\":{" META "}}}\n";
	static const char *const answers[] = {
	    RESULT("3", "\"supportedVersions\":[\"2026-07-28\"],\"capabilities\":{}"),
	    "{\"jsonrpc\":\"2.0\",\"id\":3,\"error\":{\"code\":-32601}}", NULL};

	for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
		struct scene s;

		begin(&s, true);
		(void)done(&s);
		(void)ask(&s); /* queued until the handshake completes */
		mcp_client_has_no_session(s.c);
		assert_string_equal(says(&s, HELLO("2025-11-25", "")), probe);
		mcp_client_tick(s.c, s.now_ms + PATIENCE_MS - 1);
		assert_string_equal(done(&s), "");
		if (answers[i] == NULL)
			mcp_client_lose(s.c, s.now_ms, 3, "why", false);
		else
			mcp_client_line(s.c, s.now_ms, answers[i], strlen(answers[i]));
		assert_int_equal(strstr(done(&s), "2026-07-28") != NULL, i == 0);
		assert_string_equal(says(&s, RESULT("2", "\"a\":1")), "< answers 2 {\"a\":1}\n");
		end(&s);
	}
}

TEST(modern_servers_tell_changes_on_a_request_without_an_end)
{
	struct scene s;

	begin_modern(&s);
	mcp_client_tick(s.c, s.now_ms);
	assert_non_null(strstr(done(&s), "\"id\":4,\"method\":\"subscriptions/listen\""));
	mcp_client_watch(s.c, "a:b", true, s.now_ms + PATIENCE_MS);
	assert_non_null(strstr(done(&s), "\"requestId\":4"));
	mcp_client_tick(s.c, s.now_ms);
	assert_non_null(strstr(done(&s), "\"resourceSubscriptions\":[\"a:b\"]"));
	/* If the subscription is lost, the client resubscribes after a delay and checks for missed
	 * changes. */
	mcp_client_lose(s.c, s.now_ms, 5, "why", false);
	mcp_client_tick(s.c, s.now_ms);
	assert_string_equal(done(&s), "");
	mcp_client_tick(s.c, s.now_ms + 5000);
	assert_non_null(strstr(done(&s), "subscriptions/listen"));
	/* If the server rejects the subscription, the client does not retry. */
	(void)says(&s, NO_VERSION("6"));
	mcp_client_tick(s.c, s.now_ms + 20000);
	assert_null(strstr(done(&s), "subscriptions/listen"));
	end(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(the_handshake_comes_first_and_then_all_lists_with_all_pages),
	    cmocka_unit_test(lists_that_change_are_asked_for_again_but_not_all_the_time),
	    cmocka_unit_test(answers_that_nobody_waits_for_are_nothing),
	    cmocka_unit_test(progress_belongs_to_a_call),
	    cmocka_unit_test(its_questions_are_answered_under_its_own_ids),
	    cmocka_unit_test(who_is_late_is_waited_for_no_longer),
	    cmocka_unit_test(who_hangs_is_given_up),
	    cmocka_unit_test(who_works_on_a_call_may_tell_his_lists_later),
	    cmocka_unit_test(what_is_no_server_is_given_up),
	    cmocka_unit_test(modern_servers_ask_by_answering),
	    cmocka_unit_test(who_keeps_no_session_may_be_a_modern_server_too),
	    cmocka_unit_test(modern_servers_tell_changes_on_a_request_without_an_end),
	};

	return RUN_TESTS(tests);
}
