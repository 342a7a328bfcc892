#include "bridge/bridge.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bridge/bridge_operation.h"
#include "mcp/protocol.h"

enum {
	BUSY_TICK_MS = 50,
	IDLE_TICK_MS = 1000,
	CATCH_UP_DELAY_MS = 1000, /* a stream still open after this long was accepted by its node */
};

/* --- Lifecycle ------------------------------------------------------------------------------- */

enum status bridge_new(const struct bridge_config *config, int64_t now_ms, struct bridge **ret)
{
	struct bridge *b = calloc(1, sizeof *b);
	enum status st;

	if (b == NULL)
		return ST_NOMEM;
	b->now_ms = now_ms;
	b->random.state = config->seed;
	b->idempotency_prefix = prng_next(&b->random);
	b->tools = json_object();
	b->session.settings = json_object();
	queue_init(&b->operations);
	buf_init(&b->session.initialize, SIZE_MAX);
	buf_init(&b->authorization, SIZE_MAX);
	buf_init(&b->line, BRIDGE_LINE_MAX);
	buf_init(&b->output, SIZE_MAX);
	buf_init(&b->warnings, SIZE_MAX);
	buf_init(&b->abort_ids, SIZE_MAX);
	buf_init(&b->action_text, SIZE_MAX);
	buf_init(&b->headers, SIZE_MAX);
	if (config->token[0] != '\0')
		buf_printf(&b->authorization, "Authorization: Bearer %s\n", config->token);
	st = mcp_header_value_is_safe(config->token) ? bridge_nodes_init(b, config) : ST_INVALID;
	if (st != ST_OK) {
		bridge_free(b);
		return st;
	}
	*ret = b;
	return ST_OK;
}

static void free_operations(struct bridge *b)
{
	struct queue *front;

	while ((front = queue_front(&b->operations)) != NULL)
		operation_free(b, CONTAINER_OF(front, struct operation, link));
}

void bridge_free(struct bridge *b)
{
	if (b == NULL)
		return;
	free_operations(b);
	bridge_nodes_close(b);
	json_decref(b->tools);
	json_decref(b->session.settings);
	buf_close(&b->session.initialize);
	buf_close(&b->authorization);
	buf_close(&b->line);
	buf_close(&b->output);
	buf_close(&b->warnings);
	buf_close(&b->abort_ids);
	buf_close(&b->action_text);
	buf_close(&b->headers);
	free(b);
}

void bridge_send_to_client(struct bridge *b, struct bytes_view text)
{
	uint8_t *dst = buf_extend(&b->output, text.len + 1);

	if (dst == NULL)
		return;
	/* In JSON, raw newlines occur only between tokens, so they can be replaced with spaces. */
	for (size_t i = 0; i < text.len; i++)
		dst[i] = text.at[i] == '\n' || text.at[i] == '\r' ? ' ' : text.at[i];
	dst[text.len] = '\n';
}

void bridge_warn(struct bridge *b, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	buf_vprintf(&b->warnings, fmt, args);
	va_end(args);
	buf_u8(&b->warnings, '\n');
}

/* --- Client input ---------------------------------------------------------------------------- */

static void send_rpc_error(struct bridge *b, const json_t *id, int code, const char *reason)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, id, code, reason, NULL);
	bridge_send_to_client(b, buf_view(&text));
	buf_close(&text);
}

static void handle_request(struct bridge *b, struct operation *op,
                           const struct rpc_message *message)
{
	const char *method = message->method;

	op->id = json_incref(message->id);
	op->seq = ++b->last_seq;
	op->sessionless = json_object_get(json_object_get(message->params, "_meta"),
	                                  MCP_META("protocolVersion")) != NULL;
	op->is_initialize = !op->sessionless && strcmp(method, "initialize") == 0;
	op->is_tools_list = strcmp(method, "tools/list") == 0;
	op->is_listen = op->sessionless && strcmp(method, "subscriptions/listen") == 0;
	if (op->is_listen)
		op->listen_filter = json_incref(json_object_get(message->params, "notifications"));
	bridge_prepare_request(b, op, message);
	if (!op->sessionless)
		bridge_session_save_setting(b, message, op->text.base, op->text.len);
	if (op->is_initialize)
		b->session.state = SESSION_OPENING; /* later messages wait for the session */
}

static struct operation *find_request(const struct bridge *b, const json_t *id)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->kind == OPERATION_REQUEST && !op->internal && !op->cancelled &&
		    json_equal(op->id, id) == 1)
			return op;
	}
	return NULL;
}

/* Handle notifications/cancelled from the client. A sessionless request is canceled by closing its
 * connection; in a session, the notification is forwarded. It can overtake the request, so the
 * request stays open until bridge_on_headers() sends the notification again. */
static void handle_cancellation(struct bridge *b, const struct rpc_message *message,
                                struct bytes_view text)
{
	struct operation *op = find_request(b, json_object_get(message->params, "requestId"));

	if (op == NULL || op->is_initialize)
		return; /* already completed, or initialize, which cannot be canceled */
	if (op->sessionless || (op->http_id == 0 && !op->maybe_started)) {
		operation_free(b, op);
		return;
	}
	(void)operation_new(b, OPERATION_ONE_WAY, text.at, text.len);
	if (op->http_id == 0 || op->http_status != 0) {
		operation_free(b, op);
		return;
	}
	op->cancelled = true;
	b->pending_bytes += text.len - op->text.len;
	buf_reset(&op->text);
	buf_bytes(&op->text, text.at, text.len);
}

static void handle_client_message(struct bridge *b, json_t *root, struct bytes_view text)
{
	struct rpc_message message;
	const char *violation;

	if (rpc_decode(root, &message, &violation) != ST_OK)
		send_rpc_error(b, message.id, RPC_INVALID_REQUEST, violation);
	else if (message.kind == RPC_REQUEST)
		handle_request(b, operation_new(b, OPERATION_REQUEST, text.at, text.len), &message);
	else if (message.kind == RPC_NOTIFICATION &&
	         strcmp(message.method, "notifications/cancelled") == 0)
		handle_cancellation(b, &message, text);
	else
		(void)operation_new(b, OPERATION_ONE_WAY, text.at, text.len);
}

/* Split a JSON-RPC batch into separate operations, each with its own response, so that a node
 * failure affects as few messages as possible. */
static void handle_batch(struct bridge *b, const json_t *root)
{
	const char *version = b->session.version;
	struct buf text;
	json_t *message;
	size_t i;

	if (!mcp_supports_batching(mcp_version_parse(version, strlen(version))) ||
	    json_array_size(root) == 0) {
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
	json_t *root;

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
	json_decref(root);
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
		b->input_ended_ms = now_ms;
	}
	b->input_ended = true;
	b->drain = drain;
}

bool bridge_is_full(const struct bridge *b)
{
	return b->pending_bytes > BRIDGE_PENDING_BYTES_MAX ||
	       b->n_operations > BRIDGE_OPERATIONS_MAX;
}

/* --- HTTP responses -------------------------------------------------------------------------- */

/* Return the operation that owns the HTTP request http_id, or NULL if the request was aborted. */
static struct operation *find_by_http_id(const struct bridge *b, uint64_t http_id)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->http_id == http_id)
			return op;
	}
	return NULL;
}

void bridge_on_headers(struct bridge *b, int64_t now_ms, uint64_t http_id,
                       const struct bridge_response_headers *h)
{
	struct operation *op = find_by_http_id(b, http_id);

	b->now_ms = now_ms;
	if (op == NULL)
		return;
	b->nodes[op->node].last_recv_ms = now_ms;
	op->http_status = h->status;
	op->is_sse = h->is_sse && h->status == 200;
	if (op->is_initialize && mcp_header_value_is_safe(h->session_id))
		(void)snprintf(b->session.id, sizeof b->session.id, "%s", h->session_id);
	if (op->cancelled) {
		(void)operation_new(b, OPERATION_ONE_WAY, op->text.base, op->text.len);
		operation_free(b, op);
	}
}

void bridge_on_body(struct bridge *b, int64_t now_ms, uint64_t http_id, const void *bytes,
                    size_t len)
{
	struct operation *op = find_by_http_id(b, http_id);

	b->now_ms = now_ms;
	if (op == NULL)
		return;
	b->nodes[op->node].last_recv_ms = now_ms;
	if (op->is_sse) {
		bridge_handle_sse(b, op, bytes, len);
		return;
	}
	buf_bytes(&op->response, bytes, len);
	if (buf_status(&op->response) != ST_OK)
		operation_fail(b, op, RPC_INTERNAL_ERROR, "response is too large", NULL);
}

void bridge_on_complete(struct bridge *b, int64_t now_ms, uint64_t http_id, const char *error,
                        bool sent)
{
	struct operation *op = find_by_http_id(b, http_id);

	b->now_ms = now_ms;
	if (op == NULL)
		return;
	op->http_id = 0;
	if (op->kind == OPERATION_PROBE && error != NULL) {
		const unsigned node = op->node;

		operation_free(b, op);
		bridge_fail_over(b, node, error);
	} else if (error != NULL || op->is_sse) {
		/* A node closes a stream before the response if it cannot continue or is shutting
		 * down. */
		op->maybe_started = op->maybe_started || sent;
		bridge_mark_node_down(b, op->node, error);
		operation_retry(b, op);
	} else {
		bridge_handle_response(b, op);
	}
}

/* --- Timers ---------------------------------------------------------------------------------- */

/* Return an operation that no node has served for BRIDGE_RETRY_TIMEOUT_MS, or NULL. Notification
 * streams and session reinitialization are retried indefinitely. */
static struct operation *find_timed_out(const struct bridge *b)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->http_id == 0 && operation_is_awaited(op) &&
		    !(op->is_initialize && op->internal) &&
		    b->now_ms - op->served_ms >= BRIDGE_RETRY_TIMEOUT_MS)
			return op;
	}
	return NULL;
}

void bridge_tick(struct bridge *b, int64_t now_ms)
{
	struct operation *op;
	struct queue *next;
	struct queue *pos;

	b->now_ms = now_ms;
	while ((op = find_timed_out(b)) != NULL)
		operation_give_up(b, op);
	QUEUE_EACH (pos, next, &b->operations) {
		op = CONTAINER_OF(pos, struct operation, link);
		if (op->missed_events && op->is_sse && op->http_id != 0 &&
		    (op->kind == OPERATION_STREAM || op->is_listen) &&
		    now_ms - op->sent_ms >= CATCH_UP_DELAY_MS)
			bridge_notify_missed_changes(b, op);
	}
	bridge_probe_nodes(b);
}

int64_t bridge_tick_ms(const struct bridge *b)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		const struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->http_id == 0 || op->missed_events || operation_is_awaited(op))
			return BUSY_TICK_MS;
	}
	return IDLE_TICK_MS;
}

/* --- Output actions -------------------------------------------------------------------------- */

/* Begin shutdown once input has ended and draining has finished or timed out: fail the remaining
 * operations and delete the session. */
static void maybe_shut_down(struct bridge *b)
{
	struct operation *op = operation_first_awaited(b);

	if (!b->input_ended || b->closing ||
	    (op != NULL && b->drain && b->now_ms - b->input_ended_ms < BRIDGE_DRAIN_TIMEOUT_MS))
		return;
	b->closing = true;
	b->closing_since_ms = b->now_ms;
	while ((op = operation_first_awaited(b)) != NULL) {
		op->maybe_started = op->maybe_started || op->http_id != 0;
		operation_give_up(b, op);
	}
	free_operations(b);
	if (b->session.state == SESSION_OPEN && b->session.id[0] != '\0')
		(void)operation_new(b, OPERATION_END_SESSION, NULL, 0);
}

/* Return the next operation that is ready to send, or NULL. Operations that are no longer safe to
 * resend are completed with "Outcome unknown". */
static struct operation *find_due(struct bridge *b)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (!operation_is_due(b, op))
			continue;
		if (!operation_retry_is_unsafe(b, op))
			return op;
		operation_give_up(b, op);
	}
	return NULL;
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
	struct operation *op;

	maybe_shut_down(b);
	op = find_due(b);
	if (emit_text_action(b, &b->output, BRIDGE_OUTPUT, ret) ||
	    emit_text_action(b, &b->warnings, BRIDGE_WARN, ret))
		return true;
	if (b->abort_ids.len > 0) {
		*ret = (struct bridge_action){.type = BRIDGE_HTTP_ABORT};
		b->abort_ids.len -= sizeof ret->http_id;
		memcpy(&ret->http_id, b->abort_ids.base + b->abort_ids.len, sizeof ret->http_id);
		return true;
	}
	if (op != NULL) {
		operation_send(b, op, ret);
		return true;
	}
	if (!b->closing || (!queue_empty(&b->operations) &&
	                    b->now_ms - b->closing_since_ms < BRIDGE_CLOSE_TIMEOUT_MS))
		return false;
	*ret = (struct bridge_action){.type = BRIDGE_EXIT};
	return true;
}
