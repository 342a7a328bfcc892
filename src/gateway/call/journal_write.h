/* Writing a call's journal: its creation, and appending events with retries. */
#ifndef GATEWAY_CALL_JOURNAL_WRITE_H
#define GATEWAY_CALL_JOURNAL_WRITE_H

#include "gateway/call/call.h"

/* Append a timestamped copy of e to the call's journal, asynchronously. Aborts the process if out
 * of memory. */
void gateway_call_append(struct gateway_call *call, const struct journal_event *e);

/* Return false if the call's messages must be sealed and this node has no key. An event would then
 * be appended without its payload. */
bool gateway_call_can_store(const struct gateway_call *call);

/* Send the call's clients and entry nodes elsewhere, because this node cannot write its journal. A
 * call in state CALL_BEGINNING is not dispatched afterward unless a resend would be recognized. */
void gateway_call_on_write_stalled(struct gateway_call *call);

/* Start replicating the call by creating its journal. Does nothing unless the call is in state
 * CALL_LOCAL. */
void gateway_call_start_journal(struct gateway_call *call);

/* Set late_journal and second_attempt for a new call, whose first subscriber is s. */
void gateway_call_plan_journal(struct gateway_call *call, const struct subscriber *s);

/* Start the timer of a running read-only call, which is journaled only if it runs longer than
 * JOURNAL_DELAY_MS and its client can resume streams. */
void gateway_call_defer_journal(struct gateway_call *call);

/* Handle a forwarded call that has taken JOURNAL_DELAY_MS without getting a journal. */
void gateway_call_on_owner_slow(struct gateway_call *call);

/* Record that the call's journal exists, and give resumable clients their first event ID. */
void gateway_call_mark_journaled(struct gateway_call *call);

/* Append the outcome of the call to its journal, asynchronously. call->response is included only if
 * it is worth replicating; otherwise it goes to this node's result cache. A brief call responds
 * first instead (gateway/call/brief.h). */
void gateway_call_journal_response(struct gateway_call *call);

/* Record in the call's journal (its replicated event log) that it has become an MCP task, which the
 * client polls. The write is asynchronous. */
void gateway_call_journal_task(struct gateway_call *call);

/* Start or restart the call's timer. After JOURNAL_DELAY_MS, a running call gets a journal or
 * is reported as slow. So is a forwarded one, which also starts to monitor its owner. */
void gateway_call_start_timer(struct gateway_call *call);

/* Keep a follower without subscribers for LATE_JOURNAL_DELAY_MS, which gives even a busy node the
 * time to read the journal and to notice a failed owner. Does nothing in other states. */
void gateway_call_keep_following(struct gateway_call *call);

#endif
