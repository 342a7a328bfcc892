/* Fixed-delay timer queue. All entries have the same delay, so they expire in FIFO order and share
 * one libuv timer. */
#ifndef LIB_OS_TIMER_QUEUE_H
#define LIB_OS_TIMER_QUEUE_H

#include <stdint.h>

#include "lib/base/queue.h"
#include "lib/base/status.h"

struct uv_loop_s;
struct timer_queue;

/* A timer in a timer queue. Embed it in the owning struct, and set on_expire and call
 * queue_init(&link) before first use. */
struct timer_queue_entry {
	void (*on_expire)(struct timer_queue_entry *entry);
	struct queue link; /* this and the following field are private */
	uint64_t deadline_ms;
};

/* Create a timer queue whose entries expire on loop, delay_ms after they are added. */
struct timer_queue *timer_queue_open(struct uv_loop_s *loop, uint64_t delay_ms);
/* Schedule entry->on_expire to run once after the queue's delay. If the entry is already queued,
 * its delay restarts. */
void timer_queue_add(struct timer_queue *timers, struct timer_queue_entry *entry);
/* Remove an entry from its timer queue without running its callback. Does nothing if the entry is
 * not queued. */
void timer_queue_cancel(struct timer_queue_entry *entry);
/* Close the queue without running pending callbacks. It is freed in the next event loop iteration.
 * Accepts NULL. */
void timer_queue_close(struct timer_queue *timers);

#endif
