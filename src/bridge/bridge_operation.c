/* Lifecycle of a bridge operation: sending, retrying on another node, and failing. */
#include "bridge/bridge_operation.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/protocol.h"

enum {
	STABLE_STREAM_MS = 2000, /* a stream that lasts this long resets the backoff */
	BACKOFF_BASE_MS = 50,    /* doubles with each retry */
	BACKOFF_MAX_MS = 2000,
};

struct operation *operation_new(struct bridge *b, enum operation_kind kind, const void *text,
                                size_t len)
{
	struct operation *op = calloc(1, sizeof *op);

	assert(op != NULL);
	op->kind = kind;
	op->created_ms = op->due_ms = op->served_ms = b->now_ms;
	buf_init(&op->text, SIZE_MAX);
	buf_init(&op->headers, SIZE_MAX);
	buf_init(&op->response, SSE_DATA_MAX);
	sse_parser_init(&op->events, SSE_DATA_MAX);
	buf_bytes(&op->text, text, len);
	assert(buf_status(&op->text) == ST_OK);
	b->pending_bytes += len;
	b->n_operations++;
	queue_push(&b->operations, &op->link);
	return op;
}

void operation_abort_http(struct bridge *b, struct operation *op)
{
	if (op->http_id != 0)
		buf_bytes(&b->abort_ids, &op->http_id, sizeof op->http_id);
	op->http_id = 0;
}

void operation_free(struct bridge *b, struct operation *op)
{
	const bool was_internal_list = op->is_tools_list && op->internal;

	operation_abort_http(b, op);
	b->pending_bytes -= op->text.len;
	b->n_operations--;
	queue_remove(&op->link);
	buf_close(&op->text);
	buf_close(&op->headers);
	buf_close(&op->response);
	sse_parser_close(&op->events);
	json_decref(op->id);
	json_decref(op->listen_filter);
	free(op);
	if (was_internal_list)
		bridge_on_tools_listed(b);
}

bool operation_is_awaited(const struct operation *op)
{
	return (op->kind == OPERATION_REQUEST && !op->is_listen) || op->kind == OPERATION_ONE_WAY ||
	       op->kind == OPERATION_END_SESSION;
}

struct operation *operation_first_awaited(const struct bridge *b)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (operation_is_awaited(op))
			return op;
	}
	return NULL;
}

/* --- Failure --------------------------------------------------------------------------------- */

void operation_fail(struct bridge *b, struct operation *op, int code, const char *reason,
                    json_t *data)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, op->id, code, reason, data);
	if (op->is_initialize)
		bridge_session_on_initialize(b, op, NULL);
	if (op->kind != OPERATION_REQUEST || op->internal)
		bridge_warn(b, "%s", reason);
	else if (!op->cancelled)
		bridge_send_to_client(b, buf_view(&text));
	buf_close(&text);
	operation_free(b, op);
}

/* Report "Outcome unknown" to the client and free op. It is sent as a tool result so that the model
 * reads it; a JSON-RPC error would suggest that the call had no effect. */
static void report_outcome_unknown(struct bridge *b, struct operation *op)
{
	json_t *result = json_pack(
	    "{s:[{s:s, s:s}], s:b}", "content", "type", "text", "text",
	    "Outcome unknown: the node handling this call did not respond. The call may have been "
	    "executed or may still be running. Check its effects before retrying.",
	    "isError", true);
	struct buf value;
	struct buf text;

	if (op->sessionless)
		(void)json_object_set_new(result, "resultType", json_string("complete"));
	buf_init(&value, SIZE_MAX);
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&value, result);
	rpc_put_result(&text, op->id, buf_view(&value));
	bridge_send_to_client(b, buf_view(&text));
	json_decref(result);
	buf_close(&value);
	buf_close(&text);
	operation_free(b, op);
}

void operation_give_up(struct bridge *b, struct operation *op)
{
	if (op->maybe_started && op->mutating)
		report_outcome_unknown(b, op);
	else
		operation_fail(b, op, RPC_REJECTED,
		               op->maybe_started
		                   ? "no cluster node returned a response"
		                   : "no cluster node is available; the request was not executed",
		               NULL);
}

/* --- Retries --------------------------------------------------------------------------------- */

static bool can_resume(const struct operation *op)
{
	return op->events.last_id[0] != '\0' && !op->sessionless &&
	       mcp_header_value_is_safe(op->events.last_id);
}

/* Return true if the cluster will recognize op as a duplicate when it is resent. */
static bool can_deduplicate(const struct bridge *b, const struct operation *op)
{
	const bool maybe_expired = b->last_seq - op->seq >= BRIDGE_RESEND_WINDOW_CALLS ||
	                           b->now_ms - op->created_ms >= BRIDGE_RESEND_WINDOW_MS;

	if (op->journal_lost || (maybe_expired && !can_resume(op)))
		return false;
	return op->sessionless || (b->session.state == SESSION_OPEN &&
	                           op->session_generation == b->session.generation);
}

bool operation_retry_is_unsafe(const struct bridge *b, const struct operation *op)
{
	return op->maybe_started && op->mutating && !can_deduplicate(b, op);
}

/* Return the delay before the next retry. The first retry is immediate, since other nodes are
 * available. Later ones use exponential backoff with jitter, so that the clients of a failed node
 * do not all reconnect at once. */
static int64_t backoff_ms(struct bridge *b, unsigned retries)
{
	const int64_t max_ms = retries > 5 ? BACKOFF_MAX_MS : (int64_t)BACKOFF_BASE_MS << retries;

	return retries == 0 ? 0 : prng_range(&b->random, 0, max_ms);
}

void operation_retry(struct bridge *b, struct operation *op)
{
	op->http_id = 0;
	op->missed_events = op->missed_events || op->is_sse;
	if (op->http_status == 200 && b->now_ms - op->sent_ms >= STABLE_STREAM_MS) {
		op->retries = 0;
		op->served_ms = b->now_ms;
	}
	op->due_ms = b->now_ms + backoff_ms(b, op->retries++);
	if (op->kind == OPERATION_PROBE || (op->cancelled && op->kind == OPERATION_REQUEST))
		operation_free(b, op);
	else if (operation_retry_is_unsafe(b, op))
		operation_give_up(b, op);
}

/* --- Building HTTP requests ------------------------------------------------------------------ */

bool operation_is_due(const struct bridge *b, const struct operation *op)
{
	const bool in_session = op->kind != OPERATION_PROBE && !op->sessionless &&
	                        !op->is_initialize && op->kind != OPERATION_END_SESSION;

	return op->http_id == 0 && !op->needs_tools && op->due_ms <= b->now_ms &&
	       !(in_session && b->session.state == SESSION_OPENING);
}

static void add_session_headers(struct bridge *b, const struct operation *op)
{
	if (op->sessionless || op->is_initialize || op->kind == OPERATION_PROBE)
		return;
	if (b->session.id[0] != '\0')
		mcp_header_append(&b->headers, "Mcp-Session-Id", b->session.id);
	if (b->session.version[0] != '\0')
		mcp_header_append(&b->headers, "MCP-Protocol-Version", b->session.version);
}

/* Add the Idempotency-Key header that lets the cluster deduplicate a mutating call. See
 * doc/internals/protocol/call-journal.md. */
static void add_idempotency_key(struct bridge *b, const struct operation *op)
{
	if (op->mutating)
		buf_printf(&b->headers, "Idempotency-Key: \"%016" PRIx64 "-%" PRIu64 "\"\n",
		           b->idempotency_prefix, op->seq);
}

static void begin_attempt(struct bridge *b, struct operation *op)
{
	op->http_id = ++b->last_http_id;
	if (op->kind != OPERATION_PROBE)
		op->node = bridge_select_node(b);
	op->sent_ms = b->now_ms;
	if (op->session_generation != b->session.generation)
		op->events.last_id[0] = '\0'; /* the event ID belongs to an earlier session */
	op->session_generation = b->session.generation;
	op->http_status = 0;
	op->is_sse = false;
	buf_reset(&op->response);
	sse_parser_restart(&op->events);
	if (op->is_initialize) {
		b->session.state = SESSION_OPENING;
		b->session.id[0] = '\0';
	}
}

void operation_send(struct bridge *b, struct operation *op, struct bridge_action *ret)
{
	bool is_post;

	begin_attempt(b, op);
	is_post =
	    (op->kind == OPERATION_REQUEST && !can_resume(op)) || op->kind == OPERATION_ONE_WAY;
	buf_reset(&b->headers);
	buf_printf(&b->headers, "Accept: %s\n%s",
	           is_post ? "application/json, text/event-stream" : "text/event-stream",
	           is_post ? "Content-Type: application/json\n" : "");
	buf_bytes(&b->headers, b->authorization.base, b->authorization.len);
	buf_bytes(&b->headers, op->headers.base, op->headers.len);
	add_session_headers(b, op);
	add_idempotency_key(b, op);
	if (can_resume(op))
		mcp_header_append(&b->headers, "Last-Event-ID", op->events.last_id);
	*ret = (struct bridge_action){
	    .type = BRIDGE_HTTP_SEND,
	    .http_id = op->http_id,
	    .method = is_post                             ? "POST"
	              : op->kind == OPERATION_END_SESSION ? "DELETE"
	                                                  : "GET",
	    .url = op->kind == OPERATION_PROBE ? b->nodes[op->node].readyz_url
	                                       : b->nodes[op->node].url,
	    .headers = buf_text(&b->headers),
	    .no_retry = is_post && op->mutating,
	};
	if (is_post)
		ret->text = buf_view(&op->text);
	assert(ret->headers != NULL);
}
