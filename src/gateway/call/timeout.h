/* Whether a call has waited too long for something other than its provider (see deadline.h). */
#ifndef GATEWAY_CALL_TIMEOUT_H
#define GATEWAY_CALL_TIMEOUT_H

#include "gateway/call/call.h"

/* Return whether the call has waited longer than its timeout for a node to accept it. */
bool gateway_call_routing_is_overdue(const struct gateway_call *call);

/* Return whether starting its upstream on yet another node could take the call past its
 * deadline. */
bool gateway_call_start_is_overdue(const struct gateway_call *call);

/* Return whether an input request has been unanswered for longer than a provider with a deadline
 * would wait. A task waits at least for its retention period. */
bool gateway_call_answer_is_overdue(const struct gateway_call *call);

/* Return whether this node has failed to commit an event of the call for the stall limit, or
 * cannot commit its claim or outcome because it is fenced. */
bool gateway_call_commit_is_overdue(const struct gateway_call *call);

/* Count the time for which the call's owner has waited for a commit, in microseconds, toward this
 * node's wait for that owner. The client has been waiting all along. */
void gateway_call_count_owner_stall(struct gateway_call *call, int64_t stalled_us);

/* Count waited_us, for which the call has already waited for the cluster, toward the commit of the
 * BEGIN or CLAIM that it has just submitted, if any. At least half of the stall limit remains. */
void gateway_call_shorten_commit_wait(struct gateway_call *call, int64_t waited_us);

/* This node has just claimed a call that its owner declines to relay. Shorten the wait for the
 * claim's commit to the rest of the grace period, but leave time for a healthy quorum to commit. */
void gateway_call_shorten_claim_wait(struct gateway_call *call);

/* Return whether the last attempt of a read-only call must not be started yet, because its client
 * is still being asked for input. */
bool gateway_call_defers_last_attempt(const struct gateway_call *call);

/* Return the longest time that an attempt of the call can take, in milliseconds: the sum of the
 * limits in doc/guides/timeouts-and-retries.md, "Deadlines", and the partition grace. Only a task
 * of an upstream can take longer, because each of its statuses restarts the timeout. */
int64_t gateway_call_duration_max_ms(const struct gateway_call *call);

/* Return whether a running call has used up half of that time since its journal was last
 * renewed. */
bool gateway_call_renewal_is_due(const struct gateway_call *call);

/* Return how long a call waits for the cluster, in microseconds: at least the partition grace. */
int64_t gateway_call_grace_us(const struct gateway_call *call);

/* Return the limit, in microseconds, of a wait that cannot be rewarded with the result of an
 * isolated owner: gateway_call_grace_us(), but at most 10 seconds. */
int64_t gateway_call_stall_limit_us(const struct gateway_call *call);

#endif
