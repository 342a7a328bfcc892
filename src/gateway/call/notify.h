/* Progress and log notifications emitted by a running call.
 *
 * Notifications are never replicated. They go to the clients connected to this node and to the
 * entry nodes that have a relay open. */
#ifndef GATEWAY_CALL_NOTIFY_H
#define GATEWAY_CALL_NOTIFY_H

#include "gateway/call/call.h"

/* Send a batch of notifications to the call's subscribers and entry nodes. */
void gateway_call_send_notifications(struct gateway_call *call, struct bytes_view batch);

/* Return whether the call's notifications are piling up, either for its journal or for the peer
 * link. */
bool gateway_call_is_congested(const struct gateway_call *call);

/* Call this when an attempt to create the journal has ended. Sends the notifications that have
 * waited for it, and resumes the provider. If it has failed, they wait for the next attempt, unless
 * they fill the buffer: a call that cannot get a journal must still reach its result. */
void gateway_call_flush_notifications(struct gateway_call *call);

/* The following functions return true if a notification is buffered until the call has a journal,
 * which the caller must then start. */

/* Emit notifications/progress. A value that does not increase is raised slightly above the previous
 * one. Takes ownership of params. */
CHECKED bool gateway_call_progress(struct gateway_call *call, json_t *params);

/* Emit notifications/message, unless its level is unknown or below the client's log level. Takes
 * ownership of params. */
CHECKED bool gateway_call_log(struct gateway_call *call, json_t *params);

#endif
