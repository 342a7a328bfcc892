/* The owner's side of a forwarded call. The owner runs it like a call of its own clients, and
 * relays the notifications and the response to the entry nodes that have asked for them. */
#ifndef GATEWAY_CALL_RELAY_H
#define GATEWAY_CALL_RELAY_H

#include "gateway/call/call.h"

/* Send a message to all entry nodes that wait for the call. A response, FORWARD_GONE and
 * FORWARD_CANCELED also close their relays. event is used by responses only. */
void relay_send(struct gateway_call *call, enum peer_message_type type, uint64_t event,
                struct bytes_view payload);

/* Like relay_send(), for a message without a payload. */
static inline void relay_signal(struct gateway_call *call, enum peer_message_type type)
{
	relay_send(call, type, 0, (struct bytes_view){NULL, 0});
}

/* Send a message of the given type on the relay that `request` belongs to. A response that cannot
 * be sent becomes FORWARD_GONE, so that the entry node does not wait for it. */
void relay_reply(struct gateway *gw, uint64_t process, const struct forwarded_message *request,
                 enum peer_message_type type, struct bytes_view payload, uint8_t group);

/* Answer a request with a FORWARD_GONE that says how long the call has waited for a commit. */
void relay_decline_stalled(const struct gateway_call *call, uint64_t process,
                           const struct forwarded_message *request);

/* Answer a request with FORWARD_GONE. */
void relay_decline(struct gateway *gw, uint64_t process, const struct forwarded_message *request);

/* Open the relay that an entry node asks for in f, unless it is open already. */
void relay_add(struct gateway_call *call, uint64_t process, const struct forwarded_message *f);

/* Close a relay without a message. Does nothing if it is not open. */
void relay_remove(struct gateway_call *call, uint64_t process, uint64_t id);

/* Return whether an entry node that waits for the call is known to be serving. */
bool relay_any_is_available(const struct gateway_call *call);

/* Return whether such a node could not store the call's response, for lack of the secrets key. */
bool relay_any_lacks_key(const struct gateway_call *call);

/* Close the relays to entry nodes that have not been serving for a while. Call it on every tick. */
void relay_close_stale(struct gateway_call *call, int64_t now_us);

#endif
