/* Mutating calls that keep running after the cluster has given up on their owner.
 *
 * The client of such a call gets "Outcome unknown" from the journal, and that is final. Canceling
 * the tool could leave its work half done, so it runs on, and only the call's record receives its
 * outcome. Meanwhile, the call follows its journal like any other. HTTP thread only. */
#ifndef GATEWAY_CALL_LATE_OUTCOME_H
#define GATEWAY_CALL_LATE_OUTCOME_H

#include "gateway/call/call.h"

/* Set call->awaits_late_outcome if a provider is running the call, it is mutating, and it is not
 * waiting for input. The caller must then make it leave CALL_RUNNING. */
void gateway_call_await_late_outcome(struct gateway_call *call);

/* If call->awaits_late_outcome is set, cancel the provider and record an unknown outcome. The
 * caller must hold a reference to the call. */
void gateway_call_abandon_late_outcome(struct gateway_call *call);

#endif
