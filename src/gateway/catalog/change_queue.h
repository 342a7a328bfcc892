/* The changes (see subscriptions.c) that a node has yet to publish. Performs no I/O.
 *
 * A source is one kind of change from one upstream to one recipient. Sources take turns, so the
 * delay of a change does not depend on how many another source has queued. */
#ifndef GATEWAY_CATALOG_CHANGE_QUEUE_H
#define GATEWAY_CATALOG_CHANGE_QUEUE_H

#include <stdint.h>

#include "lib/base/json.h"

struct buf;

enum {
	/* The change stream retains 64 events, which must fit in the smallest session_bytes_max. */
	CHANGE_BATCH_BYTES_MAX = 12 << 10,
	/* Per source. Further URIs replace those queued with one change of all resources. */
	CHANGE_QUEUE_URIS_MAX = 16384,
	/* Per source. Further notifications that the gateway only passes on are dropped. */
	CHANGE_QUEUE_METHODS_MAX = 256,
};

/* A zeroed struct is an empty queue. */
struct change_queue {
	json_t *sources;   /* in the order of their turns; each is an object of changes; owned */
	uint64_t sequence; /* distinguishes changes that are never merged */
};

/* Queue a change, unless the same resource or list is already queued for its source. Takes
 * ownership of change. */
void change_queue_add(struct change_queue *queue, json_t *change);

/* Remove the next changes and append {"changes": [...]} to the empty buffer event, with at least
 * one change and as many as fit in CHANGE_BATCH_BYTES_MAX. The queue must not be empty. */
void change_queue_take(struct change_queue *queue, struct buf *event);

/* Return whether no change is queued. */
bool change_queue_is_empty(const struct change_queue *queue);

/* Discard all changes and free their memory. */
void change_queue_clear(struct change_queue *queue);

#endif
