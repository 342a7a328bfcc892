/* Lets a mutating call wait for one commit, that of BEGIN, instead of two. HTTP thread only.
 *
 * A mutating call is *brief* for its first BRIEF_CALL_US, while nothing has happened to it but its
 * start. Tasks, calls with input requests and those of "cluster" upstreams never are, nor is any
 * call before STATE_VERSION_0_12. A brief call takes two shortcuts, and rejoins the ordinary path
 * at the first sign of trouble.
 *
 * Its owner does not read BEGIN back. The append is conditional on creating the journal, so the
 * store's reply shows that it has won. The call is *unwatched* until it appends another event, is
 * resumed or canceled, grows old, or its node is fenced. A forwarded call does read BEGIN, because
 * only a read shows whether the store may have forgotten an earlier attempt.
 *
 * Its owner also responds before the outcome is committed. The node that hands the response to a
 * client then appends SENT, which is END and DELIVERED in one event. Both nodes are in CALL_SENT
 * until they know that the journal has an outcome:
 *
 *   its own append is committed   CALL_DONE
 *   the owner reads an outcome    CALL_DONE
 *   delivery is in doubt          It appends END, which leaves the result undelivered. That follows
 *                                 BRIEF_CALL_US of silence, a request for the result, a drain or a
 *                                 fence. A fenced node gives up SENT for it.
 *   another event has come first  SENT is replaced by DELIVERED. The owner reads that event, and
 *                                 appends END unless it was an outcome.
 *
 * These appends are conditional on the journal's last event, whose number is unique in the session.
 * A late one can thus neither follow an outcome nor end another call's journal. A call in CALL_SENT
 * takes no more listeners, because its stream may already belong to an identical call.
 *
 * Invariants: a call is dispatched only after its BEGIN event has won, and only a node that has
 * responded to a client records a delivery. The price is one window. If the response is lost, and
 * the nodes in CALL_SENT fail before they have stored it, the outcome is unknown. */
#ifndef GATEWAY_CALL_BRIEF_H
#define GATEWAY_CALL_BRIEF_H

#include "gateway/call/call.h"

/* Return whether the call may be dispatched without reading back its BEGIN event. */
bool brief_may_skip_read(const struct gateway_call *call);

/* Return whether a call in CALL_COMPLETING, whose response can be stored, may send it first. */
bool brief_may_respond(const struct gateway_call *call);

/* Send call->response to all listeners without a commit, and enter CALL_SENT. */
void brief_respond(struct gateway_call *call);

/* At an entry node, deliver the borrowed response of a FORWARD_EARLY message, which must follow the
 * journal's event last_event. Returns false, and does nothing, if this node could not store it. */
bool brief_pass_on_response(struct gateway_call *call, uint64_t last_event,
                            struct bytes_view response);

/* Handle an outcome that was not appended in CALL_SENT, because the journal had grown to
 * last_event. was_delivered is whether it was a SENT event. */
void brief_on_conflict(struct gateway_call *call, bool was_delivered, uint64_t last_event);

/* If the call is in CALL_SENT, make it store its response on the next tick. */
void brief_doubt_call(struct gateway_call *call);

/* Do so for this node's call at a journal, because a client still waits for its result. Returns the
 * execution of that call, or 0 if this node has executed none that is in CALL_SENT. */
uint64_t brief_doubt_delivery(struct gateway *gw, const struct session_id *session,
                              uint32_t stream);

/* End the shortcuts that no longer apply to the call. Call it on every tick, also when fenced. */
void brief_check_call(struct gateway_call *call);

#endif
