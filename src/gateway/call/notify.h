/* Progress and log notifications emitted by a running call.
 *
 * Notifications are never replicated. They go to the clients connected to this node and to the
 * entry nodes that have a relay open.
 *
 * A notification starts the client's stream, after which no load balancer can retry the request. A
 * client that can resume streams therefore needs an event ID with it, and so a journal. Until the
 * call has one, both its owner and its entry node hold its notifications. Within JOURNAL_DELAY_MS
 * they do not ask for a journal either, so that a fast call sends them with its response and
 * commits nothing.
 *
 * Held notifications are never dropped. At NOTIFICATION_BUFFER_PAUSE, the provider is asked to
 * pause. If it does not, or the journal cannot be created, they are sent without event IDs. */
#ifndef GATEWAY_CALL_NOTIFY_H
#define GATEWAY_CALL_NOTIFY_H

#include "gateway/call/call.h"

/* Pass a batch of notifications from the call's owner on to its listeners, or hold it. */
void gateway_call_receive_notifications(struct gateway_call *call, struct bytes_view batch);

/* Send the notifications that the call holds, even without a journal. Call this before its response
 * is delivered. */
void gateway_call_send_held_notifications(struct gateway_call *call);

/* Return whether the call's notifications are piling up, either for its journal or for the peer
 * link. */
bool gateway_call_is_congested(const struct gateway_call *call);

/* Call this when an attempt to create the journal has ended. Sends the notifications that have
 * waited for it, and resumes the provider. If it has failed, they wait for the next attempt or the
 * response, unless they fill the buffer. */
void gateway_call_flush_notifications(struct gateway_call *call);

/* The following functions return true if the caller must start the call's journal. */

/* Emit notifications/progress. A value that does not increase is raised slightly above the previous
 * one. Takes ownership of params. */
CHECKED bool gateway_call_progress(struct gateway_call *call, json_t *params);

/* Emit notifications/message, unless its level is unknown or below the client's log level. Takes
 * ownership of params. */
CHECKED bool gateway_call_log(struct gateway_call *call, json_t *params);

#endif
