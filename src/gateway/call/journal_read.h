/* Reading a call's journal. Every node that executes the call or holds a client connection for it
 * follows the journal and applies its events, apart from the exceptions in gateway/call/brief.h. */
#ifndef GATEWAY_CALL_JOURNAL_READ_H
#define GATEWAY_CALL_JOURNAL_READ_H

#include "gateway/call/call.h"

/* Return whether the serialized JSON-RPC ID shows that a request with the call's stream is another
 * call. call->id must be set. Always false for a sessionless call, which has its own session. */
bool gateway_call_has_other_id(const struct gateway_call *call, struct bytes_view id);

/* Append a CLAIM that replaces the owner prev_owner if the journal has had `claims` claims, and
 * enter CALL_CLAIMING. A failover counts toward JOURNAL_ATTEMPTS_MAX. */
void gateway_call_claim(struct gateway_call *call, uint64_t prev_owner, uint32_t claims,
                        bool failover);

/* Return this node's call for a journal that is known to exist, creating the call if necessary.
 * principal is the caller's gateway_principal_digest(). Never returns NULL and does not take a
 * reference. */
struct gateway_call *gateway_call_open(struct gateway *gw, const struct mcp_session *s,
                                       uint32_t stream, uint64_t principal);

/* Make the next read of the journal linearizable, and end the call if the journal no longer exists.
 * Use it when the journal is known to have been created, but this node has not seen it. */
void gateway_call_expect_journal(struct gateway_call *call);

/* Apply the call's own encoded BEGIN event without reading it back, and go on to dispatch the call.
 * The store must have accepted it as the first event, under this number. The call does not watch
 * its journal until gateway_call_follow_journal(). */
void gateway_call_assume_begin(struct gateway_call *call, struct bytes_view begin, uint64_t event);

/* Wait for the next events of the call's journal, and for the loss of the process that the call
 * depends on. Call it again whenever that process may have changed. */
void gateway_call_follow_journal(struct gateway_call *call);

/* Act on the state of the journal as read so far, then continue to follow it. */
void gateway_call_continue(struct gateway_call *call);

/* Answer the task status queries for which the journal has been read far enough. */
void gateway_call_answer_status_queries(struct gateway_call *call);

/* If the call depends on a process that has been blocked for blocked_us, act as if it had been
 * unreachable for that long. */
void gateway_call_check_blocked_owner(struct gateway_call *call, uint64_t process,
                                      int64_t blocked_us);

#endif
