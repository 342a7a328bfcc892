/* The record of a call (gateway/audit/audit.h). */
#include "gateway/audit/audit.h"
#include "gateway/call/call.h"
#include "gateway/core/state.h"

/* The record in the BEGIN event takes precedence: this node may not have the request, or may have
 * received it as a retry with another request ID. The caller releases *ret_stored. */
static struct call_record describe(const struct gateway_call *gc, json_t **ret_stored)
{
	struct call_record own =
	    gateway_describe_call(gc->gateway, gc->request, gc->call.entry, gc->received_us);
	const struct buf *text = &gc->audit.begin_record;
	struct call_record stored;

	*ret_stored = text->len == 0 || gc->undispatched || gc->call.ops != NULL
	                  ? NULL
	                  : json_loadb((const char *)text->base, text->len, 0, NULL);
	own.mutating = !gc->retryable;
	if (!call_record_decode(*ret_stored, &stored))
		return own;
	stored.request = gc->request;
	stored.listed = own.listed;
	return stored;
}

void gateway_call_record(struct gateway_call *gc, enum call_outcome outcome)
{
	struct call_record record;
	json_t *stored;
	bool logged;

	if (gc->audit.recorded || gc->speculative)
		return;
	gc->audit.recorded = true;
	record = describe(gc, &stored);
	record.outcome = gc->audit.denial != CALL_OUTCOME_OK ? gc->audit.denial : outcome;
	record.timed_out = gc->call.timed_out;
	record.executed = !gc->undispatched;
	logged = gateway_record_call(gc->gateway, &record);
	if (gc->audit.entry != NULL && gc->state == CALL_RUNNING) {
		write_ahead_finish(gc->audit.entry, logged);
		gc->audit.entry = NULL;
	}
	json_decref(stored);
}

void gateway_call_record_response(struct gateway_call *gc)
{
	struct bytes_view result;

	if (gc->call.outcome_unknown)
		gateway_call_record(gc, CALL_OUTCOME_UNKNOWN);
	else if (gc->call.limited)
		gateway_call_record(gc, CALL_OUTCOME_LIMITED);
	else if (gc->call.failed || !rpc_extract_result(buf_view(&gc->response), &result))
		gateway_call_record(gc, CALL_OUTCOME_ERROR);
	else
		gateway_call_record(gc, mcp_result_is_error(result) ? CALL_OUTCOME_TOOL_ERROR
		                                                    : CALL_OUTCOME_OK);
}

void gateway_call_record_interruption(struct gateway_call *gc, enum call_state next)
{
	if (next == CALL_DONE && !gc->gateway->closing)
		gateway_call_record(gc, CALL_OUTCOME_CANCELED);
	else if (!gc->retryable) /* a read-only call runs again, and is recorded then */
		gateway_call_record(gc, CALL_OUTCOME_UNKNOWN);
}

void gateway_call_record_abort(struct gateway_call *gc, const struct abort_error *error)
{
	if (gc->state == CALL_DONE && gc->undispatched && gc->forward.target == 0 &&
	    !queue_empty(&gc->subscribers))
		gateway_call_record(gc, error == &abort_canceled ? CALL_OUTCOME_CANCELED
		                                                 : CALL_OUTCOME_UNAVAILABLE);
}

/* Return what is known about a mutating call before it is dispatched. */
static struct call_record describe_in_advance(const struct gateway_call *gc)
{
	struct call_record record =
	    gateway_describe_call(gc->gateway, gc->request, gc->call.entry, gc->received_us);

	record.duration_us = -1;
	record.outcome = CALL_OUTCOME_UNKNOWN;
	record.mutating = true;
	return record;
}

void gateway_call_put_begin_record(const struct gateway_call *gc, struct buf *b)
{
	const struct call_record record = describe_in_advance(gc);

	call_record_begin_json(b, &record);
	buf_u8(b, '}');
}

bool gateway_call_needs_write_ahead(const struct gateway_call *gc)
{
	return !gc->retryable && gc->audit.entry == NULL && audit_log_has_file(gc->gateway->audit);
}

static void withdraw(struct gateway_call *gc)
{
	gc->begin.error_code = RPC_REJECTED;
	gc->begin.error = "this call was not executed: its audit record cannot be written. An "
	                  "operator must check the audit_log alarm in `erlmcp-admin status`";
}

static void on_written_ahead(void *arg, bool may_run)
{
	struct gateway_call *gc = arg;

	gateway_call_ref(gc);
	if (!may_run)
		withdraw(gc);
	if (gc->state == CALL_BEGINNING)
		gateway_call_on_begin_progress(gc);
	gateway_call_unref(gc);
}

bool gateway_call_write_ahead(struct gateway_call *gc)
{
	struct call_record record;

	if (!gateway_call_needs_write_ahead(gc))
		return true;
	if (audit_log_rejects_calls(gc->gateway->audit)) {
		withdraw(gc);
		return false;
	}
	record = describe_in_advance(gc);
	record.recovered = true;
	gc->audit.entry = write_ahead_begin(gc->gateway->audit, &record, on_written_ahead, gc);
	return true;
}

const char *gateway_call_quote_id(const struct gateway_call *gc, struct buf *b, const char *message)
{
	json_t *stored;
	const char *text = call_record_quote_id(b, message, describe(gc, &stored).request_id);

	json_decref(stored);
	return text;
}
