/* Test fixture for the stdio bridge. The test acts as the client and the nodes in virtual time, and
 * checks a trace of HTTP requests and client output. The nodes are http://a, http://b and http://c;
 * the first request goes to a. */
#ifndef UNIT_BRIDGE_BRIDGE_FIXTURE_H
#define UNIT_BRIDGE_BRIDGE_FIXTURE_H

#include "bridge/bridge.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "testing.h"

#define INITIALIZE                                                            \
	"{\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"initialize\",\"params\":" \
	"{\"protocolVersion\":\"2025-11-25\",\"capabilities\":{}}}\n"
#define HELLO "{\"jsonrpc\":\"2.0\",\"id\":0,\"result\":{\"protocolVersion\":\"2025-11-25\"}}"
#define CALL(id, tool)                                                             \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"tools/call\",\"params\":" \
	"{\"name\":\"" tool "\"}}\n"
#define MODERN(id, method, params)                                              \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"" method               \
	"\",\"params\":{\"_meta\":{\"io.modelcontextprotocol/protocolVersion\"" \
	":\"2026-07-28\"}" params "}}\n"
#define DONE(id) "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"result\":{}}"

/* A bridge under test, with its virtual clock and the actions it has produced. */
struct scene {
	struct bridge *b;
	int64_t now_ms;
	struct buf trace;   /* actions since the last drain_trace(), excluding probes */
	struct buf heads;   /* headers of the last request */
	uint64_t asked;     /* ID of the latest HTTP request, excluding probes */
	uint64_t probes[3]; /* ID of the latest readiness probe to each node */
	bool ended;
};

/* Record a bridge action. The trace shows client output as "> TEXT" and HTTP requests as "METHOD
 * NODE". */
static inline void take(struct scene *s, const struct bridge_action *a)
{
	if (a->type == BRIDGE_SAY)
		buf_printf(&s->trace, "> %.*s", (int)a->text.len, (const char *)a->text.at);
	else if (a->type == BRIDGE_END)
		s->ended = true;
	if (a->type != BRIDGE_ASK)
		return;
	if (strstr(a->url, "/readyz") != NULL) {
		s->probes[a->url[7] - 'a'] = a->exchange;
		return;
	}
	s->asked = a->exchange;
	buf_reset(&s->heads);
	buf_printf(&s->heads, "%s", a->headers);
	buf_printf(&s->trace, "%s %c%s\n", a->method, a->url[7], a->once ? " once" : "");
}

/* Record all pending bridge actions in the fixture. */
static inline void run(struct scene *s)
{
	struct bridge_action a;

	while (!s->ended && bridge_next(s->b, &a))
		take(s, &a);
}

/* Process pending bridge actions, then return and clear the trace. The result is a static buffer
 * that the next call overwrites. */
static const char *done(struct scene *s)
{
	static char text[8192];

	run(s);
	(void)snprintf(text, sizeof text, "%.*s", (int)s->trace.len, (char *)s->trace.base);
	buf_reset(&s->trace);
	return text;
}

/* Return true if the headers of the latest HTTP request contain line. */
static inline bool head_has(struct scene *s, const char *line)
{
	return strstr(buf_text(&s->heads), line) != NULL;
}

/* Pass text to the bridge as input from the stdio client. */
static inline void say(struct scene *s, const char *text)
{
	bridge_input(s->b, s->now_ms, text, strlen(text));
}

/* Advance virtual time by at least ms milliseconds, running the bridge's timers. */
static inline void pass(struct scene *s, int64_t ms)
{
	for (int64_t end = s->now_ms + ms; s->now_ms < end;) {
		s->now_ms += bridge_tick_ms(s->b);
		bridge_tick(s->b, s->now_ms);
		run(s);
	}
}

/* Deliver HTTP response headers with the session ID "s1". streams selects an SSE response. */
static inline void head(struct scene *s, uint64_t exchange, unsigned code, bool streams)
{
	const struct bridge_head h = {.code = code, .streams = streams, .session = "s1"};

	bridge_head(s->b, s->now_ms, exchange, &h);
}

/* Deliver part of an HTTP response body to the bridge. */
static inline void body(struct scene *s, uint64_t exchange, const char *text)
{
	bridge_body(s->b, s->now_ms, exchange, text, strlen(text));
}

/* Deliver a complete, non-streaming HTTP response to the bridge. */
static inline void answer(struct scene *s, uint64_t exchange, unsigned code, const char *text)
{
	head(s, exchange, code, false);
	body(s, exchange, text);
	bridge_over(s->b, s->now_ms, exchange, NULL, true);
}

/* Fail an HTTP request with a connection reset. sent indicates that the node may have received the
 * request. */
static inline void broke(struct scene *s, uint64_t exchange, bool sent)
{
	bridge_over(s->b, s->now_ms, exchange, "connection reset", sent);
}

/* Create a bridge that uses node a and has no session. Release it with teardown(). */
static inline void begin(struct scene *s)
{
	static const char *const urls[] = {"http://a/mcp", "http://b/mcp", "http://c/mcp"};
	struct bridge_config config = {.urls = urls, .n_urls = 3, .token = "secret"};

	memset(s, 0, sizeof *s);
	buf_init(&s->trace, SIZE_MAX);
	buf_init(&s->heads, SIZE_MAX);
	s->now_ms = 1000;
	/* The bridge picks its first node at random, so find a seed that picks node a. */
	for (config.seed = 1;; config.seed++) {
		assert_int_equal(bridge_new(&config, s->now_ms, &s->b), ST_OK);
		say(s, MODERN("\"first\"", "ping", ""));
		if (strcmp(done(s), "POST a\n") == 0)
			break;
		bridge_free(s->b);
	}
	answer(s, s->asked, 200, DONE("\"first\""));
	(void)done(s);
}

/* Free the bridge and the fixture's buffers. */
static inline void end(struct scene *s)
{
	bridge_free(s->b);
	buf_close(&s->trace);
	buf_close(&s->heads);
}

/* Complete a tools/list request, so that the bridge knows the mutating tool "write" and the
 * read-only tool "look". */
static inline void list_tools(struct scene *s)
{
	static const char list[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":\"l\",\"result\":{\"tools\":[{\"name\":\"write\"},{"
	    "\"name\":"
	    "\"look\",\"annotations\":{\"readOnlyHint\":true},\"inputSchema\":{\"properties\":"
	    "{\"at\":{\"x-mcp-header\":\"At\"}}}}]}}";

	say(s, MODERN("\"l\"", "tools/list", ""));
	(void)done(s);
	answer(s, s->asked, 200, list);
	(void)done(s);
}

/* Set up the fixture and initialize an MCP session on node a. Returns the HTTP request ID of the
 * session's GET stream. */
static inline uint64_t open_session(struct scene *s)
{
	begin(s);
	say(s, INITIALIZE);
	assert_string_equal(done(s), "POST a\n");
	answer(s, s->asked, 200, HELLO);
	assert_string_equal(done(s), "> " HELLO "\nGET a\n");
	head(s, s->asked, 200, true);
	body(s, s->asked, "id: 1-0\ndata: \n\n");
	return s->asked;
}

#endif
