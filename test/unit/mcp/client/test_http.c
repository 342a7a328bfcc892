/* Tests for the MCP client's HTTP transport: how messages become HTTP requests, and how the
 * responses are handled. */
#include "mcp/client/http.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "mcp/client/session_check.h"

#include "testing.h"

enum { AS_SSE = 1 /* makes feed_headers() use text/event-stream */ };

struct fixture {
	struct mcp_http *h;
	int64_t now_ms;
	uint64_t last_request_id; /* ID of the most recent HTTP request */
	struct buf trace;
	bool read_only;         /* applies to the messages sent next */
	const char *headers;    /* applies to the messages sent next */
	int64_t deadline_ms;    /* applies to the messages sent next */
	int64_t retry_after_ms; /* applies to the responses fed next */
};

static void trace_action(struct fixture *s, const struct mcp_http_action *a)
{
	static const char *const names[] = {[MCP_HTTP_MESSAGE] = "says",
	                                    [MCP_HTTP_REQUEST_FAILED] = "loses",
	                                    [MCP_HTTP_ABORT_REQUEST] = "drops",
	                                    [MCP_HTTP_UNAUTHORIZED] = "denied",
	                                    [MCP_HTTP_CLOSED] = "ends"};
	static const char first[] = "Accept: ";

	if (a->type == MCP_HTTP_START_REQUEST) {
		assert_memory_equal(a->headers, first, sizeof first - 1);
		buf_printf(&s->trace, "%" PRIu64 ": %s %s%s\n", a->http_id, a->method, a->url,
		           a->no_retry ? " once" : "");
		for (const char *at = strstr(a->headers, "\nMcp-"); at != NULL;
		     at = strstr(at + 1, "\nMcp-"))
			buf_printf(&s->trace, "%.*s\n", (int)strcspn(at + 1, "\n"), at + 1);
		if (strstr(a->headers, "Last-Event-ID") != NULL)
			buf_printf(&s->trace, "%s", strstr(a->headers, "Last-Event-ID"));
		buf_printf(&s->trace, "%.*s%s", (int)a->text.len, (const char *)a->text.at,
		           a->text.len == 0 ? "" : "\n");
		s->last_request_id = a->http_id;
		return;
	}
	buf_printf(&s->trace, "< %s", names[a->type]);
	if (a->type == MCP_HTTP_ABORT_REQUEST)
		buf_printf(&s->trace, " %" PRIu64, a->http_id);
	if (a->request_id != 0)
		buf_printf(&s->trace, " %" PRIu64, a->request_id);
	buf_printf(&s->trace, "%s%s%s", a->not_executed ? " not_executed" : "",
	           a->reason[0] == '\0' ? "" : " ", a->reason);
	buf_printf(&s->trace, "%s%.*s\n", a->message.text.len == 0 ? "" : " ",
	           (int)a->message.text.len, (const char *)a->message.text.at);
}

/* Return the transport's actions since the previous call as text, in a static buffer. */
static const char *drain_trace(struct fixture *s)
{
	static char text[8192];
	struct mcp_http_action a;

	while (mcp_http_next_action(s->h, &a))
		trace_action(s, &a);
	(void)snprintf(text, sizeof text, "%.*s", (int)s->trace.len, (char *)s->trace.base);
	buf_reset(&s->trace);
	return text;
}

static void send_line(struct fixture *s, const char *line, size_t len)
{
	struct mcp_outgoing message = {.text = {(const uint8_t *)line, len},
	                               .read_only = s->read_only,
	                               .headers = s->headers,
	                               .deadline_ms = s->deadline_ms};
	AUTO_ERROR error = {0};
	json_t *root = rpc_parse(line, len, &error);
	const char *violation;

	assert_int_equal(rpc_decode(root, &message.rpc, &violation), ST_OK);
	message.request_id = (uint64_t)json_integer_value(message.rpc.id);
	mcp_http_send(s->h, s->now_ms, &message);
	json_decref(root);
}

/* Send each newline-terminated message in `lines`, and return the resulting trace. */
static const char *client_sends(struct fixture *s, const char *lines)
{
	for (const char *end; (end = strchr(lines, '\n')) != NULL; lines = end + 1)
		send_line(s, lines, (size_t)(end + 1 - lines));
	return drain_trace(s);
}

static const char *advance_ms(struct fixture *s, int64_t ms)
{
	s->now_ms += ms;
	mcp_http_tick(s->h, s->now_ms);
	return drain_trace(s);
}

static void feed_headers(struct fixture *s, uint64_t request_id, unsigned code, int events,
                         const char *session)
{
	const struct mcp_http_headers h = {.status_code = code,
	                                   .content_type = events == AS_SSE
	                                                       ? "text/event-stream; charset=utf-8"
	                                                       : "application/json",
	                                   .session_id = session,
	                                   .retry_after_ms = s->retry_after_ms,
	                                   .location = ""};

	mcp_http_on_headers(s->h, s->now_ms, request_id, &h);
}

static void feed_body(struct fixture *s, uint64_t request_id, const char *text)
{
	mcp_http_on_body(s->h, s->now_ms, request_id, text, strlen(text));
}

/* Deliver a complete JSON response to the transport, and return the resulting trace. */
static const char *respond(struct fixture *s, uint64_t request_id, unsigned code, const char *text)
{
	feed_headers(s, request_id, code, 0, "");
	feed_body(s, request_id, text);
	mcp_http_on_complete(s->h, s->now_ms, request_id, NULL, true);
	return drain_trace(s);
}

/* Like respond(), for an error after which the session must be checked and turns out to exist. */
static const char *respond_and_pass_check(struct fixture *s, unsigned code, const char *text)
{
	assert_non_null(strstr(respond(s, s->last_request_id, code, text), "\"method\":\"ping\""));
	return respond(s, s->last_request_id, 200, "{}");
}

static const char *fail_request(struct fixture *s, uint64_t request_id, bool sent)
{
	mcp_http_on_complete(s->h, s->now_ms, request_id, "no connection", sent);
	return drain_trace(s);
}

#define INITIALIZE  "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"initialize\",\"params\":{}}"
#define INITIALIZED "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}"
#define CALL(id)    "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"tools/call\",\"params\":{}}"
#define LIST(id)    "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"tools/list\",\"params\":{}}"
#define RESULT(id)  "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"result\":{}}"
#define INIT_RESULT                                                                     \
	"{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{\"protocolVersion\":\"2025-11-25\"," \
	"\"capabilities\":{}}}"
#define SESSION "Mcp-Session-Id: s\n"

static void fixture_open_with(struct fixture *s, enum mcp_http_kind kind, bool renews_token)
{
	const struct mcp_http_config config = {
	    .url = "http://a/mcp", .kind = kind, .renews_token = renews_token};

	*s = (struct fixture){.now_ms = 100000};
	buf_init(&s->trace, SIZE_MAX);
	assert_int_equal(mcp_http_new(&config, s->now_ms, &s->h), ST_OK);
}

static void fixture_open(struct fixture *s, enum mcp_http_kind kind)
{
	fixture_open_with(s, kind, true);
}

/* Complete the MCP handshake, and assert that the transport then opens the standalone GET
 * stream. */
static void run_handshake(struct fixture *s)
{
	(void)client_sends(s, INITIALIZE "\n");
	feed_headers(s, 1, 200, 0, "s");
	feed_body(s, 1, INIT_RESULT);
	mcp_http_on_complete(s->h, s->now_ms, 1, NULL, true);
	assert_string_equal(drain_trace(s), "< says " INIT_RESULT "\n");
	(void)client_sends(s, INITIALIZED "\n");
	assert_string_equal(respond(s, 2, 202, ""), "3: GET http://a/mcp\n" SESSION);
}

/* Open the fixture with an established session and no standalone GET stream. The next HTTP request
 * ID is 4. */
static void fixture_open_ready(struct fixture *s)
{
	fixture_open(s, MCP_HTTP_STREAMABLE);
	run_handshake(s);
	assert_string_equal(respond(s, 3, 405, ""), "");
}

static void fixture_close(struct fixture *s)
{
	mcp_http_free(s->h);
	buf_close(&s->trace);
}

TEST(handshake_is_ordered_and_sets_the_session_header)
{
	struct fixture s;

	fixture_open(&s, MCP_HTTP_AUTO);
	assert_string_equal(client_sends(&s, INITIALIZE "\n"),
	                    "1: POST http://a/mcp\n" INITIALIZE "\n");
	feed_headers(&s, 1, 200, AS_SSE, "s");
	feed_body(&s, 1, "id: 1\ndata:\n\ndata: " INIT_RESULT "\n\n");
	assert_string_equal(drain_trace(&s), "< says " INIT_RESULT "\n");
	mcp_http_on_complete(s.h, s.now_ms, 1, NULL, true);
	assert_true(mcp_http_has_session(s.h));
	/* A message queued behind notifications/initialized waits until that is accepted. */
	assert_string_equal(client_sends(&s, INITIALIZED "\n" LIST("2") "\n"),
	                    "2: POST http://a/mcp\n" SESSION INITIALIZED "\n");
	assert_string_equal(respond(&s, 2, 202, ""), "3: POST http://a/mcp\n" SESSION LIST(
	                                                 "2") "\n"
	                                                      "4: GET http://a/mcp\n" SESSION);
	assert_string_equal(respond(&s, 3, 200, RESULT("2")), "< says " RESULT("2") "\n");
	/* A tool call is sent at most once. */
	assert_string_equal(client_sends(&s, CALL("3") "\n"),
	                    "5: POST http://a/mcp once\n" SESSION CALL("3") "\n");
	fixture_close(&s);
}

#define PING "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"ping\"}"

/* Open the fixture with a session that another client has initialized, and send a ping in it. */
static void fixture_open_continued(struct fixture *s)
{
	const struct mcp_http_config config = {.url = "http://a/mcp",
	                                       .session = {.id = "s", .version = "v"}};

	*s = (struct fixture){.now_ms = 100000};
	buf_init(&s->trace, SIZE_MAX);
	assert_int_equal(mcp_http_new(&config, s->now_ms, &s->h), ST_OK);
	assert_string_equal(client_sends(s, PING "\n"), "1: POST http://a/mcp\n" SESSION PING "\n");
}

TEST(continued_session_waits_for_its_stream_and_can_give_it_up)
{
	struct fixture s;

	fixture_open_continued(&s);
	assert_string_equal(respond(&s, 1, 200, RESULT("7")),
	                    "< says " RESULT("7") "\n2: GET http://a/mcp\n" SESSION);
	for (uint64_t id = 2; id < 12; id++) {
		assert_string_equal(respond(&s, id, 409, ""), "");
		assert_non_null(strstr(advance_ms(&s, 2000), "GET"));
	}
	mcp_http_set_listening(s.h, false);
	assert_string_equal(advance_ms(&s, 60000), "< drops 12\n");
	mcp_http_set_listening(s.h, true);
	assert_string_equal(drain_trace(&s), "13: GET http://a/mcp\n" SESSION);
	fixture_close(&s);
}

TEST(continued_session_expires_with_any_error_but_an_outage)
{
	static const unsigned codes[] = {400, 401, 403, 404, 500, 502, 503};
	struct fixture s;

	for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
		fixture_open_continued(&s);
		assert_int_equal(strstr(respond(&s, 1, codes[i], ""), "expired") != NULL,
		                 codes[i] <= 500);
		assert_int_equal(mcp_http_get_session(s.h).id == NULL, codes[i] <= 500);
		fixture_close(&s);
	}
}

TEST(session_cannot_be_continued_before_its_handshake_ends)
{
	struct fixture s;

	fixture_open(&s, MCP_HTTP_STREAMABLE);
	(void)client_sends(&s, INITIALIZE "\n");
	feed_headers(&s, 1, 200, 0, "s");
	feed_body(&s, 1, INIT_RESULT);
	mcp_http_on_complete(s.h, s.now_ms, 1, NULL, true);
	(void)client_sends(&s, INITIALIZED "\n");
	assert_null(mcp_http_get_session(s.h).version);
	(void)respond(&s, 2, 202, "");
	assert_string_equal(mcp_http_get_session(s.h).version, "2025-11-25");
	fixture_close(&s);
}

TEST(interrupted_response_is_resumed)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, CALL("2") "\n");
	feed_headers(&s, 4, 200, AS_SSE, "");
	feed_body(&s, 4, "id: a\nretry: 200\ndata:\n\n");
	assert_string_equal(fail_request(&s, 4, true), "");
	assert_string_equal(advance_ms(&s, 100), "");
	assert_string_equal(advance_ms(&s, 100),
	                    "5: GET http://a/mcp\n" SESSION "Last-Event-ID: a\n");
	feed_headers(&s, 5, 200, AS_SSE, "");
	feed_body(&s, 5, "id: b\ndata: " RESULT("2") "\n\n");
	assert_string_equal(drain_trace(&s), "< says " RESULT("2") "\n");
	mcp_http_on_complete(s.h, s.now_ms, 5, NULL, true);
	assert_string_equal(advance_ms(&s, 10000), "");
	/* Even if the server cannot resume the stream, it has started the call. */
	(void)client_sends(&s, CALL("3") "\n");
	feed_headers(&s, 6, 200, AS_SSE, "");
	feed_body(&s, 6, "id: c\ndata:\n\n");
	(void)fail_request(&s, 6, true);
	(void)advance_ms(&s, 1000);
	assert_string_equal(respond_and_pass_check(&s, 405, ""), "< loses 3 HTTP 405\n");
	fixture_close(&s);
}

TEST(interrupted_response_without_event_ids_fails)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, CALL("2") "\n");
	assert_string_equal(fail_request(&s, 4, true),
	                    "< loses 2 response interrupted: no connection\n");
	(void)client_sends(&s, CALL("3") "\n");
	feed_headers(&s, 5, 200, AS_SSE, "");
	mcp_http_on_complete(s.h, s.now_ms, 5, NULL, true);
	assert_string_equal(drain_trace(&s), "< loses 3 response interrupted: the stream ended\n");
	(void)client_sends(&s, CALL("4") "\n");
	assert_string_equal(respond(&s, 6, 200, "<html>"),
	                    "< says <html>\n< loses 4 invalid JSON-RPC response\n");
	fixture_close(&s);
}

#define ERROR_WITH_ID(id) \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"error\":{\"code\":-32602,\"message\":\"no\"}}"

TEST(error_without_id_explains_a_missing_response)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, LIST("2") "\n");
	assert_non_null(strstr(respond(&s, 4, 200, ERROR_WITH_ID("null")), ERROR_WITH_ID("2")));
	(void)client_sends(&s, CALL("3") "\n");
	assert_non_null(
	    strstr(respond(&s, 5, 200, ERROR_WITH_ID("null")), "< loses 3 HTTP 200: no\n"));
	(void)client_sends(&s, CALL("4") "\n");
	feed_headers(&s, 6, 200, AS_SSE, "");
	feed_body(&s, 6, "data: " ERROR_WITH_ID("null") "\n\n");
	mcp_http_on_complete(s.h, s.now_ms, 6, NULL, true);
	assert_non_null(strstr(drain_trace(&s), "< loses 4 HTTP 200: no\n"));
	/* The response may still follow in a stream that can be resumed. */
	(void)client_sends(&s, CALL("5") "\n");
	feed_headers(&s, 7, 200, AS_SSE, "");
	feed_body(&s, 7, "id: a\nretry: 200\ndata: " ERROR_WITH_ID("null") "\n\n");
	mcp_http_on_complete(s.h, s.now_ms, 7, NULL, true);
	assert_null(strstr(drain_trace(&s), "< loses"));
	assert_non_null(strstr(advance_ms(&s, 1000), "Last-Event-ID: a\n"));
	fixture_close(&s);
}

TEST(session_survives_a_brief_outage)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, CALL("2") "\n");
	assert_string_equal(fail_request(&s, 4, false), "");
	assert_non_null(strstr(advance_ms(&s, 100), "5: POST"));
	assert_string_equal(fail_request(&s, 5, false), "");
	assert_non_null(strstr(advance_ms(&s, 200), "6: POST"));
	assert_string_equal(respond(&s, 6, 200, RESULT("2")), "< says " RESULT("2") "\n");
	/* After a longer outage the transport closes, and reports the call as not executed. */
	(void)client_sends(&s, CALL("3") "\n");
	(void)fail_request(&s, 7, false);
	assert_non_null(strstr(advance_ms(&s, MCP_HTTP_RETRY_TIMEOUT_MS), "8: POST"));
	assert_string_equal(fail_request(&s, 8, false), "< ends 3 no connection\n");
	assert_string_equal(client_sends(&s, CALL("4") "\n"), "");
	fixture_close(&s);
}

TEST(status_503_retries_the_resumption_of_a_mutating_call_but_not_the_call)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, CALL("2") "\n");
	assert_string_equal(respond(&s, 4, 503, ""), "< loses 2 HTTP 503\n");
	(void)client_sends(&s, CALL("3") "\n");
	feed_headers(&s, 5, 200, AS_SSE, "");
	feed_body(&s, 5, "id: a\ndata:\n\n");
	(void)fail_request(&s, 5, true);
	assert_non_null(strstr(advance_ms(&s, 1000), "6: GET"));
	assert_string_equal(respond(&s, 6, 503, ""), "");
	assert_non_null(strstr(advance_ms(&s, 1000), "7: GET"));
	fixture_close(&s);
}

TEST(proxy_errors_repeat_a_read_for_a_while_and_never_a_write)
{
	static const unsigned codes[] = {408, 502, 504, 522};
	struct fixture s;

	for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
		fixture_open_ready(&s);
		(void)client_sends(&s, CALL("2") "\n");
		assert_non_null(strstr(respond(&s, 4, codes[i], ""), "< loses 2"));
		s.read_only = true;
		(void)client_sends(&s, CALL("3") "\n");
		assert_string_equal(respond(&s, 5, codes[i], ""), "");
		assert_string_equal(advance_ms(&s, MCP_HTTP_RETRY_TIMEOUT_MS),
		                    "6: POST http://a/mcp\n" SESSION CALL("3") "\n");
		assert_non_null(strstr(respond(&s, 6, codes[i], ""), "< loses 3"));
		fixture_close(&s);
	}
}

TEST(headers_and_read_only_flag_apply_to_every_attempt_of_one_call)
{
	struct fixture s;

	fixture_open_ready(&s);
	s.read_only = true;
	s.headers = "Mcp-Tenant: 1\n";
	assert_string_equal(client_sends(&s, CALL("2") "\n"),
	                    "4: POST http://a/mcp\nMcp-Tenant: 1\n" SESSION CALL("2") "\n");
	s.read_only = false;
	s.headers = NULL;
	assert_string_equal(client_sends(&s, CALL("3") "\n"),
	                    "5: POST http://a/mcp once\n" SESSION CALL("3") "\n");
	assert_string_equal(respond(&s, 4, 503, ""), "");
	assert_string_equal(advance_ms(&s, 100),
	                    "6: POST http://a/mcp\nMcp-Tenant: 1\n" SESSION CALL("2") "\n");
	fixture_close(&s);
}

TEST(all_forms_of_session_loss_close_the_transport)
{
	static const struct {
		unsigned code;
		const char *text;
	} responses[] = {
	    {404, ""},
	    {400, "{\"error\":{\"code\":-32000,\"message\":\"No valid session ID provided\"}}"},
	    {400, "{\"error\":{\"code\":-32000,\"message\":\"Server not initialized\"}}"},
	};

	for (size_t i = 0; i < sizeof responses / sizeof responses[0]; i++) {
		struct fixture s;

		fixture_open_ready(&s);
		(void)client_sends(&s, CALL("2") "\n");
		assert_string_equal(respond(&s, 4, responses[i].code, responses[i].text),
		                    "< ends 2 the upstream session has expired\n");
		fixture_close(&s);
	}
}

TEST(server_stream_reveals_a_lost_session)
{
	struct fixture s;

	fixture_open_with(&s, MCP_HTTP_STREAMABLE, false);
	run_handshake(&s);
	feed_headers(&s, 3, 200, AS_SSE, "");
	(void)fail_request(&s, 3, true);
	assert_non_null(strstr(advance_ms(&s, 1000), "4: GET"));
	assert_non_null(strstr(respond(&s, 4, 401, ""), SESSION "{"));
	assert_non_null(strstr(respond(&s, 5, 401, ""), "6: POST http://a/mcp\n{"));
	feed_headers(&s, 6, 200, 0, "temporary");
	mcp_http_on_complete(s.h, s.now_ms, 6, NULL, true);
	assert_string_equal(drain_trace(&s), "7: DELETE http://a/mcp\nMcp-Session-Id: temporary\n");
	assert_non_null(strstr(respond(&s, 7, 200, ""), SESSION "{"));
	assert_string_equal(
	    respond(&s, 8, 401, " who?\x1b\n"),
	    "< ends HTTP 401: the upstream session has expired. Response: who?\\x1b\n");
	fixture_close(&s);
}

TEST(unanswered_session_check_keeps_the_session)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, CALL("2") "\n" CALL("3") "\n");
	assert_non_null(strstr(respond(&s, 4, 500, "<html>"), "6: POST"));
	assert_string_equal(respond(&s, 5, 500, ""), "");
	assert_string_equal(advance_ms(&s, SESSION_CHECK_TIMEOUT_MS),
	                    "< drops 6\n< loses 2 HTTP 500\n< loses 3 HTTP 500\n");
	assert_true(mcp_http_has_session(s.h));
	fixture_close(&s);
}

TEST(legacy_session_is_lost_if_its_endpoint_rejects_a_ping)
{
	struct fixture s;

	fixture_open(&s, MCP_HTTP_LEGACY_SSE);
	(void)client_sends(&s, INITIALIZED "\n" CALL("2") "\n");
	feed_headers(&s, 1, 200, AS_SSE, "");
	feed_body(&s, 1, "data: /messages\n\n");
	(void)drain_trace(&s);
	(void)respond(&s, 2, 202, "");
	assert_string_equal(respond_and_pass_check(&s, 413, ""),
	                    "< loses 2 not_executed HTTP 413\n");
	(void)client_sends(&s, CALL("3") "\n");
	(void)respond(&s, 5, 404, "");
	assert_string_equal(respond(&s, 6, 404, ""),
	                    "< ends HTTP 404: the upstream session has expired\n");
	fixture_close(&s);
}

TEST(missing_login_is_named)
{
	const struct mcp_http_config config = {.url = "http://a/mcp", .anonymous = true};
	const struct mcp_http_headers challenge = {.status_code = 401,
	                                           .content_type = "",
	                                           .session_id = "",
	                                           .location = "",
	                                           .names_login = true};
	struct fixture s;

	fixture_open(&s, MCP_HTTP_AUTO);
	mcp_http_free(s.h);
	assert_int_equal(mcp_http_new(&config, s.now_ms, &s.h), ST_OK);
	(void)client_sends(&s, INITIALIZE "\n");
	mcp_http_on_headers(s.h, s.now_ms, 1, &challenge);
	mcp_http_on_complete(s.h, s.now_ms, 1, NULL, true);
	assert_non_null(strstr(drain_trace(&s), "HTTP 401: the upstream needs an OAuth login"));
	fixture_close(&s);
}

TEST(http_errors_are_reported_with_a_reason)
{
	static const char error[] = "{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":-32602,"
	                            "\"message\":\"no such tool\"}}";
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, CALL("2") "\n");
	assert_string_equal(respond_and_pass_check(&s, 400, error),
	                    "< says {\"jsonrpc\":\"2.0\",\"id\":2,\"error\":{\"code\":-32602,"
	                    "\"message\":\"no such tool\"}}\n");
	(void)client_sends(&s, CALL("3") "\n");
	assert_string_equal(respond_and_pass_check(&s, 500, "oh"), "< loses 3 HTTP 500: oh\n");
	(void)client_sends(&s, CALL("4") "\n");
	assert_string_equal(respond_and_pass_check(&s, 403, ""),
	                    "< loses 4 not_executed HTTP 403: the configured credentials do not "
	                    "permit this request\n");
	/* The credentials may have expired, so a 401 is retried once. */
	(void)client_sends(&s, LIST("5") "\n");
	assert_string_equal(respond(&s, 10, 401, ""),
	                    "< denied\n11: POST http://a/mcp\n" SESSION LIST("5") "\n");
	assert_string_equal(
	    respond_and_pass_check(&s, 401, ""),
	    "< loses 5 not_executed HTTP 401: the upstream rejected the configured credentials\n");
	fixture_close(&s);
}

#define TOOL_ERROR(id)                                                                             \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"error\":{\"code\":7,\"message\":\"no\",\"data\":[1]" \
	"}}"

TEST(response_with_the_id_of_a_call_is_never_followed_by_a_resend)
{
	const struct mcp_http_headers redirect = {
	    .status_code = 307, .content_type = "", .session_id = "", .location = "/mcp"};
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, CALL("2") "\n");
	assert_string_equal(respond_and_pass_check(&s, 401, TOOL_ERROR("2")),
	                    "< says " TOOL_ERROR("2") "\n");
	(void)client_sends(&s, CALL("3") "\n");
	assert_non_null(strstr(respond(&s, 6, 401, TOOL_ERROR("\"3\"")), "< denied\n7: POST"));
	assert_string_equal(respond(&s, 7, 200, "{}"), "< says " TOOL_ERROR("3") "\n");
	(void)client_sends(&s, CALL("4") "\n");
	assert_string_equal(respond_and_pass_check(&s, 400, RESULT("4")),
	                    "< loses 4 HTTP 400: " RESULT("4") "\n");
	(void)client_sends(&s, CALL("5") "\n");
	mcp_http_on_headers(s.h, s.now_ms, 10, &redirect);
	feed_body(&s, 10, TOOL_ERROR("5"));
	mcp_http_on_complete(s.h, s.now_ms, 10, NULL, true);
	assert_string_equal(drain_trace(&s), "< says " TOOL_ERROR("5") "\n");
	(void)client_sends(&s, CALL("6") "\n");
	assert_string_equal(respond(&s, 11, 404, TOOL_ERROR("6.0")),
	                    "< ends the upstream session has expired\n");
	fixture_close(&s);
}

TEST(status_401_is_final_with_static_credentials)
{
	struct fixture s;

	fixture_open_with(&s, MCP_HTTP_STREAMABLE, false);
	run_handshake(&s);
	(void)client_sends(&s, CALL("2") "\n");
	assert_string_equal(
	    respond_and_pass_check(&s, 401, ""),
	    "< loses 2 not_executed HTTP 401: the upstream rejected the configured credentials\n");
	(void)client_sends(&s, CALL("3") "\n");
	assert_string_equal(respond_and_pass_check(&s, 401, TOOL_ERROR("3")),
	                    "< says " TOOL_ERROR("3") "\n");
	fixture_close(&s);
}

TEST(only_same_origin_redirects_are_followed)
{
	static const struct {
		const char *location;
		const char *next;
	} redirects[] = {
	    {"/mcp/", "2: POST http://a/mcp/\n" INITIALIZE "\n"},
	    {"http://a/b", "2: POST http://a/b\n" INITIALIZE "\n"},
	    {"http://b/mcp", "< ends 1 HTTP 307: redirect not followed; configure the final URL\n"},
	};

	for (size_t i = 0; i < sizeof redirects / sizeof redirects[0]; i++) {
		const struct mcp_http_headers h = {.status_code = 307,
		                                   .content_type = "",
		                                   .session_id = "",
		                                   .location = redirects[i].location};
		struct fixture s;

		fixture_open(&s, MCP_HTTP_AUTO);
		(void)client_sends(&s, INITIALIZE "\n");
		mcp_http_on_headers(s.h, s.now_ms, 1, &h);
		mcp_http_on_complete(s.h, s.now_ms, 1, NULL, true);
		assert_string_equal(drain_trace(&s), redirects[i].next);
		fixture_close(&s);
	}
}

TEST(transport_falls_back_to_legacy_sse)
{
	struct fixture s;

	fixture_open(&s, MCP_HTTP_AUTO);
	(void)client_sends(&s, INITIALIZE "\n");
	assert_string_equal(respond(&s, 1, 405, ""), "2: GET http://a/mcp\n");
	feed_headers(&s, 2, 200, AS_SSE, "");
	feed_body(&s, 2, "event: endpoint\ndata: /messages?id=7\n\n");
	assert_string_equal(drain_trace(&s), "3: POST http://a/messages?id=7\n" INITIALIZE "\n");
	assert_string_equal(respond(&s, 3, 202, "Accepted"), "");
	feed_body(&s, 2, "event: message\ndata: " INIT_RESULT "\n\n");
	assert_string_equal(drain_trace(&s), "< says " INIT_RESULT "\n");
	assert_string_equal(client_sends(&s, INITIALIZED "\n" CALL("2") "\n"),
	                    "4: POST http://a/messages?id=7\n" INITIALIZED "\n");
	assert_string_equal(respond(&s, 4, 202, ""),
	                    "5: POST http://a/messages?id=7 once\n" CALL("2") "\n");
	mcp_http_on_complete(s.h, s.now_ms, 2, NULL, true);
	assert_string_equal(drain_trace(&s),
	                    "< ends the upstream closed its SSE stream, ending the session\n");
	fixture_close(&s);
	/* The server supports neither transport. */
	fixture_open(&s, MCP_HTTP_AUTO);
	(void)client_sends(&s, INITIALIZE "\n");
	(void)respond(&s, 1, 404, "Cannot POST /mcp");
	assert_string_equal(respond(&s, 2, 404, ""),
	                    "< ends HTTP 404: there is no MCP server at this URL\n");
	fixture_close(&s);
	/* An endpoint on another host is rejected, because it would receive the credentials. */
	fixture_open(&s, MCP_HTTP_LEGACY_SSE);
	assert_string_equal(drain_trace(&s), "1: GET http://a/mcp\n");
	feed_headers(&s, 1, 200, AS_SSE, "");
	feed_body(&s, 1, "data: http://a@b/messages\n\n");
	assert_string_equal(
	    drain_trace(&s),
	    "< ends SSE endpoint event points to http://b instead of the origin http://a; "
	    "correct \"url\" or the server's public URL\n");
	fixture_close(&s);
}

TEST(standalone_stream_resumes_from_last_event_id)
{
	struct fixture s;

	fixture_open(&s, MCP_HTTP_STREAMABLE);
	run_handshake(&s);
	feed_headers(&s, 3, 200, AS_SSE, "");
	feed_body(&s, 3, "id: x\ndata: " RESULT("\"q\"") "\n\n");
	assert_string_equal(drain_trace(&s), "< says " RESULT("\"q\"") "\n");
	assert_string_equal(fail_request(&s, 3, true), "");
	assert_string_equal(advance_ms(&s, 1000),
	                    "4: GET http://a/mcp\n" SESSION "Last-Event-ID: x\n");
	/* Reconnection backs off while the server is unreachable. */
	assert_string_equal(fail_request(&s, 4, false), "");
	assert_string_equal(advance_ms(&s, 1000), "");
	assert_non_null(strstr(advance_ms(&s, 1000), "5: GET"));
	assert_string_equal(respond(&s, 5, 404, ""), "< ends the upstream session has expired\n");
	fixture_close(&s);
}

TEST(standalone_stream_is_given_up_only_if_the_server_has_none)
{
	static const struct {
		unsigned code;
		bool is_retried;
	} cases[] = {{400, false}, {404, false}, {405, false}, {401, true},
	             {403, true},  {408, true},  {429, true},  {503, true}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct fixture s;

		fixture_open_with(&s, MCP_HTTP_STREAMABLE, false);
		run_handshake(&s);
		assert_string_equal(respond(&s, 3, cases[i].code, ""), "");
		assert_int_equal(strstr(advance_ms(&s, 1000), "4: GET") != NULL,
		                 cases[i].is_retried);
		fixture_close(&s);
	}
}

TEST(overloaded_server_does_not_answer_a_subscription)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(
	    &s,
	    "{\"jsonrpc\":\"2.0\",\"id\":2,\"method\":\"resources/subscribe\",\"params\":{}}\n");
	assert_string_equal(respond(&s, 4, 429, ""), "");
	assert_non_null(strstr(advance_ms(&s, MCP_HTTP_RETRY_TIMEOUT_MS), "5: POST"));
	assert_string_equal(
	    respond(&s, 5, 429, "{\"id\":2,\"error\":{\"code\":-32000,\"message\":\"later\"}}"),
	    "< loses 2 not_executed HTTP 429: later\n");
	fixture_close(&s);
}

TEST(canceled_request_is_closed_after_a_delay)
{
	static const char cancelled[] =
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	    "\"params\":{\"requestId\":2}}\n";
	struct mcp_http_action a;
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, CALL("2") "\n");
	assert_non_null(strstr(client_sends(&s, cancelled), "5: POST"));
	assert_string_equal(respond(&s, 5, 202, ""), "");
	assert_string_equal(advance_ms(&s, MCP_HTTP_LINGER_MS), "< drops 4\n");
	assert_true(mcp_http_delete_session(s.h, &a));
	assert_string_equal(a.method, "DELETE");
	assert_non_null(strstr(a.headers, SESSION));
	fixture_close(&s);
}

TEST(batches_are_split_and_response_size_is_limited)
{
	static char text[1 << 20];
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, LIST("2") "\n");
	assert_string_equal(respond(&s, 4, 200, "[" RESULT("9") "," RESULT("2") "]"),
	                    "< says " RESULT("9") "\n< says " RESULT("2") "\n");
	(void)client_sends(&s, LIST("3") "\n");
	memset(text, 'x', sizeof text - 1);
	feed_headers(&s, 5, 200, 0, "");
	for (int i = 0; i < 13; i++)
		feed_body(&s, 5, text);
	assert_string_equal(drain_trace(&s),
	                    "< loses 3 upstream response exceeds 12 MiB\n< drops 5\n");
	fixture_close(&s);
}

#define SESSIONLESS(id, method, rest)                             \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"" method \
	"\",\"params\":{\"_meta\":{\"io.modelcontextprotocol/"    \
	"protocolVersion\":\"2026-07-28\"}" rest "}}"

#define CALL_T SESSIONLESS("3", "tools/call", ",\"name\":\"t\",\"arguments\":{\"a\":\"1\"}")

TEST(sessionless_requests_carry_method_and_parameter_headers)
{
	static const char version_error[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":1,\"error\":{\"code\":-32022,\"message\":\"no\"}}";
	static const char tools[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":2,\"result\":{\"tools\":[{\"name\":\"t\",\"inputSchema\":"
	    "{\"properties\":{\"a\":{\"x-mcp-header\":\"A\"}}}}]}}";
	struct fixture s;

	fixture_open(&s, MCP_HTTP_AUTO);
	(void)client_sends(&s, INITIALIZE "\n");
	/* A version error does not trigger the fallback to legacy SSE. */
	assert_string_equal(respond(&s, 1, 400, version_error),
	                    "< says {\"jsonrpc\":\"2.0\",\"id\":1,\"error\":{\"code\":-32022,"
	                    "\"message\":\"no\"}}\n");
	assert_non_null(strstr(client_sends(&s, SESSIONLESS("2", "tools/list", "") "\n"),
	                       "Mcp-Method: tools/list"));
	(void)respond(&s, 2, 200, tools);
	assert_string_equal(client_sends(&s, CALL_T "\n"),
	                    "3: POST http://a/mcp once\nMcp-Method: tools/call\nMcp-Name: t\n"
	                    "Mcp-Param-A: 1\n" CALL_T "\n");
	/* Closing the HTTP request is enough to cancel the call. */
	assert_string_equal(
	    client_sends(&s, "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                     "\"params\":{\"requestId\":3}}\n"),
	    "< drops 3\n");
	fixture_close(&s);
}

TEST(retry_after_is_awaited_only_within_the_deadline)
{
	struct fixture s;

	fixture_open_ready(&s);
	s.read_only = true;
	s.deadline_ms = s.now_ms + 50000;
	s.retry_after_ms = 20000;
	(void)client_sends(&s, CALL("2") "\n");
	for (uint64_t id = 4; id <= 5; id++) {
		assert_string_equal(respond(&s, id, id == 4 ? 429 : 503, ""), "");
		assert_string_equal(advance_ms(&s, 19999), "");
		assert_non_null(strstr(advance_ms(&s, 1), "POST"));
	}
	assert_string_equal(
	    respond(&s, 6, 429, ""),
	    "< loses 2 not_executed HTTP 429; the server asks to wait 20 s before the "
	    "next attempt\n");
	fixture_close(&s);
}

TEST(retry_after_never_repeats_a_write)
{
	struct fixture s;

	fixture_open_ready(&s);
	s.retry_after_ms = 1000;
	(void)client_sends(&s, CALL("2") "\n");
	assert_string_equal(
	    respond(&s, 4, 503, ""),
	    "< loses 2 HTTP 503; the server asks to wait 1 s before the next attempt\n");
	assert_string_equal(advance_ms(&s, 5000), "");
	fixture_close(&s);
}

TEST(stream_is_not_reopened_before_its_retry_delay)
{
	struct fixture s;

	fixture_open(&s, MCP_HTTP_STREAMABLE);
	run_handshake(&s);
	feed_headers(&s, 3, 200, AS_SSE, "");
	feed_body(&s, 3, "retry: 90000\n\n");
	assert_string_equal(fail_request(&s, 3, true), "");
	assert_string_equal(advance_ms(&s, 89999), "");
	assert_non_null(strstr(advance_ms(&s, 1), "4: GET"));
	s.retry_after_ms = 200000;
	assert_string_equal(respond(&s, 4, 503, ""), "");
	assert_string_equal(advance_ms(&s, 199999), "");
	assert_non_null(strstr(advance_ms(&s, 1), "5: GET"));
	/* A call cannot wait beyond its deadline. */
	s.deadline_ms = s.now_ms + 60000;
	(void)client_sends(&s, CALL("2") "\n");
	feed_headers(&s, 6, 200, AS_SSE, "");
	feed_body(&s, 6, "id: a\nretry: 90000\n\n");
	assert_string_equal(
	    fail_request(&s, 6, true),
	    "< loses 2 response interrupted: no connection; the server asks to wait "
	    "90 s before the next attempt\n");
	fixture_close(&s);
}

TEST(cluster_is_left_alone_after_429_but_not_after_503)
{
	const struct mcp_http_config config = {.url = "http://a/mcp", .cluster = true};
	struct fixture s = {.now_ms = 100000, .retry_after_ms = 5000};

	buf_init(&s.trace, SIZE_MAX);
	assert_int_equal(mcp_http_new(&config, s.now_ms, &s.h), ST_OK);
	(void)client_sends(&s, LIST("2") "\n");
	assert_non_null(strstr(respond(&s, 1, 503, ""), "2: POST"));
	assert_string_equal(respond(&s, 2, 429, ""), "");
	mcp_http_skip_backoff(s.h);
	assert_string_equal(advance_ms(&s, 4999), "");
	assert_non_null(strstr(advance_ms(&s, 1), "3: POST"));
	s.retry_after_ms = MCP_HTTP_CLUSTER_TIMEOUT_MS;
	(void)respond(&s, 3, 429, "{\"error\":{\"message\":\"later\"}}");
	assert_string_equal(advance_ms(&s, 1), "< loses 2 later\n");
	fixture_close(&s);
}

#define RESOURCES(id) "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"resources/list\"}"

TEST(status_404_for_an_optional_method_ends_only_a_session_that_is_lost)
{
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, RESOURCES("2") "\n");
	assert_string_equal(respond_and_pass_check(&s, 404, ""),
	                    "< loses 2 not_executed HTTP 404\n");
	(void)client_sends(&s, RESOURCES("3") "\n");
	(void)respond(&s, s.last_request_id, 404, "");
	assert_non_null(strstr(respond(&s, s.last_request_id, 404, "no such session"),
	                       "< ends HTTP 404: the upstream session has expired"));
	fixture_close(&s);
}

TEST(overlong_event_id_is_not_replaced_by_an_earlier_one)
{
	AUTO_BUF events = buf_with_limit(SIZE_MAX);
	struct fixture s;

	fixture_open_ready(&s);
	(void)client_sends(&s, CALL("2") "\n");
	feed_headers(&s, 4, 200, AS_SSE, "");
	buf_printf(&events, "id: a\n\nid: %020000d\n\n", 1);
	feed_body(&s, 4, buf_text(&events));
	assert_string_equal(fail_request(&s, 4, true),
	                    "< loses 2 response interrupted: no connection; it cannot be resumed, "
	                    "because its event ID exceeds 16 KiB\n");
	fixture_close(&s);
}

TEST(long_parameter_header_keeps_its_name)
{
	AUTO_BUF label = buf_with_limit(SIZE_MAX);
	json_auto_t *tool = NULL;
	struct fixture s;

	buf_printf(&label, "%0300d", 1);
	tool = json_pack("{s:s, s:{s:{s:{s:s}}}}", "name", "t", "inputSchema", "properties", "a",
	                 "x-mcp-header", buf_text(&label));
	fixture_open(&s, MCP_HTTP_STREAMABLE);
	mcp_http_assume_tool(s.h, tool);
	assert_non_null(strstr(client_sends(&s, CALL_T "\n"), buf_text(&label)));
	fixture_close(&s);
}
