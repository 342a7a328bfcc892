/* Test fixture for the stdio bridge. The test acts as the client and the nodes in virtual time, and
 * checks a trace of HTTP requests and client output. The nodes are http://a, http://b and http://c;
 * the first request goes to a. */
#ifndef UNIT_BRIDGE_BRIDGE_FIXTURE_H
#define UNIT_BRIDGE_BRIDGE_FIXTURE_H

#include "mcp/bridge/bridge.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "testing.h"

#define INITIALIZE                                                            \
	"{\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"initialize\",\"params\":" \
	"{\"protocolVersion\":\"2025-11-25\",\"capabilities\":{}}}\n"
#define HELLO "{\"jsonrpc\":\"2.0\",\"id\":0,\"result\":{\"protocolVersion\":\"2025-11-25\"}}"
#define CALL(id, tool)                                                             \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"tools/call\",\"params\":" \
	"{\"name\":\"" tool "\"}}\n"
#define SESSIONLESS(id, method, params)                                         \
	"{\"jsonrpc\":\"2.0\",\"id\":" id ",\"method\":\"" method               \
	"\",\"params\":{\"_meta\":{\"io.modelcontextprotocol/protocolVersion\"" \
	":\"2026-07-28\"}" params "}}\n"
#define DONE(id) "{\"jsonrpc\":\"2.0\",\"id\":" id ",\"result\":{}}"

/* A bridge under test, with its virtual clock and the actions it has produced. */
struct fixture {
	const char *effect; /* sent with each response; may be NULL */
	struct bridge *b;
	int64_t now_ms;
	struct buf trace;      /* actions since the last drain_trace(), excluding probes */
	struct buf headers;    /* headers of the last request */
	struct buf body;       /* body of the last request */
	uint64_t last_request; /* ID of the latest HTTP request, excluding probes */
	uint64_t probes[3];    /* ID of the latest readiness probe to each node */
	bool ended;
};

/* Record a bridge action. The trace shows client output as "> TEXT" and HTTP requests as "METHOD
 * NODE". */
static inline void record_action(struct fixture *f, const struct bridge_action *a)
{
	if (a->type == BRIDGE_OUTPUT)
		buf_printf(&f->trace, "> %.*s", (int)a->text.len, (const char *)a->text.at);
	else if (a->type == BRIDGE_EXIT)
		f->ended = true;
	if (a->type != BRIDGE_HTTP_SEND)
		return;
	if (strcmp(a->url + 8, "/readyz") == 0) {
		f->probes[a->url[7] - 'a'] = a->http_id;
		return;
	}
	f->last_request = a->http_id;
	buf_reset(&f->body);
	buf_bytes(&f->body, a->text.at, a->text.len);
	buf_reset(&f->headers);
	buf_printf(&f->headers, "%s", a->headers);
	buf_printf(&f->trace, "%s %c%s\n", a->method, a->url[7], a->no_retry ? " once" : "");
}

/* Record all pending bridge actions in the fixture. */
static inline void drain_actions(struct fixture *f)
{
	struct bridge_action a;

	while (!f->ended && bridge_next_action(f->b, &a))
		record_action(f, &a);
}

/* Process pending bridge actions, then return and clear the trace. The result is a static buffer
 * that the next call overwrites. */
static const char *drain_trace(struct fixture *f)
{
	static char text[8192];

	drain_actions(f);
	(void)snprintf(text, sizeof text, "%.*s", (int)f->trace.len, (char *)f->trace.base);
	buf_reset(&f->trace);
	return text;
}

/* Return true if the headers of the latest HTTP request contain line. */
static inline bool has_header(struct fixture *f, const char *line)
{
	return strstr(buf_text(&f->headers), line) != NULL;
}

/* Pass text to the bridge as input from the stdio client. */
static inline void client_send(struct fixture *f, const char *text)
{
	bridge_on_input(f->b, f->now_ms, text, strlen(text));
}

/* Advance virtual time by at least ms milliseconds, running the bridge's timers. */
static inline void advance_ms(struct fixture *f, int64_t ms)
{
	for (int64_t end = f->now_ms + ms; f->now_ms < end;) {
		f->now_ms += bridge_tick_ms(f->b);
		bridge_tick(f->b, f->now_ms);
		drain_actions(f);
	}
}

/* Deliver HTTP response headers with the session ID "s1". streams selects an SSE response. */
static inline void respond_headers(struct fixture *f, uint64_t request_id, unsigned code,
                                   bool streams)
{
	const struct mcp_http_headers h = {.status_code = code,
	                                   .content_type = streams ? "text/event-stream" : "",
	                                   .session_id = "s1",
	                                   .effect = f->effect,
	                                   .location = ""};

	bridge_on_headers(f->b, f->now_ms, request_id, &h);
}

/* Deliver part of an HTTP response body to the bridge. */
static inline void respond_body(struct fixture *f, uint64_t request_id, const char *text)
{
	bridge_on_body(f->b, f->now_ms, request_id, text, strlen(text));
}

/* Deliver a complete, non-streaming HTTP response to the bridge. */
static inline void respond(struct fixture *f, uint64_t request_id, unsigned code, const char *text)
{
	respond_headers(f, request_id, code, false);
	respond_body(f, request_id, text);
	bridge_on_complete(f->b, f->now_ms, request_id, NULL, true);
}

/* Fail an HTTP request with a connection reset. sent indicates that the node may have received the
 * request. */
static inline void reset_connection(struct fixture *f, uint64_t request_id, bool sent)
{
	bridge_on_complete(f->b, f->now_ms, request_id, "connection reset", sent);
}

/* Create a bridge that uses node a and has no session. Release it with teardown(). */
static inline void setup(struct fixture *f)
{
	static const char *const urls[] = {"http://a/mcp", "http://b/mcp", "http://c/mcp/name"};
	struct bridge_config config = {.urls = urls, .n_urls = 3, .token = "secret"};

	memset(f, 0, sizeof *f);
	buf_init(&f->trace, SIZE_MAX);
	buf_init(&f->headers, SIZE_MAX);
	buf_init(&f->body, SIZE_MAX);
	f->now_ms = 1000;
	/* The bridge picks its first node at random, so find a seed that picks node a. */
	for (config.seed = 1;; config.seed++) {
		assert_int_equal(bridge_new(&config, f->now_ms, &f->b), ST_OK);
		client_send(f, SESSIONLESS("\"first\"", "ping", ""));
		if (strcmp(drain_trace(f), "POST a\n") == 0)
			break;
		bridge_free(f->b);
	}
	respond(f, f->last_request, 200, DONE("\"first\""));
	(void)drain_trace(f);
}

/* Free the bridge and the fixture's buffers. */
static inline void teardown(struct fixture *f)
{
	bridge_free(f->b);
	buf_close(&f->trace);
	buf_close(&f->headers);
	buf_close(&f->body);
}

/* Complete a tools/list request, so that the bridge knows the mutating tool "write" and the
 * read-only tool "look". */
static inline void list_tools(struct fixture *f)
{
	static const char list[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":\"l\",\"result\":{\"tools\":[{\"name\":\"write\"},{"
	    "\"name\":"
	    "\"look\",\"annotations\":{\"readOnlyHint\":true},\"inputSchema\":{\"properties\":"
	    "{\"at\":{\"x-mcp-header\":\"At\"}}}}]}}";

	client_send(f, SESSIONLESS("\"l\"", "tools/list", ""));
	(void)drain_trace(f);
	respond(f, f->last_request, 200, list);
	(void)drain_trace(f);
}

/* Set up the fixture and initialize an MCP session on node a. Returns the HTTP request ID of the
 * session's GET stream. */
static inline uint64_t open_session(struct fixture *f)
{
	setup(f);
	client_send(f, INITIALIZE);
	assert_string_equal(drain_trace(f), "POST a\n");
	respond(f, f->last_request, 200, HELLO);
	assert_string_equal(drain_trace(f), "> " HELLO "\nGET a\n");
	respond_headers(f, f->last_request, 200, true);
	respond_body(f, f->last_request, "id: 1-0\ndata: \n\n");
	return f->last_request;
}

#endif
