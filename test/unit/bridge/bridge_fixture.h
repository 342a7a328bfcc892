/* A desktop client and nodes that die, in virtual time: what is asked where, and what the client is
 * told. Nodes are http://a, http://b and http://c; the first that is asked is a. */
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

struct scene {
	struct bridge *b;
	int64_t now_ms;
	struct buf trace;   /* of what was to be done since the last look; without probes */
	struct buf heads;   /* headers of the last request */
	uint64_t asked;     /* the last exchange but for probes, */
	uint64_t probes[3]; /* ... and those, by node */
	bool ended;
};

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

static inline void run(struct scene *s)
{
	struct bridge_action a;

	while (!s->ended && bridge_next(s->b, &a))
		take(s, &a);
}

/* What was done since the last time. */
static const char *done(struct scene *s)
{
	static char text[8192];

	run(s);
	(void)snprintf(text, sizeof text, "%.*s", (int)s->trace.len, (char *)s->trace.base);
	buf_reset(&s->trace);
	return text;
}

static inline bool head_has(struct scene *s, const char *line)
{
	return strstr(buf_text(&s->heads), line) != NULL;
}

static inline void say(struct scene *s, const char *text)
{
	bridge_input(s->b, s->now_ms, text, strlen(text));
}

static inline void pass(struct scene *s, int64_t ms)
{
	for (int64_t end = s->now_ms + ms; s->now_ms < end;) {
		s->now_ms += bridge_tick_ms(s->b);
		bridge_tick(s->b, s->now_ms);
		run(s);
	}
}

static inline void head(struct scene *s, uint64_t exchange, unsigned code, bool streams)
{
	const struct bridge_head h = {.code = code, .streams = streams, .session = "s1"};

	bridge_head(s->b, s->now_ms, exchange, &h);
}

static inline void body(struct scene *s, uint64_t exchange, const char *text)
{
	bridge_body(s->b, s->now_ms, exchange, text, strlen(text));
}

/* A whole response that is no stream. */
static inline void answer(struct scene *s, uint64_t exchange, unsigned code, const char *text)
{
	head(s, exchange, code, false);
	body(s, exchange, text);
	bridge_over(s->b, s->now_ms, exchange, NULL, true);
}

static inline void broke(struct scene *s, uint64_t exchange, bool sent)
{
	bridge_over(s->b, s->now_ms, exchange, "connection reset", sent);
}

static inline void begin(struct scene *s)
{
	static const char *const urls[] = {"http://a/mcp", "http://b/mcp", "http://c/mcp"};
	struct bridge_config config = {.urls = urls, .n_urls = 3, .token = "secret"};

	memset(s, 0, sizeof *s);
	buf_init(&s->trace, SIZE_MAX);
	buf_init(&s->heads, SIZE_MAX);
	s->now_ms = 1000;
	/* Which node is the first is random. */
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

static inline void end(struct scene *s)
{
	bridge_free(s->b);
	buf_close(&s->trace);
	buf_close(&s->heads);
}

/* Has the client asked for the tools? */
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

/* A session at a, and its stream: returned. */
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
