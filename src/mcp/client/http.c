/* MCP HTTP client transport: message queuing, ordering and request construction. */
#include "mcp/client/http.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/client/client.h"
#include "mcp/client/http_internal.h"
#include "mcp/headers.h"
#include "mcp/jsonrpc.h"
#include "mcp/protocol.h"

/* --- Action queue ---------------------------------------------------------------------------- */

/* If allocation fails, the action is dropped and the MCP client's own timeout applies. */
void mcp_http_queue_action(struct mcp_http *h, const struct mcp_http_action *a)
{
	struct queued_action *n = calloc(1, sizeof *n);

	if (n == NULL)
		return;
	n->action = *a;
	buf_init(&n->text, SIZE_MAX);
	buf_bytes(&n->text, a->text.at, a->text.len);
	n->action.text = buf_view(&n->text);
	queue_push(&h->actions, &n->link);
}

static void queued_action_free(struct queued_action *n)
{
	if (n == NULL)
		return;
	buf_close(&n->text);
	free(n);
}

void mcp_http_fail(struct mcp_http *h, const struct http_message *m, const char *reason)
{
	struct mcp_http_action a = {
	    .type = MCP_HTTP_CLOSED,
	    .request_id = m == NULL || http_message_has_event_id(m) ? 0 : m->request_id};

	if (h->closed)
		return;
	h->closed = true;
	(void)snprintf(a.reason, sizeof a.reason, "%s", reason);
	mcp_http_queue_action(h, &a);
}

/* --- Outgoing messages ----------------------------------------------------------------------- */

struct http_message *http_message_new(struct mcp_http *h, const void *text, size_t len)
{
	struct http_message *m = calloc(1, sizeof *m);

	if (m == NULL) {
		mcp_http_fail(h, NULL, status_text(ST_NOMEM));
		return NULL;
	}
	m->due_ms = h->now_ms;
	buf_init(&m->text, SIZE_MAX);
	buf_init(&m->mcp_headers, SIZE_MAX);
	buf_init(&m->response_body, MCP_CLIENT_LINE_MAX);
	sse_parser_init(&m->sse, MCP_CLIENT_LINE_MAX);
	buf_bytes(&m->text, text, len);
	queue_push(&h->messages, &m->link);
	return m;
}

void http_message_free(struct mcp_http *h, struct http_message *m)
{
	if (m->http_id != 0)
		mcp_http_queue_action(h, &(struct mcp_http_action){.type = MCP_HTTP_ABORT_REQUEST,
		                                                   .http_id = m->http_id});
	queue_remove(&m->link);
	buf_close(&m->text);
	buf_close(&m->mcp_headers);
	buf_close(&m->response_body);
	sse_parser_close(&m->sse);
	free(m);
}

void mcp_http_open_server_stream(struct mcp_http *h)
{
	struct http_message *m = http_message_new(h, NULL, 0);

	if (m != NULL)
		m->is_server_stream = true;
}

void http_message_fail(struct mcp_http *h, struct http_message *m, const char *reason,
                       bool rejected)
{
	struct mcp_http_action a = {.type = MCP_HTTP_REQUEST_FAILED,
	                            .request_id = m->request_id,
	                            .not_executed = rejected && !http_message_has_event_id(m)};

	(void)snprintf(a.reason, sizeof a.reason, "%s", reason);
	if (m->is_initialize)
		mcp_http_fail(h, m, reason);
	else if (m->request_id != 0)
		mcp_http_queue_action(h, &a);
	http_message_free(h, m);
}

/* Cancel an in-flight request. In MCP 2026-07-28, closing the stream is the cancellation: close it
 * and return true. In earlier versions, keep it open briefly so that notifications/cancelled
 * arrives first, and return false; the caller must send that notification. */
static bool cancel_request(struct mcp_http *h, uint64_t request_id)
{
	bool closed = false;
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &h->messages) {
		struct http_message *m = CONTAINER_OF(pos, struct http_message, link);

		if (m->request_id != request_id || request_id == 0 || m->done)
			continue;
		closed = m->modern;
		m->done = true;
		m->done_ms = h->now_ms;
		if (closed)
			http_message_free(h, m);
	}
	return closed;
}

/* Set the flags, ID and headers of `m` from its parsed JSON-RPC message. Returns false if it need
 * not be sent, because it is a cancellation that was carried out by closing the stream. */
static bool classify_message(struct mcp_http *h, struct http_message *m,
                             const struct rpc_message *rpc)
{
	const json_t *meta = json_object_get(rpc->params, "_meta");
	const json_t *cancelled = json_object_get(rpc->params, "requestId");

	if (rpc->kind == RPC_RESPONSE)
		return true;
	m->is_initialize = strcmp(rpc->method, "initialize") == 0;
	m->ends_handshake = strcmp(rpc->method, "notifications/initialized") == 0;
	m->is_tools_list = strcmp(rpc->method, "tools/list") == 0;
	m->modern = json_object_get(meta, MCP_META("protocolVersion")) != NULL;
	if (m->modern)
		mcp_header_append_metadata(&m->mcp_headers, rpc, h->header_tools);
	if (rpc->kind == RPC_REQUEST)
		m->request_id = (uint64_t)json_integer_value(rpc->id);
	m->is_mutating = strcmp(rpc->method, "tools/call") == 0 &&
	                 (h->is_read_only == NULL || !h->is_read_only(h->arg, m->request_id));
	return strcmp(rpc->method, "notifications/cancelled") != 0 ||
	       !cancel_request(h, (uint64_t)json_integer_value(cancelled));
}

static void queue_line(struct mcp_http *h, const uint8_t *line, size_t len)
{
	struct http_message *m = http_message_new(h, line, len);
	struct rpc_message rpc;
	char reason[RPC_REASON_MAX];
	const char *rule;
	json_t *root;

	if (m == NULL)
		return;
	root = rpc_parse_trusted(line, len, reason);
	if (root != NULL && rpc_decode(root, &rpc, &rule) == ST_OK && !classify_message(h, m, &rpc))
		http_message_free(h, m);
	json_decref(root);
}

void mcp_http_send(struct mcp_http *h, int64_t now_ms, const void *lines, size_t len)
{
	const uint8_t *at = lines;

	h->now_ms = now_ms;
	while (len > 0 && !h->closed) {
		const uint8_t *end = memchr(at, '\n', len);
		const size_t n = end == NULL ? len : (size_t)(end - at);

		if (n > 0)
			queue_line(h, at, n);
		at += end == NULL ? n : n + 1;
		len -= end == NULL ? n : n + 1;
	}
}

/* --- HTTP requests --------------------------------------------------------------------------- */

bool http_message_is_resumable(const struct http_message *m)
{
	return http_message_has_event_id(m) && !m->modern &&
	       mcp_header_value_is_safe(m->sse.last_id);
}

static void build_headers(struct mcp_http *h, const struct http_message *m, bool is_post)
{
	buf_reset(&h->headers);
	buf_printf(&h->headers, "User-Agent: erlmcp/" ERLMCP_VERSION "\nAccept: %s\n%s",
	           is_post ? "application/json, text/event-stream" : "text/event-stream",
	           is_post ? "Content-Type: application/json\n" : "");
	if (m != NULL && m->modern) {
		buf_bytes(&h->headers, m->mcp_headers.base, m->mcp_headers.len);
		return;
	}
	if (h->session_id[0] != '\0')
		mcp_header_append(&h->headers, "Mcp-Session-Id", h->session_id);
	if (h->version[0] != '\0')
		mcp_header_append(&h->headers, "MCP-Protocol-Version", h->version);
	if (m != NULL && http_message_is_resumable(m))
		mcp_header_append(&h->headers, "Last-Event-ID", m->sse.last_id);
}

static void start_request(struct mcp_http *h, struct http_message *m, struct mcp_http_action *ret)
{
	const bool is_post = !m->is_server_stream && !http_message_is_resumable(m);

	m->http_id = ++h->last_http_id;
	m->sent_ms = h->now_ms;
	m->status_code = 0;
	m->is_sse = m->redirected = false;
	buf_reset(&m->response_body);
	sse_parser_restart(&m->sse);
	build_headers(h, m, is_post);
	*ret = (struct mcp_http_action){
	    .type = MCP_HTTP_START_REQUEST,
	    .request_id = m->request_id,
	    .http_id = m->http_id,
	    .method = is_post ? "POST" : "GET",
	    .url = h->kind == MCP_HTTP_LEGACY_SSE && is_post ? h->endpoint : h->url,
	    .headers = buf_text(&h->headers),
	    .no_retry = is_post && m->is_mutating,
	};
	if (is_post)
		ret->text = buf_view(&m->text);
}

/* Return the next message that may be sent now, or NULL. Messages wait for earlier handshake
 * messages and, with legacy SSE, for the server's endpoint event. */
static struct http_message *next_due_message(const struct mcp_http *h)
{
	struct queue *pos;
	struct queue *next;
	bool wait = h->kind == MCP_HTTP_LEGACY_SSE && h->endpoint[0] == '\0';

	QUEUE_EACH (pos, next, &h->messages) {
		struct http_message *m = CONTAINER_OF(pos, struct http_message, link);

		if (!h->paused && m->http_id == 0 && !m->done && m->due_ms <= h->now_ms &&
		    (m->is_server_stream || !wait))
			return m;
		wait = wait || m->is_initialize || m->ends_handshake;
	}
	return NULL;
}

bool mcp_http_next_action(struct mcp_http *h, struct mcp_http_action *ret)
{
	struct http_message *m;
	struct queue *front;

	queued_action_free(h->current_action);
	h->current_action = NULL;
	m = h->closed || !queue_empty(&h->actions) ? NULL : next_due_message(h);
	if (m != NULL) {
		start_request(h, m, ret);
		if (ret->headers != NULL)
			return true;
		mcp_http_fail(h, NULL, status_text(ST_NOMEM));
	}
	front = queue_front(&h->actions);
	if (front == NULL)
		return false;
	queue_remove(front);
	h->current_action = CONTAINER_OF(front, struct queued_action, link);
	*ret = h->current_action->action;
	return true;
}

void mcp_http_set_paused(struct mcp_http *h, bool paused)
{
	h->paused = paused;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void mcp_http_tick(struct mcp_http *h, int64_t now_ms)
{
	struct queue *pos;
	struct queue *next;

	h->now_ms = now_ms;
	QUEUE_EACH (pos, next, &h->messages) {
		struct http_message *m = CONTAINER_OF(pos, struct http_message, link);

		if (m->done && now_ms - m->done_ms >= MCP_HTTP_LINGER_MS)
			http_message_free(h, m);
	}
}

bool mcp_http_has_session(const struct mcp_http *h)
{
	return h->session_id[0] != '\0' || h->endpoint[0] != '\0';
}

bool mcp_http_delete_session(struct mcp_http *h, struct mcp_http_action *ret)
{
	if (h->session_id[0] == '\0')
		return false;
	build_headers(h, NULL, false);
	*ret = (struct mcp_http_action){
	    .type = MCP_HTTP_START_REQUEST,
	    .http_id = ++h->last_http_id,
	    .method = "DELETE",
	    .url = h->url,
	    .headers = buf_text(&h->headers),
	};
	return ret->headers != NULL;
}

enum status mcp_http_new(const struct mcp_http_config *config, int64_t now_ms,
                         struct mcp_http **ret)
{
	struct mcp_http *h = calloc(1, sizeof *h);

	if (h == NULL)
		return ST_NOMEM;
	if (url_origin_length(config->url) == 0) {
		free(h);
		return ST_INVALID;
	}
	memcpy(h->url, config->url, strlen(config->url));
	h->kind = config->kind;
	h->is_read_only = config->is_read_only;
	h->arg = config->arg;
	h->last_http_id = config->http_id_base;
	h->random.state = config->http_id_base;
	h->now_ms = now_ms;
	h->header_tools = json_object();
	queue_init(&h->messages);
	queue_init(&h->actions);
	buf_init(&h->headers, SIZE_MAX);
	if (h->kind == MCP_HTTP_LEGACY_SSE)
		mcp_http_open_server_stream(h);
	*ret = h;
	return ST_OK;
}

void mcp_http_free(struct mcp_http *h)
{
	struct queue *front;

	if (h == NULL)
		return;
	while ((front = queue_front(&h->messages)) != NULL)
		http_message_free(h, CONTAINER_OF(front, struct http_message, link));
	while ((front = queue_front(&h->actions)) != NULL) {
		queue_remove(front);
		queued_action_free(CONTAINER_OF(front, struct queued_action, link));
	}
	queued_action_free(h->current_action);
	buf_close(&h->headers);
	json_decref(h->header_tools);
	free(h);
}
