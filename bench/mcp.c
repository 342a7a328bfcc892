/* Benchmark driver for MCP over HTTP or stdio. Each client creates a session and calls one
 * tool repeatedly. The server may respond with a JSON body or with an SSE stream whose last event
 * is the response. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "bench.h"
#include "lib/http/chunked.h"
#include "lib/http/response.h"

/* Only mcp-gateway has the last step. The call starts the session's upstream and finds its owner.
 */
enum { SETUP_INITIALIZE, SETUP_INITIALIZED, SETUP_LOCATE, SETUP_STEPS };
enum parse_state { PARSE_HEADERS, PARSE_BODY, PARSE_CHUNKS };
enum { TEXT_MAX = 4096, SESSION_MAX = 128, BODY_MAX = 16 << 20 };
/* Only this many bytes are kept from each end of a response, so that large ones cost little. */
enum { BODY_EDGE = 1024 };

struct mcp_driver {
	char session[SESSION_MAX + 1];
	uint64_t id; /* JSON-RPC ID of the last request */
	enum parse_state state;
	unsigned code;
	size_t length; /* Content-Length, for PARSE_BODY */
	struct http_chunked chunks;
	struct buf body;
	size_t dropped; /* bytes removed from the middle of body */
	unsigned owner; /* index of the host that runs the upstream, for --route */
};

static void mcp_open(struct connection *c)
{
	struct mcp_driver *m = calloc(1, sizeof *m);

	if (m == NULL)
		die("out of memory");
	buf_init(&m->body, BODY_MAX);
	c->state = m;
}

static void mcp_close(struct connection *c)
{
	struct mcp_driver *m = c->state;

	buf_close(&m->body);
	free(m);
}

/* --- Requests ------------------------------------------------------------------------------ */

static bool uses_stdio(const struct connection *c)
{
	return c->load->options.protocol == &mcp_stdio_protocol;
}

static void append_headers(struct connection *c, const char *method)
{
	const struct mcp_driver *m = c->state;

	if (uses_stdio(c))
		return;
	buf_printf(&c->out,
	           "%s /mcp HTTP/1.1\r\nHost: localhost\r\n"
	           "Accept: application/json, text/event-stream\r\n",
	           method);
	if (c->load->options.token != NULL)
		buf_printf(&c->out, "Authorization: Bearer %s\r\n", c->load->options.token);
	if (m->session[0] != '\0')
		buf_printf(&c->out, "Mcp-Session-Id: %s\r\nMCP-Protocol-Version: 2025-11-25\r\n",
		           m->session);
}

static void append_body(struct connection *c, const char *text, int len)
{
	if (len < 0 || len >= TEXT_MAX)
		die("the request is too long");
	if (uses_stdio(c))
		buf_printf(&c->out, "%s\n", text);
	else
		buf_printf(&c->out,
		           "Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len,
		           text);
}

static void encode_initialize(struct connection *c)
{
	struct mcp_driver *m = c->state;
	char text[TEXT_MAX];

	m->session[0] = '\0';
	append_headers(c, "POST");
	append_body(
	    c, text,
	    snprintf(text, sizeof text,
	             "{\"jsonrpc\":\"2.0\",\"id\":%llu,\"method\":\"initialize\",\"params\":{"
	             "\"protocolVersion\":\"2025-11-25\",\"capabilities\":{},\"clientInfo\":{"
	             "\"name\":\"erlmcp-bench\",\"version\":\"1\"}}}",
	             (unsigned long long)++m->id));
}

static void encode_initialized(struct connection *c)
{
	static const char text[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}";

	append_headers(c, "POST");
	append_body(c, text, sizeof text - 1);
}

static void encode_locate(struct connection *c)
{
	static const char text[] =
	    "{\"jsonrpc\":\"2.0\",\"id\":\"locate\",\"method\":\"tools/call\","
	    "\"params\":{\"name\":\"locate\",\"arguments\":{}}}";

	append_headers(c, "POST");
	append_body(c, text, sizeof text - 1);
}

static void route_call(struct connection *c)
{
	const struct options *o = &c->load->options;
	const struct mcp_driver *m = c->state;
	unsigned host = (c->host + 1) % o->n_hosts;

	if (o->route == ROUTE_FORWARDED && host == m->owner)
		host = (host + 1) % o->n_hosts;
	if (o->route != ROUTE_NONE)
		connection_switch_host(c, o->route == ROUTE_OWNER ? m->owner : host);
}

static void encode_call(struct connection *c)
{
	const struct options *o = &c->load->options;
	struct mcp_driver *m = c->state;
	char text[TEXT_MAX];

	append_body(c, text,
	            snprintf(text, sizeof text,
	                     "{\"jsonrpc\":\"2.0\",\"id\":%llu,\"method\":\"tools/call\","
	                     "\"params\":{\"name\":\"%s\",\"arguments\":%s}}",
	                     (unsigned long long)++m->id, o->tool, o->arguments));
}

static void mcp_encode_request(struct connection *c)
{
	struct mcp_driver *m = c->state;

	m->state = PARSE_HEADERS;
	if (c->op == OP_SETUP && c->setup_step == SETUP_INITIALIZE) {
		encode_initialize(c);
	} else if (c->op == OP_SETUP && c->setup_step == SETUP_INITIALIZED) {
		encode_initialized(c);
	} else if (c->op == OP_SETUP) {
		encode_locate(c);
	} else if (c->op == OP_TEARDOWN) {
		append_headers(c, "DELETE");
		buf_bytes(&c->out, "\r\n", 2);
	} else {
		route_call(c);
		append_headers(c, "POST");
		encode_call(c);
	}
}

/* --- Responses ------------------------------------------------------------------------------- */

/* Return the value of a header field and store its length in *ret_len. Returns NULL if the field is
 * absent. */
static const char *find_header(const char *headers, const char *name, size_t *ret_len)
{
	const char *at = strcasestr(headers, name);

	if (at == NULL)
		return NULL;
	at += strlen(name);
	at += strspn(at, " ");
	*ret_len = strcspn(at, "\r");
	return at;
}

/* Parse the status line and headers. Returns their length in bytes, or 0 if they are incomplete. */
static size_t parse_headers(struct mcp_driver *m, const uint8_t *bytes, size_t len)
{
	const uint8_t *end = memmem(bytes, len, "\r\n\r\n", 4);
	const size_t n = end == NULL ? 0 : (size_t)(end - bytes) + 4;
	const char *value;
	char headers[TEXT_MAX];
	size_t value_len;

	if (n >= sizeof headers || (n == 0 && len >= sizeof headers) ||
	    (n > 0 && memcmp(bytes, "HTTP/1.1 ", 9) != 0))
		die("malformed or oversized HTTP response headers");
	if (n == 0)
		return 0;
	memcpy(headers, bytes, n);
	headers[n] = '\0';
	m->code = (unsigned)strtoul(headers + 9, NULL, 10);
	value = find_header(headers, "\r\nmcp-session-id:", &value_len);
	if (value != NULL && value_len <= SESSION_MAX) {
		memcpy(m->session, value, value_len);
		m->session[value_len] = '\0';
	}
	value = find_header(headers, "\r\ncontent-length:", &value_len);
	m->length = value == NULL ? 0 : strtoul(value, NULL, 10);
	m->state = find_header(headers, "\r\ntransfer-encoding: chunked", &value_len) == NULL
	               ? PARSE_BODY
	               : PARSE_CHUNKS;
	memset(&m->chunks, 0, sizeof m->chunks);
	return n;
}

static size_t body_length(const struct mcp_driver *m)
{
	return m->body.len + m->dropped;
}

static void drop_middle_of_body(struct mcp_driver *m)
{
	const size_t kept = (size_t)2 * BODY_EDGE;

	if (m->body.len <= kept)
		return;
	memmove(m->body.base + BODY_EDGE, m->body.base + m->body.len - BODY_EDGE, BODY_EDGE);
	m->dropped += m->body.len - kept;
	m->body.len = kept;
}

/* Append received bytes to the response body. Returns true once the body is complete. */
static bool parse_body(struct mcp_driver *m, const uint8_t *bytes, size_t len, size_t *ret_used)
{
	enum status st = ST_OK;

	if (m->state == PARSE_CHUNKS) {
		st = http_chunked_decode(&m->chunks, bytes, len, &m->body, ret_used);
		if (st != ST_OK && st != ST_AGAIN)
			die("cannot decode the chunked response body");
		return st == ST_OK;
	}
	*ret_used = len < m->length - body_length(m) ? len : m->length - body_length(m);
	buf_bytes(&m->body, bytes, *ret_used);
	return body_length(m) == m->length;
}

static bool body_contains(const struct buf *body, const char *text)
{
	return body->len > 0 && memmem(body->base, body->len, text, strlen(text)) != NULL;
}

static const char *response_error(const struct mcp_driver *m)
{
	if (m->code == 202)
		return NULL;
	if (m->code != 200)
		return http_reason_phrase(m->code);
	if (!body_contains(&m->body, "\"result\":"))
		return "no result";
	return body_contains(&m->body, "\"isError\":true") ? "the tool failed" : NULL;
}

static unsigned find_owner(const struct options *o, const struct mcp_driver *m)
{
	char text[64];

	for (unsigned i = 0; i < o->n_hosts; i++) {
		(void)snprintf(text, sizeof text, "owner=%s;", o->hosts[i]);
		if (body_contains(&m->body, text))
			return i;
	}
	die("the upstream does not run on any of the given addresses");
}

static void finish_response(struct connection *c)
{
	const struct options *o = &c->load->options;
	struct mcp_driver *m = c->state;
	const char *error = response_error(m);

	if (error == NULL && c->op == OP_CALL && body_length(m) < o->result_bytes)
		error = "the result is too short";
	if (error == NULL && c->op == OP_SETUP && c->setup_step == SETUP_LOCATE &&
	    o->route != ROUTE_NONE)
		m->owner = find_owner(o, m);
	m->state = PARSE_HEADERS;
	m->dropped = 0;
	buf_reset(&m->body);
	request_complete(c, error);
}

/* Only one request is outstanding, so a newline can only be the last byte. */
static size_t stdio_on_data(struct connection *c, const uint8_t *bytes, size_t len)
{
	struct mcp_driver *m = c->state;

	m->code = 200;
	buf_bytes(&m->body, bytes, len);
	drop_middle_of_body(m);
	if (bytes[len - 1] == '\n')
		finish_response(c);
	return len;
}

static size_t mcp_on_data(struct connection *c, const uint8_t *bytes, size_t len)
{
	struct mcp_driver *m = c->state;
	size_t at = 0;
	size_t used;
	bool complete;

	if (m->state == PARSE_HEADERS) {
		at = parse_headers(m, bytes, len);
		if (at == 0)
			return 0;
	}
	complete = parse_body(m, bytes + at, len - at, &used);
	drop_middle_of_body(m);
	if (complete)
		finish_response(c);
	return at + used;
}

const struct protocol mcp_gateway_protocol = {
    .name = "mcp-gateway",
    .setup_steps = SETUP_STEPS,
    .has_teardown = true,
    .open = mcp_open,
    .close = mcp_close,
    .encode_request = mcp_encode_request,
    .on_data = mcp_on_data,
};

/* notifications/initialized gets no response on stdio, and this upstream does not need it. */
const struct protocol mcp_stdio_protocol = {
    .name = "mcp-stdio",
    .setup_steps = SETUP_INITIALIZED,
    .open = mcp_open,
    .close = mcp_close,
    .encode_request = mcp_encode_request,
    .on_data = stdio_on_data,
};
