/* Tests for bridge failover when a node fails during a request, with and without a session. */
#include "bridge_fixture.h"

/* --- Sessions -------------------------------------------------------------------------------- */

TEST(requests_wait_for_their_session)
{
	struct fixture f;

	setup(&f);
	client_send(&f, INITIALIZE CALL("1", "t"));
	assert_string_equal(drain_trace(&f), "POST a\n");
	assert_false(has_header(&f, "Mcp-Session-Id"));
	assert_true(has_header(&f, "Authorization: Bearer secret\n"));
	respond(&f, f.last_request, 200, HELLO);
	assert_string_equal(drain_trace(&f), "> " HELLO "\nPOST a once\nGET a\n");
	assert_true(has_header(&f, "Mcp-Session-Id: s1\nMCP-Protocol-Version: 2025-11-25\n"));
	teardown(&f);
}

TEST(response_stream_resumes_on_another_node)
{
	struct fixture f;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	assert_string_equal(drain_trace(&f), "POST a once\n");
	respond_headers(&f, f.last_request, 200, true);
	respond_body(&f, f.last_request,
	             "id: 9-0\ndata: \n\nid: 9-1\ndata: {\"jsonrpc\":\"2.0\",\n"
	             "data: \"method\":\"notifications/progress\"}\n\ndata: {\"half");
	reset_connection(&f, f.last_request, true);
	assert_string_equal(
	    drain_trace(&f),
	    "> {\"jsonrpc\":\"2.0\", \"method\":\"notifications/progress\"}\nGET b\n");
	assert_true(has_header(&f, "Last-Event-ID: 9-1\n"));
	/* Node b is fenced, so it ends the stream with a retry hint. */
	respond_headers(&f, f.last_request, 200, true);
	respond_body(&f, f.last_request, "id: 9-1_ff\nretry: 200\ndata: \n\n");
	bridge_on_complete(f.b, f.now_ms, f.last_request, NULL, true);
	advance_ms(&f, 200);
	assert_string_equal(drain_trace(&f), "GET c\n");
	assert_true(has_header(&f, "Last-Event-ID: 9-1_ff\n"));
	respond_headers(&f, f.last_request, 200, true);
	respond_body(&f, f.last_request, "id: 9-2\ndata: " DONE("7") "\n\n");
	assert_string_equal(drain_trace(&f), "> " DONE("7") "\n");
	teardown(&f);
}

TEST(interrupted_call_is_retried_with_same_idempotency_key)
{
	char key_header[256];
	struct fixture f;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	assert_non_null(strstr(buf_text(&f.headers), "Idempotency-Key: "));
	(void)snprintf(key_header, sizeof key_header, "%s",
	               strstr(buf_text(&f.headers), "Idempotency-Key: "));
	reset_connection(&f, f.last_request, true);
	assert_string_equal(drain_trace(&f), "POST b once\n");
	assert_true(has_header(&f, key_header));
	respond(&f, f.last_request, 503, "{}");
	advance_ms(&f, 200);
	assert_string_equal(drain_trace(&f), "POST c once\n");
	assert_true(has_header(&f, key_header));
	respond(&f, f.last_request, 200, DONE("7"));
	assert_string_equal(drain_trace(&f), "> " DONE("7") "\n");
	teardown(&f);
}

TEST(mutating_call_is_not_resent_after_too_many_later_calls)
{
	struct fixture f;
	uint64_t call;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	call = f.last_request;
	for (int i = 0; i < MCP_HTTP_RESEND_WINDOW_CALLS; i++) {
		client_send(&f, CALL("8", "t"));
		(void)drain_trace(&f);
		respond(&f, f.last_request, 200, DONE("8"));
	}
	(void)drain_trace(&f);
	reset_connection(&f, call, true);
	assert_non_null(strstr(drain_trace(&f),
	                       "\"id\":7,\"result\":{\"content\":[{\"type\":\"text\","
	                       "\"text\":\"Outcome unknown"));
	teardown(&f);
}

TEST(mutating_call_is_not_resent_after_its_journal_may_have_expired)
{
	struct fixture f;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	f.now_ms += MCP_HTTP_RESEND_WINDOW_MS;
	reset_connection(&f, f.last_request, true);
	assert_non_null(strstr(drain_trace(&f), "Outcome unknown"));
	teardown(&f);
}

TEST(lost_session_is_reinitialized_with_its_settings)
{
	static const char level[] = "{\"jsonrpc\":\"2.0\",\"id\":5,\"method\":\"logging/setLevel\","
	                            "\"params\":{\"level\":\"debug\"}}\n";
	struct fixture f;
	uint64_t old;

	(void)open_session(&f);
	client_send(&f, level);
	(void)drain_trace(&f);
	respond(&f, f.last_request, 200, DONE("5"));
	client_send(&f, CALL("6", "t"));
	(void)drain_trace(&f);
	old = f.last_request;
	client_send(&f, "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"ping\"}\n");
	(void)drain_trace(&f);
	/* Call 7 is rejected because the session no longer exists. The outcome of call 6 is now
	 * unknown. */
	respond(&f, f.last_request, 404, "{}");
	assert_string_equal(drain_trace(&f), "POST a\n");
	reset_connection(&f, old, true);
	assert_non_null(strstr(drain_trace(&f), "\"id\":6,\"result\""));
	respond(&f, f.last_request, 200, HELLO);
	/* Expect the ping, the stream, notifications/initialized and the log level, but no client
	 * output. */
	assert_string_equal(drain_trace(&f), "POST b\nGET b\nPOST b\nPOST b\n");
	teardown(&f);
}

TEST(stream_reconnect_sends_list_changed_notifications)
{
	struct fixture f;
	uint64_t stream = open_session(&f);

	(void)drain_trace(&f);
	reset_connection(&f, stream, true);
	assert_string_equal(drain_trace(&f), "GET b\n");
	assert_true(has_header(&f, "Last-Event-ID: 1-0\n"));
	respond_headers(&f, f.last_request, 200, true);
	advance_ms(&f, 1000);
	assert_string_equal(
	    drain_trace(&f),
	    "> "
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/tools/list_changed\",\"params\":{}}\n"
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/prompts/"
	    "list_changed\",\"params\":{}}\n"
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/resources/"
	    "list_changed\",\"params\":{}}\n");
	teardown(&f);
}

/* --- Sessionless requests -------------------------------------------------------------------- */

TEST(mcp_headers_mirror_request_body)
{
	struct fixture f;

	setup(&f);
	client_send(&f, SESSIONLESS("1", "prompts/get",
	                            ",\"name\":\"gr\xc3\xbc\xc3\x9f"
	                            "e\""));
	assert_string_equal(drain_trace(&f), "POST a\n");
	assert_true(has_header(&f, "MCP-Protocol-Version: 2026-07-28\nMcp-Method: prompts/get\n"
	                           "Mcp-Name: =?base64?Z3LDvMOfZQ==?=\n"));
	assert_false(has_header(&f, "Idempotency-Key"));
	teardown(&f);
}

TEST(sessionless_call_has_idempotency_key)
{
	char key_header[256];
	struct fixture f;

	setup(&f);
	list_tools(&f);
	client_send(&f, SESSIONLESS("1", "tools/call", ",\"name\":\"write\""));
	(void)drain_trace(&f);
	assert_non_null(strstr(buf_text(&f.headers), "Idempotency-Key: "));
	(void)snprintf(key_header, sizeof key_header, "%s",
	               strstr(buf_text(&f.headers), "Idempotency-Key: "));
	reset_connection(&f, f.last_request, true);
	assert_string_equal(drain_trace(&f), "POST b once\n");
	assert_true(has_header(&f, key_header));
	/* No node recovers, so the outcome of the call is unknown. */
	while (f.now_ms < 1000 + 2 * MCP_HTTP_CLUSTER_TIMEOUT_MS) {
		if (strstr(drain_trace(&f), "\"text\":\"Outcome unknown") != NULL)
			break;
		reset_connection(&f, f.last_request, false);
		advance_ms(&f, 1000);
	}
	assert_true(f.now_ms < 1000 + 2 * MCP_HTTP_CLUSTER_TIMEOUT_MS);
	teardown(&f);
}

TEST(read_only_call_is_retried)
{
	struct fixture f;

	setup(&f);
	list_tools(&f);
	client_send(&f,
	            SESSIONLESS("2", "tools/call", ",\"name\":\"look\",\"arguments\":{\"at\":3}"));
	assert_string_equal(drain_trace(&f), "POST a\n");
	assert_true(has_header(&f, "Mcp-Param-At: 3\n"));
	reset_connection(&f, f.last_request, true);
	assert_string_equal(drain_trace(&f), "POST b\n");
	teardown(&f);
}

TEST(tool_list_is_fetched_before_first_call)
{
	static const char first[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":\"tools\",\"result\":{\"tools\":[],"
	    "\"nextCursor\":\"2\"}}";
	static const char second[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":\"tools\",\"result\":{\"tools\":[{"
	    "\"name\":\"t\",\"annotations\":{\"readOnlyHint\":true}}]}}";
	struct fixture f;

	setup(&f);
	client_send(&f, SESSIONLESS("1", "tools/call", ",\"name\":\"t\"")
	                    SESSIONLESS("2", "tools/call", ",\"name\":\"t\""));
	assert_string_equal(drain_trace(&f), "POST a\n");
	assert_true(has_header(&f, "Mcp-Method: tools/list\n"));
	respond(&f, f.last_request, 200, first);
	assert_string_equal(drain_trace(&f), "POST a\n");
	respond(&f, f.last_request, 200, second);
	assert_string_equal(drain_trace(&f), "POST a\nPOST a\n");
	assert_true(has_header(&f, "Mcp-Method: tools/call\n"));
	teardown(&f);
}

TEST(subscription_resumes_on_another_node)
{
	static const char acknowledged[] =
	    "data: "
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/subscriptions/acknowledged\"}\n\n";
	struct fixture f;

	setup(&f);
	client_send(&f, SESSIONLESS("4", "subscriptions/listen",
	                            ",\"notifications\":{\"toolsListChanged\":true}"));
	(void)drain_trace(&f);
	respond_headers(&f, f.last_request, 200, true);
	respond_body(&f, f.last_request, acknowledged);
	assert_non_null(strstr(drain_trace(&f), "acknowledged"));
	reset_connection(&f, f.last_request, true);
	assert_string_equal(drain_trace(&f), "POST b\n");
	respond_headers(&f, f.last_request, 200, true);
	respond_body(&f, f.last_request, acknowledged);
	advance_ms(&f, 1000);
	assert_string_equal(
	    drain_trace(&f),
	    "> {\"jsonrpc\":\"2.0\",\"method\":\"notifications/tools/list_changed\",\"params\":"
	    "{\"_meta\":{\"io.modelcontextprotocol/subscriptionId\":4}}}\n");
	teardown(&f);
}

/* --- Transparency ---------------------------------------------------------------------------- */

/* Return a message that consists of head, an object that no JSON library round-trips, and tail. */
static const char *awkward_message(struct buf *b, const char *head, const char *tail)
{
	enum { DEPTH = 3000 };

	buf_reset(b);
	buf_printf(b,
	           "%s{\"n\": [18446744073709551617,1e400,1.50,-0], \"s\":\"\\ud800\\u0000\\/\",",
	           head);
	buf_printf(b, "\"k\":1,\"k\":");
	for (int i = 0; i < 2 * DEPTH; i++)
		buf_u8(b, i < DEPTH ? '[' : ']');
	buf_printf(b, "}%s", tail);
	return buf_text(b);
}

TEST(messages_are_forwarded_byte_for_byte)
{
#define HEAD "{\"id\":18446744073709551617, \"jsonrpc\":\"2.0\","
	struct fixture f;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	(void)open_session(&f);
	for (int streams = 0; streams <= 1; streams++) {
		client_send(
		    &f,
		    awkward_message(
		        &text,
		        HEAD "\"method\":\"tools/call\",\"params\":{\"name\":\"t\",\"arguments\":",
		        "}}"));
		client_send(&f, "\n");
		assert_string_equal(drain_trace(&f), "POST a once\n");
		assert_string_equal(buf_text(&f.body), buf_text(&text));
		respond_headers(&f, f.last_request, 200, streams);
		respond_body(&f, f.last_request, streams ? "data: " : "");
		respond_body(&f, f.last_request, awkward_message(&text, HEAD "\"result\":", "}"));
		respond_body(&f, f.last_request, streams ? "\n\n" : "");
		bridge_on_complete(f.b, f.now_ms, f.last_request, NULL, true);
		assert_string_equal(drain_trace(&f),
		                    awkward_message(&text, "> " HEAD "\"result\":", "}\n"));
	}
	/* An error in an HTTP error response gets the request's ID, and keeps its data. */
#define ERROR "\"error\":{\"code\":1,\"message\":\"\\udc00\",\"data\":"
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	respond(&f, f.last_request, 400, awkward_message(&text, "{" ERROR, "}}"));
	assert_string_equal(
	    drain_trace(&f),
	    awkward_message(&text, "> {\"jsonrpc\":\"2.0\",\"id\":7," ERROR, "}}\n"));
	buf_close(&text);
	teardown(&f);
}
