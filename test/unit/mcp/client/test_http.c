/* Tests for the MCP client's HTTP transport: how messages become HTTP requests, and how the
 * responses are handled. */
#include "mcp/client/http.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buf.h"

#include "testing.h"

enum { EVENTS = 1 /* makes feed_headers() use text/event-stream */ };

struct scene {
	struct mcp_http *h;
	int64_t now_ms;
	uint64_t exchange; /* ID of the most recent HTTP request */
	struct buf trace;
};

static void take(struct scene *s, const struct mcp_http_action *a)
{
	static const char *const names[] = {[MCP_HTTP_SAYS] = "says",
	                                    [MCP_HTTP_LOSES] = "loses",
	                                    [MCP_HTTP_DROPS] = "drops",
	                                    [MCP_HTTP_DENIED] = "denied",
	                                    [MCP_HTTP_ENDS] = "ends"};
	static const char first[] = "User-Agent: erlmcp/" ERLMCP_VERSION "\n";

	if (a->type == MCP_HTTP_ASKS) {
		assert_memory_equal(a->headers, first, sizeof first - 1);
		buf_printf(&s->trace, "%" PRIu64 ": %s %s%s\n", a->exchange, a->method, a->url,
		           a->once ? " once" : "");
		for (const char *at = strstr(a->headers, "\nMcp-"); at != NULL;
		     at = strstr(at + 1, "\nMcp-"))
			buf_printf(&s->trace, "%.*s\n", (int)strcspn(at + 1, "\n"), at + 1);
		if (strstr(a->headers, "Last-Event-ID") != NULL)
			buf_printf(&s->trace, "%s", strstr(a->headers, "Last-Event-ID"));
		buf_printf(&s->trace, "%.*s%s", (int)a->text.len, (const char *)a->text.at,
		           a->text.len == 0 ? "" : "\n");
		s->exchange = a->exchange;
		return;
	}
	buf_printf(&s->trace, "< %s", names[a->type]);
	if (a->type == MCP_HTTP_DROPS)
		buf_printf(&s->trace, " %" PRIu64, a->exchange);
	if (a->request != 0)
		buf_printf(&s->trace, " %" PRIu64, a->request);
	buf_printf(&s->trace, "%s%s%s", a->undone ? " undone" : "", a->why[0] == '\0' ? "" : " ",
	           a->why);
	buf_printf(&s->trace, "%s%.*s\n", a->text.len == 0 ? "" : " ", (int)a->text.len,
	           (const char *)a->text.at);
}

/* Return the transport's actions since the previous call as text, in a static buffer. */
static const char *done(struct scene *s)
{
	static char text[8192];
	struct mcp_http_action a;

	while (mcp_http_next(s->h, &a))
		take(s, &a);
	(void)snprintf(text, sizeof text, "%.*s", (int)s->trace.len, (char *)s->trace.base);
	buf_reset(&s->trace);
	return text;
}

static const char *say(struct scene *s, const char *line)
{
	mcp_http_say(s->h, s->now_ms, line, strlen(line));
	return done(s);
}

static const char *wait_ms(struct scene *s, int64_t ms)
{
	s->now_ms += ms;
	mcp_http_tick(s->h, s->now_ms);
	return done(s);
}

static void head(struct scene *s, uint64_t exchange, unsigned code, int events, const char *session)
{
	const struct mcp_http_head h = {
	    .code = code,
	    .type = events == EVENTS ? "text/event-stream; charset=utf-8" : "application/json",
	    .session = session,
	    .location = ""};

	mcp_http_head(s->h, s->now_ms, exchange, &h);
}

static void body(struct scene *s, uint64_t exchange, const char *text)
{
	mcp_http_body(s->h, s->now_ms, exchange, text, strlen(text));
}

/* Deliver a complete JSON response to the transport, and return the resulting trace. */
static const char *answer(struct scene *s, uint64_t exchange, unsigned code, const char *text)
{
	head(s, exchange, code, 0, "");
	body(s, exchange, text);
	mcp_http_over(s->h, s->now_ms, exchange, NULL, true);
	return done(s);
}

static const char *breaks(struct scene *s, uint64_t exchange, bool sent)
{
	mcp_http_over(s->h, s->now_ms, exchange, "no connection", sent);
	return done(s);
}

#define HELLO       "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"initialize\",\"params\":{}}"
#define INITIALIZED "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}"
#define CALL(id)    "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"tools/call\",\"params\":{}}"
#define LIST(id)    "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"tools/list\",\"params\":{}}"
#define RESULT(id)  "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"result\":{}}"
#define WELCOME                                                                         \
	"{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{\"protocolVersion\":\"2025-11-25\"," \
	"\"capabilities\":{}}}"
#define SESSION "Mcp-Session-Id: s\n"

static void begin(struct scene *s, enum mcp_http_kind kind)
{
	const struct mcp_http_config config = {.url = "http://a/mcp", .kind = kind};

	*s = (struct scene){.now_ms = 100000};
	buf_init(&s->trace, SIZE_MAX);
	assert_int_equal(mcp_http_new(&config, s->now_ms, &s->h), ST_OK);
}

/* Complete the MCP handshake, and assert that the transport then opens the standalone GET
 * stream. */
static void shake_hands(struct scene *s)
{
	(void)say(s, HELLO "\n");
	head(s, 1, 200, 0, "s");
	body(s, 1, WELCOME);
	mcp_http_over(s->h, s->now_ms, 1, NULL, true);
	assert_string_equal(done(s), "< says " WELCOME "\n");
	(void)say(s, INITIALIZED "\n");
	assert_string_equal(answer(s, 2, 202, ""), "3: GET http://a/mcp\n" SESSION);
}

/* Open the fixture with an established session and no standalone GET stream. The next HTTP request
 * ID is 4. */
static void begin_ready(struct scene *s)
{
	begin(s, MCP_HTTP_STREAMABLE);
	shake_hands(s);
	assert_string_equal(answer(s, 3, 405, ""), "");
}

static void end(struct scene *s)
{
	mcp_http_free(s->h);
	buf_close(&s->trace);
}

TEST(the_handshake_has_an_order_and_the_session_is_named_from_then_on)
{
	struct scene s;

	begin(&s, MCP_HTTP_ANY);
	assert_string_equal(say(&s, HELLO "\n"), "1: POST http://a/mcp\n" HELLO "\n");
	head(&s, 1, 200, EVENTS, "s");
	body(&s, 1, "id: 1\ndata:\n\ndata: " WELCOME "\n\n");
	assert_string_equal(done(&s), "< says " WELCOME "\n");
	mcp_http_over(s.h, s.now_ms, 1, NULL, true);
	assert_true(mcp_http_has_session(s.h));
	/* A message queued behind notifications/initialized waits until that is accepted. */
	assert_string_equal(say(&s, INITIALIZED "\n" LIST("2") "\n"),
	                    "2: POST http://a/mcp\n" SESSION INITIALIZED "\n");
	assert_string_equal(answer(&s, 2, 202, ""), "3: POST http://a/mcp\n" SESSION LIST(
	                                                "2") "\n"
	                                                     "4: GET http://a/mcp\n" SESSION);
	assert_string_equal(answer(&s, 3, 200, RESULT("2")), "< says " RESULT("2") "\n");
	/* A tool call is sent at most once. */
	assert_string_equal(say(&s, CALL("3") "\n"),
	                    "5: POST http://a/mcp once\n" SESSION CALL("3") "\n");
	end(&s);
}

TEST(the_rest_of_a_broken_answer_is_asked_for)
{
	struct scene s;

	begin_ready(&s);
	(void)say(&s, CALL("2") "\n");
	head(&s, 4, 200, EVENTS, "");
	body(&s, 4, "id: a\nretry: 200\ndata:\n\n");
	assert_string_equal(breaks(&s, 4, true), "");
	assert_string_equal(wait_ms(&s, 100), "");
	assert_string_equal(wait_ms(&s, 100), "5: GET http://a/mcp\n" SESSION "Last-Event-ID: a\n");
	head(&s, 5, 200, EVENTS, "");
	body(&s, 5, "id: b\ndata: " RESULT("2") "\n\n");
	assert_string_equal(done(&s), "< says " RESULT("2") "\n");
	mcp_http_over(s.h, s.now_ms, 5, NULL, true);
	assert_string_equal(wait_ms(&s, 10000), "");
	/* Even if the server cannot resume the stream, it has started the call. */
	(void)say(&s, CALL("3") "\n");
	head(&s, 6, 200, EVENTS, "");
	body(&s, 6, "id: c\ndata:\n\n");
	(void)breaks(&s, 6, true);
	(void)wait_ms(&s, 1000);
	assert_string_equal(answer(&s, 7, 405, ""), "< loses 3 HTTP 405\n");
	end(&s);
}

TEST(a_broken_answer_without_places_is_lost)
{
	struct scene s;

	begin_ready(&s);
	(void)say(&s, CALL("2") "\n");
	assert_string_equal(breaks(&s, 4, true), "< loses 2 its answer broke off: no connection\n");
	(void)say(&s, CALL("3") "\n");
	head(&s, 5, 200, EVENTS, "");
	mcp_http_over(s.h, s.now_ms, 5, NULL, true);
	assert_string_equal(done(&s), "< loses 3 its answer broke off: the stream ended\n");
	(void)say(&s, CALL("4") "\n");
	assert_string_equal(answer(&s, 6, 200, "<html>"),
	                    "< says <html>\n< loses 4 what it answers is no message of MCP\n");
	end(&s);
}

TEST(a_server_that_is_away_for_a_moment_keeps_its_session)
{
	struct scene s;

	begin_ready(&s);
	(void)say(&s, CALL("2") "\n");
	assert_string_equal(breaks(&s, 4, false), "");
	assert_non_null(strstr(wait_ms(&s, 100), "5: POST"));
	assert_string_equal(breaks(&s, 5, false), "");
	assert_non_null(strstr(wait_ms(&s, 200), "6: POST"));
	assert_string_equal(answer(&s, 6, 200, RESULT("2")), "< says " RESULT("2") "\n");
	/* After a longer outage the transport closes, and reports the call as not executed. */
	(void)say(&s, CALL("3") "\n");
	(void)breaks(&s, 7, false);
	assert_non_null(strstr(wait_ms(&s, MCP_HTTP_HOLD_MS), "8: POST"));
	assert_string_equal(breaks(&s, 8, false), "< ends 3 no connection\n");
	assert_string_equal(say(&s, CALL("4") "\n"), "");
	end(&s);
}

TEST(status_503_retries_the_resumption_of_a_mutating_call_but_not_the_call)
{
	struct scene s;

	begin_ready(&s);
	(void)say(&s, CALL("2") "\n");
	assert_string_equal(answer(&s, 4, 503, ""), "< loses 2 HTTP 503\n");
	(void)say(&s, CALL("3") "\n");
	head(&s, 5, 200, EVENTS, "");
	body(&s, 5, "id: a\ndata:\n\n");
	(void)breaks(&s, 5, true);
	assert_non_null(strstr(wait_ms(&s, 1000), "6: GET"));
	assert_string_equal(answer(&s, 6, 503, ""), "");
	assert_non_null(strstr(wait_ms(&s, 1000), "7: GET"));
	end(&s);
}

TEST(a_lost_session_is_the_end_however_it_is_told)
{
	static const struct {
		unsigned code;
		const char *text;
	} told[] = {
	    {404, ""},
	    {400, "{\"error\":{\"code\":-32000,\"message\":\"No valid session ID provided\"}}"},
	    {400, "{\"error\":{\"code\":-32000,\"message\":\"Server not initialized\"}}"},
	};

	for (size_t i = 0; i < sizeof told / sizeof told[0]; i++) {
		struct scene s;

		begin_ready(&s);
		(void)say(&s, CALL("2") "\n");
		assert_string_equal(answer(&s, 4, told[i].code, told[i].text),
		                    "< ends 2 it does not know this session any more\n");
		end(&s);
	}
}

TEST(refusals_say_why)
{
	static const char error[] = "{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":-32602,"
	                            "\"message\":\"no such tool\"}}";
	struct scene s;

	begin_ready(&s);
	(void)say(&s, CALL("2") "\n");
	assert_string_equal(answer(&s, 4, 400, error),
	                    "< says {\"jsonrpc\":\"2.0\",\"id\":2,\"error\":{\"code\":-32602,"
	                    "\"message\":\"no such tool\"}}\n");
	(void)say(&s, CALL("3") "\n");
	assert_string_equal(answer(&s, 5, 500, "oh"), "< loses 3 HTTP 500\n");
	(void)say(&s, CALL("4") "\n");
	assert_string_equal(answer(&s, 6, 403, ""),
	                    "< loses 4 undone HTTP 403: the credentials that its entry has do not "
	                    "allow this\n");
	/* The credentials may have expired, so a 401 is retried once. */
	(void)say(&s, LIST("5") "\n");
	assert_string_equal(answer(&s, 7, 401, ""),
	                    "< denied\n8: POST http://a/mcp\n" SESSION LIST("5") "\n");
	assert_string_equal(answer(&s, 8, 401, ""),
	                    "< loses 5 undone HTTP 401: it does not take the credentials that its "
	                    "entry has\n");
	end(&s);
}

TEST(it_may_move_but_never_to_another_host)
{
	static const struct {
		const char *location;
		const char *next;
	} moves[] = {
	    {"/mcp/", "2: POST http://a/mcp/\n" HELLO "\n"},
	    {"http://a/b", "2: POST http://a/b\n" HELLO "\n"},
	    {"http://b/mcp", "< ends 1 HTTP 307: redirect not followed; configure the final URL\n"},
	};

	for (size_t i = 0; i < sizeof moves / sizeof moves[0]; i++) {
		const struct mcp_http_head h = {
		    .code = 307, .type = "", .session = "", .location = moves[i].location};
		struct scene s;

		begin(&s, MCP_HTTP_ANY);
		(void)say(&s, HELLO "\n");
		mcp_http_head(s.h, s.now_ms, 1, &h);
		mcp_http_over(s.h, s.now_ms, 1, NULL, true);
		assert_string_equal(done(&s), moves[i].next);
		end(&s);
	}
}

TEST(older_servers_are_found_and_answer_on_their_stream)
{
	struct scene s;

	begin(&s, MCP_HTTP_ANY);
	(void)say(&s, HELLO "\n");
	assert_string_equal(answer(&s, 1, 405, ""), "2: GET http://a/mcp\n");
	head(&s, 2, 200, EVENTS, "");
	body(&s, 2, "event: endpoint\ndata: /messages?id=7\n\n");
	assert_string_equal(done(&s), "3: POST http://a/messages?id=7\n" HELLO "\n");
	assert_string_equal(answer(&s, 3, 202, "Accepted"), "");
	body(&s, 2, "event: message\ndata: " WELCOME "\n\n");
	assert_string_equal(done(&s), "< says " WELCOME "\n");
	assert_string_equal(say(&s, INITIALIZED "\n" CALL("2") "\n"),
	                    "4: POST http://a/messages?id=7\n" INITIALIZED "\n");
	assert_string_equal(answer(&s, 4, 202, ""),
	                    "5: POST http://a/messages?id=7 once\n" CALL("2") "\n");
	mcp_http_over(s.h, s.now_ms, 2, NULL, true);
	assert_string_equal(done(&s), "< ends its event stream ended, and with it the session\n");
	end(&s);
	/* The server supports neither transport. */
	begin(&s, MCP_HTTP_ANY);
	(void)say(&s, HELLO "\n");
	(void)answer(&s, 1, 404, "Cannot POST /mcp");
	assert_string_equal(answer(&s, 2, 404, ""),
	                    "< ends HTTP 404: there is no MCP server at this URL\n");
	end(&s);
	/* An endpoint on another host is rejected, because it would receive the credentials. */
	begin(&s, MCP_HTTP_EVENTS);
	assert_string_equal(done(&s), "1: GET http://a/mcp\n");
	head(&s, 1, 200, EVENTS, "");
	body(&s, 1, "data: http://a@b/messages\n\n");
	assert_string_equal(done(&s),
	                    "< ends it does not say where messages go, or names another server\n");
	end(&s);
}

TEST(its_own_stream_goes_on_where_it_broke)
{
	struct scene s;

	begin(&s, MCP_HTTP_STREAMABLE);
	shake_hands(&s);
	head(&s, 3, 200, EVENTS, "");
	body(&s, 3, "id: x\ndata: " RESULT("\"q\"") "\n\n");
	assert_string_equal(done(&s), "< says " RESULT("\"q\"") "\n");
	assert_string_equal(breaks(&s, 3, true), "");
	assert_string_equal(wait_ms(&s, 1000),
	                    "4: GET http://a/mcp\n" SESSION "Last-Event-ID: x\n");
	/* Reconnection backs off while the server is unreachable. */
	assert_string_equal(breaks(&s, 4, false), "");
	assert_string_equal(wait_ms(&s, 1000), "");
	assert_non_null(strstr(wait_ms(&s, 1000), "5: GET"));
	assert_string_equal(answer(&s, 5, 404, ""),
	                    "< ends it does not know this session any more\n");
	end(&s);
}

TEST(what_is_cancelled_ends_a_moment_later)
{
	static const char cancelled[] =
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	    "\"params\":{\"requestId\":2}}\n";
	struct mcp_http_action a;
	struct scene s;

	begin_ready(&s);
	(void)say(&s, CALL("2") "\n");
	assert_non_null(strstr(say(&s, cancelled), "5: POST"));
	assert_string_equal(answer(&s, 5, 202, ""), "");
	assert_string_equal(wait_ms(&s, MCP_HTTP_LINGER_MS), "< drops 4\n");
	assert_true(mcp_http_leave(s.h, &a));
	assert_string_equal(a.method, "DELETE");
	assert_non_null(strstr(a.headers, SESSION));
	end(&s);
}

TEST(messages_may_come_together_and_none_may_be_endless)
{
	static char text[1 << 20];
	struct scene s;

	begin_ready(&s);
	(void)say(&s, LIST("2") "\n");
	assert_string_equal(answer(&s, 4, 200, "[" RESULT("9") "," RESULT("2") "]"),
	                    "< says " RESULT("9") "\n< says " RESULT("2") "\n");
	(void)say(&s, LIST("3") "\n");
	memset(text, 'x', sizeof text - 1);
	head(&s, 5, 200, 0, "");
	for (int i = 0; i < 13; i++)
		body(&s, 5, text);
	assert_string_equal(done(&s), "< loses 3 its answer has more than 12 MiB\n< drops 5\n");
	end(&s);
}

#define MODERN(id, method, rest)                                  \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"" method \
	"\",\"params\":{\"_meta\":{\"io.modelcontextprotocol/"    \
	"protocolVersion\":\"2026-07-28\"}" rest "}}"

#define CALL_T MODERN("3", "tools/call", ",\"name\":\"t\",\"arguments\":{\"a\":\"1\"}")

TEST(modern_requests_say_in_their_head_what_they_do)
{
	static const char no_version[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":1,\"error\":{\"code\":-32022,\"message\":\"no\"}}";
	static const char tools[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":2,\"result\":{\"tools\":[{\"name\":\"t\",\"inputSchema\":"
	    "{\"properties\":{\"a\":{\"x-mcp-header\":\"A\"}}}}]}}";
	struct scene s;

	begin(&s, MCP_HTTP_ANY);
	(void)say(&s, HELLO "\n");
	/* A version error does not trigger the fallback to legacy SSE. */
	assert_string_equal(answer(&s, 1, 400, no_version),
	                    "< says {\"jsonrpc\":\"2.0\",\"id\":1,\"error\":{\"code\":-32022,"
	                    "\"message\":\"no\"}}\n");
	assert_non_null(
	    strstr(say(&s, MODERN("2", "tools/list", "") "\n"), "Mcp-Method: tools/list"));
	(void)answer(&s, 2, 200, tools);
	assert_string_equal(say(&s, CALL_T "\n"),
	                    "3: POST http://a/mcp once\nMcp-Method: tools/call\nMcp-Name: t\n"
	                    "Mcp-Param-A: 1\n" CALL_T "\n");
	/* Closing the HTTP request is enough to cancel the call. */
	assert_string_equal(say(&s, "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\","
	                            "\"params\":{\"requestId\":3}}\n"),
	                    "< drops 3\n");
	end(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(the_handshake_has_an_order_and_the_session_is_named_from_then_on),
	    cmocka_unit_test(the_rest_of_a_broken_answer_is_asked_for),
	    cmocka_unit_test(a_broken_answer_without_places_is_lost),
	    cmocka_unit_test(a_server_that_is_away_for_a_moment_keeps_its_session),
	    cmocka_unit_test(status_503_retries_the_resumption_of_a_mutating_call_but_not_the_call),
	    cmocka_unit_test(a_lost_session_is_the_end_however_it_is_told),
	    cmocka_unit_test(refusals_say_why),
	    cmocka_unit_test(it_may_move_but_never_to_another_host),
	    cmocka_unit_test(older_servers_are_found_and_answer_on_their_stream),
	    cmocka_unit_test(its_own_stream_goes_on_where_it_broke),
	    cmocka_unit_test(what_is_cancelled_ends_a_moment_later),
	    cmocka_unit_test(messages_may_come_together_and_none_may_be_endless),
	    cmocka_unit_test(modern_requests_say_in_their_head_what_they_do),
	};

	return RUN_TESTS(tests);
}
