/* Raises alarms if the data directory of a running node disappears or its disk is slow or hangs. */
#ifndef NODE_WATCH_DATA_WATCH_H
#define NODE_WATCH_DATA_WATCH_H

#include <stdbool.h>
#include <stdint.h>

struct node;

/* State of the periodic probes that detect a missing data directory or an unresponsive disk. */
struct data_watch {
	bool probing;          /* a probe is running on a worker thread */
	bool probe_writes;     /* the probe includes a test write */
	bool probe_missing;    /* probe result; owned by the worker while probing */
	bool dir_missing;      /* the missing-directory alarm is active */
	bool disk_stalled;     /* the unresponsive-disk alarm is active */
	int64_t probe_us;      /* duration of the test write; owned by the worker while probing */
	unsigned slow_writes;  /* consecutive slow test writes */
	int64_t slow_since_us; /* when the first of them completed */
	uint64_t test_writes;  /* completed test writes */
	uint64_t completed_writes; /* log and test writes as of the last tick */
	int64_t stalled_us;        /* time I/O has been pending without progress */
	int64_t last_tick_us;      /* time of the last tick */
	int64_t last_write_us;     /* time of the last observed log write or test write */
	uint64_t log_writes;       /* completed log writes as of the last probe */
};

/* Check on a worker thread that the data directory still exists, and issue a test write if the disk
 * has been idle or seems slow. Call once per second. */
void data_watch_probe(struct node *n);
/* Track how long disk I/O has been pending without progress, and raise or clear the
 * unresponsive-disk alarm. Call in every event loop iteration. */
void data_watch_tick(struct node *n, int64_t now_us);

#endif
