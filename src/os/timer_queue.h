/* Calls after a while: one timer for all that wait equally long, in the order in which they came.
 */
#ifndef OS_TIMER_QUEUE_H
#define OS_TIMER_QUEUE_H

#include <stdint.h>

#include "base/queue.h"
#include "base/status.h"

struct uv_loop_s;
struct later;

/* Embedded in who waits; queue_init(&link) before its first use. */
struct later_call {
	void (*due)(struct later_call *c);
	struct queue link; /* private, as what follows */
	uint64_t at_ms;
};

CHECKED enum status later_open(struct uv_loop_s *loop, uint64_t wait_ms, struct later **ret);
/* Call it when its time is over; one that waits already begins anew. */
void later_put(struct later *l, struct later_call *c);
/* Do not call it. No effect on who does not wait. */
void later_drop(struct later_call *c);
/* Nobody is called any more; the memory goes with the loop's next turn. NULL: none. */
void later_close(struct later *l);

#endif
