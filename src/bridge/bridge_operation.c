/* Lifecycle of a bridge operation: sending, retrying on another node, and failing. */
#include "bridge/bridge_operation.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/protocol.h"

enum {
	STEADY_MS = 2000,      /* a stream that lasts this long resets the backoff */
	BACKOFF_MS = 50,       /* doubles with each retry */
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
	buf_init(&op->answer, EVENT_DATA_MAX);
	event_reader_open(&op->events, EVENT_DATA_MAX);
	buf_bytes(&op->text, text, len);
	assert(buf_status(&op->text) == ST_OK);
	b->waiting += len;
	b->n_operations++;
	queue_push(&b->operations, &op->link);
	return op;
}

void operation_drop(struct bridge *b, struct operation *op)
{
	if (op->exchange != 0)
		buf_bytes(&b->dropped, &op->exchange, sizeof op->exchange);
	op->exchange = 0;
}

void operation_free(struct bridge *b, struct operation *op)
{
	const bool listed = op->lists && op->ours;

	operation_drop(b, op);
	b->waiting -= op->text.len;
	b->n_operations--;
	queue_remove(&op->link);
	buf_close(&op->text);
	buf_close(&op->headers);
	buf_close(&op->answer);
	event_reader_close(&op->events);
	json_decref(op->id);
	json_decref(op->wanted);
	free(op);
	if (listed)
		tools_listed(b);
}

bool operation_is_awaited(const struct operation *op)
{
	return (op->kind == OPERATION_REQUEST && !op->listens) || op->kind == OPERATION_NOTE ||
	       op->kind == OPERATION_LEAVE;
}

struct operation *operation_awaited(const struct bridge *b)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (operation_is_awaited(op))
			return op;
	}
	return NULL;
}

/* --- Failure --------------------------------------------------------------------------------- */

void operation_fail(struct bridge *b, struct operation *op, int code, const char *why, json_t *data)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, op->id, code, why, data);
	if (op->begins)
		session_opened(b, op, NULL);
	if (op->kind != OPERATION_REQUEST || op->ours)
		bridge_warn(b, "%s", why);
	else if (!op->cancelled)
		bridge_say(b, buf_view(&text));
	buf_close(&text);
	operation_free(b, op);
}

/* Report "Outcome unknown" to the client and free op. It is sent as a tool result so that the model
 * reads it; a JSON-RPC error would suggest that the call had no effect. */
static void tell_unknown(struct bridge *b, struct operation *op)
{
	json_t *result = json_pack("{s:[{s:s, s:s}], s:b}", "content", "type", "text", "text",
	                           "Outcome unknown: no answer came from the node that worked on "
	                           "this. It may have happened, or still happen. Look before you "
	                           "do it again.",
	                           "isError", true);
	struct buf value;
	struct buf text;

	if (op->modern)
		(void)json_object_set_new(result, "resultType", json_string("complete"));
	buf_init(&value, SIZE_MAX);
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&value, result);
	rpc_put_result(&text, op->id, buf_view(&value));
	bridge_say(b, buf_view(&text));
	json_decref(result);
	buf_close(&value);
	buf_close(&text);
	operation_free(b, op);
}

void operation_give_up(struct bridge *b, struct operation *op)
{
	if (op->begun && op->changes)
		tell_unknown(b, op);
	else
		operation_fail(b, op, RPC_REFUSED,
		               op->begun ? "no node of the cluster gives an answer"
		                         : "no node of the cluster answers; nothing was done",
		               NULL);
}

/* --- Retries --------------------------------------------------------------------------------- */

static bool resumes(const struct operation *op)
{
	return op->events.last[0] != '\0' && !op->modern && head_is_plain(op->events.last);
}

/* Return true if the cluster will recognize op as a duplicate when it is resent. */
static bool is_known(const struct bridge *b, const struct operation *op)
{
	const bool record_may_be_gone = b->requests - op->number >= BRIDGE_CALLS_SINCE ||
	                                b->now_ms - op->created_ms >= BRIDGE_RESEND_MS;

	if (op->forgotten || (record_may_be_gone && !resumes(op)))
		return false;
	return op->modern || (b->session.state == SESSION_OPEN && op->session == b->session.number);
}

bool operation_is_unknown(const struct bridge *b, const struct operation *op)
{
	return op->begun && op->changes && !is_known(b, op);
}

/* Return the delay before the next retry. The first retry is immediate, since other nodes are
 * available. Later ones use exponential backoff with jitter, so that the clients of a failed node
 * do not all reconnect at once. */
static int64_t backoff_ms(struct bridge *b, unsigned tries)
{
	const int64_t most_ms = tries > 5 ? BACKOFF_MAX_MS : (int64_t)BACKOFF_MS << tries;

	return tries == 0 ? 0 : prng_range(&b->random, 0, most_ms);
}

void operation_broke(struct bridge *b, struct operation *op)
{
	op->exchange = 0;
	op->missed = op->missed || op->streams;
	if (op->code == 200 && b->now_ms - op->asked_ms >= STEADY_MS) {
		op->tries = 0;
		op->served_ms = b->now_ms;
	}
	op->due_ms = b->now_ms + backoff_ms(b, op->tries++);
	if (op->kind == OPERATION_PROBE || (op->cancelled && op->kind == OPERATION_REQUEST))
		operation_free(b, op);
	else if (operation_is_unknown(b, op))
		operation_give_up(b, op);
}

/* --- Building HTTP requests ------------------------------------------------------------------ */

bool operation_is_due(const struct bridge *b, const struct operation *op)
{
	const bool in_session = op->kind != OPERATION_PROBE && !op->modern && !op->begins &&
	                        op->kind != OPERATION_LEAVE;

	return op->exchange == 0 && !op->waits && op->due_ms <= b->now_ms &&
	       !(in_session && b->session.state == SESSION_OPENING);
}

static void put_session(struct bridge *b, const struct operation *op)
{
	if (op->modern || op->begins || op->kind == OPERATION_PROBE)
		return;
	if (b->session.id[0] != '\0')
		head_put(&b->head, "Mcp-Session-Id", b->session.id);
	if (b->session.version[0] != '\0')
		head_put(&b->head, "MCP-Protocol-Version", b->session.version);
}

/* Add the Idempotency-Key header that lets the cluster deduplicate a mutating call. See
 * doc/protocol/request-records.md. */
static void put_name(struct bridge *b, const struct operation *op)
{
	if (op->changes)
		buf_printf(&b->head, "Idempotency-Key: \"%016" PRIx64 "-%" PRIu64 "\"\n", b->key,
		           op->number);
}

static void begin_exchange(struct bridge *b, struct operation *op)
{
	op->exchange = ++b->exchanges;
	if (op->kind != OPERATION_PROBE)
		op->node = nodes_choose(b);
	op->asked_ms = b->now_ms;
	if (op->session != b->session.number)
		op->events.last[0] = '\0'; /* the event ID belongs to an earlier session */
	op->session = b->session.number;
	op->code = 0;
	op->streams = false;
	buf_reset(&op->answer);
	event_reader_restart(&op->events);
	if (op->begins) {
		b->session.state = SESSION_OPENING;
		b->session.id[0] = '\0';
	}
}

void operation_ask(struct bridge *b, struct operation *op, struct bridge_action *ret)
{
	bool posts;

	begin_exchange(b, op);
	posts = (op->kind == OPERATION_REQUEST && !resumes(op)) || op->kind == OPERATION_NOTE;
	buf_reset(&b->head);
	buf_printf(&b->head, "Accept: %s\n%s",
	           posts ? "application/json, text/event-stream" : "text/event-stream",
	           posts ? "Content-Type: application/json\n" : "");
	buf_bytes(&b->head, b->authorization.base, b->authorization.len);
	buf_bytes(&b->head, op->headers.base, op->headers.len);
	put_session(b, op);
	put_name(b, op);
	if (resumes(op))
		head_put(&b->head, "Last-Event-ID", op->events.last);
	*ret = (struct bridge_action){
	    .type = BRIDGE_ASK,
	    .exchange = op->exchange,
	    .method = posts                         ? "POST"
	              : op->kind == OPERATION_LEAVE ? "DELETE"
	                                            : "GET",
	    .url = op->kind == OPERATION_PROBE ? b->nodes[op->node].readyz : b->nodes[op->node].url,
	    .headers = buf_text(&b->head),
	    .once = posts && op->changes,
	};
	if (posts)
		ret->text = buf_view(&op->text);
	assert(ret->headers != NULL);
}
