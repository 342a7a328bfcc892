/* Tests for the bridge's handling of unresponsive nodes, rejected requests and client input. */
#include "bridge_fixture.h"

/* --- Node failures --------------------------------------------------------------------------- */

TEST(a_node_that_is_cut_off_holds_no_call)
{
	struct scene s;
	uint64_t probe;

	(void)open_session(&s);
	say(&s, CALL("7", "t"));
	(void)done(&s);
	pass(&s, BRIDGE_WATCH_MS);
	probe = s.probes[0];
	assert_int_not_equal(probe, 0);
	pass(&s, BRIDGE_PROBE_MS + 100);
	/* Both the session's stream and the call move to node b. */
	assert_string_equal(done(&s), "GET b\nPOST b once\n");
	end(&s);
}

TEST(an_election_is_no_reason_to_leave_a_node)
{
	struct scene s;

	(void)open_session(&s);
	say(&s, CALL("7", "t"));
	pass(&s, BRIDGE_WATCH_MS);
	answer(&s, s.probes[0], 503, "no_leader: ...");
	(void)done(&s);
	say(&s, CALL("8", "t"));
	assert_string_equal(done(&s), "POST a once\n");
	pass(&s, BRIDGE_WATCH_MS);
	answer(&s, s.probes[0], 503, "fenced: ...");
	(void)done(&s);
	say(&s, CALL("9", "t"));
	assert_string_equal(done(&s), "POST b once\n");
	end(&s);
}

TEST(nobody_waits_for_ever)
{
	struct scene s;

	begin(&s);
	say(&s, MODERN("1", "ping", ""));
	run(&s);
	for (int i = 0; i < 1000 && s.trace.len < 1 << 20; i++) {
		broke(&s, s.asked, false);
		pass(&s, 50);
		if (strstr(buf_text(&s.trace), "> ") != NULL)
			break;
	}
	assert_non_null(strstr(done(&s), "> {\"jsonrpc\":\"2.0\",\"id\":1,\"error\":"));
	assert_in_range(s.now_ms, BRIDGE_GIVE_UP_MS, BRIDGE_GIVE_UP_MS + 5000);
	end(&s);
}

TEST(refusals_are_told_with_the_id_of_their_request)
{
	struct scene s;

	begin(&s);
	say(&s, MODERN("1", "nothing", ""));
	(void)done(&s);
	answer(&s, s.asked, 404,
	       "{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":-32601,\"message\":\"no\"}}");
	assert_string_equal(
	    done(&s),
	    "> {\"jsonrpc\":\"2.0\",\"id\":1,\"error\":{\"code\":-32601,\"message\":\"no\"}}\n");
	say(&s, MODERN("2", "ping", ""));
	(void)done(&s);
	answer(&s, s.asked, 401, "");
	assert_non_null(strstr(done(&s), "ERLMCP_MCP_TOKEN"));
	end(&s);
}

/* --- Client input ---------------------------------------------------------------------------- */

TEST(what_is_no_message_is_refused)
{
	struct scene s;

	begin(&s);
	say(&s, "\r\n{\"jsonrpc\":\"2.0\",\"id\":3}\nnothing");
	assert_non_null(strstr(done(&s), "\"id\":3,\"error\":{\"code\":-32600"));
	say(&s, " at all\n");
	assert_non_null(strstr(done(&s), "\"id\":null,\"error\":{\"code\":-32700"));
	end(&s);
}

TEST(messages_in_one_array_are_asked_one_by_one)
{
	static const char batch[] = "[" DONE("1") "," DONE("2") "]\n";
	struct scene s;

	begin(&s);
	say(&s, batch);
	assert_non_null(strstr(done(&s), "\"code\":-32600"));
	say(&s, INITIALIZE);
	(void)done(&s);
	answer(&s, s.asked, 200,
	       "{\"jsonrpc\":\"2.0\",\"id\":0,\"result\":{\"protocolVersion\":\"2025-03-26\"}}");
	(void)done(&s);
	say(&s, batch);
	assert_string_equal(done(&s), "POST a\nPOST a\n");
	end(&s);
}

TEST(a_cancelled_call_is_not_answered)
{
	static const char cancel[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                             "\"params\":{\"requestId\":7}}\n";
	struct scene s;
	uint64_t call;

	(void)open_session(&s);
	say(&s, CALL("7", "t"));
	(void)done(&s);
	call = s.asked;
	say(&s, cancel);
	assert_string_equal(done(&s), "POST a\n");
	answer(&s, s.asked, 202, "");
	/* The call reached the node after its cancellation, so the cancellation is sent again. */
	head(&s, call, 200, true);
	assert_string_equal(done(&s), "POST a\n");
	body(&s, call, "data: " DONE("7") "\n\n");
	assert_string_equal(done(&s), "");
	/* A sessionless call is canceled by closing its connection. */
	list_tools(&s);
	say(&s, MODERN("7", "tools/call", ",\"name\":\"write\""));
	(void)done(&s);
	call = s.asked;
	say(&s, cancel);
	assert_string_equal(done(&s), "");
	answer(&s, call, 200, DONE("7"));
	assert_string_equal(done(&s), "");
	end(&s);
}

TEST(the_end_of_the_input_ends_the_session)
{
	struct scene s;

	(void)open_session(&s);
	say(&s, CALL("7", "t"));
	(void)done(&s);
	bridge_input_ended(s.b, s.now_ms, true);
	assert_string_equal(done(&s), "");
	answer(&s, s.asked, 200, DONE("7"));
	assert_string_equal(done(&s), "> " DONE("7") "\nDELETE a\n");
	assert_false(s.ended);
	answer(&s, s.asked, 202, "");
	run(&s);
	assert_true(s.ended);
	end(&s);
}

TEST(a_session_that_cannot_be_ended_ends_by_itself)
{
	struct scene s;

	(void)open_session(&s);
	say(&s, CALL("7", "t"));
	(void)done(&s);
	bridge_input_ended(s.b, s.now_ms, false);
	/* The bridge stops waiting for the result of the call. */
	assert_non_null(strstr(done(&s), "Outcome unknown"));
	assert_true(s.asked != 0 && !s.ended);
	pass(&s, BRIDGE_LEAVE_MS);
	assert_true(s.ended);
	end(&s);
}

TEST(wrong_urls_and_tokens_are_refused)
{
	static const char *const wrong[] = {"localhost:8080", "http://", "http://a b/",
	                                    "ftp://a/mcp"};
	struct bridge_config config = {.n_urls = 1, .token = ""};
	struct bridge *b;

	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
		config.urls = &wrong[i];
		assert_int_equal(bridge_new(&config, 0, &b), ST_INVALID);
	}
	config.urls = (const char *const[]){"http://a"};
	config.token = "a\nb";
	assert_int_equal(bridge_new(&config, 0, &b), ST_INVALID);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_node_that_is_cut_off_holds_no_call),
	    cmocka_unit_test(an_election_is_no_reason_to_leave_a_node),
	    cmocka_unit_test(nobody_waits_for_ever),
	    cmocka_unit_test(refusals_are_told_with_the_id_of_their_request),
	    cmocka_unit_test(what_is_no_message_is_refused),
	    cmocka_unit_test(messages_in_one_array_are_asked_one_by_one),
	    cmocka_unit_test(a_cancelled_call_is_not_answered),
	    cmocka_unit_test(the_end_of_the_input_ends_the_session),
	    cmocka_unit_test(a_session_that_cannot_be_ended_ends_by_itself),
	    cmocka_unit_test(wrong_urls_and_tokens_are_refused),
	};

	return RUN_TESTS(tests);
}
