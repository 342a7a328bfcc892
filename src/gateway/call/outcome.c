#include "gateway/call/outcome.h"

#include <stdio.h>
#include <string.h>

#include "gateway/call/forward.h"
#include "gateway/call/forwarded.h"
#include "gateway/call/journal.h"
#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/listeners.h"
#include "gateway/call/notify.h"
#include "gateway/call/record.h"
#include "gateway/call/relay.h"
#include "gateway/call/subscriber.h"
#include "gateway/core/state.h"
#include "lib/base/json_text.h"
#include "replication/store/limits.h"

/* Return whether the journal must record that the outcome in event, of len bytes, was delivered. */
static bool must_record_delivery(const struct gateway_call *call, uint64_t event, size_t len)
{
	if (event == 0 || call->journal_deleted || queue_empty(&call->subscribers))
		return false;
	/* The result of a task can be fetched many times. */
	if (call->is_task && call->cursor.after > event)
		return false;
	/* Without a session, no request is matched by its content and no journal is evicted. The
	 * record then only allows the stored result to be cut. */
	if (call->client.sessionless)
		return !call->journal.completed && len >= EXPENDABLE_BYTES_MIN - EVENT_STUB_BYTES;
	return true;
}

void gateway_call_respond(struct gateway_call *call, uint64_t event, struct bytes_view text)
{
	if (must_record_delivery(call, event, text.len))
		gateway_call_append(
		    call, &(struct journal_event){.type = JOURNAL_DELIVERED, .outcome = event});
	gateway_call_send_held_notifications(call);
	relay_send(call, FORWARD_RESPONSE, event, text);
	gateway_call_respond_to_subscribers(call, event, text);
	gateway_call_enter(call, CALL_DONE);
}

/* Deliver call->response, through the journal if there is one. If the journal is still being
 * created, that step delivers it. */
static void complete_call(struct gateway_call *call)
{
	if (call->replication == CALL_JOURNALED)
		gateway_call_journal_response(call);
	else if (call->replication == CALL_LOCAL)
		gateway_call_respond(call, 0, buf_view(&call->response));
}

/* Complete the call with a response that the gateway has generated. */
static void complete_with_error(struct gateway_call *call)
{
	call->provider_response = false;
	gateway_call_enter(call, CALL_COMPLETING);
	complete_call(call);
}

bool gateway_call_can_drop_attempt(const struct gateway_call *call)
{
	return !gateway_call_needs_journal(call) && call->replication == CALL_JOURNALED &&
	       !gateway_call_is_awaited(call);
}

void gateway_call_drop_attempt(struct gateway_call *call, const char *reason)
{
	/* The payload tells this event from the delivery of a response. */
	const struct journal_event e = {.type = JOURNAL_DELIVERED,
	                                .payload = {(const uint8_t *)"dropped", 7}};

	gateway_call_record(call, CALL_OUTCOME_CANCELED, reason);
	gateway_call_append(call, &e);
}

void gateway_call_complete(struct gateway_call *call)
{
	gateway_call_ref(call);
	if (call->invocation.input_withdrawn && gateway_call_can_drop_attempt(call)) {
		gateway_call_drop_attempt(call, "the client did not answer the server's input "
		                                "request, and another call was waiting");
		gateway_call_set_state(call, CALL_DONE);
	} else {
		call->provider_response = true;
		gateway_call_record_response(call);
		gateway_call_set_state(call, CALL_COMPLETING);
		complete_call(call);
	}
	gateway_call_unref(call);
}

/* --- Errors ---------------------------------------------------------------------------------- */

void gateway_call_fail(struct gateway_call *call, int code, const char *message)
{
	const enum call_effect effect = gateway_call_effect(call);
	AUTO_BUF described = buf_with_limit(SIZE_MAX);
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);

	message = effect_describe(&described, effect, message, NULL);
	if (effect == EFFECT_UNKNOWN) {
		gateway_call_finish_tool_error(call, message);
		return;
	}

	if (!call->undispatched || code == RPC_INTERNAL_ERROR)
		gateway_call_record(call, CALL_OUTCOME_ERROR, message);
	else
		gateway_call_record(
		    call, code == RPC_REJECTED ? CALL_OUTCOME_UNAVAILABLE : CALL_OUTCOME_INVALID,
		    message);
	buf_reset(&call->response);
	rpc_put_error(&call->response, call->id, code,
	              gateway_call_quote_id(call, &quoted, message), NULL);
	complete_with_error(call);
}

void gateway_call_fail_limited(struct gateway_call *call, enum principal_limit limit)
{
	const enum call_effect effect = gateway_call_effect(call);
	json_auto_t *error = NULL;

	if (effect == EFFECT_UNKNOWN) {
		gateway_call_fail(call, RPC_REJECTED, principal_limit_cause(limit));
		return;
	}
	error = limit_error_new((struct limit_rejection){limit, 0}, effect, NULL,
	                        call_context_get(call->request).request_id);
	gateway_call_record(call, CALL_OUTCOME_LIMITED, principal_limit_name(limit));
	buf_reset(&call->response);
	rpc_put_error_object(&call->response, call->id, error);
	complete_with_error(call);
}

void gateway_call_fail_exhausted(struct gateway_call *call)
{
	char message[192];

	(void)snprintf(message, sizeof message,
	               "Call failed after %d attempts: each node that ran it stopped or became "
	               "unreachable. It will not be retried, because it may be the cause.",
	               JOURNAL_ATTEMPTS_MAX);
	gateway_call_fail(call, RPC_INTERNAL_ERROR, message);
}

void gateway_call_put_tool_error(const struct gateway_call *call, const char *message,
                                 struct buf *out)
{
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	const char *text = gateway_call_quote_id(call, &quoted, message);
	json_auto_t *result = json_pack("{s:[{s:s, s:s}], s:b}", "content", "type", "text", "text",
	                                text, "isError", true);

	rpc_put_value(&b, result);
	/* The client of a method that is only passed on would take any result for success. */
	if (call->invocation.entry != NULL && call->invocation.entry->kind == CATALOG_METHOD)
		rpc_put_error(out, call->id, RPC_INTERNAL_ERROR, text, NULL);
	else
		rpc_put_result(out, call->id, buf_view(&b));
}

static void set_tool_error(struct gateway_call *call, const char *message)
{
	buf_reset(&call->response);
	gateway_call_put_tool_error(call, message, &call->response);
}

void gateway_call_finish_tool_error(struct gateway_call *call, const char *text)
{
	gateway_call_record(call, CALL_OUTCOME_UNKNOWN, text);
	set_tool_error(call, text);
	complete_with_error(call);
}

void gateway_call_respond_tool_error(struct gateway_call *call, const char *text)
{
	set_tool_error(call, text);
	gateway_call_respond(call, 0, buf_view(&call->response));
}

/* The reason may quote arguments, so it is stored like a provider's response, which is sealed. */
static void complete_by_policy(struct gateway_call *call, enum call_outcome outcome,
                               const char *summary, const char *reason)
{
	json_auto_t *full = NULL;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);
	const char *message;

	buf_printf(&text, "%s: %s", summary, reason);
	if (buf_text(&text) != NULL)
		full = json_text(buf_text(&text));
	message = full != NULL ? json_string_value(full) : summary;
	gateway_call_record(call, outcome, message);
	buf_reset(&call->response);
	if (call->invocation.entry->kind == CATALOG_TOOL)
		gateway_call_put_tool_error(call, message, &call->response);
	else
		rpc_put_error(&call->response, call->id, RPC_REJECTED,
		              gateway_call_quote_id(call, &quoted, message), NULL);
	gateway_call_complete(call);
}

void gateway_call_deny(struct gateway_call *call, const char *reason)
{
	AUTO_BUF described = buf_with_limit(SIZE_MAX);

	call->undispatched = true;
	call->audit.denial = CALL_OUTCOME_FORBIDDEN;
	complete_by_policy(call, CALL_OUTCOME_FORBIDDEN, "Denied by policy",
	                   effect_describe(&described, gateway_call_effect(call), reason, NULL));
}

/* In the audit log, "forbidden" means that a call was not executed. */
void gateway_call_block_result(struct gateway_call *call, const char *reason)
{
	complete_by_policy(call, CALL_OUTCOME_TOOL_ERROR,
	                   "The call ran, but its result was blocked by policy", reason);
}

/* --- Cancellation ---------------------------------------------------------------------------- */

/* If the journal is being created, the cancellation is appended once it exists. */
void gateway_call_cancel_by_client(struct gateway_call *call)
{
	gateway_call_ref(call);
	if (call->replication == CALL_JOURNALED) {
		gateway_call_append(call, &(struct journal_event){.type = JOURNAL_CANCEL});
	} else {
		if (call->state == CALL_FORWARDED)
			forward_cancel(call->gateway, call->forward.target, &call->session.id,
			               call->cursor.stream, call->id);
		gateway_call_end_canceled(call);
	}
	gateway_call_unref(call);
}

struct cancellation {
	const struct session_id *session;
	const json_t *id;
};

static void cancel_if_matching(struct gateway_call *call, void *arg)
{
	const struct cancellation *wanted = arg;

	if (call->state == CALL_DONE ||
	    memcmp(&call->session.id, wanted->session, sizeof *wanted->session) != 0 ||
	    json_equal(call->id, wanted->id) != 1)
		return;
	if (call->replication != CALL_JOURNALED)
		gateway_call_cancel_by_client(call);
	else if (call->is_unwatched)
		gateway_call_follow_journal(call);
}

void gateway_call_cancel_local(struct gateway *gw, const struct session_id *session,
                               const json_t *id)
{
	gateway_call_for_each(gw, cancel_if_matching, &(struct cancellation){session, id});
}
