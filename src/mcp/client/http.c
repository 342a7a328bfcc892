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
void news_add(struct mcp_http *h, const struct mcp_http_action *a)
{
	struct http_news *n = calloc(1, sizeof *n);

	if (n == NULL)
		return;
	n->action = *a;
	buf_init(&n->text, SIZE_MAX);
	buf_bytes(&n->text, a->text.at, a->text.len);
	n->action.text = buf_view(&n->text);
	queue_push(&h->news, &n->link);
}

static void news_free(struct http_news *n)
{
	if (n == NULL)
		return;
	buf_close(&n->text);
	free(n);
}

void http_end(struct mcp_http *h, const struct http_message *m, const char *why)
{
	struct mcp_http_action a = {.type = MCP_HTTP_ENDS,
	                            .request = m == NULL || message_is_begun(m) ? 0 : m->request};

	if (h->ended)
		return;
	h->ended = true;
	(void)snprintf(a.why, sizeof a.why, "%s", why);
	news_add(h, &a);
}

/* --- Outgoing messages ----------------------------------------------------------------------- */

struct http_message *message_new(struct mcp_http *h, const void *text, size_t len)
{
	struct http_message *m = calloc(1, sizeof *m);

	if (m == NULL) {
		http_end(h, NULL, status_text(ST_NOMEM));
		return NULL;
	}
	m->due_ms = h->now_ms;
	buf_init(&m->text, SIZE_MAX);
	buf_init(&m->names, SIZE_MAX);
	buf_init(&m->answer, MCP_CLIENT_LINE_MAX);
	event_reader_open(&m->events, MCP_CLIENT_LINE_MAX);
	buf_bytes(&m->text, text, len);
	queue_push(&h->messages, &m->link);
	return m;
}

void message_free(struct mcp_http *h, struct http_message *m)
{
	if (m->exchange != 0)
		news_add(
		    h, &(struct mcp_http_action){.type = MCP_HTTP_DROPS, .exchange = m->exchange});
	queue_remove(&m->link);
	buf_close(&m->text);
	buf_close(&m->names);
	buf_close(&m->answer);
	event_reader_close(&m->events);
	free(m);
}

void feed_open(struct mcp_http *h)
{
	struct http_message *m = message_new(h, NULL, 0);

	if (m != NULL)
		m->feeds = true;
}

void message_lose(struct mcp_http *h, struct http_message *m, const char *why, bool refused)
{
	struct mcp_http_action a = {.type = MCP_HTTP_LOSES,
	                            .request = m->request,
	                            .undone = refused && !message_is_begun(m)};

	(void)snprintf(a.why, sizeof a.why, "%s", why);
	if (m->begins)
		http_end(h, m, why);
	else if (m->request != 0)
		news_add(h, &a);
	message_free(h, m);
}

/* Cancel an in-flight request. In MCP 2026-07-28, closing the stream is the cancellation: close it
 * and return true. In earlier versions, keep it open briefly so that notifications/cancelled
 * arrives first, and return false; the caller must send that notification. */
static bool cancel(struct mcp_http *h, uint64_t request)
{
	bool said = false;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &h->messages) {
		struct http_message *m = CONTAINER_OF(pos, struct http_message, link);

		if (m->request != request || request == 0 || m->answered)
			continue;
		said = m->modern;
		m->answered = true;
		m->answered_ms = h->now_ms;
		if (said)
			message_free(h, m);
	}
	return said;
}

/* Set the flags, ID and headers of `m` from its parsed JSON-RPC message. Returns false if it need
 * not be sent, because it is a cancellation that was carried out by closing the stream. */
static bool describe(struct mcp_http *h, struct http_message *m, const struct rpc_message *said)
{
	const json_t *meta = json_object_get(said->params, "_meta");
	const json_t *cancelled = json_object_get(said->params, "requestId");

	if (said->kind == RPC_RESPONSE)
		return true;
	m->begins = strcmp(said->method, "initialize") == 0;
	m->greets = strcmp(said->method, "notifications/initialized") == 0;
	m->lists = strcmp(said->method, "tools/list") == 0;
	m->modern = json_object_get(meta, MCP_META("protocolVersion")) != NULL;
	if (m->modern)
		head_put_message(&m->names, said, h->tools);
	if (said->kind == RPC_REQUEST)
		m->request = (uint64_t)json_integer_value(said->id);
	m->changes = strcmp(said->method, "tools/call") == 0 &&
	             (h->is_read_only == NULL || !h->is_read_only(h->arg, m->request));
	return strcmp(said->method, "notifications/cancelled") != 0 ||
	       !cancel(h, (uint64_t)json_integer_value(cancelled));
}

static void take_line(struct mcp_http *h, const uint8_t *line, size_t len)
{
	struct http_message *m = message_new(h, line, len);
	struct rpc_message said;
	char why[RPC_WHY_MAX];
	const char *rule;
	json_t *root;

	if (m == NULL)
		return;
	root = rpc_parse_trusted(line, len, why);
	if (root != NULL && rpc_read(root, &said, &rule) == ST_OK && !describe(h, m, &said))
		message_free(h, m);
	json_decref(root);
}

void mcp_http_say(struct mcp_http *h, int64_t now_ms, const void *lines, size_t len)
{
	const uint8_t *at = lines;

	h->now_ms = now_ms;
	while (len > 0 && !h->ended) {
		const uint8_t *end = memchr(at, '\n', len);
		const size_t n = end == NULL ? len : (size_t)(end - at);

		if (n > 0)
			take_line(h, at, n);
		at += end == NULL ? n : n + 1;
		len -= end == NULL ? n : n + 1;
	}
}

/* --- HTTP requests --------------------------------------------------------------------------- */

bool message_is_resumable(const struct http_message *m)
{
	return message_is_begun(m) && !m->modern && head_is_plain(m->events.last);
}

static void put_head(struct mcp_http *h, const struct http_message *m, bool posts)
{
	buf_reset(&h->head);
	buf_printf(&h->head, "User-Agent: erlmcp/" ERLMCP_VERSION "\nAccept: %s\n%s",
	           posts ? "application/json, text/event-stream" : "text/event-stream",
	           posts ? "Content-Type: application/json\n" : "");
	if (m != NULL && m->modern) {
		buf_bytes(&h->head, m->names.base, m->names.len);
		return;
	}
	if (h->session[0] != '\0')
		head_put(&h->head, "Mcp-Session-Id", h->session);
	if (h->version[0] != '\0')
		head_put(&h->head, "MCP-Protocol-Version", h->version);
	if (m != NULL && message_is_resumable(m))
		head_put(&h->head, "Last-Event-ID", m->events.last);
}

static void ask(struct mcp_http *h, struct http_message *m, struct mcp_http_action *ret)
{
	const bool posts = !m->feeds && !message_is_resumable(m);

	m->exchange = ++h->exchanges;
	m->asked_ms = h->now_ms;
	m->code = 0;
	m->streams = m->moved = false;
	buf_reset(&m->answer);
	event_reader_restart(&m->events);
	put_head(h, m, posts);
	*ret = (struct mcp_http_action){
	    .type = MCP_HTTP_ASKS,
	    .request = m->request,
	    .exchange = m->exchange,
	    .method = posts ? "POST" : "GET",
	    .url = h->kind == MCP_HTTP_EVENTS && posts ? h->endpoint : h->url,
	    .headers = buf_text(&h->head),
	    .once = posts && m->changes,
	};
	if (posts)
		ret->text = buf_view(&m->text);
}

/* Return the next message that may be sent now, or NULL. Messages wait for earlier handshake
 * messages and, with legacy SSE, for the server's endpoint event. */
static struct http_message *find_due(const struct mcp_http *h)
{
	struct queue *pos;
	struct queue *after;
	bool wait = h->kind == MCP_HTTP_EVENTS && h->endpoint[0] == '\0';

	QUEUE_EACH (pos, after, &h->messages) {
		struct http_message *m = CONTAINER_OF(pos, struct http_message, link);

		if (!h->holds && m->exchange == 0 && !m->answered && m->due_ms <= h->now_ms &&
		    (m->feeds || !wait))
			return m;
		wait = wait || m->begins || m->greets;
	}
	return NULL;
}

bool mcp_http_next(struct mcp_http *h, struct mcp_http_action *ret)
{
	struct http_message *m;
	struct queue *front;

	news_free(h->told);
	h->told = NULL;
	m = h->ended || !queue_empty(&h->news) ? NULL : find_due(h);
	if (m != NULL) {
		ask(h, m, ret);
		if (ret->headers != NULL)
			return true;
		http_end(h, NULL, status_text(ST_NOMEM));
	}
	front = queue_front(&h->news);
	if (front == NULL)
		return false;
	queue_remove(front);
	h->told = CONTAINER_OF(front, struct http_news, link);
	*ret = h->told->action;
	return true;
}

void mcp_http_hold(struct mcp_http *h, bool hold)
{
	h->holds = hold;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void mcp_http_tick(struct mcp_http *h, int64_t now_ms)
{
	struct queue *pos;
	struct queue *after;

	h->now_ms = now_ms;
	QUEUE_EACH (pos, after, &h->messages) {
		struct http_message *m = CONTAINER_OF(pos, struct http_message, link);

		if (m->answered && now_ms - m->answered_ms >= MCP_HTTP_LINGER_MS)
			message_free(h, m);
	}
}

bool mcp_http_has_session(const struct mcp_http *h)
{
	return h->session[0] != '\0' || h->endpoint[0] != '\0';
}

bool mcp_http_leave(struct mcp_http *h, struct mcp_http_action *ret)
{
	if (h->session[0] == '\0')
		return false;
	put_head(h, NULL, false);
	*ret = (struct mcp_http_action){
	    .type = MCP_HTTP_ASKS,
	    .exchange = ++h->exchanges,
	    .method = "DELETE",
	    .url = h->url,
	    .headers = buf_text(&h->head),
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
	h->exchanges = config->exchanges;
	h->random.state = config->exchanges;
	h->now_ms = now_ms;
	h->tools = json_object();
	queue_init(&h->messages);
	queue_init(&h->news);
	buf_init(&h->head, SIZE_MAX);
	if (h->kind == MCP_HTTP_EVENTS)
		feed_open(h);
	*ret = h;
	return ST_OK;
}

void mcp_http_free(struct mcp_http *h)
{
	struct queue *front;

	if (h == NULL)
		return;
	while ((front = queue_front(&h->messages)) != NULL)
		message_free(h, CONTAINER_OF(front, struct http_message, link));
	while ((front = queue_front(&h->news)) != NULL) {
		queue_remove(front);
		news_free(CONTAINER_OF(front, struct http_news, link));
	}
	news_free(h->told);
	buf_close(&h->head);
	json_decref(h->tools);
	free(h);
}
