/* The subscribers of a call: attaching them, and ending them without a result. */
#ifndef GATEWAY_CALL_LISTENERS_H
#define GATEWAY_CALL_LISTENERS_H

#include "gateway/call/call.h"

/* Error for the subscribers of a canceled call. */
#define CALL_CANCELED_MESSAGE "the request was cancelled"

/* Register s to receive the call's notifications and result. */
void gateway_call_subscribe(struct gateway_call *call, struct subscriber *s);

/* Detach s from its call. The caller must then end it with one of its operations. */
void gateway_call_unsubscribe(struct subscriber *s);

/* Return the position of an event in the call's journal. */
struct journal_position gateway_call_position(const struct gateway_call *call, uint64_t event);

/* Notify the subscribers and entry nodes of a call with late_journal that the node process `owner`
 * has been running it for JOURNAL_DELAY_MS. */
void gateway_call_report_slow(struct gateway_call *call, uint64_t owner);

/* Respond to all local clients that are waiting for the call with an MCP task to poll, and detach
 * them. The call keeps running. */
void gateway_call_send_task(struct gateway_call *call);

/* Send the JSON-RPC response in text to all local clients, and detach them. event is the number of
 * the outcome in the journal, or 0. */
void gateway_call_respond_to_subscribers(struct gateway_call *call, uint64_t event,
                                         struct bytes_view text);

/* End all subscribers in a queue of the call without a result. */
void gateway_call_abort_queue(struct gateway_call *call, struct queue *subscribers,
                              enum abort_reason reason, const char *message);

/* End the subscribers that wait for the call's result. Records a call that is done and that no node
 * has executed. */
void gateway_call_abort_subscribers(struct gateway_call *call, enum abort_reason reason,
                                    const char *message);

/* Enter CALL_DONE and end the subscribers, because the client has canceled the call. */
void gateway_call_end_canceled(struct gateway_call *call);

/* Enter CALL_DONE and end the subscribers, because the session no longer exists. */
void gateway_call_end_without_session(struct gateway_call *call);

/* Detach and return the first subscriber in a queue of a call, or NULL if it is empty. */
struct subscriber *gateway_call_take_subscriber(struct queue *subscribers);

/* Return whether a client waits for the call, on this node or on one that is known to be serving.
 */
bool gateway_call_is_awaited(const struct gateway_call *call);

#endif
