/* Holds forwarded messages while the send queue of the peer link is full, so that a burst of large
 * results delays them instead of losing them. */
#ifndef GATEWAY_CALL_BACKLOG_H
#define GATEWAY_CALL_BACKLOG_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/principal.h"
#include "lib/base/queue.h"

struct forwarded_message;
struct gateway;

/* The size of the waiting messages that share a limit. */
struct backlog_usage {
	size_t bytes;
	size_t group_bytes[PRINCIPAL_GROUPS]; /* by principal_group() */
};

/* Forwarded messages that the peer link had no room for. */
struct backlog {
	struct queue messages; /* oldest first */
	struct backlog_usage notifications;
	struct backlog_usage others;
	bool has_reported_loss; /* of a notification, since there last were none waiting */
};

/* Pass waiting messages to the peer link, as far as it has room. */
void backlog_flush(struct gateway *gw);

/* Send f to a node process, in order with earlier messages to it. The message is copied if the peer
 * link has no room. Returns false if it was dropped because too much is waiting; that never happens
 * to a message without a payload. The loss of notifications is logged. */
bool backlog_send(struct gateway *gw, uint64_t process, const struct forwarded_message *f);

/* Like backlog_send(), but the message counts toward the share of a principal_group(). */
bool backlog_send_for(struct gateway *gw, uint64_t process, const struct forwarded_message *f,
                      uint8_t group);

/* Discard all waiting messages. */
void backlog_clear(struct gateway *gw);

#endif
