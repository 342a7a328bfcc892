/* The time that one client request has spent waiting for the cluster before it is dispatched.
 *
 * A request may wait for its credential's table, for the digest key and for several reads. On a
 * node that is catching up, each of them can take almost request_timeout_ms, so they share that
 * limit. The time between the waits, such as that of an upload, does not count.
 *
 * Times are monotonic microseconds. */
#ifndef GATEWAY_CORE_CLUSTER_WAIT_H
#define GATEWAY_CORE_CLUSTER_WAIT_H

#include <stdint.h>

/* Zero-initialize it. */
struct cluster_wait {
	int64_t spent_us; /* in the waits that have ended */
	int64_t since_us; /* start of the current wait */
	bool is_waiting;
};

/* Start a wait. */
static inline void cluster_wait_begin(struct cluster_wait *wait, int64_t now_us)
{
	wait->since_us = now_us;
	wait->is_waiting = true;
}

/* End the current wait, if there is one. */
static inline void cluster_wait_end(struct cluster_wait *wait, int64_t now_us)
{
	if (wait->is_waiting)
		wait->spent_us += now_us - wait->since_us;
	wait->is_waiting = false;
}

/* Return whether the current wait has used up what the earlier ones have left of timeout_ms. */
static inline bool cluster_wait_is_overdue(const struct cluster_wait *wait, int64_t now_us,
                                           int64_t timeout_ms)
{
	return wait->spent_us + now_us - wait->since_us >= timeout_ms * 1000;
}

/* Give back the time of an ordinary read, which takes at most a quarter of timeout_ms. A request
 * that waits for a starting upstream makes hundreds of reads, and these must not add up. */
static inline void cluster_wait_refund_read(struct cluster_wait *wait, int64_t timeout_ms)
{
	const int64_t refund_us = timeout_ms * 1000 / 4;

	wait->spent_us = wait->spent_us > refund_us ? wait->spent_us - refund_us : 0;
}

#endif
