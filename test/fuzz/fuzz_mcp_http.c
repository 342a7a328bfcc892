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

struct fuzz_state {
	struct mcp_http *h;
	int64_t now_ms;
	uint64_t open[OPEN_MAX]; /* IDs of open HTTP requests, oldest first */
	size_t n;
	uint64_t last;        /* highest HTTP request ID seen */
	unsigned calls;       /* number of calls sent; their IDs start at 2 */
	bool lost[CALLS_MAX]; /* calls reported as lost, indexed by ID - 2 */
	bool ended;
};

static void close_request(struct fuzz_state *fs, uint64_t request_id)
{
	size_t i = 0;

	while (i < fs->n && fs->open[i] != request_id)
		i++;
	assert(i < fs->n);
	memmove(fs->open + i, fs->open + i + 1, (fs->n - i - 1) * sizeof fs->open[0]);
	fs->n--;
}

static void open_request(struct fuzz_state *fs, const struct mcp_http_action *a)
{
	assert(!fs->ended && a->http_id > fs->last && fs->n < OPEN_MAX);
	assert(strncasecmp(a->url, "http://a/", 9) == 0 && strpbrk(a->url, " \r\n") == NULL);
	assert(strchr(a->headers, '\r') == NULL);
	fs->last = fs->open[fs->n++] = a->http_id;
}

static void drain_actions(struct fuzz_state *fs)
{
	struct mcp_http_action a;

	while (mcp_http_next_action(fs->h, &a)) {
		if (a.type == MCP_HTTP_START_REQUEST) {
			open_request(fs, &a);
		} else if (a.type == MCP_HTTP_ABORT_REQUEST) {
			close_request(fs, a.http_id);
		} else if (a.type == MCP_HTTP_REQUEST_FAILED) {
			assert(a.request_id >= 2 && a.request_id < 2 + fs->calls);
			assert(!fs->lost[a.request_id - 2]);
			fs->lost[a.request_id - 2] = true;
		} else if (a.type == MCP_HTTP_CLOSED) {
			assert(!fs->ended && a.reason[0] != '\0');
			fs->ended = true;
		}
	}
}

/* Send a JSON-RPC request, or a notification if id is 0. params must be a JSON object. */
static void send_message(struct fuzz_state *fs, const char *method, unsigned id, const char *params)
{
	char line[256];
	char name[32] = "";
	struct mcp_outgoing message = {.request_id = id};
	AUTO_ERROR error = {0};
	const char *violation;
	json_t *root;

	if (id != 0)
		(void)snprintf(name, sizeof name, "\"id\":%u,", id);
	(void)snprintf(line, sizeof line,
	               "{\"jsonrpc\":\"2.0\",%s\"method\":\"%s\",\"params\":%s}\n", name, method,
	               params);
	message.text = (struct bytes_view){(const uint8_t *)line, strlen(line)};
	root = rpc_parse(line, message.text.len, &error);
	assert(rpc_decode(root, &message.rpc, &violation) == ST_OK);
	mcp_http_send(fs->h, fs->now_ms, &message);
	json_decref(root);
}

/* Deliver response headers described by text, such as "200eLOCATION": the status code, 'e' for an
 * event stream, and the Location header. Even status codes carry the session ID "s". */
static void deliver_headers(struct fuzz_state *fs, uint64_t request_id, const char *text)
{
	char *rest;
	const unsigned code = (unsigned)strtoul(text, &rest, 10) % 1000;
	const struct mcp_http_headers head = {.status_code = code,
	                                      .content_type =
	                                          *rest == 'e' ? "text/event-stream" : "",
	                                      .session_id = code % 2 == 0 ? "s" : "",
	                                      .location = *rest == '\0' ? "" : rest + 1};

	mcp_http_on_headers(fs->h, fs->now_ms, request_id, &head);
}

/* Apply one input line, whose first letter selects the operation. Response operations apply to the
 * newest open HTTP request in lowercase and to the oldest in uppercase. "|" represents a
 * newline. */
static void apply_line(struct fuzz_state *fs, char *line)
{
	static const char sessionless[] =
	    "{\"name\":\"t\",\"arguments\":{\"a\":\"\u00e4\"},"
	    "\"_meta\":{\"io.modelcontextprotocol/protocolVersion\":\"2026-07-28\"}}";
	const uint64_t newest = fs->n == 0 ? 0 : fs->open[fs->n - 1];
	const uint64_t request_id = fs->n == 0 || line[0] >= 'a' ? newest : fs->open[0];

	for (char *at = line; *at != '\0'; at++)
		*at = *at == '|' ? '\n' : *at;
	switch (line[0]) {
	case 'c':
		if (fs->calls < CALLS_MAX)
			send_message(fs, "tools/call", 2 + fs->calls++, "{}");
		break;
	case 'm':
		if (fs->calls < CALLS_MAX)
			send_message(fs, fs->calls % 2 == 0 ? "tools/list" : "tools/call",
			             2 + fs->calls, sessionless);
		fs->calls += fs->calls < CALLS_MAX;
		break;
	case 'i':
		send_message(fs, "notifications/initialized", 0, "{}");
		break;
	case 'x':
		send_message(fs, "notifications/cancelled", 0, "{\"requestId\":2}");
		break;
	case 't':
		fs->now_ms += 500;
		mcp_http_tick(fs->h, fs->now_ms);
		break;
	case 'h':
	case 'H':
		deliver_headers(fs, request_id, line + 1);
		break;
	case 'b':
	case 'B':
		mcp_http_on_body(fs->h, fs->now_ms, request_id, line + 1, strlen(line + 1));
		break;
	case 'o':
	case 'O':
		if (request_id != 0) {
			close_request(fs, request_id);
			mcp_http_on_complete(fs->h, fs->now_ms, request_id,
			                     line[1] == '\0' ? NULL : line + 1, line[1] != 'n');
		}
		break;
	default:
		break;
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct mcp_http_config config = {
	    .url = "http://a/mcp", .renews_token = true, .kind = (enum mcp_http_kind)(size % 3)};
	char *text = calloc(1, size + 1);
	struct fuzz_state fs = {.now_ms = 1000};
	char *rest;

	assert(text != NULL);
	if (size > 0)
		memcpy(text, data, size);
	assert(mcp_http_new(&config, fs.now_ms, &fs.h) == ST_OK);
	send_message(&fs, "initialize", 1, "{}");
	drain_actions(&fs);
	for (char *line = strtok_r(text, "\n", &rest); line != NULL;
	     line = strtok_r(NULL, "\n", &rest)) {
		apply_line(&fs, line);
		drain_actions(&fs);
	}
	mcp_http_free(fs.h);
	free(text);
	return 0;
}
