/* Adaptive election timeout, derived from heartbeat jitter.
 *
 * On a healthy network heartbeats are regular and the minimum timeout is safe. Under packet loss
 * TCP delivers them late and in bursts, and the same timeout would fence healthy nodes. The
 * detector therefore measures the gaps between each member's heartbeats. The timeout is the mean
 * gap plus a multiple of its deviation, like TCP's retransmission timeout (RFC 6298), and at least
 * a multiple of the second longest gap of the last 30 seconds (the longest is treated as an
 * outlier). It rises immediately and falls slowly.
 *
 * A gap of partition_gap_us (twice the failure detection timeout) or more is a partition rather
 * than jitter, and is ignored. So is a gap that begins while this node is not serving, because
 * bootstrap, elections and catch-up delay its event loop.
 *
 * Performs no I/O; the caller supplies the time. Leases are safe whatever is computed here, because
 * Raft never shortens an outstanding promise and the cluster settings bound the timeout. */
#ifndef REPLICATION_REPLICA_FAILURE_DETECTOR_H
#define REPLICATION_REPLICA_FAILURE_DETECTOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "replication/cluster/limits.h"

enum {
	FAILURE_DETECTOR_WINDOW_US = 15000000, /* long gaps are remembered for one to two windows */
	FAILURE_DETECTOR_SETTLE_US = 1000000, /* gaps are ignored for this long after a partition or
	                                         reconnect, while TCP catches up in bursts */
	/* minimum ratio of the timeout to the second longest gap; allows for two lost
	 * retransmissions */
	FAILURE_DETECTOR_PEAK_FACTOR = 3,
};

/* Statistics on the gaps between one peer's heartbeats. */
struct failure_detector_peer {
	char name[NODE_NAME_MAX];  /* empty if the slot is free */
	uint64_t epoch;            /* link epoch; a change restarts the settling period */
	int64_t last_heartbeat_us; /* arrival time of the last heartbeat */
	bool serving;              /* this node was serving when that heartbeat arrived */
	int64_t settled_us;        /* gaps before this time are ignored */
	int64_t mean_us;           /* smoothed gap */
	int64_t deviation_us;      /* smoothed deviation from mean_us */
	int64_t longest_us;        /* longest gap in the current window */
	int64_t peak_us;           /* second longest gap in the current window */
	int64_t prev_peak_us;      /* second longest gap in the previous window */
};

/* Heartbeat statistics of all peers, from which the election timeout is computed. */
struct failure_detector {
	int64_t min_timeout_us;   /* lower bound, from election_ms */
	int64_t max_timeout_us;   /* upper bound, from election_max_ms */
	int64_t partition_gap_us; /* gaps this long are treated as partitions */
	int64_t window_start_us;  /* start of the current window */
	struct failure_detector_peer peers[MEMBERS_MAX];
};

/* Initialize the detector with the bounds of the election timeout. Heartbeat gaps of
 * partition_gap_us or more will be ignored. */
void failure_detector_init(struct failure_detector *detector, int64_t min_timeout_us,
                           int64_t max_timeout_us, int64_t partition_gap_us);

/* Record a heartbeat from a peer. epoch identifies the connection on which it arrived, and serving
 * is whether this node is serving clients. Call it for every heartbeat: an omitted one would be
 * measured as a gap. */
void failure_detector_on_heartbeat(struct failure_detector *detector, const char *peer,
                                   uint64_t epoch, bool serving, int64_t now_us);

/* Return the election timeout in microseconds that suits the peer with the most heartbeat jitter,
 * clamped to the configured bounds. */
int64_t failure_detector_election_us(const struct failure_detector *detector);

#endif
