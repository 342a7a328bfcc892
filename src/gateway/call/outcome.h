/* The end of a call: its response, the errors that the gateway generates, and cancellation. */
#ifndef GATEWAY_CALL_OUTCOME_H
#define GATEWAY_CALL_OUTCOME_H

#include "gateway/call/call.h"

/* Tool error for a repeated mutating call whose journal no longer exists. */
#define CALL_DUPLICATE_MESSAGE                                                                     \
	"Outcome unknown: this call was already received, and its result is no longer stored. It " \
	"was not run again."

/* Send the JSON-RPC response in text to all subscribers and entry nodes, and enter CALL_DONE. event
 * is the journal event that committed the outcome, used in the SSE event ID, or 0 if there is
 * none. */
void gateway_call_respond(struct gateway_call *call, uint64_t event, struct bytes_view text);

/* End the call with a JSON-RPC error. A provider that is still running it is canceled. message is
 * only the cause: this adds gateway_call_effect(), and sends a tool error instead if that is
 * unknown. */
void gateway_call_fail(struct gateway_call *call, int code, const char *message);

/* Complete a call that has not been dispatched with the error for a per-principal limit. */
void gateway_call_fail_limited(struct gateway_call *call, enum principal_limit limit);

/* Fail a retryable call that has used up its JOURNAL_ATTEMPTS_MAX attempts. */
void gateway_call_fail_exhausted(struct gateway_call *call);

/* End the call with a tool result that has isError set and contains text. After a JSON-RPC error,
 * clients would keep requesting further events. */
void gateway_call_finish_tool_error(struct gateway_call *call, const char *text);

/* Append to out the response with which gateway_call_finish_tool_error() would end the call. */
void gateway_call_put_tool_error(const struct gateway_call *call, const char *message,
                                 struct buf *out);

/* Like gateway_call_respond(), with an unjournaled tool result that has isError set. */
void gateway_call_respond_tool_error(struct gateway_call *call, const char *text);

/* End a call in state CALL_RUNNING, which its provider has not seen, because its policy denies it.
 * reason is borrowed UTF-8. */
void gateway_call_deny(struct gateway_call *call, const char *reason);

/* Like gateway_call_complete(), but replace the response with an error, because the call's policy
 * blocks it. reason is borrowed UTF-8. */
void gateway_call_block_result(struct gateway_call *call, const char *reason);

/* Cancel a call on behalf of its client, recording that in the journal if there is one. */
void gateway_call_cancel_by_client(struct gateway_call *call);

/* Return whether the running attempt of a call can end without an outcome: it is read-only, no
 * client waits for it, and one that returns restarts it from its journal. */
bool gateway_call_can_drop_attempt(const struct gateway_call *call);

/* Record such an attempt as canceled, and start its journal's retention. The caller enters
 * CALL_DONE. */
void gateway_call_drop_attempt(struct gateway_call *call, const char *reason);

/* Cancel the session's unjournaled calls with this JSON-RPC ID on this node. Its other calls with
 * that ID watch their journals for the cancellation. */
void gateway_call_cancel_local(struct gateway *gw, const struct session_id *session,
                               const json_t *id);

/* Complete the call with call->response from its provider, which no longer refers to it. */
void gateway_call_complete(struct gateway_call *call);

#endif
