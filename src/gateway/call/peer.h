/* Acts on the messages that other nodes send about forwarded calls (forwarded.h). */
#ifndef GATEWAY_CALL_PEER_H
#define GATEWAY_CALL_PEER_H

#include "gateway/call/call.h"

/* Handle a message about a forwarded call from the node process `from`. */
void peer_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f);

/* Recover from the possible loss of messages to or from a node process. */
void peer_on_reset(struct gateway *gw, uint64_t process);

#endif
