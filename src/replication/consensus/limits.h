/* Limits and tuning constants of the consensus module. */
#ifndef REPLICATION_CONSENSUS_LIMITS_H
#define REPLICATION_CONSENSUS_LIMITS_H

#include <stdint.h>

#include "replication/cluster/limits.h"
#include "replication/store/limits.h"

enum {
	/* Raft address: node name, '#' and 16 hexadecimal digits */
	ADDRESS_MAX = NODE_NAME_MAX + 18,
	/* Maximum bytes in a command batch (one log entry); small relative to an 8 MiB segment. */
	BATCH_MAX = 256 * 1024,
	/* Maximum commands per log entry; more would only make each apply take longer. */
	BATCH_COMMANDS_MAX = 1024,
	/* limit on unacknowledged entries per follower; see send_window_on_append() */
	INFLIGHT_ENTRIES_MAX = 4096,
	INFLIGHT_COMMANDS_MAX = 65536, /* maximum proposed but uncommitted commands */
	/* bounds the memory held by uncommitted commands, and by a follower's unstored entries */
	INFLIGHT_BYTES_MAX = 32 * 1024 * 1024,
	/* Number of in-flight entries that keeps the disks busy. Further commands are batched into
	 * one entry. */
	GROUP_COMMIT_INFLIGHT = 1,
	/* Maximum batching delay, so that distant followers do not hold up the next entry. */
	GROUP_COMMIT_DELAY_MAX_US = 1000,
	/* How long deferred commands wait for another one. Below REQUEST_RETRY_US. */
	DEFERRED_DELAY_MAX_US = 100000,
	/* Suspend the batching delay after this many consecutive misses, which show that clients
	 * submit without waiting for replies. */
	GROUP_COMMIT_MISSES_MAX = 3,
	GROUP_COMMIT_COOLDOWN =
	    64, /* Number of entries for which the batching delay stays suspended. */
	GROUP_COMMIT_MISS_DIVISOR = 4, /* A delayed entry counts as a miss if more than 1/N of its
	                                  command count arrived while it was committing. */
	WIRE_ENTRIES_MAX = 4096,       /* entries per message; matches the in-flight limit */
	WIRE_BATCH_MAX = 256 * 1024,   /* entry bytes per message; about 80 ms on a slow link */
	/* Pause sending entries while a link has more than this many normal-priority bytes
	 * queued. */
	SEND_WINDOW_BACKLOG_MAX = 128 * 1024,
	SEND_WINDOW_POLL_MS = 5, /* interval for polling the backlog of a full link */
	/* How long a new commit index waits to be piggybacked on an entry. */
	COMMIT_LINGER_MS = 2,
	/* Maximum bytes in one entry: BATCH_MAX plus headroom for future releases. */
	WIRE_ENTRY_MAX = 1024 * 1024,
	WIRE_MESSAGE_MAX = WIRE_ENTRY_MAX + WIRE_BATCH_MAX +
	                   64 * 1024, /* Maximum bytes in one message, including framing. */
	WIRE_BUFFER_RETAIN_MAX = 4 * 1024 * 1024, /* a larger send buffer is freed after use */
	/* Writes are rejected when reserved disk space falls below this. */
	CAPACITY_MIN_KIB = 4 * 1024,
	/* Minimum interval between sends of the same snapshot to a peer. */
	SNAPSHOT_RESEND_MS = 10 * 1000,
	/* Maximum chunk bytes per message, to limit head-of-line blocking. */
	BLOCK_MAX = 256 * 1024,
	/* Maximum chunk size; allows for the entire state being in one bucket. */
	CHUNK_BYTES_MAX = 512 * 1024 * 1024,
	SNAPSHOTTER_WRITES_MAX = 2, /* concurrent chunk writes while taking a snapshot */
	/* Write rate limit for non-urgent snapshots, which share disk and CPU with the Raft log and
	 * must not delay it. */
	SNAPSHOTTER_BYTES_PER_MS = 48 * 1024,
	/* Bytes charged against the snapshot rate limit for creating one file. */
	SNAPSHOTTER_SYNC_COST_BYTES = 64 * 1024,
	/* Maximum scheduling delay that the snapshot rate limiter compensates for. */
	SNAPSHOTTER_CATCH_UP_MS = 2,
	/* Stop throttling a snapshot when its copy-on-write data exceeds 1/N of the store size. */
	SNAPSHOTTER_COW_DIVISOR = 8,
	/* Encoding budget per step. The last chunk may overrun it; large chunks are encoded
	 * SNAPSHOT_STEP_BYTES at a time. */
	SNAPSHOTTER_STEP_BYTES = 128 * 1024,
	SNAPSHOTTER_RETRY_MS = 500, /* retry interval when the disk is full */
	/* A repair has failed if the snapshot is found damaged again within this time. */
	SNAPSHOTTER_RELAPSE_MS = 60 * 1000,
	/* After this many failed repairs in a row, the disk counts as broken. */
	SNAPSHOTTER_REPAIRS_MAX = 3,
	/* A member that made progress this recently is assumed to be still catching up. */
	SNAPSHOTTER_FETCH_GRACE_MS = 5000,
	/* A snapshot is deferred for at most this multiple of snapshot_threshold entries, unless a
	 * member is catching up and the log is within its budget. */
	SNAPSHOTTER_DEFER_FACTOR = 16,
	/* With a lower snapshot_threshold, a turn would be too short to keep snapshots apart. */
	SNAPSHOTTER_TURNS_THRESHOLD_MIN = 2048,
	/* Memory that libraft and the allocator need for a log entry, besides its commands. */
	SNAPSHOTTER_ENTRY_COST_BYTES = 256,
	/* A snapshot waits for a log of this many times the store's size, within its budget. */
	SNAPSHOTTER_LOG_FACTOR = 2,
	/* A smaller store is cheap to write, and its deleted data should leave the log early. */
	SNAPSHOTTER_SMALL_STORE_BYTES = 16 * 1024 * 1024,
	FETCH_PARTS = 8, /* chunks fetched concurrently */
	/* Initial time without progress after which a block request is resent. */
	FETCH_RETRY_MS = 1000,
	/* Backoff limit for block requests: the transfer time of one block at 128 kbit/s. */
	FETCH_RETRY_MAX_MS = 16 * 1000,
	/* Poll interval while a fetched snapshot waits for a local snapshot to finish. */
	FETCH_INSTALL_POLL_MS = 10,
	FETCH_IDLE_TIMEOUT_MS = 60 * 1000, /* Abort a fetch after this long without progress. The
	                                      leader will send a new manifest. */
	/* Maximum concurrent block reads for peers; further requests are dropped. */
	SERVE_READS_MAX = 32,
	/* The delays within an election are fractions of the election timeout, or of this time if
	 * it is shorter. */
	CAMPAIGN_PACE_MAX_MS = 250,
	/* After the leader dies, voters start elections 1/N of that time apart. */
	ELECTION_STAGGER_DIVISOR = 8,
	PRE_VOTE_RETRY_MIN_MS = 20, /* pre-votes write nothing to disk, so retry quickly */
	/* Minimum election timeout; below it, scheduling jitter looks like leader failure. */
	ELECTION_MIN_MS = 20,
	DISK_TICK_MS = 3600 * 1000, /* the disk backend's tick is unused, so make it rare */
};

/* Upper bounds for a valid Raft term and log index. They are unreachable in practice and leave
 * headroom so that additions cannot overflow. */
#define TERM_MAX  (UINT64_C(1) << 48)
#define INDEX_MAX (UINT64_C(1) << 56)

#endif
