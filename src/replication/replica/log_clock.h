/* The log clock: the monotonic time carried in the Raft log, on which TTLs run.
 *
 * The leader continues from the time of the last applied command and stamps new commands with it.
 * The clock therefore never goes backward, is independent of wall clocks, and pauses while there is
 * no leader. It also excludes time in which the leader's process was suspended, since no client was
 * served then.
 *
 * Performs no I/O; the caller supplies both times.
 *
 * On wall clocks, one bad NTP response could expire sessions on every node. The log clock also
 * omits up to 10 s for each change of leader, at most half of that leader's term, and the time in
 * which disks accept no writes. All of this only extends lifetimes. */
#ifndef REPLICATION_REPLICA_LOG_CLOCK_H
#define REPLICATION_REPLICA_LOG_CLOCK_H

#include <stdint.h>

/* Maximum advance of the log clock between two readings. Even an idle leader wakes up to send
 * heartbeats, so a longer gap means that the process was stalled. */
enum { LOG_CLOCK_MAX_STEP_US = 1000000 };
/* Maximum lead of the log clock over the last applied command; slightly more than the interval at
 * which it is persisted. A leader that cannot write, e.g. because disks are full, cannot refresh
 * TTLs either, so the clock must stop. */
enum { LOG_CLOCK_MAX_AHEAD_MS = 11000 };

/* A node's copy of the replicated clock on which TTLs run. */
struct log_clock {
	int64_t time_us;      /* current log clock value */
	int64_t last_read_us; /* local monotonic time of the last reading */
};

/* Advance the log clock and return it in milliseconds. state_ms is the timestamp of the last
 * applied command, which is also the result on a follower. Call at least once per event loop
 * iteration. */
int64_t log_clock_read(struct log_clock *clk, bool is_leader, int64_t state_ms, int64_t now_us);

#endif
