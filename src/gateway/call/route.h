/* Decides where a call runs. A call to a stateful provider runs on the node that owns the client's
 * instance, which may differ from the entry node that holds the client's connection.
 *
 * The owner writes the call's BEGIN event itself. If the journal has no BEGIN, the call has
 * therefore not been dispatched, and the entry node can send it elsewhere. */
#ifndef GATEWAY_CALL_ROUTE_H
#define GATEWAY_CALL_ROUTE_H

#include "gateway/call/call.h"

/* A request is routed again without delay this many times after it has been declined. */
enum { IMMEDIATE_RETRIES_MAX = 2 };

/* Return whether the call is known to use an upstream with one instance in the whole cluster. */
bool gateway_call_is_cluster_wide(const struct gateway_call *call);

/* Execute or forward the call. A stateless provider runs on this node; a stateful one runs on the
 * node that owns the client's instance. The call must have a request and a catalog entry. */
void gateway_call_route(struct gateway_call *call);

enum forward_failure {
	FORWARD_TARGET_DECLINED,
	FORWARD_TARGET_BLOCKED,     /* it reports that its HTTP thread is stuck */
	FORWARD_TARGET_UNREACHABLE, /* from this node */
};

/* Route a call in state CALL_FORWARDED again, because its target did not take it. */
void forward_retry(struct gateway_call *call, enum forward_failure failure);

/* Dispatch a call in state CALL_BEGINNING if its BEGIN event has won and nothing else is pending.
 * Continue routing a call that was waiting for its journal. */
void gateway_call_on_begin_progress(struct gateway_call *call);

/* Check a newly forwarded call against its principal's limits on this node. Returns false after
 * arranging for its rejection. */
bool gateway_call_admit(struct gateway_call *call);

/* Resolve the call's request again and set its catalog entry. Returns false after ending the call
 * with an error if this node cannot execute it. */
bool gateway_call_resolve(struct gateway_call *call);

#endif
