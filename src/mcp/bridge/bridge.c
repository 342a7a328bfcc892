#include "mcp/bridge/bridge.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_scan.h"
#include "lib/base/json_text.h"
#include "lib/base/queue.h"
#include "mcp/bridge/failover.h"
#include "mcp/effect.h"
#include "mcp/jsonrpc.h"
#include "mcp/protocol.h"

enum {
	BUSY_TICK_MS = 50,
	IDLE_TICK_MS = 1000,
	TOOL_PAGES_MAX = 1000, /* pages that the bridge fetches for its own tool list */
};

/* The requests that the bridge treats specially. */
enum request_kind { REQUEST_OTHER, REQUEST_INITIALIZE, REQUEST_TOOLS_LIST, REQUEST_LISTEN };

/* A JSON-RPC request that awaits its response. The transport owns its delivery state. */
struct request {
	struct queue link; /* in bridge.requests */
	uint64_t handle;   /* request_id in the transport */
	enum request_kind kind;
	json_t *id;        /* owned */
	json_t *params;    /* owned; kept only for tools/list and subscriptions/listen */
	struct buf text;   /* kept only for initialize, and while `held` */
	bool sessionless;  /* uses MCP 2026-07-28 */
	bool mutating;     /* may have side effects */
	bool internal;     /* created by the bridge; invisible to the client */
	bool held;         /* not sent until the bridge has fetched the tool list */
	bool acknowledged; /* the client has received the subscription acknowledgment */
};

/* What the bridge needs to recreate its client's session (MCP 2025-11-25 and earlier). The stdio
 * transport has no sessions, so the client cannot detect that one has expired, for example while a
 * laptop was asleep. */
struct session {
	struct buf initialize; /* the client's request */
	json_t *settings;      /* requests to replay, by resource URI ("" for the log level) */
	bool accepts_batches;  /* the negotiated protocol version has batches */
	bool expired;          /* and has not been replaced yet */
};

struct bridge {
	struct failover *failover;
	struct mcp_http *http; /* owned by failover */
	int64_t now_ms;
	struct session session;
	json_t *tools;       /* maps each known tool name to true if the tool is read-only */
	unsigned tool_pages; /* pages requested by the current internal tools/list */

	struct buf line; /* incomplete input line from the client */
	struct queue requests;
	uint64_t last_handle;

	bool input_ended;
	int64_t drain_deadline_ms; /* when to stop waiting for responses after input has ended */
	bool closing;
	int64_t close_deadline_ms; /* when to stop waiting for the session to be deleted */

	struct buf output; /* lines waiting to be written to the client */
	struct buf warnings;
	struct buf action_text; /* storage for the last action's text */
};

/* --- Client output --------------------------------------------------------------------------- */

static void replace_with_spaces(uint8_t *at, const uint8_t *end, char c)
{
	while ((at = memchr(at, c, (size_t)(end - at))) != NULL)
		*at = ' ';
}

/* Queue a serialized JSON-RPC message for the client as a single line. */
static void send_to_client(struct bridge *b, struct bytes_view text)
{
	uint8_t *dst = buf_extend(&b->output, text.len + 1);

	if (dst == NULL)
		return;
	/* In JSON, raw newlines occur only between tokens, so they can be replaced with spaces. */
	if (text.len > 0)
		memcpy(dst, text.at, text.len);
	replace_with_spaces(dst, dst + text.len, '\n');
	replace_with_spaces(dst, dst + text.len, '\r');
	dst[text.len] = '\n';
}

static void send_rpc_error(struct bridge *b, const json_t *id, int code, const char *reason)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	rpc_put_error(&text, id, code, reason, NULL);
	send_to_client(b, buf_view(&text));
}

/* Fail a request that no node can have started. */
static void send_not_run(struct bridge *b, const struct request *r, const char *reason)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	send_rpc_error(b, r->id, RPC_REJECTED, effect_describe(&text, EFFECT_NONE, reason, NULL));
}

/* Return the text for a call that may have run, borrowed from `text` or from reason. A node that is
 * quoted knew only of its own attempt. */
static const char *describe_unknown_outcome(struct buf *text, const struct mcp_http_action *failure,
                                            const char *reason)
{
	if (!failure->quotes_node)
		return effect_describe(text, EFFECT_UNKNOWN, reason, NULL);
	if (failure->node_effect == EFFECT_UNKNOWN)
		return reason;
	return effect_describe(text, EFFECT_UNKNOWN, "a node rejected the last attempt", NULL);
}

/* "Outcome unknown" is sent as a tool result so that the model reads it; a JSON-RPC error would
 * suggest that the call had no effect. */
static void send_outcome_unknown(struct bridge *b, const struct request *r,
                                 const struct mcp_http_action *failure, const char *reason)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_auto_t *result = NULL;

	result =
	    json_pack("{s:[{s:s, s:o}], s:b}", "content", "type", "text", "text",
	              json_text(describe_unknown_outcome(&text, failure, reason)), "isError", true);
	if (r->sessionless)
		(void)json_object_set_new(result, "resultType", json_string("complete"));
	rpc_put_value(&value, result);
	buf_reset(&text);
	rpc_put_result(&text, r->id, buf_view(&value));
	send_to_client(b, buf_view(&text));
}

/* `listen` is the subscription that the notification belongs to, or NULL in a session. */
static void send_change_notification(struct bridge *b, const struct request *listen,
                                     const char *method, json_t *uri)
{
	json_t *params = json_object();
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (uri != NULL)
		(void)json_object_set(params, "uri", uri);
	if (listen != NULL)
		(void)json_object_set_new(
		    params, "_meta", json_pack("{s:O}", MCP_META("subscriptionId"), listen->id));
	rpc_put_request(&text, NULL, method, params);
	send_to_client(b, buf_view(&text));
}

/* Notify the client that every list and resource it subscribes to may have changed. `listen` is the
 * subscription that reconnected, or NULL for the session's stream. */
static void notify_missed_changes(struct bridge *b, const struct request *listen)
{
	static const char updated[] = "notifications/resources/updated";
	static const struct {
		const char *wanted;
		const char *method;
	} lists[] = {
	    {"toolsListChanged", "notifications/tools/list_changed"},
	    {"promptsListChanged", "notifications/prompts/list_changed"},
	    {"resourcesListChanged", "notifications/resources/list_changed"},
	};
	const json_t *filter =
	    listen == NULL ? NULL : json_object_get(listen->params, "notifications");
	const char *name;
	json_t *value;
	size_t i;

	for (i = 0; i < ARRAY_LEN(lists); i++) {
		if (listen == NULL || json_get_bool(filter, lists[i].wanted))
			send_change_notification(b, listen, lists[i].method, NULL);
	}
	json_array_foreach (json_object_get(filter, "resourceSubscriptions"), i, value)
		send_change_notification(b, listen, updated, value);
	if (listen != NULL)
		return;
	json_object_foreach (b->session.settings, name, value) {
		json_auto_t *uri = json_string(name);

		if (name[0] != '\0')
			send_change_notification(b, NULL, updated, uri);
	}
}

/* --- Requests -------------------------------------------------------------------------------- */

static struct request *request_new(struct bridge *b, const struct mcp_outgoing *message)
{
	const struct rpc_message *rpc = &message->rpc;
	struct request *r = xcalloc(1, sizeof *r);

	r->handle = ++b->last_handle;
	r->id = json_incref(rpc->id);
	r->sessionless = json_object_get(json_object_get(rpc->params, "_meta"),
	                                 MCP_META("protocolVersion")) != NULL;
	if (!r->sessionless && strcmp(rpc->method, "initialize") == 0)
		r->kind = REQUEST_INITIALIZE;
	else if (strcmp(rpc->method, "tools/list") == 0)
		r->kind = REQUEST_TOOLS_LIST;
	else if (r->sessionless && strcmp(rpc->method, "subscriptions/listen") == 0)
		r->kind = REQUEST_LISTEN;
	buf_init(&r->text, SIZE_MAX);
	if (r->kind == REQUEST_INITIALIZE)
		buf_bytes(&r->text, message->text.at, message->text.len);
	else if (r->kind != REQUEST_OTHER)
		r->params = json_incref(rpc->params);
	queue_push(&b->requests, &r->link);
	return r;
}

static void request_free(struct request *r)
{
	queue_remove(&r->link);
	json_decref(r->id);
	json_decref(r->params);
	buf_close(&r->text);
	free(r);
}

static struct request *find_by_handle(const struct bridge *b, uint64_t handle)
{
	QUEUE_EACH (struct request, r, &b->requests, link) {
		if (r->handle == handle)
			return r;
	}
	return NULL;
}

static struct request *find_client_request(const struct bridge *b, const json_t *id)
{
	QUEUE_EACH (struct request, r, &b->requests, link) {
		if (!r->internal && json_equal(r->id, id) == 1)
			return r;
	}
	return NULL;
}

static bool is_initializing(const struct bridge *b)
{
	QUEUE_EACH (struct request, request, &b->requests, link) {
		if (request->kind == REQUEST_INITIALIZE)
			return true;
	}
	return false;
}

/* Return true or false for whether the tool named in params is read-only, or NULL if unknown. */
static const json_t *find_tool(const struct bridge *b, const json_t *params)
{
	const char *name = json_opt_str(params, "name");

	return name == NULL ? NULL : json_object_get(b->tools, name);
}

static void send_request(struct bridge *b, struct request *r, struct mcp_outgoing *message)
{
	message->request_id = r->handle;
	message->read_only = json_is_true(find_tool(b, message->rpc.params));
	r->mutating = strcmp(message->rpc.method, "tools/call") == 0 && !message->read_only;
	mcp_http_send(b->http, b->now_ms, message);
}

/* Send a message that the bridge generated or stored. `held` is its request if it already has one.
 * Otherwise a request becomes an internal one. */
static void send_stored(struct bridge *b, struct bytes_view text, struct request *held)
{
	struct mcp_outgoing message = {.text = text};
	char reason[RPC_REASON_MAX];
	json_auto_t *root = rpc_parse_trusted(text.at, text.len, reason);
	const char *violation;

	if (rpc_decode(root, &message.rpc, &violation) != ST_OK)
		abort_for_lack_of_memory(); /* it was valid before */
	if (message.rpc.kind == RPC_REQUEST) {
		struct request *r = held != NULL ? held : request_new(b, &message);

		r->internal = held == NULL;
		send_request(b, r, &message);
	} else {
		mcp_http_send(b->http, b->now_ms, &message);
	}
}

/* --- Tool list ------------------------------------------------------------------------------- */

/* The tool list tells which calls are read-only and, in MCP 2026-07-28, which arguments must also
 * be sent as headers. If such a client calls a tool without listing it first, the bridge fetches
 * the list itself. `meta` is the client's _meta; `cursor` is NULL for the first page. */
static void request_tool_page(struct bridge *b, json_t *meta, json_t *cursor)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	b->tool_pages++;
	rpc_put_request(&text, "tools", "tools/list",
	                json_pack("{s:O, s:O*}", "_meta", meta, "cursor", cursor));
	send_stored(b, buf_view(&text), NULL);
}

/* Send the calls that were waiting for the tool list, or fail them if `failure` is not NULL. */
static void release_held_calls(struct bridge *b, const char *failure)
{
	b->tool_pages = 0;
	QUEUE_EACH (struct request, r, &b->requests, link) {
		if (r->held && failure != NULL) {
			send_not_run(b, r, failure);
			request_free(r);
		} else if (r->held) {
			r->held = false;
			send_stored(b, buf_view(&r->text), r);
			buf_close(&r->text);
		}
	}
}

/* Consume the next value, and remember whether the tool that it defines is read-only. */
static void cache_tool(struct bridge *b, struct json_scanner *s)
{
	AUTO_BUF name = buf_with_limit(SIZE_MAX);
	bool is_read_only = false;
	bool has_name = false;
	struct bytes_view key;
	struct bytes_view value;

	if (!json_scan_enter(s, '{')) {
		(void)json_scan_value(s, &value);
		return;
	}
	while (json_scan_next_member(s, &key) && json_scan_value(s, &value)) {
		if (json_string_equals(key, "name")) {
			buf_reset(&name);
			has_name = value.at[0] == '"' && json_string_unescape(&name, value);
		} else if (json_string_equals(key, "annotations")) {
			is_read_only =
			    payload_find(value, "readOnlyHint", &value) && value.at[0] == 't';
		}
	}
	if (has_name && buf_text(&name) != NULL && strlen(buf_text(&name)) == name.len)
		(void)json_object_set_new(b->tools, buf_text(&name), json_boolean(is_read_only));
}

/* Cache a page of the tool list. `result` is opaque, or NULL if the request failed. */
static void handle_tool_page(struct bridge *b, const struct request *r, const json_t *result)
{
	json_auto_t *cursor = r->internal ? payload_member(result, "nextCursor") : NULL;
	struct json_scanner s = json_scanner_of(payload_bytes(result));
	const bool is_object = json_scan_enter(&s, '{');
	struct bytes_view key;
	struct bytes_view value;

	while (is_object && json_scan_next_member(&s, &key)) {
		if (!json_string_equals(key, "tools") || !json_scan_enter(&s, '[')) {
			(void)json_scan_value(&s, &value);
			continue;
		}
		while (json_scan_next_element(&s))
			cache_tool(b, &s);
	}
	if (r->internal && payload_type(cursor) == JSON_STRING && b->tool_pages < TOOL_PAGES_MAX)
		request_tool_page(b, json_object_get(r->params, "_meta"), cursor);
	else if (r->internal)
		release_held_calls(b, NULL);
}

/* --- Session --------------------------------------------------------------------------------- */

/* Record a request that changes the log level or a resource subscription, so that it can be
 * replayed in a new session. Other requests are ignored. */
static void save_setting(struct bridge *b, const struct mcp_outgoing *message)
{
	const char *method = message->rpc.method;
	const char *uri = json_opt_str(message->rpc.params, "uri");
	const char *key = NULL;

	if (strcmp(method, "logging/setLevel") == 0)
		key = "";
	else if (strcmp(method, "resources/subscribe") == 0)
		key = uri;
	if (key != NULL)
		(void)json_object_set_new(
		    b->session.settings, key,
		    json_stringn_nocheck((const char *)message->text.at, message->text.len));
	else if (uri != NULL && strcmp(method, "resources/unsubscribe") == 0)
		(void)json_object_del(b->session.settings, uri);
}

static void reopen_session_if_expired(struct bridge *b)
{
	if (!b->session.expired || b->session.initialize.len == 0 || is_initializing(b))
		return;
	buf_printf(&b->warnings, "session expired; starting a new session\n");
	send_stored(b, buf_view(&b->session.initialize), NULL);
}

static void handle_initialize_result(struct bridge *b, const struct request *r,
                                     const json_t *result)
{
	static const char initialized[] =
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}";
	const char *version = json_opt_str(result, "protocolVersion");
	struct session *s = &b->session;
	const char *name;
	json_t *text;

	s->expired = false;
	s->accepts_batches =
	    version != NULL && mcp_supports_batching(mcp_version_parse(version, strlen(version)));
	if (!r->internal) {
		buf_reset(&s->initialize);
		buf_bytes(&s->initialize, r->text.base, r->text.len);
		json_object_clear(s->settings);
		return;
	}
	send_stored(b, (struct bytes_view){(const uint8_t *)initialized, sizeof initialized - 1},
	            NULL);
	json_object_foreach (s->settings, name, text)
		send_stored(b,
		            (struct bytes_view){(const uint8_t *)json_string_value(text),
		                                json_string_length(text)},
		            NULL);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

enum status bridge_new(const struct bridge_config *config, int64_t now_ms, struct bridge **ret)
{
	struct bridge *b = xcalloc(1, sizeof *b);
	enum status st;

	b->now_ms = now_ms;
	b->tools = json_object();
	b->session.settings = json_object();
	queue_init(&b->requests);
	buf_init(&b->session.initialize, SIZE_MAX);
	buf_init(&b->line, BRIDGE_LINE_MAX);
	buf_init(&b->output, SIZE_MAX);
	buf_init(&b->warnings, SIZE_MAX);
	buf_init(&b->action_text, SIZE_MAX);
	st = failover_new(config, now_ms, &b->warnings, &b->failover);
	if (st != ST_OK) {
		bridge_free(b);
		return st;
	}
	b->http = failover_transport(b->failover);
	*ret = b;
	return ST_OK;
}

void bridge_free(struct bridge *b)
{
	if (b == NULL)
		return;
	QUEUE_EACH (struct request, request, &b->requests, link)
		request_free(request);
	failover_free(b->failover);
	json_decref(b->tools);
	json_decref(b->session.settings);
	buf_close(&b->session.initialize);
	buf_close(&b->line);
	buf_close(&b->output);
	buf_close(&b->warnings);
	buf_close(&b->action_text);
	free(b);
}

/* --- Client input ---------------------------------------------------------------------------- */

static void handle_request(struct bridge *b, struct mcp_outgoing *message)
{
	struct request *r = request_new(b, message);
	const json_t *params = message->rpc.params;

	if (!r->sessionless) {
		save_setting(b, message);
		reopen_session_if_expired(b); /* in case an earlier attempt was rejected */
	}
	r->held = r->sessionless && strcmp(message->rpc.method, "tools/call") == 0 &&
	          find_tool(b, params) == NULL;
	if (!r->held) {
		send_request(b, r, message);
		return;
	}
	buf_bytes(&r->text, message->text.at, message->text.len);
	if (b->tool_pages == 0)
		request_tool_page(b, json_object_get(params, "_meta"), NULL);
}

static void handle_cancellation(struct bridge *b, const struct mcp_outgoing *message)
{
	struct request *r =
	    find_client_request(b, json_object_get(message->rpc.params, "requestId"));

	if (r == NULL || r->kind == REQUEST_INITIALIZE)
		return; /* already completed, or initialize, which cannot be canceled */
	if (!r->held)
		mcp_http_send(b->http, b->now_ms, message);
	request_free(r);
}

static void handle_client_message(struct bridge *b, json_t *root, struct bytes_view text)
{
	struct mcp_outgoing message = {.text = text};
	const struct rpc_message *rpc = &message.rpc;
	const char *violation;

	if (rpc_decode(root, &message.rpc, &violation) != ST_OK)
		send_rpc_error(b, rpc->id, RPC_INVALID_REQUEST, violation);
	else if (rpc->kind == RPC_REQUEST)
		handle_request(b, &message);
	else if (rpc->kind == RPC_NOTIFICATION &&
	         strcmp(rpc->method, "notifications/cancelled") == 0)
		handle_cancellation(b, &message);
	else
		mcp_http_send(b->http, b->now_ms, &message);
}

/* Split a JSON-RPC batch into separate requests, each with its own response, so that a node
 * failure affects as few messages as possible. */
static void handle_batch(struct bridge *b, const json_t *root)
{
	struct buf text;
	json_t *message;
	size_t i;

	if (!b->session.accepts_batches || json_array_size(root) == 0) {
		send_rpc_error(b, NULL, RPC_INVALID_REQUEST,
		               "expected one message per line; batches require MCP 2025-03-26 and "
		               "must not be empty");
		return;
	}
	json_array_foreach (root, i, message) {
		buf_init(&text, SIZE_MAX);
		rpc_put_value(&text, message);
		handle_client_message(b, message, buf_view(&text));
		buf_close(&text);
	}
}

static void handle_line(struct bridge *b, struct bytes_view text)
{
	char reason[RPC_REASON_MAX];
	json_auto_t *root = NULL;

	while (text.len > 0 && (text.at[text.len - 1] == '\r' || text.at[text.len - 1] == ' '))
		text.len--;
	if (text.len == 0)
		return;
	root = rpc_parse_trusted(text.at, text.len, reason);
	if (root == NULL)
		send_rpc_error(b, NULL, RPC_PARSE_ERROR, reason);
	else if (json_is_array(root))
		handle_batch(b, root);
	else
		handle_client_message(b, root, text);
}

/* Process the line that was accumulated over several reads, and reset the line buffer. */
static void flush_line(struct bridge *b)
{
	if (buf_status(&b->line) == ST_OK)
		handle_line(b, buf_view(&b->line));
	else
		send_rpc_error(b, NULL, RPC_INVALID_REQUEST, "message exceeds the 64 MiB limit");
	buf_close(&b->line); /* release the memory, since most lines are short */
	buf_init(&b->line, BRIDGE_LINE_MAX);
}

void bridge_on_input(struct bridge *b, int64_t now_ms, const void *bytes, size_t len)
{
	const uint8_t *at = bytes;

	b->now_ms = now_ms;
	while (len > 0) {
		const uint8_t *end = memchr(at, '\n', len);
		const size_t n = end == NULL ? len : (size_t)(end - at);

		if (end != NULL && b->line.len == 0 && buf_status(&b->line) == ST_OK) {
			handle_line(b, (struct bytes_view){at, n});
		} else {
			buf_bytes(&b->line, at, n);
			if (end != NULL)
				flush_line(b);
		}
		at += end == NULL ? n : n + 1;
		len -= end == NULL ? n : n + 1;
	}
}

void bridge_on_input_eof(struct bridge *b, int64_t now_ms, bool drain)
{
	b->now_ms = now_ms;
	if (!b->input_ended) {
		flush_line(b);
		b->drain_deadline_ms = now_ms + BRIDGE_DRAIN_TIMEOUT_MS;
	}
	b->input_ended = true;
	if (!drain)
		b->drain_deadline_ms = now_ms;
}

bool bridge_is_full(const struct bridge *b)
{
	struct mcp_http_backlog backlog = mcp_http_get_backlog(b->http);

	QUEUE_EACH (const struct request, r, &b->requests, link) {
		backlog.bytes += r->text.len;
		backlog.messages += r->held;
	}
	return backlog.bytes > BRIDGE_PENDING_BYTES_MAX || backlog.messages > BRIDGE_MESSAGES_MAX;
}

/* --- HTTP events and timers ------------------------------------------------------------------ */

void bridge_on_headers(struct bridge *b, int64_t now_ms, uint64_t http_id,
                       const struct mcp_http_headers *headers)
{
	b->now_ms = now_ms;
	failover_on_headers(b->failover, now_ms, http_id, headers);
}

void bridge_on_body(struct bridge *b, int64_t now_ms, uint64_t http_id, const void *bytes,
                    size_t len)
{
	b->now_ms = now_ms;
	failover_on_body(b->failover, now_ms, http_id, bytes, len);
}

void bridge_on_complete(struct bridge *b, int64_t now_ms, uint64_t http_id, const char *error,
                        bool sent)
{
	b->now_ms = now_ms;
	failover_on_complete(b->failover, now_ms, http_id, error, sent);
}

void bridge_tick(struct bridge *b, int64_t now_ms)
{
	b->now_ms = now_ms;
	failover_tick(b->failover, now_ms);
}

bool bridge_set_token(struct bridge *b, const char *token)
{
	return failover_set_token(b->failover, token);
}

int64_t bridge_tick_ms(const struct bridge *b)
{
	const struct mcp_http_backlog backlog = mcp_http_get_backlog(b->http);

	return backlog.awaited || backlog.needs_tick || b->closing ? BUSY_TICK_MS : IDLE_TICK_MS;
}

/* --- Transport events ------------------------------------------------------------------------ */

static const char *http_error_hint(unsigned code)
{
	if (code == 401)
		return ": ERLMCP_MCP_TOKEN or --token-file must hold a valid API key, access "
		       "token or mcp_token";
	if (code == 404)
		return ": the MCP endpoint of an erlmcp node is /mcp or /mcp/NAME";
	return "";
}

/* Report a message that will get no response, and free its request. */
static void handle_failure(struct bridge *b, const struct mcp_http_action *a)
{
	struct request *r = find_by_handle(b, a->request_id);
	char reason[2 * MCP_HTTP_REASON_MAX];

	if (a->status_code == 0 || a->quotes_node)
		(void)snprintf(reason, sizeof reason, "%s%s", a->reason,
		               http_error_hint(a->status_code));
	else
		(void)snprintf(reason, sizeof reason, "%.300s returned %s%s",
		               failover_current_url(b->failover), a->reason,
		               http_error_hint(a->status_code));
	if (r == NULL || r->internal)
		buf_printf(&b->warnings, "%s\n", reason);
	else if (r->mutating && !a->not_executed)
		send_outcome_unknown(b, r, a, reason);
	else if (a->not_executed && a->status_code == 0 && !a->quotes_node)
		send_not_run(b, r, reason);
	else
		send_rpc_error(b, r->id, RPC_REJECTED, reason);
	if (r == NULL)
		return;
	/* If no node responded, the held calls have waited long enough. */
	if (r->internal && r->kind == REQUEST_TOOLS_LIST)
		release_held_calls(b, a->status_code == 0 ? reason : NULL);
	request_free(r);
}

/* Record a subscription acknowledgment and return true if it is a duplicate. A subscription is
 * acknowledged again each time it moves to another node. */
static bool check_duplicate_ack(struct request *r, const struct rpc_message *message)
{
	bool duplicate;

	if (r == NULL || r->kind != REQUEST_LISTEN || message->kind != RPC_NOTIFICATION ||
	    strcmp(message->method, "notifications/subscriptions/acknowledged") != 0)
		return false;
	duplicate = r->acknowledged;
	r->acknowledged = true;
	return duplicate;
}

static void complete_request(struct bridge *b, struct request *r, const json_t *result,
                             struct bytes_view text)
{
	enum { LEVELS = 4 };
	json_auto_t *decoded =
	    r->kind == REQUEST_INITIALIZE ? payload_expand(result, LEVELS) : NULL;

	if (r->kind == REQUEST_INITIALIZE && result != NULL)
		handle_initialize_result(b, r, decoded);
	else if (r->kind == REQUEST_TOOLS_LIST)
		handle_tool_page(b, r, result);
	if (!r->internal)
		send_to_client(b, text);
	request_free(r);
}

static void handle_server_message(struct bridge *b, const struct mcp_http_action *a)
{
	struct request *r = find_by_handle(b, a->message.origin_id);
	struct rpc_message message;
	const char *violation;

	if (r == NULL && a->message.origin_id != 0)
		return; /* the request was canceled or has completed */
	if (rpc_decode(a->message.value, &message, &violation) != ST_OK) {
		buf_printf(&b->warnings, "%s sent an invalid JSON-RPC message: %s\n",
		           failover_current_url(b->failover), violation);
		if (a->is_response)
			handle_failure(
			    b, &(struct mcp_http_action){.request_id = a->message.origin_id,
			                                 .reason = "invalid JSON-RPC response"});
	} else if (a->is_response && r != NULL) {
		complete_request(b, r, message.result, a->message.text);
	} else if (message.kind != RPC_RESPONSE && !check_duplicate_ack(r, &message)) {
		send_to_client(b, a->message.text);
	}
}

/* Handle an action of the transport. Returns true if it is I/O, which is then described in *ret. */
static bool handle_transport_action(struct bridge *b, const struct mcp_http_action *a,
                                    struct bridge_action *ret)
{
	const struct request *listen;

	switch (a->type) {
	case MCP_HTTP_START_REQUEST:
	case MCP_HTTP_ABORT_REQUEST:
		*ret = (struct bridge_action){.type = a->type == MCP_HTTP_START_REQUEST
		                                          ? BRIDGE_HTTP_SEND
		                                          : BRIDGE_HTTP_ABORT,
		                              .text = a->text,
		                              .http_id = a->http_id,
		                              .method = a->method,
		                              .url = a->url,
		                              .headers = a->headers,
		                              .no_retry = a->no_retry};
		return true;
	case MCP_HTTP_MESSAGE:
		handle_server_message(b, a);
		break;
	case MCP_HTTP_REQUEST_FAILED:
		handle_failure(b, a);
		break;
	case MCP_HTTP_SESSION_EXPIRED:
		b->session.expired = true;
		reopen_session_if_expired(b);
		break;
	case MCP_HTTP_RECONNECTED:
		listen = find_by_handle(b, a->request_id);
		if (listen != NULL || a->request_id == 0)
			notify_missed_changes(b, listen);
		break;
	case MCP_HTTP_CLOSED: /* out of memory */
		buf_printf(&b->warnings, "%s\n", a->reason);
		b->input_ended = true;
		b->drain_deadline_ms = b->now_ms;
		break;
	case MCP_HTTP_UNAUTHORIZED: /* the caller has seen the status and renewed the token */
		break;
	}
	return false;
}

/* --- Output actions -------------------------------------------------------------------------- */

/* Fail the remaining requests and delete the session. */
static void shut_down(struct bridge *b)
{
	b->closing = true;
	b->close_deadline_ms = b->now_ms + BRIDGE_CLOSE_TIMEOUT_MS;
	release_held_calls(b, "the bridge is shutting down");
	failover_shut_down(b->failover);
}

/* Move the contents of text into an action, or return false if it is empty. The buffers are swapped
 * so that new output does not invalidate the action's text. */
static bool emit_text_action(struct bridge *b, struct buf *text, enum bridge_action_type type,
                             struct bridge_action *ret)
{
	const struct buf spare = b->action_text;

	if (text->len == 0)
		return false;
	b->action_text = *text;
	*text = spare;
	buf_reset(text);
	*ret = (struct bridge_action){.type = type, .text = buf_view(&b->action_text)};
	return true;
}

bool bridge_next_action(struct bridge *b, struct bridge_action *ret)
{
	struct mcp_http_action a;

	for (;;) {
		if (b->input_ended && !b->closing && b->now_ms >= b->drain_deadline_ms)
			shut_down(b);
		if (emit_text_action(b, &b->output, BRIDGE_OUTPUT, ret) ||
		    emit_text_action(b, &b->warnings, BRIDGE_WARN, ret))
			return true;
		if (failover_next_action(b->failover, &a)) {
			if (handle_transport_action(b, &a, ret))
				return true;
		} else if (b->input_ended && !b->closing &&
		           !mcp_http_get_backlog(b->http).awaited) {
			shut_down(b);
		} else {
			break;
		}
	}
	*ret = (struct bridge_action){.type = BRIDGE_EXIT};
	return b->closing &&
	       (!failover_is_deleting_session(b->failover) || b->now_ms >= b->close_deadline_ms);
}
