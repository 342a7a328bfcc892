/* The actions produced by one step of the cluster state machine, and the strings and messages they
 * point to.
 *
 * Storage is fixed, so a step can neither fail nor leak. When it fills up, sends are dropped, which
 * is safe because every message is retransmitted. Space is reserved for all other actions. */
#ifndef REPLICATION_CLUSTER_OUTBOX_H
#define REPLICATION_CLUSTER_OUTBOX_H

#include <stddef.h>
#include <stdint.h>

#include "replication/cluster/cluster.h"
#include "replication/cluster/limits.h"

/* Fixed-size storage for the actions that one cluster_step() returns to its caller, including the
 * strings and messages they point to. */
struct outbox {
	size_t n;                                        /* number of queued actions */
	size_t used;                                     /* bytes in use in bytes[] */
	struct cluster_action items[OUTBOX_ACTIONS_MAX]; /* in execution order */
	uint8_t bytes[OUTBOX_BYTES_MAX];                 /* storage for strings and messages */
};

/* Discard all queued actions and invalidate the strings and messages they point to. */
void outbox_reset(struct outbox *o);

/* Append a zeroed action of the given type and return it for the caller to fill in. Asserts that
 * the outbox is not full. */
struct cluster_action *outbox_add(struct outbox *o, enum cluster_action_type type);

/* Queue a copy of a message for peer, or drop it if the outbox is full. The peer name is not copied
 * and must stay valid until outbox_reset(). */
void outbox_send(struct outbox *o, const char *peer, const uint8_t *bytes, size_t len);

/* Copy text into the outbox and return the copy, which is valid until outbox_reset(). text must fit
 * in ALARM_TEXT_MAX bytes. */
const char *outbox_strdup(struct outbox *o, const char *text);

#endif
