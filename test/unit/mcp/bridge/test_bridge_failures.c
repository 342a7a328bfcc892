/* Tests for the bridge's handling of unresponsive nodes, rejected requests and client input. */
#include "bridge_fixture.h"
#include "lib/base/array.h"

/* --- Node failures --------------------------------------------------------------------------- */

TEST(call_fails_over_when_probe_times_out)
{
	struct fixture f;
	uint64_t probe;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	advance_ms(&f, BRIDGE_PROBE_INTERVAL_MS);
	probe = f.probes[0];
	assert_int_not_equal(probe, 0);
	advance_ms(&f, BRIDGE_PROBE_TIMEOUT_MS + 100);
	/* Both the session's stream and the call move to node b. */
	assert_string_equal(drain_trace(&f), "GET b\nPOST b once\n");
	teardown(&f);
}

TEST(fencing_triggers_failover_but_election_does_not)
{
	struct fixture f;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	advance_ms(&f, BRIDGE_PROBE_INTERVAL_MS);
	respond(&f, f.probes[0], 503, "not ready: no_leader: ...");
	(void)drain_trace(&f);
	client_send(&f, CALL("8", "t"));
	assert_string_equal(drain_trace(&f), "POST a once\n");
	advance_ms(&f, BRIDGE_PROBE_INTERVAL_MS);
	respond(&f, f.probes[0], 503, "not ready: no_majority: ...");
	(void)drain_trace(&f);
	client_send(&f, CALL("9", "t"));
	assert_string_equal(drain_trace(&f), "POST b once\n");
	teardown(&f);
}

TEST(draining_node_keeps_its_requests_but_gets_no_new_ones)
{
	struct fixture f;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	advance_ms(&f, BRIDGE_PROBE_INTERVAL_MS);
	(void)drain_trace(&f);
	respond(&f, f.probes[0], 404, "not ready: draining: ...");
	assert_null(strstr(drain_trace(&f), "POST"));
	client_send(&f, CALL("8", "t"));
	assert_string_equal(drain_trace(&f), "POST b once\n");
	teardown(&f);
}

TEST(request_times_out_when_all_nodes_fail)
{
	struct fixture f;

	setup(&f);
	client_send(&f, SESSIONLESS("1", "ping", ""));
	drain_actions(&f);
	for (int i = 0; i < 1000 && f.trace.len < 1 << 20; i++) {
		reset_connection(&f, f.last_request, false);
		advance_ms(&f, 50);
		if (strstr(buf_text(&f.trace), "> ") != NULL)
			break;
	}
	assert_non_null(strstr(drain_trace(&f), "> {\"jsonrpc\":\"2.0\",\"id\":1,\"error\":"));
	assert_in_range(f.now_ms, MCP_HTTP_CLUSTER_TIMEOUT_MS, MCP_HTTP_CLUSTER_TIMEOUT_MS + 5000);
	teardown(&f);
}

TEST(rejection_is_reported_with_request_id)
{
	struct fixture f;

	setup(&f);
	client_send(&f, SESSIONLESS("1", "nothing", ""));
	(void)drain_trace(&f);
	respond(&f, f.last_request, 404,
	        "{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":-32601,\"message\":\"no\"}}");
	assert_string_equal(
	    drain_trace(&f),
	    "> {\"jsonrpc\":\"2.0\",\"id\":1,\"error\":{\"code\":-32601,\"message\":\"no\"}}\n");
	client_send(&f, SESSIONLESS("2", "ping", ""));
	(void)drain_trace(&f);
	respond(&f, f.last_request, 401, "");
	assert_non_null(strstr(drain_trace(&f), "ERLMCP_MCP_TOKEN"));
	teardown(&f);
}

TEST(rejected_retry_of_a_mutating_call_is_outcome_unknown)
{
	static const char denied[] = "{\"error\":{\"code\":-32000,\"message\":\"denied\"}}";
	struct fixture f;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	respond(&f, f.last_request, 403, denied);
	assert_non_null(strstr(drain_trace(&f), "\"id\":7,\"error\""));
	/* The same response proves nothing about an earlier attempt. */
	client_send(&f, CALL("8", "t"));
	(void)drain_trace(&f);
	reset_connection(&f, f.last_request, true);
	assert_string_equal(drain_trace(&f), "POST b once\n");
	respond(&f, f.last_request, 403, denied);
	assert_non_null(
	    strstr(drain_trace(&f), "Outcome unknown: http://b/mcp returned HTTP 403: denied"));
	teardown(&f);
}

#define NODE_TEXT(text) "\"" text " (request ID: a-1)\""
#define RPC_ERROR(text) "{\"jsonrpc\":\"2.0\",\"id\":7,\"error\":{\"code\":1,\"message\":" text "}}"
#define TOOL_ERROR(text)                                                                          \
	"{\"jsonrpc\":\"2.0\",\"id\":7,\"result\":{\"isError\":true,\"content\":[{\"text\":" text \
	"}]}}"

TEST(only_a_call_that_cannot_have_run_is_denied)
{
	static const struct {
		bool sent; /* whether the first attempt may have reached its node */
		unsigned code;
		const char *body;
		const char *want; /* NULL for the body itself */
		const char *effect;
	} cases[] = {
	    {false, 200, RPC_ERROR(NODE_TEXT("Unknown tool")), NULL, NULL},
	    {true, 200, TOOL_ERROR(NODE_TEXT("Outcome unknown: why")), NULL, NULL},
	    {true, 200, TOOL_ERROR("\"the upstream's\""), NULL, NULL},
	    {true, 200, RPC_ERROR("\"the upstream's\""), NULL, NULL},
	    {true, 401, "", "\"Outcome unknown: ", NULL},
	    {true, 404, RPC_ERROR(NODE_TEXT("no session")), "\"Outcome unknown: no session", NULL},
	    /* A load balancer has resent these. */
	    {false, 409, "Outcome unknown: why\n", "\"Outcome unknown: why\"", "unknown"},
	    {false, 401, "denied", "\"Outcome unknown: ", "unproven"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		const char *want = cases[i].want != NULL ? cases[i].want : cases[i].body;
		struct fixture f;

		(void)open_session(&f);
		client_send(&f, CALL("7", "t"));
		(void)drain_trace(&f);
		assert_true(has_header(&f, "Erlmcp-Attempt: direct\n"));
		reset_connection(&f, f.last_request, cases[i].sent);
		assert_string_equal(drain_trace(&f), "POST b once\n");
		assert_int_equal(has_header(&f, "Erlmcp-Attempt: again\n"), cases[i].sent);
		f.effect = cases[i].effect;
		respond(&f, f.last_request, cases[i].code, cases[i].body);
		assert_non_null(strstr(drain_trace(&f), want));
		advance_ms(&f, 1000);
		assert_null(strstr(drain_trace(&f), "once"));
		teardown(&f);
	}
}

TEST(rejection_in_an_outage_is_not_an_attempt)
{
	static const char fenced[] = RPC_ERROR(NODE_TEXT("fenced. The call did not run"));
	static const struct {
		const char *body; /* of the first 503 */
		const char *effect;
		bool may_have_run;
	} cases[] = {
	    {fenced, "none", false},
	    {"", NULL, true},
	    {RPC_ERROR(NODE_TEXT("Outcome unknown: fenced")), "unknown", true},
	    {fenced, NULL, true}, /* a proxy has dropped the header */
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		const char *want = cases[i].may_have_run ? "Outcome unknown" : "did not run";
		struct fixture f;

		(void)open_session(&f);
		client_send(&f, CALL("7", "t"));
		(void)drain_trace(&f);
		f.effect = cases[i].effect;
		respond(&f, f.last_request, 503, cases[i].body);
		assert_string_equal(drain_trace(&f), "POST b once\n");
		assert_int_equal(has_header(&f, "Erlmcp-Attempt: again\n"), cases[i].may_have_run);
		f.effect = "none";
		respond(&f, f.last_request, 503, fenced);
		bridge_on_input_eof(f.b, f.now_ms, false);
		assert_non_null(strstr(drain_trace(&f), want));
		teardown(&f);
	}
}

TEST(limit_counts_as_an_attempt_only_if_the_node_says_so)
{
	static const char warning[] =
	    RPC_ERROR(NODE_TEXT("busy. An earlier attempt of this call may have taken effect"));
	static const struct {
		const char *effect;
		const char *body;
		bool may_have_run;
	} cases[] = {
	    {"none", warning, false},
	    {"unproven", RPC_ERROR(NODE_TEXT("busy")), true},
	    /* From a node of 0.11.0, or from a proxy. */
	    {NULL, warning, true},
	    {NULL, RPC_ERROR(NODE_TEXT("busy. The call did not run")), false},
	    {NULL, "", false},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fixture f;

		(void)open_session(&f);
		client_send(&f, CALL("7", "t"));
		(void)drain_trace(&f);
		f.effect = cases[i].effect;
		respond(&f, f.last_request, 429, cases[i].body);
		advance_ms(&f, 1000);
		assert_non_null(strstr(drain_trace(&f), " once\n"));
		assert_int_equal(has_header(&f, "Erlmcp-Attempt: again\n"), cases[i].may_have_run);
		teardown(&f);
	}
}

TEST(header_decides_the_effect_whatever_the_words)
{
	static const struct {
		const char *effect;
		const char *body;
		bool may_have_run;
		const char *want;
	} cases[] = {
	    {"none", RPC_ERROR("\"nothing happened\""), false, "\"message\":\"nothing happened\""},
	    {"none", RPC_ERROR("\"no tool Outcome unknown: x\""), false, "\"message\":\"no tool"},
	    {"unknown", RPC_ERROR("\"who knows\""), true, "\"text\":\"who knows\""},
	    {"unstated", RPC_ERROR("\"x. The call did not run\""), true, "\"Outcome unknown: "},
	    {"unproven", RPC_ERROR("\"fenced\""), true, "\"Outcome unknown: fenced"},
	    {"of a later release", RPC_ERROR("\"fenced\""), true, "\"isError\":true"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct fixture f;

		(void)open_session(&f);
		client_send(&f, CALL("7", "t"));
		(void)drain_trace(&f);
		f.effect = cases[i].effect;
		respond(&f, f.last_request, 503, cases[i].body);
		assert_string_equal(drain_trace(&f), "POST b once\n");
		assert_int_equal(has_header(&f, "Erlmcp-Attempt: again\n"), cases[i].may_have_run);
		respond(&f, f.last_request, 503, cases[i].body);
		bridge_on_input_eof(f.b, f.now_ms, false);
		assert_non_null(strstr(drain_trace(&f), cases[i].want));
		teardown(&f);
	}
}

TEST(mutating_call_is_not_resent_after_its_stream_cannot_be_resumed)
{
	struct fixture f;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	respond_headers(&f, f.last_request, 200, true);
	respond_body(&f, f.last_request, "id: 9-0\ndata: \n\n");
	reset_connection(&f, f.last_request, true);
	assert_string_equal(drain_trace(&f), "GET b\n");
	respond(&f, f.last_request, 400, "");
	assert_non_null(strstr(drain_trace(&f), "Outcome unknown"));
	advance_ms(&f, 1000);
	assert_string_equal(drain_trace(&f), "");
	teardown(&f);
}

TEST(rejected_session_replacement_is_repeated_for_the_next_request)
{
	struct fixture f;
	const uint64_t stream = open_session(&f);

	reset_connection(&f, stream, true);
	assert_string_equal(drain_trace(&f), "GET b\n");
	respond(&f, f.last_request, 404, "");
	assert_string_equal(drain_trace(&f), "POST b\n");
	respond(&f, f.last_request, 500, "");
	assert_string_equal(drain_trace(&f), "");
	client_send(&f, CALL("7", "t"));
	assert_string_equal(drain_trace(&f), "POST b\n");
	respond(&f, f.last_request, 200, HELLO);
	assert_string_equal(drain_trace(&f), "POST b once\nGET b\nPOST b\n");
	teardown(&f);
}

/* --- Client input ---------------------------------------------------------------------------- */

TEST(invalid_json_rpc_is_rejected)
{
	struct fixture f;

	setup(&f);
	client_send(&f, "\r\n{\"jsonrpc\":\"2.0\",\"id\":3}\nnothing");
	assert_non_null(strstr(drain_trace(&f), "\"id\":3,\"error\":{\"code\":-32600"));
	client_send(&f, " at all\n");
	assert_non_null(strstr(drain_trace(&f), "\"id\":null,\"error\":{\"code\":-32700"));
	teardown(&f);
}

TEST(batch_is_split_into_separate_requests)
{
	static const char batch[] = "[" DONE("1") "," DONE("2") "]\n";
	struct fixture f;

	setup(&f);
	client_send(&f, batch);
	assert_non_null(strstr(drain_trace(&f), "\"code\":-32600"));
	client_send(&f, INITIALIZE);
	(void)drain_trace(&f);
	respond(&f, f.last_request, 200,
	        "{\"jsonrpc\":\"2.0\",\"id\":0,\"result\":{\"protocolVersion\":\"2025-03-26\"}}");
	(void)drain_trace(&f);
	client_send(&f, batch);
	assert_string_equal(drain_trace(&f), "POST a\nPOST a\n");
	teardown(&f);
}

TEST(canceled_call_gets_no_response)
{
	static const char cancel[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                             "\"params\":{\"requestId\":7}}\n";
	struct fixture f;
	uint64_t call;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	call = f.last_request;
	client_send(&f, cancel);
	assert_string_equal(drain_trace(&f), "POST a\n");
	respond(&f, f.last_request, 202, "");
	/* The call reached the node after its cancellation, so the cancellation is sent again. */
	respond_headers(&f, call, 200, true);
	assert_string_equal(drain_trace(&f), "POST a\n");
	respond_body(&f, call, "data: " DONE("7") "\n\n");
	assert_string_equal(drain_trace(&f), "");
	/* A sessionless call is canceled by closing its connection. */
	list_tools(&f);
	client_send(&f, SESSIONLESS("7", "tools/call", ",\"name\":\"write\""));
	(void)drain_trace(&f);
	call = f.last_request;
	client_send(&f, cancel);
	assert_string_equal(drain_trace(&f), "");
	respond(&f, call, 200, DONE("7"));
	assert_string_equal(drain_trace(&f), "");
	teardown(&f);
}

TEST(end_of_input_deletes_session)
{
	struct fixture f;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	bridge_on_input_eof(f.b, f.now_ms, true);
	assert_string_equal(drain_trace(&f), "");
	respond(&f, f.last_request, 200, DONE("7"));
	assert_string_equal(drain_trace(&f), "> " DONE("7") "\nDELETE a\n");
	assert_false(f.ended);
	respond(&f, f.last_request, 202, "");
	drain_actions(&f);
	assert_true(f.ended);
	teardown(&f);
}

TEST(session_delete_is_tried_once_on_each_node)
{
	struct fixture f;

	(void)open_session(&f);
	bridge_on_input_eof(f.b, f.now_ms, true);
	assert_string_equal(drain_trace(&f), "DELETE a\n");
	reset_connection(&f, f.last_request, false);
	assert_string_equal(drain_trace(&f), "DELETE b\n");
	reset_connection(&f, f.last_request, false);
	assert_string_equal(drain_trace(&f), "DELETE c\n");
	reset_connection(&f, f.last_request, false);
	assert_string_equal(drain_trace(&f), "");
	assert_true(f.ended);
	teardown(&f);
}

TEST(call_waiting_for_the_tool_list_fails_at_shutdown)
{
	struct fixture f;

	setup(&f);
	client_send(&f, SESSIONLESS("1", "tools/call", ",\"name\":\"t\""));
	assert_string_equal(drain_trace(&f), "POST a\n");
	bridge_on_input_eof(f.b, f.now_ms, false);
	assert_non_null(strstr(drain_trace(&f), "The call did not run"));
	assert_true(f.ended);
	teardown(&f);
}

TEST(bridge_exits_when_session_delete_times_out)
{
	struct fixture f;

	(void)open_session(&f);
	client_send(&f, CALL("7", "t"));
	(void)drain_trace(&f);
	bridge_on_input_eof(f.b, f.now_ms, false);
	/* The bridge stops waiting for the result of the call. */
	assert_non_null(strstr(drain_trace(&f), "Outcome unknown"));
	assert_true(f.last_request != 0 && !f.ended);
	advance_ms(&f, BRIDGE_CLOSE_TIMEOUT_MS);
	assert_true(f.ended);
	teardown(&f);
}

TEST(invalid_urls_and_tokens_are_rejected)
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
