/* Tests for bridge failover when a node fails during a request, with and without a session. */
#include "bridge_fixture.h"

/* --- Sessions -------------------------------------------------------------------------------- */

TEST(requests_wait_for_their_session)
{
	struct scene s;

	begin(&s);
	say(&s, INITIALIZE CALL("1", "t"));
	assert_string_equal(done(&s), "POST a\n");
	assert_false(head_has(&s, "Mcp-Session-Id"));
	assert_true(head_has(&s, "Authorization: Bearer secret\n"));
	answer(&s, s.asked, 200, HELLO);
	assert_string_equal(done(&s), "> " HELLO "\nPOST a once\nGET a\n");
	assert_true(head_has(&s, "Mcp-Session-Id: s1\nMCP-Protocol-Version: 2025-11-25\n"));
	end(&s);
}

TEST(the_rest_of_an_answer_is_read_at_another_node)
{
	struct scene s;

	(void)open_session(&s);
	say(&s, CALL("7", "t"));
	assert_string_equal(done(&s), "POST a once\n");
	head(&s, s.asked, 200, true);
	body(&s, s.asked,
	     "id: 9-0\ndata: \n\nid: 9-1\ndata: {\"jsonrpc\":\"2.0\",\n"
	     "data: \"method\":\"notifications/progress\"}\n\ndata: {\"half");
	broke(&s, s.asked, true);
	assert_string_equal(
	    done(&s), "> {\"jsonrpc\":\"2.0\", \"method\":\"notifications/progress\"}\nGET b\n");
	assert_true(head_has(&s, "Last-Event-ID: 9-1\n"));
	/* Node b is fenced, so it ends the stream with a retry hint. */
	head(&s, s.asked, 200, true);
	body(&s, s.asked, "id: 9-1_ff\nretry: 200\ndata: \n\n");
	bridge_over(s.b, s.now_ms, s.asked, NULL, true);
	pass(&s, 200);
	assert_string_equal(done(&s), "GET c\n");
	assert_true(head_has(&s, "Last-Event-ID: 9-1_ff\n"));
	head(&s, s.asked, 200, true);
	body(&s, s.asked, "id: 9-2\ndata: " DONE("7") "\n\n");
	assert_string_equal(done(&s), "> " DONE("7") "\n");
	end(&s);
}

TEST(a_call_that_may_have_begun_is_asked_again_under_its_name)
{
	char name[256];
	struct scene s;

	(void)open_session(&s);
	say(&s, CALL("7", "t"));
	(void)done(&s);
	assert_non_null(strstr(buf_text(&s.heads), "Idempotency-Key: "));
	(void)snprintf(name, sizeof name, "%s", strstr(buf_text(&s.heads), "Idempotency-Key: "));
	broke(&s, s.asked, true);
	assert_string_equal(done(&s), "POST b once\n");
	assert_true(head_has(&s, name));
	answer(&s, s.asked, 503, "{}");
	pass(&s, 200);
	assert_string_equal(done(&s), "POST c once\n");
	assert_true(head_has(&s, name));
	answer(&s, s.asked, 200, DONE("7"));
	assert_string_equal(done(&s), "> " DONE("7") "\n");
	end(&s);
}

TEST(what_the_cluster_may_have_forgotten_is_not_done_twice)
{
	struct scene s;
	uint64_t call;

	(void)open_session(&s);
	say(&s, CALL("7", "t"));
	(void)done(&s);
	call = s.asked;
	for (int i = 0; i < BRIDGE_CALLS_SINCE; i++) {
		say(&s, CALL("8", "t"));
		(void)done(&s);
		answer(&s, s.asked, 200, DONE("8"));
	}
	(void)done(&s);
	broke(&s, call, true);
	assert_non_null(strstr(done(&s), "\"id\":7,\"result\":{\"content\":[{\"type\":\"text\","
	                                 "\"text\":\"Outcome unknown"));
	end(&s);
}

TEST(mutating_call_is_not_resent_after_its_record_may_have_expired)
{
	struct scene s;

	(void)open_session(&s);
	say(&s, CALL("7", "t"));
	(void)done(&s);
	s.now_ms += BRIDGE_RESEND_MS;
	broke(&s, s.asked, true);
	assert_non_null(strstr(done(&s), "Outcome unknown"));
	end(&s);
}

TEST(a_lost_session_begins_anew_with_all_that_was_set)
{
	static const char level[] = "{\"jsonrpc\":\"2.0\",\"id\":5,\"method\":\"logging/setLevel\","
	                            "\"params\":{\"level\":\"debug\"}}\n";
	struct scene s;
	uint64_t old;

	(void)open_session(&s);
	say(&s, level);
	(void)done(&s);
	answer(&s, s.asked, 200, DONE("5"));
	say(&s, CALL("6", "t"));
	(void)done(&s);
	old = s.asked;
	say(&s, "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"ping\"}\n");
	(void)done(&s);
	/* Call 7 is rejected because the session no longer exists. The outcome of call 6 is now
	 * unknown. */
	answer(&s, s.asked, 404, "{}");
	assert_string_equal(done(&s), "POST a\n");
	broke(&s, old, true);
	assert_non_null(strstr(done(&s), "\"id\":6,\"result\""));
	answer(&s, s.asked, 200, HELLO);
	/* The ping, notifications/initialized, the level, the stream; the client hears nothing. */
	assert_string_equal(done(&s), "POST b\nPOST b\nPOST b\nGET b\n");
	end(&s);
}

TEST(a_stream_that_was_away_says_that_lists_may_have_changed)
{
	struct scene s;
	uint64_t feed = open_session(&s);

	(void)done(&s);
	broke(&s, feed, true);
	assert_string_equal(done(&s), "GET b\n");
	assert_true(head_has(&s, "Last-Event-ID: 1-0\n"));
	head(&s, s.asked, 200, true);
	pass(&s, 1000);
	assert_string_equal(
	    done(&s),
	    "> "
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/tools/list_changed\",\"params\":{}}\n"
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/prompts/"
	    "list_changed\",\"params\":{}}\n"
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/resources/"
	    "list_changed\",\"params\":{}}\n");
	end(&s);
}

/* --- Sessionless requests -------------------------------------------------------------------- */

TEST(headers_say_what_the_body_does)
{
	struct scene s;

	begin(&s);
	say(&s, MODERN("1", "prompts/get",
	               ",\"name\":\"gr\xc3\xbc\xc3\x9f"
	               "e\""));
	assert_string_equal(done(&s), "POST a\n");
	assert_true(head_has(&s, "MCP-Protocol-Version: 2026-07-28\nMcp-Method: prompts/get\n"
	                         "Mcp-Name: =?base64?Z3LDvMOfZQ==?=\n"));
	assert_false(head_has(&s, "Idempotency-Key"));
	end(&s);
}

TEST(a_call_without_a_session_has_a_name_too)
{
	char name[256];
	struct scene s;

	begin(&s);
	list_tools(&s);
	say(&s, MODERN("1", "tools/call", ",\"name\":\"write\""));
	(void)done(&s);
	assert_non_null(strstr(buf_text(&s.heads), "Idempotency-Key: "));
	(void)snprintf(name, sizeof name, "%s", strstr(buf_text(&s.heads), "Idempotency-Key: "));
	broke(&s, s.asked, true);
	assert_string_equal(done(&s), "POST b once\n");
	assert_true(head_has(&s, name));
	/* No node recovers, so the outcome of the call is unknown. */
	while (s.now_ms < 1000 + 2 * BRIDGE_GIVE_UP_MS) {
		if (strstr(done(&s), "\"text\":\"Outcome unknown") != NULL)
			break;
		broke(&s, s.asked, false);
		pass(&s, 1000);
	}
	assert_true(s.now_ms < 1000 + 2 * BRIDGE_GIVE_UP_MS);
	end(&s);
}

TEST(what_is_known_to_read_is_asked_again)
{
	struct scene s;

	begin(&s);
	list_tools(&s);
	say(&s, MODERN("2", "tools/call", ",\"name\":\"look\",\"arguments\":{\"at\":3}"));
	assert_string_equal(done(&s), "POST a\n");
	assert_true(head_has(&s, "Mcp-Param-At: 3\n"));
	broke(&s, s.asked, true);
	assert_string_equal(done(&s), "POST b\n");
	end(&s);
}

TEST(who_did_not_ask_for_the_tools_has_them_asked_for)
{
	static const char first[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":\"tools\",\"result\":{\"tools\":[],"
	    "\"nextCursor\":\"2\"}}";
	static const char second[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":\"tools\",\"result\":{\"tools\":[{"
	    "\"name\":\"t\",\"annotations\":{\"readOnlyHint\":true}}]}}";
	struct scene s;

	begin(&s);
	say(&s, MODERN("1", "tools/call", ",\"name\":\"t\"")
	            MODERN("2", "tools/call", ",\"name\":\"t\""));
	assert_string_equal(done(&s), "POST a\n");
	assert_true(head_has(&s, "Mcp-Method: tools/list\n"));
	answer(&s, s.asked, 200, first);
	assert_string_equal(done(&s), "POST a\n");
	answer(&s, s.asked, 200, second);
	assert_string_equal(done(&s), "POST a\nPOST a\n");
	assert_true(head_has(&s, "Mcp-Method: tools/call\n"));
	end(&s);
}

TEST(a_subscription_goes_on_at_another_node)
{
	static const char acknowledged[] =
	    "data: "
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/subscriptions/acknowledged\"}\n\n";
	struct scene s;

	begin(&s);
	say(&s,
	    MODERN("4", "subscriptions/listen", ",\"notifications\":{\"toolsListChanged\":true}"));
	(void)done(&s);
	head(&s, s.asked, 200, true);
	body(&s, s.asked, acknowledged);
	assert_non_null(strstr(done(&s), "acknowledged"));
	broke(&s, s.asked, true);
	assert_string_equal(done(&s), "POST b\n");
	head(&s, s.asked, 200, true);
	body(&s, s.asked, acknowledged);
	pass(&s, 1000);
	assert_string_equal(
	    done(&s),
	    "> {\"jsonrpc\":\"2.0\",\"method\":\"notifications/tools/list_changed\",\"params\":"
	    "{\"_meta\":{\"io.modelcontextprotocol/subscriptionId\":4}}}\n");
	end(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(requests_wait_for_their_session),
	    cmocka_unit_test(the_rest_of_an_answer_is_read_at_another_node),
	    cmocka_unit_test(a_call_that_may_have_begun_is_asked_again_under_its_name),
	    cmocka_unit_test(what_the_cluster_may_have_forgotten_is_not_done_twice),
	    cmocka_unit_test(mutating_call_is_not_resent_after_its_record_may_have_expired),
	    cmocka_unit_test(a_lost_session_begins_anew_with_all_that_was_set),
	    cmocka_unit_test(a_stream_that_was_away_says_that_lists_may_have_changed),
	    cmocka_unit_test(headers_say_what_the_body_does),
	    cmocka_unit_test(a_call_without_a_session_has_a_name_too),
	    cmocka_unit_test(what_is_known_to_read_is_asked_again),
	    cmocka_unit_test(who_did_not_ask_for_the_tools_has_them_asked_for),
	    cmocka_unit_test(a_subscription_goes_on_at_another_node),
	};

	return RUN_TESTS(tests);
}
