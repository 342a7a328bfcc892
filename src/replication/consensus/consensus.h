/* The sole interface to libraft: log replication, elections, membership and the state machine.
 *
 * Storage is any raft_io: libraft's libuv backend in production (storage.h), or memory in the
 * simulator. The caller provides the network. Messages are sent through ops.send and delivered to
 * consensus_receive(), in the versioned format of wire.c. Each is validated first, because libraft
 * asserts on messages that are well-formed but inconsistent.
 *
 * Leader leases rely on each follower's promise not to vote for another candidate for a time
 * (Raft thesis, 6.4.1). This module derives the promise from libraft's election timer, drops
 * incoming and outgoing vote requests while voting is suppressed, and clears the disrupt_leader
 * flag unless the receiver's leader announced a transfer to that candidate in this term. */
#ifndef REPLICATION_CONSENSUS_CONSENSUS_H
#define REPLICATION_CONSENSUS_CONSENSUS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "replication/cluster/identity.h"
#include "replication/cluster/raft_view.h"
#include "replication/store/store.h"

struct chunk_disk;
struct raft_io;
struct consensus;

/* Priority class of a message to another member. Order is preserved only within a class. */
enum traffic_class { TRAFFIC_URGENT, TRAFFIC_NORMAL, TRAFFIC_BULK };

/* Callbacks through which the Raft module reads the clock, sends messages and reports events. */
struct consensus_ops {
	void *arg;
	/* Return the current CLOCK_BOOTTIME in microseconds, not the event loop's cached time. */
	int64_t (*now_us)(void *arg);
	/* Return true while this node must not request or grant votes. See
	 * cluster_must_abstain(). */
	bool (*voting_suppressed)(void *arg);
	/* Return true while this node must not request or grant votes for a candidate whose log
	 * ends with the given entry. See replication/cluster/vote_delay.h. May be NULL. */
	bool (*vote_delayed)(void *arg, uint64_t last_term, uint64_t last_index);
	/* Send a message to a member. Must copy bytes, and may drop the message, but must preserve
	 * order per member and traffic class. Called from within libraft, so it must only queue the
	 * message and not reenter this module. */
	void (*send)(void *arg, uint64_t raft_id, const char *name, const uint8_t *bytes,
	             size_t len, enum traffic_class traffic);
	/* Return the bytes of TRAFFIC_NORMAL messages still queued for a member's link. May be NULL
	 * if links have no backpressure. */
	size_t (*backlog_bytes)(void *arg, const char *name);
	/* Called when the role, term, leader, configuration, commit index or applied index may have
	 * changed. */
	void (*on_state_change)(void *arg);
	/* Called when a local proposal completes. With ST_OK, it was committed and applied at
	 * index, and result is the output of store_apply(), valid only during the call. With
	 * ST_NOT_LEADER, it is definitely not in the log. With ST_UNKNOWN, leadership was lost and
	 * it may still commit. */
	void (*on_proposal_done)(void *arg, uint64_t tag, enum status st, uint64_t index,
	                         const uint8_t *result, size_t len);
	/* Called on a fatal error, such as a failed write or fsync, or an allocation failure in
	 * libraft. The process must exit; nothing more is sent, acknowledged or accepted. May be
	 * called from within libraft, so it must not reenter this module. Errors during startup are
	 * returned by consensus_start() instead. */
	void (*on_fatal)(void *arg, const char *error);
	/* Report how many snapshot bytes consensus_start() has loaded, and the total. May be
	 * NULL. */
	void (*on_load_progress)(void *arg, uint64_t done, uint64_t total);
	/* Report something that a correct cluster never does, such as a second leader in one term.
	 * Unlike trace, this is for every log level, and is rate-limited. May be NULL. */
	void (*on_anomaly)(void *arg, const char *text);
	/* Log a diagnostic line at a libraft trace level, from 1 (error) to 5 (trace). Leave NULL
	 * if unused, because libraft formats several lines per message. */
	void (*trace)(void *arg, int level, const char *text);
};

/* How far the log may grow, in bytes of commands, while a snapshot is deferred because the store is
 * large or a member is catching up. It may always reach a quarter of the store's size, which is all
 * that zeros allow. */
struct log_budget {
	uint64_t bytes;            /* bounds disk usage and the time to restart */
	uint64_t with_store_bytes; /* for the log and the store together; bounds memory */
};

/* Identity, timeouts and snapshot policy of a Raft node. */
struct consensus_config {
	uint64_t raft_id;
	const char *name;     /* this node's name; copied */
	unsigned election_ms; /* election timeout, before it is randomized */
	/* upper bound of the randomized timeout, and so of a promise; at least 2 * election_ms */
	unsigned election_max_ms;
	unsigned heartbeat_ms;
	unsigned snapshot_threshold; /* entries between snapshots */
	unsigned snapshot_trailing;  /* entries retained after a snapshot; at least 1 */
	/* command bytes between snapshots, of which at most a quarter is retained; 0 disables this
	 * limit */
	uint64_t snapshot_bytes;
	struct log_budget log_budget;
	uint32_t min_state_version; /* a stored log that ends below it fails to start */
	/* applied command bytes that trigger a commit checkpoint before its interval ends */
	uint64_t checkpoint_bytes;
	uint32_t block_bytes; /* chunk bytes fetched per message; 0 means BLOCK_MAX */
	uint64_t seed;        /* seed for libraft's random number generator */
};

/* Storage backends for the Raft log and snapshots. The caller retains ownership. */
struct consensus_disks {
	struct raft_io *log;       /* term, vote, log entries and snapshot manifests */
	struct chunk_disk *chunks; /* snapshot chunks; see replication/consensus/chunk_disk.h */
};

/* Create a Raft node without starting it. config and ops are copied; the storage backends and store
 * must outlive the node. Returns ST_INVALID for an invalid config, or ST_NOMEM. Storage errors are
 * reported later by consensus_start(). */
CHECKED enum status consensus_new(const struct consensus_config *config,
                                  const struct consensus_ops *ops,
                                  const struct consensus_disks *disks, struct store *store,
                                  struct consensus **ret);

/* Write the initial configuration as the first log entry, with all members of identity as voters.
 * Call before consensus_start(). Returns ST_EXISTS if the log is already bootstrapped, which is not
 * an error. Returns ST_INVALID if the member list is empty or invalid; storage errors are passed
 * through. */
CHECKED enum status consensus_bootstrap(struct consensus *c, const struct identity *identity);

/* Load the log and start the Raft node. On failure, *error is a message valid until
 * consensus_free(); for ST_CORRUPT it names the file. A node that failed to start must still be
 * closed and freed. */
CHECKED enum status consensus_start(struct consensus *c, const char **error);

/* Return the Raft ID in the vote loaded from disk at startup, or 0 if there was none, and store its
 * term in *ret_term. This lets callers avoid reporting the same vote again after a restart. */
uint64_t consensus_loaded_vote(const struct consensus *c, uint64_t *ret_term);

/* Stop the Raft node and fail its pending requests. closed_cb is called, possibly before this
 * returns, once libraft has released its resources. Then call consensus_free(). */
void consensus_close(struct consensus *c, void (*closed_cb)(void *arg), void *arg);

/* Free a Raft node after consensus_close() has completed. c may be NULL. */
void consensus_free(struct consensus *c);

/* Return the time, in microseconds on the ops.now_us clock, by which consensus_tick() must be
 * called. Returns INT64_MAX if the node is not running. */
int64_t consensus_deadline_us(const struct consensus *c);

/* Flush proposals, advance snapshot work, send queued entries and run expired Raft timers. Call
 * when consensus_deadline_us() is reached. */
void consensus_tick(struct consensus *c);

/* Decode, validate and process a Raft message from another member. On ST_MALFORMED or ST_INVALID,
 * the message was dropped without effect. */
CHECKED enum status consensus_receive(struct consensus *c, uint64_t from_id, const char *from_name,
                                      const uint8_t *bytes, size_t len);

/* Copy a command into the leader's pending batch, which consensus_flush() submits as one log entry.
 * Until then, *ret points to the copy, so that the caller can fill in its timestamp.
 *
 * On ST_OK, ops.on_proposal_done is later called exactly once with tag. Errors include
 * ST_NOT_LEADER, ST_BUSY (too many proposals in flight) and ST_NO_SPACE. */
CHECKED enum status consensus_propose(struct consensus *c, uint64_t tag, const uint8_t *bytes,
                                      size_t len, uint8_t **ret);

/* Let the command that consensus_propose() has just accepted wait up to DEFERRED_DELAY_MAX_US for
 * another one, so that they share a commit. Later commands still follow it in the log. */
void consensus_defer_proposal(struct consensus *c);

/* Note that no member waits to apply the command that consensus_propose() has just accepted.
 * consensus_announce_commit() skips an entry that has only such commands. */
void consensus_quiet_proposal(struct consensus *c);

/* Submit the pending batch of proposed commands, if any, to Raft as one log entry. */
void consensus_flush(struct consensus *c);
/* Submit the pending batch of commands unless group commit delays it. Call once per event loop
 * iteration.
 *
 * If enough entries are in flight, the batch waits up to GROUP_COMMIT_DELAY_MAX_US for one to
 * commit. It then waits for new commands from the clients that just received replies, for at most
 * as long as that commit took. See struct group_commit. */
void consensus_flush_if_due(struct consensus *c);

/* Send the commit index to each follower and standby that has stored entries it does not know to
 * be committed. libraft alone would wait for the next entry or heartbeat. Call this once per loop
 * iteration, after flushing. The message is delayed by up to COMMIT_LINGER_MS, because under load
 * the next entry carries the index at no cost. Does nothing unless this node is the leader. */
void consensus_announce_commit(struct consensus *c);

/* Make consensus_announce_commit() send the leader's current commit index to the member with this
 * node name without waiting to piggyback it on a log entry, because that member is waiting for it.
 * May be called from ops.on_proposal_done. */
void consensus_expedite_commit(struct consensus *c, const char *name);

/* Ensure that the leader has appended an entry in its current term, which must commit before it can
 * serve reads (Raft thesis, 6.4). A new leader does this automatically; repeated calls are
 * harmless. */
void consensus_ensure_term_entry(struct consensus *c);

/* Receives the outcome of a membership change or leadership transfer. Only the leader can start
 * one, and a request made while a change is in progress fails with ST_BUSY. */
typedef void (*consensus_change_cb)(void *arg, enum status st);

/* Start adding a learner (non-voting member). If this returns ST_OK, done_cb receives the outcome.
 * Errors include ST_NOT_LEADER, ST_BUSY (change in progress), ST_EXISTS (already a member) and
 * ST_LIMIT (too many members). */
CHECKED enum status consensus_add_learner(struct consensus *c, uint64_t raft_id, const char *name,
                                          consensus_change_cb done_cb, void *arg);

/* Start promoting a learner to voter. If this returns ST_OK, done_cb receives the outcome. Errors
 * include ST_NOT_LEADER, ST_BUSY (change in progress), ST_NOT_FOUND, ST_EXISTS (already a voter)
 * and ST_INVALID (a spare, which receives no log). */
CHECKED enum status consensus_promote(struct consensus *c, uint64_t raft_id,
                                      consensus_change_cb done_cb, void *arg);

/* Start demoting a voter to learner. If this returns ST_OK, done_cb receives the outcome. Errors
 * include ST_NOT_LEADER, ST_BUSY (change in progress), ST_NOT_FOUND, ST_EXISTS (not a voter) and
 * ST_INVALID (the leader or the last voter). */
CHECKED enum status consensus_demote(struct consensus *c, uint64_t raft_id,
                                     consensus_change_cb done_cb, void *arg);

/* Start removing a member from the Raft configuration. If this returns ST_OK, done_cb receives the
 * outcome. Errors include ST_NOT_LEADER, ST_BUSY (change in progress), ST_NOT_FOUND and ST_INVALID
 * (the last voter). */
CHECKED enum status consensus_remove(struct consensus *c, uint64_t raft_id,
                                     consensus_change_cb done_cb, void *arg);

/* Record a membership plan (the sequence of configuration changes that adds, removes or replaces a
 * member) in the Raft configuration, as a placeholder member that neither votes nor receives the
 * log. Delete it by passing plan->id to consensus_remove(). If this returns ST_OK, done_cb receives
 * the outcome. Errors include ST_NOT_LEADER, ST_BUSY (change in progress) and ST_EXISTS (a plan is
 * already recorded). */
CHECKED enum status consensus_record_plan(struct consensus *c, const struct raft_plan *plan,
                                          consensus_change_cb done_cb, void *arg);

/* Start transferring Raft leadership to raft_id, or to the most up-to-date voter if it is 0. The
 * caller must first give up the leader lease with cluster_release_lease(). Members are notified
 * before TimeoutNow is sent. Errors include ST_NOT_LEADER, ST_BUSY (change or transfer in
 * progress), ST_NOT_FOUND and ST_INVALID (the target is this node or not a voter).
 *
 * If this returns ST_OK, done_cb receives ST_OK once leadership has moved, or ST_TIMEOUT. After a
 * timeout, the leader steps down, because it cannot regain its lease in the same term. */
CHECKED enum status consensus_transfer_leadership(struct consensus *c, uint64_t raft_id,
                                                  consensus_change_cb done_cb, void *arg);

/* Report that the link to a member was reestablished. Data in flight is assumed lost and is
 * retransmitted soon. name is its node name. */
void consensus_on_link_reset(struct consensus *c, const char *name);

/* Report that the process of this node's leader in the given term has definitely exited. It no
 * longer holds a lease, so this follower may vote again, and the voter that is first in the
 * staggered election order starts an election immediately. */
void consensus_on_leader_dead(struct consensus *c, uint64_t leader_id, uint64_t term);

/* Return true if so many voters, counting this leader, are out of disk space reserved for the Raft
 * log that the rest cannot form a quorum. Proposals then fail with ST_NO_SPACE. */
bool consensus_disk_full(const struct consensus *c);

/* Return true if this node is out of disk space reserved for the Raft log and may be unable to
 * store new entries. */
bool consensus_disk_low(const struct consensus *c);

/* Report that the disk has stalled or recovered. Terms and votes are persisted with blocking
 * writes, so during a stall the node avoids anything that changes them. This keeps it responsive
 * enough to report the problem. It also suspends any snapshot fetch. */
void consensus_set_disk_stalled(struct consensus *c, bool stalled);

/* Stop taking part in Raft for the life of the process, without closing. The node sends and accepts
 * no messages and leaves its log as it is. Its view shows a follower without a leader. */
void consensus_freeze(struct consensus *c);

/* Copy the current Raft status to *ret. This is cheap, but reads the clock. *ret must be zeroed or
 * hold an earlier result, because unchanged member names are not copied again. Must not be called
 * from ops.send. */
void consensus_get_view(const struct consensus *c, struct raft_view *ret);

/* Return a counter that increases whenever the Raft state may have changed. While it is unchanged,
 * a cached consensus_get_view() result stays valid, except for its time-dependent promise_us. */
uint64_t consensus_generation(const struct consensus *c);

/* Return for how many more microseconds this follower will reject other candidates, which is the
 * basis of the leader's lease. Returns 0 if it has no leader or a leadership transfer was
 * announced. */
int64_t consensus_promise_us(const struct consensus *c);

/* Progress of fetching a snapshot from another member. */
struct consensus_sync_progress {
	uint64_t applied_bytes; /* command bytes applied since the process started */
	bool fetching;          /* if false, the fields below are zero */
	char from[NODE_NAME_MAX];
	uint64_t index;       /* log index of the snapshot */
	uint64_t bytes_total; /* total size of its chunks */
	uint64_t bytes_done;  /* size of the chunks stored and verified */
	int64_t elapsed_ms;   /* time since the fetch started */
};

/* Store in *ret this node's progress in downloading a snapshot from another member. ret->fetching
 * is false if no download is in progress. */
void consensus_get_sync_progress(const struct consensus *c, struct consensus_sync_progress *ret);

/* Return the state version at the end of the log that was loaded at startup, committed or not. */
uint32_t consensus_loaded_state_version(const struct consensus *c);

/* Statistics for the latest snapshot that this node took. */
struct consensus_snapshot_stats {
	uint64_t count;              /* snapshots taken since the process started */
	uint64_t index;              /* log index of the snapshot */
	int64_t elapsed_ms;          /* time from its start until it was durable */
	int64_t step_max_us;         /* longest time that encoding blocked the event loop */
	unsigned chunks;             /* total number of chunks */
	unsigned chunks_written;     /* chunks encoded and written; the rest were reused */
	uint64_t bytes;              /* total size of all chunks */
	uint64_t bytes_written;      /* size of the chunks written */
	uint64_t retained_bytes_max; /* peak memory retained for data modified meanwhile */
};
/* Return statistics for the latest local snapshot. The struct is owned by c and is updated in place
 * as consensus_generation() advances. */
const struct consensus_snapshot_stats *consensus_get_snapshot_stats(const struct consensus *c);

/* Damage that this node found in its own snapshot while it sent the snapshot to a member. */
struct consensus_snapshot_damage {
	uint64_t count; /* damaged snapshots since the process started */
	char text[96];  /* the file and the problem, for the latest of them */
};
/* Return the damage found in local snapshots. The struct is owned by c and is updated in place. */
const struct consensus_snapshot_damage *consensus_get_snapshot_damage(const struct consensus *c);

#endif
