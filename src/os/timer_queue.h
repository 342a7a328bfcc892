/* Fixed-delay timer queue. All entries have the same delay, so they expire in FIFO order and share
 * one libuv timer. */
#ifndef OS_TIMER_QUEUE_H
#define OS_TIMER_QUEUE_H

#include <stdint.h>

#include "base/queue.h"
#include "base/status.h"

struct uv_loop_s;
struct later;

/* A timer in a timer queue. Embed it in the owning struct, and set on_expire and call
 * queue_init(&link) before first use. */
struct later_call {
	void (*due)(struct later_call *c);
	struct queue link; /* this and the following field are private */
	uint64_t at_ms;
};

/* Create a timer queue whose entries expire on loop, delay_ms after they are added. Returns ST_OK
 * or ST_NOMEM. */
CHECKED enum status later_open(struct uv_loop_s *loop, uint64_t wait_ms, struct later **ret);
/* Schedule entry->on_expire to run once after the queue's delay. If the entry is already queued,
 * its delay restarts. */
void later_put(struct later *l, struct later_call *c);
/* Remove an entry from its timer queue without running its callback. Does nothing if the entry is
 * not queued. */
void later_drop(struct later_call *c);
/* Close the queue without running pending callbacks. It is freed in the next event loop iteration.
 * Accepts NULL. */
void later_close(struct later *l);

#endif
