/* Tests for the MCP client state machine: the messages it sends to a server, and the events it
 * produces from the server's messages. */
#include "mcp/client/client.h"
#include "mcp/client/resubscription.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "mcp/client/lists.h"
#include "mcp/jsonrpc.h"

#include "testing.h"

#define EXTENSIONS                                                       \
	"\"extensions\":{\"io.modelcontextprotocol/ui\":{\"mimeTypes\":" \
	"[\"text/html;profile=mcp-app\"]},\"io.modelcontextprotocol/skills\":{}}"

enum { TIMEOUT_MS = 1000 };

struct fixture {
	struct mcp_client *c;
	int64_t now_ms;
	struct buf trace; /* events since the last drain_trace() */
};

static void trace_event(struct buf *b, const struct mcp_client_event *e)
{
	static const char *const names[] = {
	    [CLIENT_EV_READY] = "ready",
	    [CLIENT_EV_LISTS] = "lists",
	    [CLIENT_EV_RESULT] = "answers",
	    [CLIENT_EV_ERROR] = "refuses",
	    [CLIENT_EV_PROGRESS] = "progress",
	    [CLIENT_EV_LOG] = "logs",
	    [CLIENT_EV_INPUT_REQUEST] = "asks",
	    [CLIENT_EV_RESOURCE_UPDATED] = "updates",
	    [CLIENT_EV_HIDDEN_TASKS] = "hidden tasks",
	    [CLIENT_EV_INVALID_LINE] = "noise",
	    [CLIENT_EV_FAILED] = "failed",
	    [CLIENT_EV_REQUEST_LOST] = "lost",
	    [CLIENT_EV_NOTIFICATION] = "notifies",
	    [CLIENT_EV_TASK] = "task",
	};

	if (e->type == CLIENT_EV_SEND) {
		buf_bytes(b, e->message->text.at, e->message->text.len);
		return;
	}
	buf_printf(b, "< %s", names[e->type]);
	if (e->request != 0)
		buf_printf(b, " %" PRIu64, e->request);
	if (e->value != NULL && e->type != CLIENT_EV_READY) {
		buf_u8(b, ' ');
		rpc_put_value(b, e->value);
	}
	buf_printf(b, "%s%s\n", e->reason[0] == '\0' ? "" : " ", e->reason);
}

/* Return the client's events since the previous call as text, in a static buffer. */
static const char *drain_trace(struct fixture *s)
{
	static char text[8192];
	struct mcp_client_event e;

	while (mcp_client_next_event(s->c, &e))
		trace_event(&s->trace, &e);
	(void)snprintf(text, sizeof text, "%.*s", (int)s->trace.len, (char *)s->trace.base);
	buf_reset(&s->trace);
	return text;
}

static void feed_line(struct mcp_client *c, int64_t now_ms, const char *line, size_t len)
{
	mcp_client_feed_message(c, now_ms,
	                        &(struct mcp_incoming){.text = {(const uint8_t *)line, len}});
}

static const char *server_sends(struct fixture *s, const char *line)
{
	feed_line(s->c, s->now_ms, line, strlen(line));
	return drain_trace(s);
}

#define INIT_RESULT(version, capabilities)                                               \
	"{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{\"protocolVersion\":\"" version "\"," \
	"\"capabilities\":{" capabilities "}}}"
#define RESULT(id, result) "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"result\":{" result "}}"
#define INITIALIZED        "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}\n"

static void fixture_open(struct fixture *s, bool relay_input)
{
	const struct mcp_client_config config = {
	    .accepts_input_requests = relay_input, .roots = relay_input, .timeout_ms = TIMEOUT_MS};

	*s = (struct fixture){.now_ms = 5000};
	buf_init(&s->trace, SIZE_MAX);
	s->c = mcp_client_new(&config, s->now_ms);
}

/* Open the fixture and complete the handshake with a server that has no capabilities. The next
 * request ID is 2. */
static void fixture_open_ready(struct fixture *s)
{
	fixture_open(s, true);
	(void)drain_trace(s);
	(void)server_sends(s, INIT_RESULT("2025-11-25", ""));
}

static void fixture_close(struct fixture *s)
{
	mcp_client_free(s->c);
	buf_close(&s->trace);
}

static uint64_t call_tool(struct fixture *s)
{
	return mcp_client_request(s->c, "tools/call", json_pack("{s:s}", "name", "t"),
	                          s->now_ms + TIMEOUT_MS);
}

TEST(server_cannot_answer_a_call_that_waits_for_the_handshake)
{
	struct fixture s;

	fixture_open(&s, true);
	assert_int_equal(call_tool(&s), 2);
	(void)drain_trace(&s);
	assert_string_equal(server_sends(&s, RESULT("2", "\"early\":1")), "");
	assert_null(strstr(server_sends(&s, RESULT("2", "malformed")), "lost"));
	assert_string_equal(server_sends(&s, "{\"jsonrpc\":\"2.0\",\"method\":"
	                                     "\"notifications/progress\",\"params\":"
	                                     "{\"progressToken\":2,\"progress\":1}}"),
	                    "");
	assert_non_null(strstr(server_sends(&s, INIT_RESULT("2025-11-25", "")),
	                       "\"id\":2,\"method\":\"tools/call\""));
	assert_string_equal(server_sends(&s, RESULT("2", "")), "< answers 2 {}\n");
	fixture_close(&s);
}

#define SUBSCRIBE(id, uri)                                                       \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"resources/subscribe\"," \
	"\"params\":{\"uri\":\"" uri "\"}}\n"

static void lose_last_request(struct fixture *s)
{
	(void)drain_trace(s);
	mcp_client_fail_request(s->c, s->now_ms, mcp_client_last_id(s->c), "reset", false);
}

static void answer_request(struct fixture *s, uint64_t id)
{
	char line[64];

	(void)snprintf(line, sizeof line, RESULT("%" PRIu64, ""), id);
	(void)server_sends(s, line);
}

/* Tick after delay_ms, and return how many requests that sends. */
static uint64_t count_requests_after(struct fixture *s, int64_t delay_ms)
{
	const uint64_t before = mcp_client_last_id(s->c);

	s->now_ms += delay_ms;
	mcp_client_tick(s->c, s->now_ms);
	return mcp_client_last_id(s->c) - before;
}

static void expect_one_request_after(struct fixture *s, int64_t delay_ms)
{
	assert_int_equal(mcp_client_resubscription_due_ms(s->c), s->now_ms + delay_ms);
	assert_int_equal(count_requests_after(s, delay_ms - 1), 0);
	assert_int_equal(count_requests_after(s, 1), 1);
}

TEST(lost_subscription_is_resent_unless_it_is_withdrawn)
{
	struct fixture s;

	fixture_open_ready(&s);
	mcp_client_set_subscription(s.c, "a:", true, s.now_ms);
	mcp_client_set_subscription(s.c, "b:", true, s.now_ms);
	mcp_client_set_subscription(s.c, "c:", true, s.now_ms);
	mcp_client_fail_request(s.c, s.now_ms, 2, "reset", false);
	mcp_client_set_subscription(s.c, "a:", false, s.now_ms);
	mcp_client_set_subscription(s.c, "b:", false, s.now_ms);
	mcp_client_fail_request(s.c, s.now_ms, 3, "reset", false);
	mcp_client_fail_request(s.c, s.now_ms, 4, "reset", false);
	(void)drain_trace(&s);
	expect_one_request_after(&s, 250);
	assert_string_equal(drain_trace(&s), SUBSCRIBE("7", "c:"));
	assert_string_equal(server_sends(&s, RESULT("7", "")), "");
	assert_int_equal(mcp_client_resubscription_due_ms(s.c), INT64_MAX);
	fixture_close(&s);
}

TEST(subscriptions_outlast_an_outage_with_one_request_at_a_time)
{
	enum { URIS = RESUBSCRIPTION_BATCH_MAX + 10 };
	struct fixture s;
	char uri[16];

	fixture_open_ready(&s);
	for (unsigned i = 0; i < URIS; i++) {
		(void)snprintf(uri, sizeof uri, "a:%u", i);
		mcp_client_set_subscription(s.c, uri, true, s.now_ms);
		lose_last_request(&s);
	}
	for (unsigned i = 0; i < 100; i++) {
		expect_one_request_after(&s, i < 7 ? 250 << i : 30000);
		lose_last_request(&s);
	}
	expect_one_request_after(&s, 30000);
	answer_request(&s, mcp_client_last_id(s.c));
	assert_int_equal(count_requests_after(&s, 0), RESUBSCRIPTION_BATCH_MAX);
	assert_int_equal(count_requests_after(&s, 100), 0);
	for (unsigned i = 0; i < RESUBSCRIPTION_BATCH_MAX; i++)
		answer_request(&s, mcp_client_last_id(s.c) - i);
	assert_int_equal(count_requests_after(&s, 0), URIS - 1 - RESUBSCRIPTION_BATCH_MAX);
	fixture_close(&s);
}

TEST(other_responses_hasten_a_subscription_only_while_that_may_help)
{
	struct fixture s;

	fixture_open_ready(&s);
	mcp_client_set_subscription(s.c, "a:", true, s.now_ms);
	for (unsigned i = 0; i < 10; i++) {
		lose_last_request(&s);
		assert_int_equal(count_requests_after(&s, 30000), 1);
	}
	for (unsigned i = 0; i < 10; i++) {
		lose_last_request(&s);
		answer_request(&s, call_tool(&s));
		expect_one_request_after(&s, i < 7 ? 250 << i : 30000);
	}
	fixture_close(&s);
}

TEST(subscription_is_resent_after_a_timeout_and_after_the_requested_delay)
{
	struct fixture s;

	fixture_open_ready(&s);
	mcp_client_set_subscription(s.c, "a:", true, s.now_ms);
	assert_int_equal(count_requests_after(&s, TIMEOUT_MS), 0); /* not even a ping */
	assert_non_null(strstr(drain_trace(&s), "\"requestId\":2"));
	expect_one_request_after(&s, 250);
	assert_string_equal(drain_trace(&s), SUBSCRIBE("3", "a:"));
	mcp_client_delay_request(s.c, 3, s.now_ms + 90000);
	lose_last_request(&s);
	answer_request(&s, call_tool(&s));
	expect_one_request_after(&s, 90000);
	fixture_close(&s);
}

TEST(any_answer_ends_a_subscription_request)
{
	static const char *const answers[] = {
	    "{\"jsonrpc\":\"2.0\",\"id\":2,\"error\":{\"code\":-32601,\"message\":\"no\"}}",
	    "{\"jsonrpc\":\"2.0\",\"id\":2,\"result\":true}", RESULT("2", "malformed")};

	for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
		struct fixture s;

		fixture_open_ready(&s);
		mcp_client_set_subscription(s.c, "a:", true, s.now_ms);
		(void)server_sends(&s, answers[i]);
		assert_int_equal(count_requests_after(&s, TIMEOUT_MS), 0);
		assert_int_equal(mcp_client_resubscription_due_ms(s.c), INT64_MAX);
		fixture_close(&s);
	}
}

TEST(resumed_client_sends_a_ping_instead_of_a_handshake)
{
	const struct mcp_client_config config = {.timeout_ms = TIMEOUT_MS, .resume_after_id = 100};
	json_t *result = json_pack("{s:{s:{}}}", "capabilities", "tools");
	struct fixture s = {.now_ms = 5000};
	const char *trace;

	buf_init(&s.trace, SIZE_MAX);
	s.c = mcp_client_new(&config, s.now_ms);
	assert_int_equal(call_tool(&s), 101);
	assert_string_equal(drain_trace(&s), "");
	mcp_client_resume(s.c, s.now_ms, result);
	assert_string_equal(drain_trace(&s),
	                    "{\"jsonrpc\":\"2.0\",\"id\":102,\"method\":\"ping\",\"params\":{}}\n");
	trace = server_sends(&s, "{\"jsonrpc\":\"2.0\",\"id\":102,\"error\":{\"code\":-32601,"
	                         "\"message\":\"no ping\"}}");
	assert_non_null(strstr(trace, "\"progressToken\":101"));
	assert_non_null(strstr(trace, "\"id\":103,\"method\":\"tools/list\""));
	assert_null(strstr(trace, "initialize"));
	json_decref(result);
	fixture_close(&s);
}

TEST(handshake_precedes_calls_and_paginated_listing)
{
	struct fixture s;

	fixture_open(&s, true);
	assert_string_equal(drain_trace(&s),
	                    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"initialize\","
	                    "\"params\":{\"protocolVersion\":\"2025-11-25\","
	                    "\"capabilities\":{\"sampling\":{},\"elicitation\":{},"
	                    "\"roots\":{\"listChanged\":true}," EXTENSIONS
	                    "},\"clientInfo\":{\"name\":"
	                    "\"erlmcp\",\"version\":\"" ERLMCP_VERSION "\"}}}\n");
	assert_int_equal(call_tool(&s), 2);
	assert_string_equal(drain_trace(&s), ""); /* queued until the handshake completes */
	assert_string_equal(
	    server_sends(&s, INIT_RESULT("2024-11-05", "\"tools\":{},\"prompts\":{}")), INITIALIZED
	    "{\"jsonrpc\":\"2.0\",\"id\":2,\"method\":\"tools/call\",\"params\":"
	    "{\"name\":\"t\",\"_meta\":{\"progressToken\":2}}}\n"
	    "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"tools/list\",\"params\":{}}\n"
	    "{\"jsonrpc\":\"2.0\",\"id\":4,\"method\":\"prompts/list\",\"params\":{}}\n"
	    "< ready\n< lists {\"resources\":[],\"resourceTemplates\":[],\"skills\":[]}\n");
	assert_string_equal(
	    server_sends(&s, RESULT("3", "\"tools\":[{\"name\":\"a\"}],\"nextCursor\":\"n\"")),
	    "{\"jsonrpc\":\"2.0\",\"id\":5,\"method\":\"tools/list\",\"params\":"
	    "{\"cursor\":\"n\"}}\n");
	assert_string_equal(
	    server_sends(&s, RESULT("5", "\"tools\":[{\"name\":\"b\"}],\"nextCursor\":\"n\"")),
	    "< lists {\"tools\":[{\"name\":\"a\"},{\"name\":\"b\"}]} tools/list may be incomplete: "
	    "the server repeated a cursor\n");
	/* "Method not found" means an empty list, despite the declared capability. */
	assert_string_equal(
	    server_sends(&s, "{\"jsonrpc\":\"2.0\",\"id\":4,\"error\":{\"code\":-32601}}"),
	    "< lists {\"prompts\":[]}\n");
	assert_string_equal(server_sends(&s, RESULT("2", "\"content\":[]")),
	                    "< answers 2 {\"content\":[]}\n");
	fixture_close(&s);
}

TEST(list_refresh_is_rate_limited)
{
	static const char changed[] =
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/tools/list_changed\"}";
	struct fixture s;

	fixture_open(&s, false);
	(void)drain_trace(&s);
	(void)server_sends(&s, INIT_RESULT("2025-11-25", "\"tools\":{}"));
	assert_string_equal(server_sends(&s, changed), "");
	assert_string_equal(server_sends(&s, RESULT("2", "\"tools\":[]")),
	                    "< lists {\"tools\":[]}\n");
	assert_string_equal(server_sends(&s, changed), "");
	mcp_client_tick(s.c, s.now_ms + MCP_LIST_INTERVAL_MS - 1);
	assert_string_equal(drain_trace(&s), "");
	mcp_client_tick(s.c, s.now_ms + MCP_LIST_INTERVAL_MS);
	assert_string_equal(
	    drain_trace(&s),
	    "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"tools/list\",\"params\":{}}\n");
	/* A list that fails to load is not reported as empty. */
	assert_string_equal(
	    server_sends(&s, "{\"jsonrpc\":\"2.0\",\"id\":3,\"error\":{\"code\":-32603}}"),
	    "< lists {\"tools\":null} tools/list failed or timed out\n");
	fixture_close(&s);
}

TEST(failed_list_is_not_repeated_earlier_than_the_server_asks)
{
	struct fixture s;

	fixture_open(&s, false);
	(void)drain_trace(&s);
	(void)server_sends(&s, INIT_RESULT("2025-11-25", "\"tools\":{}"));
	mcp_client_delay_request(s.c, 2, s.now_ms + 90000);
	mcp_client_fail_request(s.c, s.now_ms, 2, "HTTP 429", true);
	mcp_client_tick(s.c, s.now_ms + 89999);
	assert_string_equal(drain_trace(&s),
	                    "< lists {\"tools\":null} tools/list failed: HTTP 429\n");
	mcp_client_tick(s.c, s.now_ms + 90000);
	assert_non_null(strstr(drain_trace(&s), "\"id\":3,\"method\":\"tools/list\""));
	fixture_close(&s);
}

TEST(unexpected_responses_are_ignored)
{
	struct fixture s;
	uint64_t call;

	fixture_open_ready(&s);
	call = call_tool(&s);
	assert_int_equal(call, 2);
	(void)drain_trace(&s);
	assert_string_equal(server_sends(&s, RESULT("3", "")), "");
	assert_string_equal(server_sends(&s, RESULT("\"2x\"", "")), "");
	assert_string_equal(server_sends(&s, RESULT("2", "\"a\":1")), "< answers 2 {\"a\":1}\n");
	assert_string_equal(server_sends(&s, RESULT("2", "\"a\":2")), "");
	call = call_tool(&s);
	(void)drain_trace(&s);
	mcp_client_cancel(s.c, call);
	assert_string_equal(drain_trace(&s),
	                    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                    "\"params\":{\"requestId\":3}}\n");
	assert_string_equal(server_sends(&s, RESULT("3", "")), "");
	(void)call_tool(&s);
	(void)drain_trace(&s);
	assert_string_equal(
	    server_sends(&s, "{\"jsonrpc\":\"2.0\",\"id\":4,\"error\":{\"code\":\"x\"}}"),
	    "< refuses 4 {\"code\":-32603,\"message\":\"no error message provided\"}\n");
	fixture_close(&s);
}

TEST(progress_requires_a_pending_call)
{
	static const char progress[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/progress\","
	                               "\"params\":{\"progressToken\":%s,\"progress\":%s}}";
	char line[256];
	struct fixture s;

	fixture_open_ready(&s);
	(void)call_tool(&s);
	(void)drain_trace(&s);
	(void)snprintf(line, sizeof line, progress, "2", "0.5");
	assert_string_equal(server_sends(&s, line),
	                    "< progress 2 {\"progressToken\":2,\"progress\":0.5}\n");
	(void)snprintf(line, sizeof line, progress, "7", "1");
	assert_string_equal(server_sends(&s, line), "");
	(void)snprintf(line, sizeof line, progress, "2", "\"much\"");
	assert_string_equal(server_sends(&s, line), "");
	fixture_close(&s);
}

static const char *advance(struct fixture *s, int64_t ms)
{
	s->now_ms += ms;
	mcp_client_tick(s->c, s->now_ms);
	return drain_trace(s);
}

TEST(progress_extends_the_deadline_up_to_a_maximum)
{
	static const char progress[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/progress\","
	                               "\"params\":{\"progressToken\":2,\"progress\":1}}";
	struct fixture s;

	fixture_open_ready(&s);
	(void)call_tool(&s);
	(void)drain_trace(&s);
	for (int i = 1; i < 2 * MCP_CLIENT_TIMEOUT_FACTOR_MAX; i++) {
		assert_string_equal(advance(&s, TIMEOUT_MS / 2), "");
		(void)server_sends(&s, progress);
	}
	assert_non_null(strstr(advance(&s, TIMEOUT_MS / 2), "< refuses 2\n"));
	fixture_close(&s);
}

static void call_tool_as_task(struct fixture *s)
{
	json_t *options = json_object();
	const struct mcp_client_call call = {.method = "tools/call",
	                                     .generation = MCP_GENERATION_ANY,
	                                     .params = json_pack("{s:s}", "name", "t"),
	                                     .deadline_ms = s->now_ms + TIMEOUT_MS,
	                                     .task_options = options};

	assert_int_equal(mcp_client_call(s->c, &call), 2);
	json_decref(options);
	(void)drain_trace(s);
}

TEST(progress_does_not_limit_the_duration_of_a_task)
{
	static const char progress[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/progress\","
	                               "\"params\":{\"progressToken\":2,\"progress\":1}}";
	char line[128];
	struct fixture s;

	fixture_open_ready(&s);
	call_tool_as_task(&s);
	(void)server_sends(&s, RESULT("2", "\"task\":{\"taskId\":\"a\",\"status\":\"working\"}"));
	for (int id = 3; id < 4 * MCP_CLIENT_TIMEOUT_FACTOR_MAX; id++) {
		s.now_ms += TIMEOUT_MS / 2;
		(void)server_sends(&s, progress);
		assert_non_null(strstr(advance(&s, 0), "tasks/get"));
		(void)snprintf(line, sizeof line, RESULT("%d", "\"status\":\"working\""), id);
		assert_string_equal(server_sends(&s, line), "");
	}
	fixture_close(&s);
}

TEST(task_without_a_usable_id_fails_its_call)
{
	struct fixture s;

	fixture_open_ready(&s);
	call_tool_as_task(&s);
	assert_non_null(
	    strstr(server_sends(&s, RESULT("2", "\"task\":{\"taskId\":7,\"status\":\"working\"}")),
	           "< lost 2 upstream response rejected: taskId must be"));
	fixture_close(&s);
}

TEST(debug_copy_of_a_response_does_not_fail_its_call)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)call_tool(&s);
	(void)call_tool(&s);
	(void)server_sends(&s, "sending " RESULT("2", ""));
	(void)server_sends(&s, "no newline" RESULT("3", ""));
	assert_string_equal(server_sends(&s, RESULT("2", "")), "< answers 2 {}\n");
	assert_non_null(strstr(advance(&s, MCP_CLIENT_REJECTION_DELAY_MS),
	                       "< lost 3 upstream response rejected: other output precedes it on "
	                       "the same line: no newline\n"));
	fixture_close(&s);
}

TEST(response_without_a_readable_id_fails_the_call_that_remains)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)call_tool(&s);
	(void)call_tool(&s);
	(void)server_sends(&s, "{\"jsonrpc\":\"2.0\",\"result\":{\"a\":\"cut");
	assert_string_equal(advance(&s, MCP_CLIENT_REJECTION_DELAY_MS), "");
	(void)call_tool(&s);
	(void)server_sends(&s, RESULT("2", ""));
	assert_non_null(
	    strstr(advance(&s, 1), "< lost 3 upstream response rejected: invalid JSON"));
	assert_string_equal(server_sends(&s, RESULT("4", "")), "< answers 4 {}\n");
	fixture_close(&s);
}

#define ERROR_WITHOUT_ID "{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":-32603}}"

/* Send each line of `output` while one call is pending, and return the events after the delay. */
static const char *call_outcome_after(const char *output)
{
	const char *trace;
	struct fixture s;

	fixture_open_ready(&s);
	(void)call_tool(&s);
	(void)server_sends(&s, RESULT("2", ""));
	(void)call_tool(&s);
	for (const char *end; (end = strchr(output, '\n')) != NULL; output = end + 1)
		feed_line(s.c, s.now_ms, output, (size_t)(end - output));
	(void)drain_trace(&s);
	trace = advance(&s, MCP_CLIENT_REJECTION_DELAY_MS);
	fixture_close(&s);
	return trace;
}

TEST(null_ids_and_multiline_responses_fail_the_call_but_log_lines_do_not)
{
	static const struct {
		const char *output;
		const char *reason; /* NULL if the call continues */
	} cases[] = {
	    {ERROR_WITHOUT_ID "\n", "error -32603 has no request ID"},
	    {"{\"jsonrpc\":\"2.0\",\"error\":{\"code\":1}}\n", "error 1 has no request ID"},
	    {RESULT("null", "") "\n", "the response has no request ID"},
	    {"{\n\"jsonrpc\":\"2.0\",\n\"result\":{\"a\":[\n  {}\n]},\n\"id\":3\n}\n",
	     "several lines"},
	    {"{ junk\n{\n \"jsonrpc\":\"2.0\",\n \"id\":3,\n \"result\":{}\n}\n", "several lines"},
	    {"{\n\"jsonrpc\":\"2.0\",\"id\":3,\"result\":{}\n}\n" RESULT("3", "") "\n", NULL},
	    {"{\n\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"tools/call\"\n}\n", NULL},
	    {"{\"error\":\"oops\"}\n{\"id\":null,\"result\":1}\n{\n\"id\":3,\"error\":1\n}\n",
	     NULL},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		const char *trace = call_outcome_after(cases[i].output);

		if (cases[i].reason == NULL)
			assert_string_equal(trace, "");
		else
			assert_non_null(strstr(trace, cases[i].reason));
	}
}

TEST(response_without_an_id_spares_calls_that_it_does_not_answer)
{
	const struct mcp_incoming over_http = {
	    .text = {(const uint8_t *)ERROR_WITHOUT_ID, sizeof ERROR_WITHOUT_ID - 1},
	    .origin_id = 4};
	struct fixture s;

	fixture_open_ready(&s);
	(void)call_tool(&s);
	(void)server_sends(&s, ERROR_WITHOUT_ID); /* answers notifications/initialized */
	(void)server_sends(&s, RESULT("3", ""));
	(void)server_sends(&s, ERROR_WITHOUT_ID); /* answers its repetition */
	(void)call_tool(&s);
	mcp_client_feed_message(s.c, s.now_ms, &over_http);
	(void)drain_trace(&s);
	assert_string_equal(
	    advance(&s, MCP_CLIENT_REJECTION_DELAY_MS),
	    "< lost 4 upstream response rejected: error -32603 has no request ID\n");
	assert_string_equal(advance(&s, MCP_CLIENT_REJECTION_DELAY_MS - 1), "");
	fixture_close(&s);
}

TEST(response_without_an_id_fails_the_first_call_if_notifications_get_no_answer)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)mcp_client_request(s.c, "tools/call", json_object(), INT64_MAX);
	(void)drain_trace(&s);
	assert_non_null(strstr(server_sends(&s, ERROR_WITHOUT_ID),
	                       INITIALIZED "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"ping\""));
	(void)mcp_client_request(s.c, "tools/call", json_object(), INT64_MAX);
	(void)server_sends(&s, RESULT("3", ""));
	assert_string_equal(advance(&s, MCP_CLIENT_REJECTION_DELAY_MS), "");
	assert_string_equal(
	    advance(&s, MCP_CLIENT_REJECTION_DELAY_MS),
	    "< lost 2 upstream response rejected: error -32603 has no request ID\n");
	fixture_close(&s);
}

TEST(input_responses_use_the_server_request_id)
{
	static const char input_request[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"roots/list\"}";
	json_t *roots = json_pack("{s:[]}", "roots");
	struct fixture s;

	fixture_open_ready(&s);
	assert_string_equal(server_sends(&s, "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"ping\"}"),
	                    "{\"jsonrpc\":\"2.0\",\"id\":7,\"result\":{}}\n");
	assert_string_equal(server_sends(&s, input_request),
	                    "< asks 2 {\"method\":\"roots/list\",\"params\":{}}\n");
	mcp_client_provide_input(s.c, 2, roots);
	mcp_client_provide_input(s.c, 2, roots);
	assert_string_equal(drain_trace(&s),
	                    "{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"result\":{\"roots\":[]}}\n");
	for (int i = 0; i < MCP_CLIENT_INPUT_REQUESTS_MAX; i++)
		(void)server_sends(&s, input_request);
	assert_non_null(strstr(server_sends(&s, input_request), "too many pending input requests"));
	mcp_client_provide_input(s.c, 3, NULL);
	assert_non_null(strstr(drain_trace(&s), "\"code\":-32601"));
	json_decref(roots);
	fixture_close(&s);
	/* A shared upstream has no single client to relay input requests to. */
	fixture_open(&s, false);
	(void)drain_trace(&s);
	(void)server_sends(&s, INIT_RESULT("2025-11-25", ""));
	assert_non_null(strstr(server_sends(&s, input_request), "Method not found"));
	fixture_close(&s);
}

TEST(calls_and_handshake_time_out)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)call_tool(&s);
	(void)drain_trace(&s);
	mcp_client_tick(s.c, s.now_ms + TIMEOUT_MS - 1);
	assert_string_equal(drain_trace(&s), "");
	mcp_client_tick(s.c, s.now_ms + TIMEOUT_MS);
	assert_string_equal(drain_trace(&s),
	                    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                    "\"params\":{\"requestId\":2}}\n"
	                    "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"ping\","
	                    "\"params\":{}}\n< refuses 2\n");
	fixture_close(&s);
	fixture_open(&s, true);
	(void)drain_trace(&s);
	mcp_client_tick(s.c, s.now_ms + TIMEOUT_MS);
	assert_string_equal(drain_trace(&s),
	                    "< failed timed out waiting for a response to the MCP handshake\n");
	assert_string_equal(server_sends(&s, INIT_RESULT("2025-11-25", "")), "");
	fixture_close(&s);
}

/* A server that stays silent after a request timeout has failed. Any message from it proves that it
 * is alive. */
TEST(unresponsive_server_fails_after_ping_timeout)
{
	static const int64_t deadline_ms = TIMEOUT_MS + MCP_CLIENT_PING_TIMEOUT_MS;
	struct fixture s;

	for (int responds = 0; responds < 2; responds++) {
		fixture_open_ready(&s);
		(void)call_tool(&s);
		mcp_client_tick(s.c, s.now_ms + TIMEOUT_MS);
		(void)drain_trace(&s);
		if (responds)
			(void)server_sends(&s, RESULT("2", ""));
		mcp_client_tick(s.c, s.now_ms + deadline_ms - 1);
		assert_string_equal(drain_trace(&s), "");
		mcp_client_tick(s.c, s.now_ms + deadline_ms);
		assert_string_equal(drain_trace(&s),
		                    responds ? ""
		                             : "< failed server is unresponsive: ping timed out\n");
		fixture_close(&s);
	}
}

TEST(list_timeout_is_retried_and_does_not_fail_the_client)
{
	struct fixture s;

	fixture_open(&s, true);
	(void)drain_trace(&s);
	(void)server_sends(&s, INIT_RESULT("2025-11-25", "\"tools\":{}"));
	s.now_ms += TIMEOUT_MS;
	mcp_client_tick(s.c, s.now_ms);
	assert_string_equal(drain_trace(&s),
	                    "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"ping\",\"params\":{}}\n"
	                    "< lists {\"tools\":null} tools/list failed or timed out\n");
	assert_string_equal(server_sends(&s, RESULT("3", "")), "");
	mcp_client_tick(s.c, s.now_ms + MCP_LIST_RETRY_MS);
	assert_string_equal(
	    drain_trace(&s),
	    "{\"jsonrpc\":\"2.0\",\"id\":4,\"method\":\"tools/list\",\"params\":{}}\n");
	fixture_close(&s);
}

TEST(unsupported_version_or_non_mcp_output_fails)
{
	struct fixture s;

	fixture_open(&s, true);
	(void)drain_trace(&s);
	assert_string_equal(server_sends(&s, "Server listening"), "< noise Server listening\n");
	assert_string_equal(server_sends(&s, INIT_RESULT("2099-01-01", "")),
	                    "< failed server requires an unsupported MCP version: 2099-01-01\n");
	fixture_close(&s);
	fixture_open(&s, true);
	assert_non_null(strstr(server_sends(&s, INIT_RESULT("2026-07-28", "")),
	                       "< failed server answered initialize with MCP 2026-07-28"));
	fixture_close(&s);
	fixture_open(&s, true);
	(void)drain_trace(&s);
	for (int i = 0; i < MCP_CLIENT_INVALID_LINES_MAX; i++)
		assert_string_equal(server_sends(&s, "x"), "< noise x\n");
	assert_string_equal(server_sends(&s, "x"),
	                    "< failed server output is not valid JSON-RPC\n");
	assert_string_equal(server_sends(&s, "x"), "");
	fixture_close(&s);
}

#define META                                                                                      \
	"\"io.modelcontextprotocol/protocolVersion\":\"2026-07-28\","                             \
	"\"io.modelcontextprotocol/"                                                              \
	"clientInfo\":{\"name\":\"erlmcp\",\"version\":\"" ERLMCP_VERSION                         \
	"\"},\"io.modelcontextprotocol/clientCapabilities\":{\"sampling\":{},\"elicitation\":{}," \
	"\"roots\":{}," EXTENSIONS "},\"io.modelcontextprotocol/logLevel\":\"debug\""
#define VERSION_ERROR(id) \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"error\":{\"code\":-32022,\"message\":\"no\"}}"

/* Open the fixture and complete discovery with an MCP 2026-07-28 server that has no capabilities.
 * Call 2 is pending, and the next request ID is 4. */
static void fixture_open_sessionless(struct fixture *s)
{
	fixture_open(s, true);
	(void)drain_trace(s);
	assert_int_equal(call_tool(s), 2); /* queued until discovery completes */
	assert_string_equal(server_sends(s, VERSION_ERROR("1")),
	                    "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"server/discover\","
	                    "\"params\":{\"_meta\":{" META "}}}\n");
	assert_string_equal(server_sends(s, RESULT("3", "\"supportedVersions\":[\"2026-07-28\"],"
	                                                "\"capabilities\":{}")),
	                    "{\"jsonrpc\":\"2.0\",\"id\":2,\"method\":\"tools/call\",\"params\":"
	                    "{\"name\":\"t\",\"_meta\":{\"progressToken\":2," META "}}}\n"
	                    "< ready\n< lists {\"tools\":[],\"resources\":[],"
	                    "\"resourceTemplates\":[],\"prompts\":[],\"skills\":[]}\n");
}

TEST(sessionless_server_requests_input_through_results)
{
	json_t *name = json_pack("{s:s}", "action", "accept");
	struct fixture s;

	fixture_open_sessionless(&s);
	assert_string_equal(
	    server_sends(
	        &s, RESULT("2", "\"resultType\":\"input_required\",\"requestState\":\"x\","
	                        "\"inputRequests\":{\"who\":{\"method\":\"elicitation/create\"}}")),
	    "< asks 4 {\"method\":\"elicitation/create\",\"params\":{}}\n");
	mcp_client_provide_input(s.c, 4, name);
	assert_string_equal(drain_trace(&s),
	                    "{\"jsonrpc\":\"2.0\",\"id\":5,\"method\":\"tools/call\",\"params\":"
	                    "{\"name\":\"t\",\"_meta\":{\"progressToken\":2," META "},"
	                    "\"inputResponses\":{\"who\":{\"action\":\"accept\"}},"
	                    "\"requestState\":\"x\"}}\n");
	assert_string_equal(server_sends(&s, RESULT("5", "\"resultType\":\"complete\",\"a\":1")),
	                    "< answers 2 {\"a\":1}\n");
	/* No client can respond to the input request. */
	(void)call_tool(&s);
	(void)drain_trace(&s);
	(void)server_sends(&s, RESULT("6", "\"resultType\":\"input_required\","
	                                   "\"inputRequests\":{\"a\":{\"method\":\"b\"}}"));
	mcp_client_provide_input(s.c, 7, NULL);
	assert_string_equal(drain_trace(&s),
	                    "< refuses 6 {\"code\":-32603,\"message\":\"the upstream requested "
	                    "input, but no client is available to respond\"}\n");
	/* Canceling a call discards its input request. */
	(void)call_tool(&s);
	(void)drain_trace(&s);
	(void)server_sends(&s, RESULT("8", "\"resultType\":\"input_required\","
	                                   "\"inputRequests\":{\"a\":{\"method\":\"b\"}}"));
	mcp_client_cancel(s.c, 8);
	mcp_client_provide_input(s.c, 9, name);
	assert_string_equal(drain_trace(&s),
	                    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                    "\"params\":{\"requestId\":8}}\n");
	json_decref(name);
	fixture_close(&s);
}

TEST(canceled_call_releases_its_arguments_while_it_awaits_its_task)
{
	json_auto_t *data = json_object();
	struct mcp_client_call call = {.method = "tools/call",
	                               .generation = MCP_GENERATION_ANY,
	                               .params = json_pack("{s:O}", "arguments", data),
	                               .task_options = data,
	                               .accepts_task = true,
	                               .session_based = true};
	struct fixture s;

	fixture_open_sessionless(&s);
	call.deadline_ms = s.now_ms + TIMEOUT_MS;
	mcp_client_cancel(s.c, mcp_client_call(s.c, &call));
	(void)drain_trace(&s);
	assert_int_equal(data->refcount, 1);
	assert_non_null(
	    strstr(server_sends(&s, RESULT("4", "\"resultType\":\"task\",\"taskId\":\"a\"")),
	           "tasks/cancel"));
	fixture_close(&s);
}

TEST(server_without_session_is_probed_for_sessionless_protocol)
{
	static const char probe[] =
	    INITIALIZED "{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"server/discover\","
	                "\"params\":{\"_meta\":{" META "}}}\n";
	static const char *const responses[] = {
	    RESULT("3", "\"supportedVersions\":[\"2026-07-28\"],\"capabilities\":{}"),
	    "{\"jsonrpc\":\"2.0\",\"id\":3,\"error\":{\"code\":-32601}}", NULL};

	for (size_t i = 0; i < sizeof responses / sizeof responses[0]; i++) {
		struct fixture s;

		fixture_open(&s, true);
		(void)drain_trace(&s);
		(void)call_tool(&s); /* queued until the handshake completes */
		mcp_client_set_stateless_http(s.c);
		assert_string_equal(server_sends(&s, INIT_RESULT("2025-11-25", "")), probe);
		mcp_client_tick(s.c, s.now_ms + TIMEOUT_MS - 1);
		assert_string_equal(drain_trace(&s), "");
		if (responses[i] == NULL)
			mcp_client_fail_request(s.c, s.now_ms, 3, "why", false);
		else
			feed_line(s.c, s.now_ms, responses[i], strlen(responses[i]));
		assert_int_equal(strstr(drain_trace(&s), "2026-07-28") != NULL, i == 0);
		assert_string_equal(server_sends(&s, RESULT("2", "\"a\":1")),
		                    "< answers 2 {\"a\":1}\n");
		fixture_close(&s);
	}
}

TEST(probe_on_stdio_fails_only_a_server_that_hangs)
{
	for (int responsive = 0; responsive <= 1; responsive++) {
		struct fixture s;

		fixture_open(&s, true);
		(void)drain_trace(&s);
		mcp_client_set_probe(s.c, MCP_PROBE_STDIO);
		assert_non_null(strstr(server_sends(&s, INIT_RESULT("2025-11-25", "")),
		                       "\"id\":3,\"method\":\"ping\""));
		if (responsive)
			(void)server_sends(&s, RESULT("3", ""));
		mcp_client_tick(s.c, s.now_ms + (responsive ? MCP_CLIENT_PROBE_GRACE_MS
		                                            : MCP_CLIENT_PROBE_TIMEOUT_MS));
		assert_int_equal(strstr(drain_trace(&s), "stopped responding") == NULL, responsive);
		assert_int_equal(json_is_null(mcp_client_discovery(s.c)), responsive);
		assert_int_equal(mcp_client_is_probing(s.c), !responsive);
		fixture_close(&s);
	}
}

TEST(sessionless_server_reports_changes_on_a_subscription)
{
	struct fixture s;

	fixture_open_sessionless(&s);
	mcp_client_tick(s.c, s.now_ms);
	assert_non_null(strstr(drain_trace(&s), "\"id\":4,\"method\":\"subscriptions/listen\""));
	mcp_client_set_subscription(s.c, "a:b", true, s.now_ms);
	assert_non_null(strstr(drain_trace(&s), "\"requestId\":4"));
	mcp_client_tick(s.c, s.now_ms);
	assert_non_null(strstr(drain_trace(&s), "\"resourceSubscriptions\":[\"a:b\"]"));
	/* If the subscription is lost, the client resubscribes after a delay and checks for missed
	 * changes. */
	mcp_client_fail_request(s.c, s.now_ms, 5, "why", false);
	mcp_client_tick(s.c, s.now_ms);
	assert_string_equal(drain_trace(&s), "");
	mcp_client_tick(s.c, s.now_ms + 5000);
	assert_non_null(strstr(drain_trace(&s), "subscriptions/listen"));
	/* A refusal is not final, but doubles the delay. */
	(void)server_sends(&s, VERSION_ERROR("7"));
	mcp_client_tick(s.c, s.now_ms + 9999);
	assert_null(strstr(drain_trace(&s), "subscriptions/listen"));
	mcp_client_tick(s.c, s.now_ms + 10000);
	assert_non_null(strstr(drain_trace(&s), "\"id\":8,\"method\":\"subscriptions/listen\""));
	mcp_client_fail_request(s.c, s.now_ms, 8, "HTTP 503", true);
	mcp_client_tick(s.c, s.now_ms + 20000);
	assert_non_null(strstr(drain_trace(&s), "\"id\":9,\"method\":\"subscriptions/listen\""));
	/* After a stream has been acknowledged, the delay is short again. */
	(void)server_sends(
	    &s, "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/subscriptions/acknowledged\"}");
	mcp_client_fail_request(s.c, s.now_ms, 9, "why", false);
	mcp_client_tick(s.c, s.now_ms + 5000);
	assert_non_null(strstr(drain_trace(&s), "subscriptions/listen"));
	fixture_close(&s);
}

TEST(unchanged_items_are_shared_instead_of_decoded)
{
	json_auto_t *capabilities = json_pack("{s:{}}", "tools");
	json_auto_t *known =
	    json_pack("[{s:s, s:[i]}, {s:s, s:i}]", "name", "a b", "x", 1, "name", "c", "x", 1);
	json_auto_t *changed = json_pack("[{s:s, s:i}, {s:s}]", "name", "c", "x", 2, "name", "d");
	json_auto_t *result =
	    payload_new(text_view("{\"tools\": [{\"name\": \"a b\", \"x\": [ 1 ]}, "
	                          "{\"name\":\"c\",\"x\":2}, {\"name\":\"d\"}]}"));
	json_auto_t *page = payload_expand(result, MCP_LIST_PAGE_LEVELS);
	struct mcp_list lists[CATALOG_KINDS];
	json_auto_t *fetched = NULL;
	json_t *items;

	json_decref(mcp_lists_init(lists, MCP_GENERATION_SESSION, capabilities));
	assert_true(mcp_list_begin(&lists[CATALOG_TOOL], 0));
	assert_null(mcp_list_add_page(&lists[CATALOG_TOOL], page));
	fetched = mcp_list_finish(&lists[CATALOG_TOOL], false, 0);
	items = json_object_get(fetched, "tools");
	mcp_list_expand(items, known);
	assert_ptr_equal(json_array_get(items, 0), json_array_get(known, 0));
	assert_int_equal(json_array_remove(items, 0), 0);
	assert_true(json_equal(items, changed));
}
