/* Benchmark driver for MCP over HTTP. Each client creates a session (except in MCP 2026-07-28,
 * which has none) and calls one tool repeatedly. The server may respond with a JSON body or with an
 * SSE stream whose last event is the response. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "bench.h"
#include "http/chunked.h"
#include "http/response.h"

enum { SETUP_INITIALIZE, SETUP_INITIALIZED, SETUP_STEPS };
enum part { PART_HEAD, PART_TEXT, PART_CHUNKS };
enum { HEAD_MAX = 4096, SESSION_MAX = 128, BODY_MAX = 16 << 20 };

struct mcp {
	char session[SESSION_MAX + 1];
	uint64_t id; /* JSON-RPC ID of the last request */
	enum part part;
	unsigned code;
	size_t length; /* Content-Length, for PARSE_BODY */
	struct http_chunked chunks;
	struct buf body;
};

static void mcp_open(struct connection *c)
{
	struct mcp *m = calloc(1, sizeof *m);

	if (m == NULL)
		die("out of memory");
	buf_init(&m->body, BODY_MAX);
	c->state = m;
	connection_ready(c);
}

static void mcp_close(struct connection *c)
{
	struct mcp *m = c->state;

	buf_close(&m->body);
	free(m);
}

/* --- Requests ------------------------------------------------------------------------------ */

static void put_head(struct connection *c, const char *verb)
{
	const struct mcp *m = c->state;

	buf_printf(&c->out,
	           "%s /mcp HTTP/1.1\r\nHost: localhost\r\n"
	           "Accept: application/json, text/event-stream\r\n",
	           verb);
	if (m->session[0] != '\0')
		buf_printf(&c->out, "Mcp-Session-Id: %s\r\nMCP-Protocol-Version: 2025-11-25\r\n",
		           m->session);
}

static void put_body(struct connection *c, const char *text, int len)
{
	if (len < 0 || len >= HEAD_MAX)
		die("the request is too long");
	buf_printf(&c->out, "Content-Type: application/json\r\nContent-Length: %d\r\n\r\n", len);
	buf_bytes(&c->out, text, (size_t)len);
}

static void ask_initialize(struct connection *c)
{
	struct mcp *m = c->state;
	char text[HEAD_MAX];

	m->session[0] = '\0';
	put_head(c, "POST");
	put_body(c, text,
	         snprintf(text, sizeof text,
	                  "{\"jsonrpc\":\"2.0\",\"id\":%llu,\"method\":\"initialize\",\"params\":{"
	                  "\"protocolVersion\":\"2025-11-25\",\"capabilities\":{},\"clientInfo\":{"
	                  "\"name\":\"erlmcp-bench\",\"version\":\"1\"}}}",
	                  (unsigned long long)++m->id));
}

static void ask_initialized(struct connection *c)
{
	static const char text[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}";

	put_head(c, "POST");
	put_body(c, text, sizeof text - 1);
}

static const char *method_of(const struct options *o)
{
	return o->tool[0] != '\0' ? "tools/call" : "tools/list";
}

/* Append the body of a tools/call or tools/list request. meta holds the _meta members that MCP
 * 2026-07-28 requires, or is empty. With --progress, a progress token is added. */
static void ask_call(struct connection *c, const char *meta)
{
	const struct options *o = &c->load->options;
	struct mcp *m = c->state;
	const unsigned long long id = ++m->id;
	char token[48] = "";
	char what[HEAD_MAX / 2] = "";
	char text[HEAD_MAX];

	if (o->progress)
		(void)snprintf(token, sizeof token, "%s\"progressToken\":%llu",
		               meta[0] == '\0' ? "" : ",", id);
	if (o->tool[0] != '\0')
		(void)snprintf(what, sizeof what, "\"name\":\"%s\",\"arguments\":%s,", o->tool,
		               o->arguments);
	put_body(c, text,
	         snprintf(text, sizeof text,
	                  "{\"jsonrpc\":\"2.0\",\"id\":%llu,\"method\":\"%s\",\"params\":{%s"
	                  "\"_meta\":{%s%s}}}",
	                  id, method_of(o), what, meta, token));
}

static void mcp_ask(struct connection *c, struct slot *s)
{
	struct mcp *m = c->state;

	m->part = PART_HEAD;
	if (s->op == OP_CREATE || (s->op == OP_SETUP && s->setup == SETUP_INITIALIZE)) {
		ask_initialize(c);
	} else if (s->op == OP_SETUP) {
		ask_initialized(c);
	} else if (s->op == OP_HEAR) {
		put_head(c, "GET");
		buf_bytes(&c->out, "\r\n", 2);
	} else {
		put_head(c, "POST");
		ask_call(c, "");
	}
}

static void modern_ask(struct connection *c, struct slot *s)
{
	const struct options *o = &c->load->options;

	if (s->op != OP_READ)
		die("mcp-modern: only calls, --reads 100");
	put_head(c, "POST");
	buf_printf(&c->out, "MCP-Protocol-Version: 2026-07-28\r\nMcp-Method: %s\r\n%s%s%s",
	           method_of(o), o->tool[0] != '\0' ? "Mcp-Name: " : "", o->tool,
	           o->tool[0] != '\0' ? "\r\n" : "");
	ask_call(
	    c,
	    "\"io.modelcontextprotocol/protocolVersion\":\"2026-07-28\","
	    "\"io.modelcontextprotocol/clientInfo\":{\"name\":\"erlmcp-bench\",\"version\":\"1\"},"
	    "\"io.modelcontextprotocol/clientCapabilities\":{}");
}

/* --- Responses ------------------------------------------------------------------------------- */

/* Return the value of a header field and store its length in *ret_len. Returns NULL if the field is
 * absent. */
static const char *field(const char *head, const char *name, size_t *ret_len)
{
	const char *at = strcasestr(head, name);

	if (at == NULL)
		return NULL;
	at += strlen(name);
	at += strspn(at, " ");
	*ret_len = strcspn(at, "\r");
	return at;
}

/* Parse the status line and headers. Returns their length in bytes, or 0 if they are incomplete. */
static size_t take_head(struct mcp *m, const uint8_t *bytes, size_t len)
{
	const uint8_t *end = memmem(bytes, len, "\r\n\r\n", 4);
	const size_t n = end == NULL ? 0 : (size_t)(end - bytes) + 4;
	const char *value;
	char head[HEAD_MAX];
	size_t value_len;

	if (n >= sizeof head || (n == 0 && len >= sizeof head) ||
	    (n > 0 && memcmp(bytes, "HTTP/1.1 ", 9) != 0))
		die("the head of an answer cannot be read");
	if (n == 0)
		return 0;
	memcpy(head, bytes, n);
	head[n] = '\0';
	m->code = (unsigned)strtoul(head + 9, NULL, 10);
	value = field(head, "\r\nmcp-session-id:", &value_len);
	if (value != NULL && value_len <= SESSION_MAX) {
		memcpy(m->session, value, value_len);
		m->session[value_len] = '\0';
	}
	value = field(head, "\r\ncontent-length:", &value_len);
	m->length = value == NULL ? 0 : strtoul(value, NULL, 10);
	m->part = field(head, "\r\ntransfer-encoding: chunked", &value_len) == NULL ? PART_TEXT
	                                                                            : PART_CHUNKS;
	memset(&m->chunks, 0, sizeof m->chunks);
	buf_reset(&m->body);
	return n;
}

/* Append received bytes to the response body. Returns true once the body is complete. */
static bool take_body(struct mcp *m, const uint8_t *bytes, size_t len, size_t *ret_used)
{
	enum status st = ST_OK;

	if (m->part == PART_CHUNKS) {
		st = http_chunked_take(&m->chunks, bytes, len, &m->body, ret_used);
		if (st != ST_OK && st != ST_AGAIN)
			die("the body of an answer cannot be read");
		return st == ST_OK;
	}
	*ret_used = len < m->length - m->body.len ? len : m->length - m->body.len;
	buf_bytes(&m->body, bytes, *ret_used);
	return m->body.len == m->length;
}

static bool holds(const struct buf *body, const char *text)
{
	return body->len > 0 && memmem(body->base, body->len, text, strlen(text)) != NULL;
}

static const char *judge(const struct mcp *m)
{
	if (m->code == 202)
		return NULL;
	if (m->code != 200)
		return http_reason(m->code);
	if (!holds(&m->body, "\"result\":"))
		return "no result";
	return holds(&m->body, "\"isError\":true") ? "the tool failed" : NULL;
}

static size_t mcp_take(struct connection *c, const uint8_t *bytes, size_t len)
{
	struct mcp *m = c->state;
	struct slot *s = &c->slots[0];
	size_t at = 0;
	size_t used;

	if (m->part == PART_HEAD) {
		at = take_head(m, bytes, len);
		if (at == 0)
			return 0;
		if (s->op == OP_HEAR && m->code == 200)
			stream_begun(s);
		else if (s->op == OP_HEAR)
			(void)shutdown(c->fd, SHUT_RDWR); /* handled like a closed stream */
	}
	if (s->op == OP_HEAR)
		return len; /* discard the events */
	if (take_body(m, bytes + at, len - at, &used)) {
		m->part = PART_HEAD;
		slot_done(s, judge(m));
	}
	return at + used;
}

const struct protocol mcp_protocol = {
    .name = "mcp",
    .setup_steps = SETUP_STEPS,
    .open = mcp_open,
    .close = mcp_close,
    .ask = mcp_ask,
    .take = mcp_take,
};

const struct protocol mcp_modern_protocol = {
    .name = "mcp-modern",
    .open = mcp_open,
    .close = mcp_close,
    .ask = modern_ask,
    .take = mcp_take,
};
