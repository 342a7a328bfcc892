/* The entry node's side of a forwarded call (doc/internals/protocol/call-journal.md).
 *
 * The entry node sends the request to the owner and passes on what the owner relays. Any of these
 * messages can be lost. After a loss it attaches to the call again, and if the owner does not have
 * the call, it consults the journal or sends the request again.
 *
 * Messages carry the placement epoch, which the owner checks before it writes BEGIN and again
 * before it dispatches. BEGIN names only the process. If the instance moves in between, that
 * process hands the call off with a claim, which proves that it has not dispatched it. */
#ifndef GATEWAY_CALL_FORWARD_H
#define GATEWAY_CALL_FORWARD_H

#include "gateway/call/call.h"

/* Close the call's relay, if it has one. */
void forward_detach(struct gateway_call *call);

/* Open a relay from the owner that the journal names, unless that has been tried since the journal
 * last changed its owner or outcome. Returns whether a relay is open. */
bool forward_attach(struct gateway_call *call);

/* Ask a node process to cancel the session's call with this JSON-RPC ID. stream is the location of
 * its journal, or 0 if unknown. */
void forward_cancel(struct gateway *gw, uint64_t process, const struct session_id *session,
                    uint32_t stream, const json_t *id);

/* Ask for the call's open relay again, because messages may have been lost. */
void forward_reattach(struct gateway_call *call);

/* Open a relay from call->owner by sending it the request. Returns false, without a relay, if too
 * many messages are waiting. */
CHECKED bool forward_send_request(struct gateway_call *call);

#endif
