/* The record of a call (gateway/audit/audit.h). */
#ifndef GATEWAY_CALL_RECORD_H
#define GATEWAY_CALL_RECORD_H

#include "gateway/call/call.h"

/* Return what this node knows about a call, without an outcome. The result points into the call and
 * into *ret_stored, a new reference or NULL, which the caller releases. */
struct call_record gateway_call_describe(const struct gateway_call *call, json_t **ret_stored);

/* Report the call's outcome to gateway_record_call(). Does nothing if it has been reported already.
 * reason explains an outcome other than success. */
void gateway_call_record(struct gateway_call *call, enum call_outcome outcome, const char *reason);

/* Record the outcome in call->response, which the provider has produced. */
void gateway_call_record_response(struct gateway_call *call);

/* Like gateway_call_record_response(), but quote none of it, because no policy has checked it. */
void gateway_call_record_unchecked_response(struct gateway_call *call);

/* Record a running call that is about to be stopped, without a response, by entering state next. */
void gateway_call_record_interruption(struct gateway_call *call, enum call_state next);

/* Append to b the JSON record that stands for a mutating call if its owner fails. */
void gateway_call_put_begin_record(const struct gateway_call *call, struct buf *b);

/* Return whether the call must not be dispatched before its write-ahead record is stored. */
bool gateway_call_needs_write_ahead(const struct gateway_call *call);

/* Return message followed by the call's request ID, formatted in the empty buffer b. */
const char *gateway_call_quote_id(const struct gateway_call *call, struct buf *b,
                                  const char *message);

/* Return what is known about a mutating call before it is dispatched. It points into the call. */
struct call_record gateway_call_describe_in_advance(const struct gateway_call *call);

#endif
