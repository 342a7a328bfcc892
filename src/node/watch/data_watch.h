/* Raises alarms if the data directory of a running node disappears or its disk is slow or hangs.
 *
 * A frozen file system blocks writers without an error, and a blocked loop would look like a
 * partition. Workers therefore write the Raft log (replication/consensus/aio_interpose.c), and
 * background threads write log lines, the flight recorder and peers' boot counters
 * (lib/os/async_writer.h). A watchdog could not end a process that is blocked on a disk, and
 * container engines disable io_uring.
 *
 * The term, the vote and the identity are still written on the loop, so a node with a stalled disk
 * abstains from elections. An election that starts before the stall is detected blocks the node. So
 * does a shutdown, in which libraft deletes its unused segments.
 *
 * Home directories are in the data directory by default, so a new upstream process can block too.
 * upstream/process/pool.c detects that in the process's state and moves the instance, and new
 * instances avoid a node with ALARM_DISK_HANGS. A process that blocks after its handshake, or in a
 * thread other than its first, is left to its timeout, as is a shared upstream. If the node stops
 * applying entries before the instance has moved, a waiting mutating call gets "Outcome
 * unknown". */
#ifndef NODE_WATCH_DATA_WATCH_H
#define NODE_WATCH_DATA_WATCH_H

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
