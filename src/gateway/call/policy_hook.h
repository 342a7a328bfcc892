/* Asks the policy engine of an upstream about a call or its result, and raises ALARM_POLICY_HOOK.
 * execute.c acts on the answer. HTTP thread only.
 *
 * An engine can answer the same question differently a moment later, and a client that is told
 * "denied" concludes that its call did not run. The owner therefore asks in
 * gateway_call_dispatch(), after a mutating call's BEGIN has been committed, so that only the
 * execution that won the journal asks. A denial is journaled like any other outcome. Asking earlier
 * would let two attempts get different answers, and would save no write.
 *
 * The call stays in CALL_RUNNING while the engine decides, so cancellation, draining and takeover
 * work as they do for a slow tool. If the owner fails meanwhile, the outcome is reported as
 * unknown.
 *
 * The protocol is the evaluation request of OpenID AuthZEN 1.0, which OPA and Cerbos serve without
 * an adapter. The ":result" actions are our own convention. */
#ifndef GATEWAY_CALL_POLICY_HOOK_H
#define GATEWAY_CALL_POLICY_HOOK_H

#include "gateway/call/call.h"

/* Receives a decision, while a reference to the call is held. denial is NULL for a permit, and
 * otherwise the borrowed reason for the client. */
typedef void (*policy_decision_cb)(struct gateway_call *call, const char *denial);

/* On the entry node, check the arguments of a JSON-RPC request against entry, the client's own
 * definition, which the owner may lack. A problem is noted in the request's context, because only
 * the owner may deny a call. Does nothing without a policy. Returns false if the request has no
 * context in which to note a problem. */
CHECKED bool policy_hook_prepare_request(json_t *request, const struct catalog_entry *entry);

/* Return whether the call needs a permit to start. It must have a catalog entry. */
bool policy_hook_checks_call(const struct gateway_call *call);

/* Return whether the response that the call's provider has produced needs a permit. */
bool policy_hook_checks_result(const struct gateway_call *call);

/* Ask for one of these permits, for a call in state CALL_RUNNING that its provider does not hold.
 * response is the JSON-RPC response to decide on, or empty for the call itself. on_decision runs
 * once, possibly before this returns, unless the query is canceled. Any failure is a denial. */
void policy_hook_ask(struct gateway_call *call, struct bytes_view response,
                     policy_decision_cb on_decision);

/* Clear the alarm once no query has failed for a while. now_us is monotonic time. Called on every
 * gateway tick. */
void policy_hook_tick(struct gateway *gw, int64_t now_us);

#endif
