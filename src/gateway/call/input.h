/* Journaling of input requests (elicitation, sampling and roots) and the client's responses. A
 * sessionless client receives all input requests together, as one journal event. */
#ifndef GATEWAY_CALL_INPUT_H
#define GATEWAY_CALL_INPUT_H

#include "gateway/call/call.h"

/* Pass the collected input responses to the waiting provider, with JSON null for each input request
 * that has no response. */
void gateway_call_deliver_input(struct gateway_call *call);

/* Collect the client's input responses from the journal, and resume the provider if all have
 * arrived. Does nothing if the provider is not waiting for input. */
void gateway_call_collect_input(struct gateway_call *call);

/* Append the call's outstanding input requests to its journal, skipping those that an attempt
 * before failover already wrote. Fails the call if they differ from that attempt's. */
void gateway_call_journal_input_requests(struct gateway_call *call);

/* Replay the call's cached journal entries to a subscriber that attached after they were read. */
void gateway_call_replay(struct gateway_call *call, struct subscriber *s);

/* Return whether the call has a journaled input request that its client has yet to answer. */
bool gateway_call_awaits_input(const struct gateway_call *call);

/* Send s the status of the task, as far as its journal has been read, and detach it. */
void gateway_call_send_status(struct gateway_call *call, struct subscriber *s);

/* Implements call_ops.request_input. */
void gateway_call_request_input(struct call *c, json_t *requests, call_input_cb on_input);

/* Send the newest cached journal entry, an input request, to the subscribers. */
void gateway_call_send_input_request(struct gateway_call *call);

/* Send the input requests that have no response yet to the subscribers with awaits_result. Call it
 * after a batch of events, which may include a request together with its response. */
void gateway_call_send_open_inputs(struct gateway_call *call);

/* Send the open input requests of a task that this node executes to its session's stream. */
void gateway_call_push_input(const struct gateway_call *call);

/* Send notifications/tasks/status to the session of a task that this node executes. */
void gateway_call_notify_status(const struct gateway_call *call);

#endif
