/* The round-trip time of the network path to a member: the minimum of the recent samples.
 *
 * An average also includes queues, stalled processes and heartbeats that a partition held up.
 * Timeouts derived from it would be longest just after a fault, even on a fast network. */
#ifndef REPLICATION_CLUSTER_PATH_RTT_H
#define REPLICATION_CLUSTER_PATH_RTT_H

#include <stdint.h>

enum { PATH_RTT_WINDOW_US = 1000000 }; /* a slower path is recognized within two windows */

/* An estimate in microseconds. A zeroed struct has no samples. */
struct path_rtt {
	int64_t us;            /* minimum of the current and the previous window; 0 if unknown */
	int64_t window_min_us; /* minimum of the current window */
	int64_t window_end_us;
};

/* Add a round trip that took sample_us and ended at now_us (monotonic). The estimate stays 0 during
 * the first window, because a process that is starting responds slowly. */
void path_rtt_add(struct path_rtt *rtt, int64_t sample_us, int64_t now_us);

#endif
