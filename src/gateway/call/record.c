#include "gateway/call/record.h"

#include <stdio.h>
#include <string.h>

#include "gateway/audit/audit.h"
#include "gateway/audit/write_ahead.h"
#include "gateway/core/state.h"
#include "lib/base/json_scan.h"
#include "lib/base/json_text.h"
#include "mcp/footprint.h"
#include "mcp/payload.h"

#define TEXT_IS_OMITTED "audit_log_arguments logs its text"

enum {
	MESSAGE_BYTES_MAX = 16 << 10, /* bounds the work of redacting a reason */
	SEARCHED_MESSAGE_MAX = 1024,  /* likewise, of searching it for arguments */
	QUOTE_BYTES_MIN = 3,          /* a shorter value appears by chance */
	QUOTE_BYTES_MAX = 12,         /* servers abbreviate long values */
};

/* The record in the BEGIN event takes precedence: this node may not have the request, or may have
 * received it as a retry with another request ID. */
struct call_record gateway_call_describe(const struct gateway_call *call, json_t **ret_stored)
{
	struct call_record own = gateway_describe_call(call->gateway, call->request,
	                                               call->invocation.entry, call->received_us);
	const struct buf *text = &call->audit.begin_record;
	struct call_record stored;

	*ret_stored = text->len == 0 || call->undispatched || call->invocation.ops != NULL
	                  ? NULL
	                  : json_parse(buf_view(text));
	own.mutating = !call->retryable;
	if (!call_record_decode(*ret_stored, &stored))
		return own;
	stored.request = call->request;
	stored.listed = own.listed;
	return stored;
}

static void record_with_detail(struct gateway_call *call, enum call_outcome outcome,
                               const char *reason, const char *detail)
{
	struct call_record record;
	json_auto_t *stored = NULL;
	bool logged;

	if (call->audit.recorded)
		return;
	call->audit.recorded = true;
	record = gateway_call_describe(call, &stored);
	record.outcome = call->audit.denial != CALL_OUTCOME_OK ? call->audit.denial : outcome;
	if (outcome == CALL_OUTCOME_UNAVAILABLE && gateway_call_effect(call) == EFFECT_UNKNOWN)
		record.outcome = CALL_OUTCOME_UNKNOWN;
	record.reason = reason;
	record.detail = detail;
	if (call->audit.is_ambiguous && !audit_log_has_arguments(call->gateway->audit)) {
		record.reason = "Denied by policy: the arguments cannot be checked";
		record.detail = "audit_log_arguments logs why";
	}
	record.timed_out = call->invocation.timed_out;
	if (record.outcome == CALL_OUTCOME_CANCELED && call->invocation.stalled) {
		record.outcome = CALL_OUTCOME_ERROR;
		record.reason = "the server did not respond, and the client gave up waiting";
		record.timed_out = true;
	}
	record.unanswered = call->invocation.unanswered;
	record.executed = !call->undispatched;
	logged = gateway_record_call(call->gateway, &record);
	if (call->audit.entry != NULL &&
	    (call->state == CALL_RUNNING || call->awaits_late_outcome)) {
		write_ahead_finish(call->audit.entry, logged);
		call->audit.entry = NULL;
	}
}

void gateway_call_record(struct gateway_call *call, enum call_outcome outcome, const char *reason)
{
	record_with_detail(call, outcome, reason, NULL);
}

/* Return the message of an error response, or the first text of a result, as a new string or NULL.
 */
static json_t *extract_message(struct bytes_view response)
{
	struct bytes_view value;

	if (rpc_extract_result(response, &value)) {
		struct json_scanner scanner;

		if (!payload_find(value, "content", &value) || value.at[0] != '[')
			return NULL;
		scanner = json_scanner_of((struct bytes_view){value.at + 1, value.len - 1});
		if (!json_scan_value(&scanner, &value) || !payload_find(value, "text", &value))
			return NULL;
	} else if (!payload_find(response, "error", &value) ||
	           !payload_find(value, "message", &value)) {
		return NULL;
	}
	if (value.at[0] != '"' || value.len > MESSAGE_BYTES_MAX)
		return NULL;
	return json_loadb((const char *)value.at, value.len, JSON_DECODE_ANY, NULL);
}

static enum call_outcome find_outcome(const struct gateway_call *call)
{
	struct bytes_view result;

	if (call->invocation.outcome_unknown)
		return CALL_OUTCOME_UNKNOWN;
	if (call->invocation.limited)
		return CALL_OUTCOME_LIMITED;
	if (call->invocation.lacks_credential)
		return CALL_OUTCOME_UNAUTHENTICATED;
	if (call->invocation.failed || !rpc_extract_result(buf_view(&call->response), &result))
		return CALL_OUTCOME_ERROR;
	return mcp_result_is_error(result) ? CALL_OUTCOME_TOOL_ERROR : CALL_OUTCOME_OK;
}

/* NOLINTNEXTLINE(misc-no-recursion): footprint_decode_arguments() limits the depth */
static bool quotes_string_of(const json_t *message, json_t *value)
{
	const size_t len = json_string_length(value);
	const char *key;
	json_t *member;

	if (len >= QUOTE_BYTES_MIN)
		return memmem(json_string_value(message), json_string_length(message),
		              json_string_value(value),
		              len < QUOTE_BYTES_MAX ? len : QUOTE_BYTES_MAX) != NULL;
	for (size_t i = 0; i < json_array_size(value); i++) {
		if (quotes_string_of(message, json_array_get(value, i)))
			return true;
	}
	json_object_foreach (value, key, member) {
		if (quotes_string_of(message, member))
			return true;
	}
	return false;
}

/* Servers rewrite a URI, for example into a path, so a search would miss it. */
static bool may_quote_request(const struct gateway_call *call, const json_t *message)
{
	const json_t *params = json_object_get(call->request, "params");
	const json_t *arguments = json_object_get(params, "arguments");
	char unused[PAYLOAD_REASON_MAX];
	json_auto_t *decoded = NULL;

	if (json_object_get(params, "name") == NULL ||
	    json_string_length(message) > SEARCHED_MESSAGE_MAX)
		return true;
	if (arguments == NULL)
		return false;
	decoded = footprint_decode_arguments(arguments, unused);
	return decoded == NULL || quotes_string_of(message, decoded);
}

/* Operators need the cause of a server's own failure, but it must not reveal the request. */
static void record_error_without_arguments(struct gateway_call *call)
{
	json_auto_t *message = extract_message(buf_view(&call->response));
	json_auto_t *code = NULL;
	struct bytes_view value;
	char reason[128];

	if (payload_find(buf_view(&call->response), "error", &value) &&
	    payload_find(value, "code", &value))
		code = json_loadb((const char *)value.at, value.len, JSON_DECODE_ANY, NULL);
	if (message != NULL && !rpc_code_blames_request(json_integer_value(code)) &&
	    !may_quote_request(call, message)) {
		gateway_call_record(call, CALL_OUTCOME_ERROR, json_string_value(message));
		return;
	}
	(void)snprintf(reason, sizeof reason, "the server returned error %lld",
	               json_integer_value(code));
	record_with_detail(call, CALL_OUTCOME_ERROR, reason, TEXT_IS_OMITTED);
}

void gateway_call_record_response(struct gateway_call *call)
{
	const enum call_outcome outcome = find_outcome(call);
	const bool is_from_server = call->invocation.relayed && !call->invocation.failed;
	json_auto_t *message = NULL;

	if (outcome == CALL_OUTCOME_OK) {
		gateway_call_record(call, outcome, NULL);
	} else if (outcome == CALL_OUTCOME_TOOL_ERROR &&
	           !audit_log_has_arguments(call->gateway->audit)) {
		/* A result is as confidential as the arguments. */
		record_with_detail(call, outcome, "the tool reported an error", TEXT_IS_OMITTED);
	} else if (outcome == CALL_OUTCOME_ERROR && is_from_server &&
	           !audit_log_has_arguments(call->gateway->audit)) {
		record_error_without_arguments(call);
	} else {
		message = extract_message(buf_view(&call->response));
		gateway_call_record(call, outcome,
		                    message != NULL ? json_string_value(message)
		                                    : "the error has no text, or a very long one");
	}
}

void gateway_call_record_unchecked_response(struct gateway_call *call)
{
	static const char reason[] = "its error is omitted, because the policy has not checked it";
	const enum call_outcome outcome = find_outcome(call);

	gateway_call_record(call, outcome, outcome == CALL_OUTCOME_OK ? NULL : reason);
}

void gateway_call_record_interruption(struct gateway_call *call, enum call_state next)
{
	if (next == CALL_DONE && !call->gateway->closing)
		gateway_call_record(call, CALL_OUTCOME_CANCELED,
		                    "the client canceled the call, or its session ended");
	else if (!call->retryable) /* a read-only call runs again, and is recorded then */
		gateway_call_record(call, CALL_OUTCOME_UNKNOWN,
		                    "the node stopped or lost its quorum during the call");
}

struct call_record gateway_call_describe_in_advance(const struct gateway_call *call)
{
	struct call_record record = gateway_describe_call(
	    call->gateway, call->request, call->invocation.entry, call->received_us);

	record.duration_us = -1;
	record.outcome = CALL_OUTCOME_UNKNOWN;
	record.mutating = true;
	return record;
}

void gateway_call_put_begin_record(const struct gateway_call *call, struct buf *b)
{
	const struct call_record record = gateway_call_describe_in_advance(call);

	call_record_begin_json(b, &record);
	buf_u8(b, '}');
}

bool gateway_call_needs_write_ahead(const struct gateway_call *call)
{
	return !call->retryable && call->audit.entry == NULL &&
	       audit_log_has_file(call->gateway->audit);
}

const char *gateway_call_quote_id(const struct gateway_call *call, struct buf *b,
                                  const char *message)
{
	json_auto_t *stored = NULL;

	return call_record_quote_id(b, message, gateway_call_describe(call, &stored).request_id);
}
