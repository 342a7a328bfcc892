/* MCP HTTP client transport: response handling and retries. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "mcp/client/http_internal.h"
#include "mcp/headers.h"
#include "mcp/jsonrpc.h"

enum {
	RETRY_MS = 1000,   /* reconnect delay if the stream has no SSE retry field */
	RETRY_MIN_MS = 50, /* lower bound on the server's SSE retry value */
	AGAIN_MS = 100,    /* first delay before resending a request; doubles each time */
	AWAY_MAX_MS = 60000, /* upper bound on the exponential backoff */
	STEADY_MS = 10000,   /* a stream that lasts this long resets the backoff */
	BATCH_MAX = 1024,    /* messages per JSON-RPC batch; each is copied and queued */
};

/* --- Server messages ------------------------------------------------------------------------- */

static void say(struct mcp_http *h, const struct http_message *m, struct bytes_view text)
{
	news_add(h, &(struct mcp_http_action){
	                .type = MCP_HTTP_SAYS, .origin = m->request, .text = text});
}

/* Save the negotiated protocol version, which every later request must send as a header. */
static void learn(struct mcp_http *h, const json_t *result)
{
	const char *version = json_string_value(json_object_get(result, "protocolVersion"));

	if (version != NULL && head_is_plain(version))
		(void)snprintf(h->version, sizeof h->version, "%s", version);
}

/* Remember the tools with x-mcp-header arguments, which calls must also send as HTTP headers. */
static void learn_tools(struct mcp_http *h, const json_t *tools)
{
	const char *name;
	json_t *tool;
	json_t *one;
	size_t i;

	json_array_foreach (tools, i, tool) {
		json_t *input = json_object_get(tool, "inputSchema");

		json_object_foreach (json_object_get(input, "properties"), name, one) {
			if (json_object_get(one, "x-mcp-header") != NULL)
				(void)json_object_set(
				    h->tools, json_string_value(json_object_get(tool, "name")),
				    tool);
		}
	}
}

static void take_value(struct mcp_http *h, struct http_message *m, json_t *value)
{
	struct rpc_message said;
	const char *rule;

	if (rpc_read(value, &said, &rule) != ST_OK || said.kind != RPC_RESPONSE ||
	    m->request == 0 || !json_is_integer(said.id) ||
	    (uint64_t)json_integer_value(said.id) != m->request)
		return;
	m->answered = true;
	m->answered_ms = h->now_ms;
	if (m->begins)
		learn(h, said.result);
	if (m->lists && m->modern)
		learn_tools(h, json_object_get(said.result, "tools"));
}

/* Deliver the JSON-RPC message in `text`, or each element if it is a batch (MCP 2025-03-26,
 * "Batching"). */
static void take_text(struct mcp_http *h, struct http_message *m, struct bytes_view text)
{
	char why[RPC_WHY_MAX];
	json_t *root = rpc_parse(text.at, text.len, why);
	struct buf one;
	json_t *value;
	size_t i;

	/* The MCP client reports the invalid message. Parse its envelope only to finish the HTTP
	 * request. */
	if (root == NULL || json_array_size(root) > BATCH_MAX) {
		json_decref(root);
		root = rpc_parse_envelope(text.at, text.len);
		take_value(h, m, root);
		json_decref(root);
		say(h, m, text);
		return;
	}
	if (!json_is_array(root)) {
		take_value(h, m, root);
		say(h, m, text);
	}
	json_array_foreach (root, i, value) {
		take_value(h, m, value);
		buf_init(&one, SIZE_MAX);
		rpc_put_value(&one, value);
		say(h, m, buf_view(&one));
		buf_close(&one);
	}
	json_decref(root);
}

/* Handle the first event of a legacy SSE stream, which holds the URL to POST messages to (MCP
 * 2024-11-05: "the server MUST send an endpoint event"). */
static void take_endpoint(struct mcp_http *h, struct bytes_view text)
{
	char told[SERVER_URL_MAX] = "";

	if (text.len < sizeof told)
		memcpy(told, text.at, text.len);
	if (!url_resolve(h->url, told, h->endpoint))
		http_end(h, NULL, "it does not say where messages go, or names another server");
}

static void take_events(struct mcp_http *h, struct http_message *m, const void *bytes, size_t len)
{
	struct cursor from = cursor_of(bytes, len);
	struct bytes_view data;

	while (!h->ended && event_reader_next(&m->events, &from, &data)) {
		if (h->kind == MCP_HTTP_EVENTS && h->endpoint[0] == '\0')
			take_endpoint(h, data);
		else
			take_text(h, m, data);
	}
}

/* --- Retries --------------------------------------------------------------------------------- */

/* Schedule the next attempt with exponential backoff. Jitter keeps clients from all reconnecting to
 * a recovered server at once. */
static void put_off(struct mcp_http *h, struct http_message *m, int64_t first_ms)
{
	const int64_t longest_ms = first_ms > AWAY_MAX_MS ? first_ms : AWAY_MAX_MS;
	int64_t pause_ms = first_ms << (m->tries < 10 ? m->tries : 10);

	if (pause_ms > longest_ms)
		pause_ms = longest_ms;
	if (m->tries++ == 0)
		m->trouble_ms = h->now_ms;
	m->due_ms = h->now_ms + prng_range(&h->random, pause_ms - pause_ms / 4, pause_ms);
}

static bool is_given_up(const struct mcp_http *h, const struct http_message *m, int64_t patience_ms)
{
	return m->begins || (m->tries > 0 && h->now_ms - m->trouble_ms >= patience_ms);
}

static int64_t retry_ms(const struct http_message *m)
{
	const int64_t told_ms = m->events.retry_ms;

	return told_ms < 0 ? RETRY_MS : told_ms < RETRY_MIN_MS ? RETRY_MIN_MS : told_ms;
}

/* Whether another attempt would send a mutating call again, as opposed to resuming its stream. */
static bool retry_repeats_mutation(const struct http_message *m)
{
	return m->changes && !message_is_resumable(m);
}

/* Only 307 and 308 ask for the same POST at another URL. 301, 302 and 303 are also sent after a
 * POST was processed (RFC 9110, 15.4). */
static bool redirects_request(unsigned code)
{
	return code == 307 || code == 308;
}

/* Handle a missing or incomplete response: resume the stream, retry an unsent request, or fail. */
static void take_break(struct mcp_http *h, struct http_message *m, const char *failure, bool sent)
{
	char why[MCP_HTTP_WHY_MAX];

	(void)snprintf(why, sizeof why, "%s%s", sent ? "its answer broke off: " : "", failure);
	if (message_is_resumable(m) && !is_given_up(h, m, MCP_HTTP_RESUME_MS)) {
		put_off(h, m, retry_ms(m));
	} else if (sent || m->begins) {
		message_lose(h, m, why, !sent);
	} else if (!is_given_up(h, m, MCP_HTTP_HOLD_MS)) {
		put_off(h, m, AGAIN_MS);
	} else {
		http_end(h, m, why);
	}
}

/* --- Error responses ------------------------------------------------------------------------- */

static void explain(unsigned code, char ret[MCP_HTTP_WHY_MAX])
{
	const char *what = code == 401   ? ": it does not take the credentials that its entry has"
	                   : code == 403 ? ": the credentials that its entry has do not allow this"
	                   : code == 404 ? ": there is no MCP server at this URL"
	                   : code / 100 == 3 ? ": redirect not followed; configure the final URL"
	                                     : "";

	(void)snprintf(ret, MCP_HTTP_WHY_MAX, "HTTP %u%s", code, what);
}

/* Whether an error response indicates that the session has expired. Many servers return 400 instead
 * of the specified 404. */
static bool has_forgotten(const struct mcp_http *h, unsigned code, const char *said)
{
	return h->session[0] != '\0' &&
	       (code == 404 ||
	        (code == 400 && said != NULL &&
	         (strcasestr(said, "session") != NULL || strcasestr(said, "initialized") != NULL)));
}

/* Whether the transport rejected the request before dispatching it. Only the 404 of the
 * specification and the exact wording of the SDKs show that. A response that carries the ID of a
 * mutating call may come from the tool, whatever its status and text. */
static bool is_session_rejection(const struct http_message *m, const json_t *body,
                                 const char *message)
{
	static const char prefix[] = "Bad Request: ";

	if (m->changes && (uint64_t)json_integer_value(json_object_get(body, "id")) == m->request)
		return false;
	if (m->code == 404)
		return true;
	if (message == NULL)
		return false;
	if (strncasecmp(message, prefix, sizeof prefix - 1) == 0)
		message += sizeof prefix - 1;
	return strcasecmp(message, "No valid session ID provided") == 0 ||
	       strcasecmp(message, "Invalid or missing session ID") == 0 ||
	       strcasecmp(message, "Server not initialized") == 0;
}

/* Whether a mutating call may have run although its HTTP status is not 2xx. This includes 503,
 * which proxies such as Envoy return when the backend connection drops in mid-request. */
static bool is_outcome_unknown(const struct http_message *m, const json_t *body)
{
	const bool is_server_response =
	    m->code == 500 &&
	    json_is_string(json_object_get(json_object_get(body, "error"), "message")) &&
	    (uint64_t)json_integer_value(json_object_get(body, "id")) == m->request;

	if (!m->changes || is_server_response)
		return false;
	return message_is_begun(m) || (m->code / 100 != 4 && !redirects_request(m->code));
}

/* Whether a failed initialize should fall back to legacy SSE. After 400, 404 or 405, the client
 * issues a GET request and expects an SSE stream (MCP 2025-11-25, "Backwards Compatibility"). */
static bool may_be_old(const struct mcp_http *h, const struct http_message *m, json_int_t error)
{
	/* An MCP 2026-07-28 server has no handshake and rejects initialize with one of these
	 * errors. */
	const bool modern = error == RPC_NO_METHOD || error == RPC_INVALID_PARAMS ||
	                    error == RPC_HEADERS || error == RPC_NO_VERSION;

	return m->begins && h->kind == MCP_HTTP_ANY && !modern &&
	       (m->code == 400 || m->code == 404 || m->code == 405);
}

/* Deliver the JSON-RPC error in an HTTP error body as the response to `m`, and free `m`. */
static void take_error(struct mcp_http *h, struct http_message *m, const json_t *error)
{
	json_t *id = json_integer((json_int_t)m->request);
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, id, (int)json_integer_value(json_object_get(error, "code")),
	              json_string_value(json_object_get(error, "message")),
	              json_incref(json_object_get(error, "data")));
	say(h, m, buf_view(&text));
	buf_close(&text);
	json_decref(id);
	message_free(h, m);
}

static void take_refusal(struct mcp_http *h, struct http_message *m)
{
	char why[MCP_HTTP_WHY_MAX];
	json_t *root = rpc_parse(m->answer.base, m->answer.len, why);
	const json_t *error = json_object_get(root, "error");
	const char *said = json_string_value(json_object_get(error, "message"));

	explain(m->code, why);
	if (has_forgotten(h, m->code, said)) {
		http_end(h, is_session_rejection(m, root, said) ? m : NULL,
		         "it does not know this session any more");
	} else if (may_be_old(h, m, json_integer_value(json_object_get(error, "code")))) {
		(void)snprintf(h->refusal, sizeof h->refusal, "HTTP %u: %.400s", m->code,
		               said == NULL ? "there is no MCP server at this URL" : said);
		h->kind = MCP_HTTP_EVENTS;
		feed_open(h);
	} else if ((m->code == 429 || m->code == 503) && !retry_repeats_mutation(m) &&
	           !is_given_up(h, m, MCP_HTTP_HOLD_MS)) {
		put_off(h, m, AGAIN_MS);
	} else if (is_outcome_unknown(m, root)) {
		if (said != NULL)
			(void)snprintf(why, sizeof why, "HTTP %u: %.400s", m->code, said);
		message_lose(h, m, why, false);
	} else if (said != NULL && m->request != 0 && m->code != 401) {
		take_error(h, m, error);
	} else {
		message_lose(h, m, why, m->code < 500 || m->code == 503);
	}
	json_decref(root);
}

/* --- Request completion ---------------------------------------------------------------------- */

/* Handle a complete 2xx response that is not an SSE stream, and free `m`. */
static void take_answer(struct mcp_http *h, struct http_message *m)
{
	if (m->greets && h->kind != MCP_HTTP_EVENTS)
		feed_open(h);
	if (h->kind != MCP_HTTP_EVENTS && m->request != 0) {
		take_text(h, m, buf_view(&m->answer));
		if (!m->answered) {
			message_lose(h, m, "what it answers is no message of MCP", false);
			return;
		}
	}
	message_free(h, m);
}

/* Handle the end of the standalone GET stream. With legacy SSE, this ends the session. Otherwise
 * reconnect, unless the server rejected the GET: many servers do not offer this stream. */
static void take_feed_end(struct mcp_http *h, struct http_message *m, const char *failure)
{
	const bool refused = failure == NULL && m->code >= 400 && m->code < 500 && m->code != 429;
	char why[MCP_HTTP_WHY_MAX];

	explain(m->code, why);
	if (h->kind == MCP_HTTP_EVENTS) {
		http_end(h, NULL,
		         h->refusal[0] != '\0' && !h->fed ? h->refusal
		         : failure != NULL                ? failure
		         : m->code == 200 ? "its event stream ended, and with it the session"
		                          : why);
	} else if (refused && h->fed && has_forgotten(h, m->code, NULL)) {
		http_end(h, NULL, "it does not know this session any more");
	} else if (refused) {
		message_free(h, m);
	} else {
		if (m->code == 200 &&
		    (m->events.retry_ms >= 0 || h->now_ms - m->asked_ms >= STEADY_MS))
			m->tries = 0;
		put_off(h, m, retry_ms(m));
	}
}

/* --- HTTP events ----------------------------------------------------------------------------- */

static struct http_message *find_exchange(const struct mcp_http *h, uint64_t exchange)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &h->messages) {
		struct http_message *m = CONTAINER_OF(pos, struct http_message, link);

		if (m->exchange == exchange)
			return m;
	}
	return NULL;
}

void mcp_http_head(struct mcp_http *h, int64_t now_ms, uint64_t exchange,
                   const struct mcp_http_head *head)
{
	static const char events[] = "text/event-stream";
	struct http_message *m = find_exchange(h, exchange);

	h->now_ms = now_ms;
	if (m == NULL || h->ended)
		return;
	m->code = head->code;
	m->streams = m->code == 200 && strncasecmp(head->type, events, sizeof events - 1) == 0;
	m->moved = m->code / 100 == 3 && m->moves < MCP_HTTP_MOVES_MAX &&
	           (redirects_request(m->code) || !retry_repeats_mutation(m)) &&
	           url_resolve(h->url, head->location, h->url);
	h->fed = h->fed || (m->feeds && m->streams);
	if (m->code == 200) {
		m->tries = m->feeds ? m->tries : 0;
		m->moves = 0;
		m->denied = false;
	}
	if (m->begins && head_is_plain(head->session))
		(void)snprintf(h->session, sizeof h->session, "%s", head->session);
}

void mcp_http_body(struct mcp_http *h, int64_t now_ms, uint64_t exchange, const void *bytes,
                   size_t len)
{
	struct http_message *m = find_exchange(h, exchange);

	h->now_ms = now_ms;
	if (m == NULL || h->ended)
		return;
	if (m->streams)
		take_events(h, m, bytes, len);
	else
		buf_bytes(&m->answer, bytes, len);
	if (buf_status(&m->answer) == ST_OK && event_reader_status(&m->events) == ST_OK)
		return;
	if (m->feeds)
		http_end(h, NULL, "it said a message of more than 12 MiB");
	else
		message_lose(h, m, "its answer has more than 12 MiB", false);
}

void mcp_http_over(struct mcp_http *h, int64_t now_ms, uint64_t exchange, const char *failure,
                   bool sent)
{
	struct http_message *m = find_exchange(h, exchange);

	h->now_ms = now_ms;
	if (m == NULL || h->ended)
		return;
	m->exchange = 0;
	if (m->answered) {
		message_free(h, m);
	} else if (m->moved) {
		m->moves++;
	} else if (failure == NULL && m->code == 401 && !m->denied) {
		m->denied = true;
		news_add(h, &(struct mcp_http_action){.type = MCP_HTTP_DENIED});
	} else if (m->feeds) {
		take_feed_end(h, m, failure);
	} else if (failure != NULL || m->streams) {
		take_break(h, m, failure != NULL ? failure : "the stream ended", sent);
	} else if (m->code / 100 == 2) {
		take_answer(h, m);
	} else {
		take_refusal(h, m);
	}
}
