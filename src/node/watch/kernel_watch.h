/* Reports the kernel limits that the node shares with its upstreams and with other programs. */
#ifndef NODE_WATCH_KERNEL_WATCH_H
#define NODE_WATCH_KERNEL_WATCH_H

#include <stdint.h>

struct node;

/* The state of ALARM_KERNEL_LIMIT. It starts zeroed. */
struct kernel_watch {
	const char *limit; /* the sysctl that the alarm names; NULL while it is clear */
	int64_t checked_us;
	int64_t reached_us;     /* when a check last found a limit */
	uint64_t epoll_refused; /* epoll_overflow_total() at the last check */
};

/* Raise ALARM_KERNEL_LIMIT when a limit is reached, and clear it a minute after the last time. Call
 * at least once per second. */
void kernel_watch_check(struct node *n);

#endif
