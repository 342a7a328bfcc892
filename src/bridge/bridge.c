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
	CATCH_UP_MS = 1000, /* a stream still open after this long was accepted by its node */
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
	b->key = prng_next(&b->random);
	b->tools = json_object();
	b->session.settings = json_object();
	queue_init(&b->operations);
	buf_init(&b->session.hello, SIZE_MAX);
	buf_init(&b->authorization, SIZE_MAX);
	buf_init(&b->line, BRIDGE_LINE_MAX);
	buf_init(&b->said, SIZE_MAX);
	buf_init(&b->warned, SIZE_MAX);
	buf_init(&b->dropped, SIZE_MAX);
	buf_init(&b->given, SIZE_MAX);
	buf_init(&b->head, SIZE_MAX);
	if (config->token[0] != '\0')
		buf_printf(&b->authorization, "Authorization: Bearer %s\n", config->token);
	st = head_is_plain(config->token) ? nodes_open(b, config) : ST_INVALID;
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
	nodes_close(b);
	json_decref(b->tools);
	json_decref(b->session.settings);
	buf_close(&b->session.hello);
	buf_close(&b->authorization);
	buf_close(&b->line);
	buf_close(&b->said);
	buf_close(&b->warned);
	buf_close(&b->dropped);
	buf_close(&b->given);
	buf_close(&b->head);
	free(b);
}

void bridge_say(struct bridge *b, struct bytes_view text)
{
	uint8_t *room = buf_extend(&b->said, text.len + 1);

	if (room == NULL)
		return;
	/* In JSON, raw newlines occur only between tokens, so they can be replaced with spaces. */
	for (size_t i = 0; i < text.len; i++)
		room[i] = text.at[i] == '\n' || text.at[i] == '\r' ? ' ' : text.at[i];
	room[text.len] = '\n';
}

void bridge_warn(struct bridge *b, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	buf_vprintf(&b->warned, fmt, args);
	va_end(args);
	buf_u8(&b->warned, '\n');
}

/* --- Client input ---------------------------------------------------------------------------- */

static void refuse_line(struct bridge *b, const json_t *id, int code, const char *why)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, id, code, why, NULL);
	bridge_say(b, buf_view(&text));
	buf_close(&text);
}

static void take_request(struct bridge *b, struct operation *op, const struct rpc_message *message)
{
	const char *method = message->method;

	op->id = json_incref(message->id);
	op->number = ++b->requests;
	op->modern = json_object_get(json_object_get(message->params, "_meta"),
	                             MCP_META("protocolVersion")) != NULL;
	op->begins = !op->modern && strcmp(method, "initialize") == 0;
	op->lists = strcmp(method, "tools/list") == 0;
	op->listens = op->modern && strcmp(method, "subscriptions/listen") == 0;
	if (op->listens)
		op->wanted = json_incref(json_object_get(message->params, "notifications"));
	tools_describe(b, op, message);
	if (!op->modern)
		session_remember(b, message, op->text.base, op->text.len);
	if (op->begins)
		b->session.state = SESSION_OPENING; /* later messages wait for the session */
}

static struct operation *find_request(const struct bridge *b, const json_t *id)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->kind == OPERATION_REQUEST && !op->ours && !op->cancelled &&
		    json_equal(op->id, id) == 1)
			return op;
	}
	return NULL;
}

/* Handle notifications/cancelled from the client. A sessionless request is canceled by closing its
 * connection; in a session, the notification is forwarded. It can overtake the request, so the
 * request stays open until bridge_on_headers() sends the notification again. */
static void cancel(struct bridge *b, const struct rpc_message *message, struct bytes_view text)
{
	struct operation *op = find_request(b, json_object_get(message->params, "requestId"));

	if (op == NULL || op->begins)
		return; /* already completed, or initialize, which cannot be canceled */
	if (op->modern || (op->exchange == 0 && !op->begun)) {
		operation_free(b, op);
		return;
	}
	(void)operation_new(b, OPERATION_NOTE, text.at, text.len);
	if (op->exchange == 0 || op->code != 0) {
		operation_free(b, op);
		return;
	}
	op->cancelled = true;
	b->waiting += text.len - op->text.len;
	buf_reset(&op->text);
	buf_bytes(&op->text, text.at, text.len);
}

static void take_message(struct bridge *b, json_t *root, struct bytes_view text)
{
	struct rpc_message message;
	const char *rule;

	if (rpc_read(root, &message, &rule) != ST_OK)
		refuse_line(b, message.id, RPC_INVALID_REQUEST, rule);
	else if (message.kind == RPC_REQUEST)
		take_request(b, operation_new(b, OPERATION_REQUEST, text.at, text.len), &message);
	else if (message.kind == RPC_NOTIFICATION &&
	         strcmp(message.method, "notifications/cancelled") == 0)
		cancel(b, &message, text);
	else
		(void)operation_new(b, OPERATION_NOTE, text.at, text.len);
}

/* Split a JSON-RPC batch into separate operations, each with its own response, so that a node
 * failure affects as few messages as possible. */
static void take_batch(struct bridge *b, const json_t *root)
{
	const char *version = b->session.version;
	struct buf text;
	json_t *message;
	size_t i;

	if (!mcp_has_batches(mcp_version_of(version, strlen(version))) ||
	    json_array_size(root) == 0) {
		refuse_line(b, NULL, RPC_INVALID_REQUEST,
		            "a line has one message; only in MCP 2025-03-26 it may have an array");
		return;
	}
	json_array_foreach (root, i, message) {
		buf_init(&text, SIZE_MAX);
		rpc_put_value(&text, message);
		take_message(b, message, buf_view(&text));
		buf_close(&text);
	}
}

static void take_line(struct bridge *b, struct bytes_view text)
{
	char why[RPC_WHY_MAX];
	json_t *root;

	while (text.len > 0 && (text.at[text.len - 1] == '\r' || text.at[text.len - 1] == ' '))
		text.len--;
	if (text.len == 0)
		return;
	root = rpc_parse_trusted(text.at, text.len, why);
	if (root == NULL)
		refuse_line(b, NULL, RPC_PARSE_ERROR, why);
	else if (json_is_array(root))
		take_batch(b, root);
	else
		take_message(b, root, text);
	json_decref(root);
}

/* Process the line that was accumulated over several reads, and reset the line buffer. */
static void end_line(struct bridge *b)
{
	if (buf_status(&b->line) == ST_OK)
		take_line(b, buf_view(&b->line));
	else
		refuse_line(b, NULL, RPC_INVALID_REQUEST, "a message has at most 64 MiB");
	buf_close(&b->line); /* release the memory, since most lines are short */
	buf_init(&b->line, BRIDGE_LINE_MAX);
}

void bridge_input(struct bridge *b, int64_t now_ms, const void *bytes, size_t len)
{
	const uint8_t *at = bytes;

	b->now_ms = now_ms;
	while (len > 0) {
		const uint8_t *end = memchr(at, '\n', len);
		const size_t n = end == NULL ? len : (size_t)(end - at);

		if (end != NULL && b->line.len == 0 && buf_status(&b->line) == ST_OK) {
			take_line(b, (struct bytes_view){at, n});
		} else {
			buf_bytes(&b->line, at, n);
			if (end != NULL)
				end_line(b);
		}
		at += end == NULL ? n : n + 1;
		len -= end == NULL ? n : n + 1;
	}
}

void bridge_input_ended(struct bridge *b, int64_t now_ms, bool patient)
{
	b->now_ms = now_ms;
	if (!b->input_ended) {
		end_line(b);
		b->ended_ms = now_ms;
	}
	b->input_ended = true;
	b->patient = patient;
}

bool bridge_is_full(const struct bridge *b)
{
	return b->waiting > BRIDGE_WAITING_MAX || b->n_operations > BRIDGE_OPERATIONS_MAX;
}

/* --- HTTP responses -------------------------------------------------------------------------- */

/* Return the operation that owns the HTTP request http_id, or NULL if the request was aborted. */
static struct operation *find_exchange(const struct bridge *b, uint64_t exchange)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->exchange == exchange)
			return op;
	}
	return NULL;
}

void bridge_head(struct bridge *b, int64_t now_ms, uint64_t exchange, const struct bridge_head *h)
{
	struct operation *op = find_exchange(b, exchange);

	b->now_ms = now_ms;
	if (op == NULL)
		return;
	b->nodes[op->node].heard_ms = now_ms;
	op->code = h->code;
	op->streams = h->streams && h->code == 200;
	if (op->begins && head_is_plain(h->session))
		(void)snprintf(b->session.id, sizeof b->session.id, "%s", h->session);
	if (op->cancelled) {
		(void)operation_new(b, OPERATION_NOTE, op->text.base, op->text.len);
		operation_free(b, op);
	}
}

void bridge_body(struct bridge *b, int64_t now_ms, uint64_t exchange, const void *bytes, size_t len)
{
	struct operation *op = find_exchange(b, exchange);

	b->now_ms = now_ms;
	if (op == NULL)
		return;
	b->nodes[op->node].heard_ms = now_ms;
	if (op->streams) {
		answer_stream(b, op, bytes, len);
		return;
	}
	buf_bytes(&op->answer, bytes, len);
	if (buf_status(&op->answer) != ST_OK)
		operation_fail(b, op, RPC_INTERNAL_ERROR, "the answer is too long", NULL);
}

void bridge_over(struct bridge *b, int64_t now_ms, uint64_t exchange, const char *failure,
                 bool sent)
{
	struct operation *op = find_exchange(b, exchange);

	b->now_ms = now_ms;
	if (op == NULL)
		return;
	op->exchange = 0;
	if (op->kind == OPERATION_PROBE && failure != NULL) {
		const unsigned node = op->node;

		operation_free(b, op);
		node_lost(b, node, failure);
	} else if (failure != NULL || op->streams) {
		/* A node closes a stream before the response if it cannot continue or is shutting
		 * down. */
		op->begun = op->begun || sent;
		node_failed(b, op->node, failure);
		operation_broke(b, op);
	} else {
		answer_take(b, op);
	}
}

/* --- Timers ---------------------------------------------------------------------------------- */

/* Return an operation that no node has served for BRIDGE_RETRY_TIMEOUT_MS, or NULL. Notification
 * streams and session reinitialization are retried indefinitely. */
static struct operation *find_hopeless(const struct bridge *b)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->exchange == 0 && operation_is_awaited(op) && !(op->begins && op->ours) &&
		    b->now_ms - op->served_ms >= BRIDGE_GIVE_UP_MS)
			return op;
	}
	return NULL;
}

void bridge_tick(struct bridge *b, int64_t now_ms)
{
	struct operation *op;
	struct queue *after;
	struct queue *pos;

	b->now_ms = now_ms;
	while ((op = find_hopeless(b)) != NULL)
		operation_give_up(b, op);
	QUEUE_EACH (pos, after, &b->operations) {
		op = CONTAINER_OF(pos, struct operation, link);
		if (op->missed && op->streams && op->exchange != 0 &&
		    (op->kind == OPERATION_FEED || op->listens) &&
		    now_ms - op->asked_ms >= CATCH_UP_MS)
			answer_catch_up(b, op);
	}
	nodes_watch(b);
}

int64_t bridge_tick_ms(const struct bridge *b)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		const struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->exchange == 0 || op->missed || operation_is_awaited(op))
			return BUSY_TICK_MS;
	}
	return IDLE_TICK_MS;
}

/* --- Output actions -------------------------------------------------------------------------- */

/* Begin shutdown once input has ended and draining has finished or timed out: fail the remaining
 * operations and delete the session. */
static void leave(struct bridge *b)
{
	struct operation *op = operation_awaited(b);

	if (!b->input_ended || b->leaving ||
	    (op != NULL && b->patient && b->now_ms - b->ended_ms < BRIDGE_LINGER_MS))
		return;
	b->leaving = true;
	b->leaving_ms = b->now_ms;
	while ((op = operation_awaited(b)) != NULL) {
		op->begun = op->begun || op->exchange != 0;
		operation_give_up(b, op);
	}
	free_operations(b);
	if (b->session.state == SESSION_OPEN && b->session.id[0] != '\0')
		(void)operation_new(b, OPERATION_LEAVE, NULL, 0);
}

/* Return the next operation that is ready to send, or NULL. Operations that are no longer safe to
 * resend are completed with "Outcome unknown". */
static struct operation *find_due(struct bridge *b)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (!operation_is_due(b, op))
			continue;
		if (!operation_is_unknown(b, op))
			return op;
		operation_give_up(b, op);
	}
	return NULL;
}

/* Move the contents of text into an action, or return false if it is empty. The buffers are swapped
 * so that new output does not invalidate the action's text. */
static bool give(struct bridge *b, struct buf *text, enum bridge_action_type type,
                 struct bridge_action *ret)
{
	const struct buf given = b->given;

	if (text->len == 0)
		return false;
	b->given = *text;
	*text = given;
	buf_reset(text);
	*ret = (struct bridge_action){.type = type, .text = buf_view(&b->given)};
	return true;
}

bool bridge_next(struct bridge *b, struct bridge_action *ret)
{
	struct operation *op;

	leave(b);
	op = find_due(b);
	if (give(b, &b->said, BRIDGE_SAY, ret) || give(b, &b->warned, BRIDGE_WARN, ret))
		return true;
	if (b->dropped.len > 0) {
		*ret = (struct bridge_action){.type = BRIDGE_DROP};
		b->dropped.len -= sizeof ret->exchange;
		memcpy(&ret->exchange, b->dropped.base + b->dropped.len, sizeof ret->exchange);
		return true;
	}
	if (op != NULL) {
		operation_ask(b, op, ret);
		return true;
	}
	if (!b->leaving ||
	    (!queue_empty(&b->operations) && b->now_ms - b->leaving_ms < BRIDGE_LEAVE_MS))
		return false;
	*ret = (struct bridge_action){.type = BRIDGE_END};
	return true;
}
