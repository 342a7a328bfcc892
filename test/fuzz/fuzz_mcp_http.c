/* Fuzz the HTTP upstream transport with arbitrary responses and timing. It must send only
 * well-formed requests, never contact another host, and report a call as lost at most once. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/client/http.h"

enum { OPEN_MAX = 256, CALLS_MAX = 100 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct world {
	struct mcp_http *h;
	int64_t now_ms;
	uint64_t open[OPEN_MAX]; /* IDs of open HTTP requests, oldest first */
	size_t n;
	uint64_t last;        /* highest HTTP request ID seen */
	unsigned calls;       /* number of calls sent; their IDs start at 2 */
	bool lost[CALLS_MAX]; /* calls reported as lost, indexed by ID - 2 */
	bool ended;
};

static void close_exchange(struct world *w, uint64_t exchange)
{
	size_t i = 0;

	while (i < w->n && w->open[i] != exchange)
		i++;
	assert(i < w->n);
	memmove(w->open + i, w->open + i + 1, (w->n - i - 1) * sizeof w->open[0]);
	w->n--;
}

static void ask(struct world *w, const struct mcp_http_action *a)
{
	assert(!w->ended && a->exchange > w->last && w->n < OPEN_MAX);
	assert(strncasecmp(a->url, "http://a/", 9) == 0 && strpbrk(a->url, " \r\n") == NULL);
	assert(strchr(a->headers, '\r') == NULL);
	w->last = w->open[w->n++] = a->exchange;
}

static void look(struct world *w)
{
	struct mcp_http_action a;

	while (mcp_http_next(w->h, &a)) {
		if (a.type == MCP_HTTP_ASKS) {
			ask(w, &a);
		} else if (a.type == MCP_HTTP_DROPS) {
			close_exchange(w, a.exchange);
		} else if (a.type == MCP_HTTP_LOSES) {
			assert(a.request >= 2 && a.request < 2 + w->calls);
			assert(!w->lost[a.request - 2]);
			w->lost[a.request - 2] = true;
		} else if (a.type == MCP_HTTP_ENDS) {
			assert(!w->ended && a.why[0] != '\0');
			w->ended = true;
		}
	}
}

/* Send a JSON-RPC request, or a notification if id is 0. params must be a JSON object. */
static void say(struct world *w, const char *method, unsigned id, const char *params)
{
	char line[256];
	char name[32] = "";

	if (id != 0)
		(void)snprintf(name, sizeof name, "\"id\":%u,", id);
	(void)snprintf(line, sizeof line,
	               "{\"jsonrpc\":\"2.0\",%s\"method\":\"%s\",\"params\":%s}\n", name, method,
	               params);
	mcp_http_say(w->h, w->now_ms, line, strlen(line));
}

/* Deliver response headers described by text, such as "200eLOCATION": the status code, 'e' for an
 * event stream, and the Location header. Even status codes carry the session ID "s". */
static void answer_head(struct world *w, uint64_t exchange, const char *text)
{
	char *rest;
	const unsigned code = (unsigned)strtoul(text, &rest, 10) % 1000;
	const struct mcp_http_head head = {.code = code,
	                                   .type = *rest == 'e' ? "text/event-stream" : "",
	                                   .session = code % 2 == 0 ? "s" : "",
	                                   .location = *rest == '\0' ? "" : rest + 1};

	mcp_http_head(w->h, w->now_ms, exchange, &head);
}

/* Apply one input line, whose first letter selects the operation. Response operations apply to the
 * newest open HTTP request in lowercase and to the oldest in uppercase. "|" represents a
 * newline. */
static void happen(struct world *w, char *line)
{
	static const char modern[] =
	    "{\"name\":\"t\",\"arguments\":{\"a\":\"\u00e4\"},"
	    "\"_meta\":{\"io.modelcontextprotocol/protocolVersion\":\"2026-07-28\"}}";
	const uint64_t newest = w->n == 0 ? 0 : w->open[w->n - 1];
	const uint64_t exchange = w->n == 0 || line[0] >= 'a' ? newest : w->open[0];

	for (char *at = line; *at != '\0'; at++)
		*at = *at == '|' ? '\n' : *at;
	switch (line[0]) {
	case 'c':
		if (w->calls < CALLS_MAX)
			say(w, "tools/call", 2 + w->calls++, "{}");
		break;
	case 'm':
		if (w->calls < CALLS_MAX)
			say(w, w->calls % 2 == 0 ? "tools/list" : "tools/call", 2 + w->calls,
			    modern);
		w->calls += w->calls < CALLS_MAX;
		break;
	case 'i':
		say(w, "notifications/initialized", 0, "{}");
		break;
	case 'x':
		say(w, "notifications/cancelled", 0, "{\"requestId\":2}");
		break;
	case 't':
		w->now_ms += 500;
		mcp_http_tick(w->h, w->now_ms);
		break;
	case 'h':
	case 'H':
		answer_head(w, exchange, line + 1);
		break;
	case 'b':
	case 'B':
		mcp_http_body(w->h, w->now_ms, exchange, line + 1, strlen(line + 1));
		break;
	case 'o':
	case 'O':
		if (exchange != 0) {
			close_exchange(w, exchange);
			mcp_http_over(w->h, w->now_ms, exchange, line[1] == '\0' ? NULL : line + 1,
			              line[1] != 'n');
		}
		break;
	default:
		break;
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct mcp_http_config config = {.url = "http://a/mcp",
	                                       .kind = (enum mcp_http_kind)(size % 3)};
	char *text = calloc(1, size + 1);
	struct world w = {.now_ms = 1000};
	char *rest;

	assert(text != NULL);
	if (size > 0)
		memcpy(text, data, size);
	assert(mcp_http_new(&config, w.now_ms, &w.h) == ST_OK);
	say(&w, "initialize", 1, "{}");
	look(&w);
	for (char *line = strtok_r(text, "\n", &rest); line != NULL;
	     line = strtok_r(NULL, "\n", &rest)) {
		happen(&w, line);
		look(&w);
	}
	mcp_http_free(w.h);
	free(text);
	return 0;
}
