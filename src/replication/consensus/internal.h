/* Private declarations of the consensus module.
 *
 * This module reads the log, timer and configuration fields of libraft's public struct raft. It
 * writes to the struct in only seven places: to set the randomized timeout, set the candidate's
 * phase and clear a dead leader (timer.c); to clear a membership request that libraft left behind
 * (change.c); to adjust this node's role during a vote request (receive.c); to postpone a transfer
 * (outbox.c); and to clear the synthetic leader at startup (commit_checkpoint.c).
 *
 * Every call into libraft is enclosed in libraft_enter() and libraft_leave(). After libraft
 * returns, process_state_changes() inspects its state and invokes the application's callbacks.
 *
 * Workarounds for libraft 0.22.1
 *
 * libraft mishandles some network and disk faults. We use it unchanged, with its disk backend, and
 * work around them here. Review all of these when you upgrade it. aio_interpose.c, segment.c and
 * the following functions describe their defects:
 *
 *   receive.c     clamp_leader_commit(), next_batch_length(), commit_previous_config_change(),
 *                 deliver_vote_request()
 *   validate.c    trim_compacted_entries()
 *   outbox.c      sanitize_stale_term_reply(), postpone_timeout_now(),
 *                 send_heartbeat_for_snapshot(), follows_pending_snapshot()
 *   timer.c       election_timer_before_tick()
 *   tick.c        release_learner_vote()
 *   storage.c     undo_partial_bootstrap(), check_segment_retry()
 *   log_verify.c  find_interrupted_truncation()
 *   log_writer.c  close_backend()
 *
 * The other defects are:
 *
 *   Previously matched index is rejected
 *       effect:     Leader aborts
 *       workaround: validate.c: check_append_result()
 *   Failed membership request is retained
 *       effect:     Dangling pointer
 *       workaround: change.c: change_submit()
 *   Barriers contain eight uninitialized bytes
 *       effect:     Divergent logs, memory disclosure
 *       workaround: Zero them
 *   Rejected pre-vote echoes the candidate's term
 *       effect:     Endless campaigning
 *       workaround: outbox.c: filter_and_send()
 *   Follower keeps its old leader in a new term
 *       effect:     Invalid promise
 *       workaround: internal.c: consensus_leader_id()
 *   Timeouts of 150 and 15 ms count as test values
 *       effect:     Timeouts tripled
 *       workaround: consensus.c: configure_raft()
 *   Restarted sole voter reuses its term
 *       effect:     Two leaderships in one term
 *       workaround: raft_io.c raises the term
 *   Snapshot arrives during creation or installation
 *       effect:     Null pointer or leak
 *       workaround: validate.c: check_snapshot()
 *   Each rejected heartbeat starts another transfer
 *       effect:     Link flooded
 *       workaround: validate.c, outbox.c
 *   Newer snapshot is sent with stale term and address
 *       effect:     Follower records wrong term
 *       workaround: snapshot_record.h: send it at once, from memory
 *   Snapshot to send is missing or unreadable
 *       effect:     Abort, invalid free
 *       workaround: snapshot_record.h: send it at once, from memory
 *   Corrupt metadata is skipped
 *       effect:     Older state loaded
 *       workaround: log_verify.c: check_snapshot()
 *   Snapshot during an uncommitted configuration change
 *       effect:     Stale quorum after restart
 *       workaround: Defer the snapshot
 *   Disk full after election or promotion
 *       effect:     Abort
 *       workaround: Threshold 0, consensus_disk_full()
 *   Write retry uses the wrong pointer
 *       effect:     Memory corruption
 *       workaround: storage.c: trace_cb() reports, never retries
 *   Write fails while the backend closes
 *       effect:     Crash or endless close
 *       workaround: node/stop.c: node_abandon_storage()
 *   Snapshot, term or vote write fails
 *       effect:     Abort
 *       workaround: raft_io.c reports, never completes
 *   Open segment corruption counts as a torn write
 *       effect:     Entries lost or misindexed
 *       workaround: log_writer.c, log_verify.c
 *   Open segments lack their first index
 *       effect:     Entries misindexed after a lost segment
 *       workaround: entry_index.c, log_verify.c
 *   Queued batches share one write
 *       effect:     Apparent corruption after power loss
 *       workaround: log_writer.c submits one at a time
 *   Each queued append copies the buffer
 *       effect:     Stall after a full disk
 *       workaround: log_writer.c submits one at a time
 *   Truncation removes oldest segments first
 *       effect:     Gap after a crash
 *       workaround: Reject the log and rejoin
 *   Term and vote lack checksums
 *       effect:     Double vote
 *       workaround: metadata_checksum.c
 *   Rejected write stays queued
 *       effect:     Use after free, hanging close
 *       workaround: log_writer.c: requeue_appends(), node/stop.c
 *   Commit index is not persisted
 *       effect:     Replaying 100 MB stalls the loop for 1 s
 *       workaround: commit_checkpoint.c: saved every second or 16 MiB, replayed at startup
 *   Inconsistent files load
 *       effect:     Abort
 *       workaround: validate.c: validate_loaded_state()
 *
 * As a result, a node sends nothing after a disk failure. Persisting a term or vote takes a second
 * write and sync, for the checksum; after a crash between the two, the update was never sent, and
 * is rolled back. A running node rejects writes while its disk is full, and a node cannot start
 * with a full disk.
 *
 * The version is pinned, and linked statically because the shared library does not export its
 * version. Earlier releases can elect two leaders in one term. A later one could silently disable a
 * workaround, because they rely on more than the API: the fields named above, the log trail
 * (internal.c), the text of trace messages (storage.c), and libraft's calls to syscall() and
 * posix_fallocate(). snapshotter_repair() also takes a second snapshot at the same index, which
 * libraft handles correctly but has an assertion against.
 *
 * The alternatives are worse:
 *
 * - Only a fork would remove the defects of the core, which has the most. Fork it only if a defect
 *   cannot be handled from outside. Another Raft library would trade known defects for unknown
 *   ones, and probably prevent a rolling upgrade.
 * - A port to raft_step() would need a new disk model in the simulator. Like a disk backend of our
 *   own, it would add hundreds of lines and fix no fault that a user can see.
 * - An embedded database must never silently lose an acknowledged entry. After a flipped bit,
 *   SQLite 3.40 in WAL mode loses entries and LMDB 0.9.24 returns wrong data, so both would still
 *   need our checks. RocksDB 7.8 can be configured to report the damage, but is large and uses no
 *   less CPU time. Each would also need a conversion of the data, with no rollback in place. */
#ifndef REPLICATION_CONSENSUS_INTERNAL_H
#define REPLICATION_CONSENSUS_INTERNAL_H

#include <raft.h>

#include "lib/base/buf.h"
#include "lib/base/prng.h"
#include "lib/base/queue.h"
#include "replication/consensus/consensus.h"
#include "replication/consensus/limits.h"
#include "replication/consensus/snapshotter.h"
#include "replication/consensus/wire.h"

/* The longest run of most recently appended log entries that is within both INFLIGHT_ENTRIES_MAX
 * and INFLIGHT_BYTES_MAX. When zeroed, it is a full run of empty entries. */
struct recent_entries {
	uint32_t sizes[INFLIGHT_ENTRIES_MAX]; /* ring buffer of entry sizes, in bytes */
	unsigned oldest;                      /* position of the run's first entry */
	unsigned free_slots;                  /* positions that are not part of the run */
	size_t bytes;                         /* total size of the run */
};

/* Flow control state for the log entries that the leader sends to one member. See send_window.c. */
struct send_window {
	struct queue pending;     /* sends waiting for link capacity, in log order */
	char name[NODE_NAME_MAX]; /* node name of the member */
	raft_term term;           /* leader term in which the entries are sent */
	raft_index first;         /* first index queued or in flight */
	raft_index last;          /* last index queued or in flight, or 0 if none */
	raft_index match;         /* match index at the last check */
	raft_index commit_sent;   /* highest commit index conveyed to the member */
	raft_index commit_wanted; /* see consensus_expedite_commit() */
	int64_t progress_ms;      /* time of the last send or acknowledgment */
	int64_t heartbeat_ms;     /* time of the last empty AppendEntries */
	int64_t rejected_ms;      /* time at which a rejection last reset the window */
};

/* Per-member replication state that libraft does not track. */
struct peer {
	raft_id id;                /* 0 if the slot is unused */
	unsigned short features;   /* last reported feature flags */
	unsigned short capacity;   /* last reported reserved disk space, in KiB */
	raft_index snapshot_index; /* last index of the snapshot being sent, or 0 */
	int64_t snapshot_ms;       /* time at which that snapshot was sent */
	struct send_window window; /* entries being sent to the member */
};

/* Schedules the leader's commit index notifications to followers. See
 * consensus_announce_commit(). */
struct commit_announcement {
	raft_index commit;   /* commit index at the last call */
	raft_index released; /* members are notified without further delay up to this index */
	int64_t due_ms;      /* when `released` advances to `commit` */
	/* The latest run of entries that have only quiet commands, or 0. */
	raft_index quiet_first;
	raft_index quiet_last;
};

/* The latest successful reply to AppendEntries that this node has sent. */
struct sent_acknowledgment {
	raft_id leader;
	raft_term term;
	raft_index index; /* the last one that it acknowledges */
	int64_t sent_ms;
};

/* A log entry proposed by this node, tracked from raft_apply() until it commits. */
struct inflight_entry {
	struct raft_apply apply;             /* libraft request */
	struct queue link;                   /* node in consensus.inflights, until retired */
	struct inflight_entry *next_retired; /* next entry in consensus.retired */
	raft_index index;
	raft_term term;
	size_t size; /* entry size in bytes */
	int64_t submitted_us;
	bool grouped;                                   /* group commit was active for this entry */
	size_t n;                                       /* number of commands */
	size_t n_awaited;                               /* those that were not deferred */
	uint64_t tags[] __attribute__((counted_by(n))); /* proposal tag of each command, in order */
};

/* The outcome of a proposal, queued for delivery after libraft returns. */
struct proposal_outcome {
	uint64_t tag;     /* tag passed to consensus_propose() */
	enum status st;   /* status for ops.on_proposal_done */
	raft_index index; /* log index, if st is ST_OK */
	size_t offset;    /* offset of the result in outcome_queue.results */
	size_t len;       /* length of the result */
};

/* Proposal outcomes waiting to be passed to ops.on_proposal_done. */
struct outcome_queue {
	struct proposal_outcome *items; /* owned */
	size_t n;                       /* items in use */
	size_t cap;                     /* items allocated */
	struct buf results;             /* concatenated command results */
};

/* Proposed commands collected for the next Raft log entry. */
struct command_batch {
	struct buf bytes;   /* length-prefixed commands; see fsm.c */
	uint64_t *tags;     /* owned array of BATCH_COMMANDS_MAX proposal tags */
	size_t n;           /* number of commands */
	size_t n_deferred;  /* of those; see consensus_defer_proposal() */
	size_t n_quiet;     /* of those; see consensus_quiet_proposal() */
	int64_t started_us; /* time at which the first command was added */
};

/* Group commit state: how many commands the next log entry waits for when none is in flight.
 *
 * Clients that wait for each reply tend to split into two alternating groups, one committing while
 * the other waits, so every request takes two commits. Such clients send again right after a reply,
 * so a short delay lets one entry carry the commands of both groups. */
struct group_commit {
	size_t expected;     /* flush at this many commands; 0 means immediately */
	int64_t deadline_us; /* flush at this time even with fewer commands */
	unsigned misses;     /* consecutive waits after which many commands still arrived late */
	unsigned cooldown;   /* entries left to flush without waiting, after too many misses */
};

/* Type of a Raft membership change. */
enum change_kind {
	CHANGE_NONE,
	CHANGE_ADD,         /* add a learner, in two steps */
	CHANGE_PROMOTE,     /* promote a learner to voter */
	CHANGE_DEMOTE,      /* demote a voter to learner */
	CHANGE_REMOVE,      /* remove a member or a recorded plan */
	CHANGE_RECORD_PLAN, /* record a membership plan as a spare that is never promoted */
};

/* The Raft membership change in progress. */
struct pending_change {
	enum change_kind kind;
	struct raft_change request; /* libraft request */
	raft_id id;                 /* member being changed */
	raft_term term;             /* term in which the change was requested */
	consensus_change_cb cb;
	void *arg;
};

/* The leadership transfer in progress. */
struct pending_transfer {
	bool active;
	struct raft_transfer request; /* libraft request */
	raft_term term;               /* term in which the transfer started */
	consensus_change_cb cb;
	void *arg;
};

/* A vote request from a candidate that claims to be the target of a leadership transfer, kept in
 * case the leader's announcement of that transfer arrives after it. See receive.c. */
struct early_vote_request {
	struct raft_request_vote request; /* as received, not validated; term is 0 if none */
	char from_name[NODE_NAME_MAX];    /* node name of the candidate */
};

/* What this node has observed during the current search for a leader. See timer.c. */
struct campaign {
	raft_term term;       /* latest term seen, or 0 at startup */
	unsigned elections;   /* number of times that term has changed */
	raft_term yield_term; /* term in which it granted a pre-vote to a lower ID, or 0 */
	int64_t yield_end_ms; /* when it stops yielding in that term; 0 if it has not begun */
};

/* A Raft node: the libraft instance with its batching, flow control and snapshot state. */
struct consensus {
	struct raft raft;
	struct raft_io io;         /* wrapper around disk, passed to libraft */
	struct raft_io *disk;      /* log storage; borrowed */
	struct chunk_disk *chunks; /* snapshot chunk storage; borrowed */
	struct raft_fsm fsm;
	struct raft_tracer tracer;
	struct store *store;
	struct consensus_config config;
	struct consensus_ops ops;
	char name[NODE_NAME_MAX];
	char address[ADDRESS_MAX];                   /* this node's address in the configuration */
	char from_address[ADDRESS_MAX];              /* sender of the current message */
	char start_error[RAFT_ERRMSG_BUF_SIZE + 64]; /* startup error message */
	bool initialized;           /* raft_init() succeeded; raft_close() is required */
	bool started;               /* consensus_start() succeeded */
	bool closing;               /* consensus_close() was called */
	bool failed;                /* a fatal error occurred, or frozen is set */
	bool frozen;                /* see consensus_freeze() */
	enum status init_status;    /* result of raft_init(), for consensus_start() */
	unsigned depth;             /* nesting depth of calls into libraft */
	uint64_t generation;        /* incremented on entering and leaving libraft */
	bool processing;            /* process_state_changes() is running */
	bool reprocess;             /* process_state_changes() needs another pass */
	bool stale_message;         /* the current message is from an older term */
	bool disk_stalled;          /* see consensus_set_disk_stalled() */
	raft_term loaded_term;      /* term of the snapshot being loaded */
	raft_index loaded_index;    /* index of the snapshot being loaded */
	uint32_t loaded_version;    /* see consensus_loaded_state_version() */
	raft_id loaded_vote;        /* vote read from disk at startup */
	raft_term loaded_vote_term; /* term of loaded_vote */
	raft_io_tick_cb tick_cb;
	raft_io_recv_cb recv_cb;
	raft_io_close_cb io_closed_cb;
	void (*closed_cb)(void *arg);
	void *closed_arg;
	struct queue failed_appends; /* appends left pending after a disk failure */
	struct prng prng;            /* randomizes election timeouts */
	int64_t last_ms;             /* latest time read; keeps the clock monotonic */
	int64_t next_anomaly_ms;     /* earliest time for the next ops.on_anomaly */
	int64_t last_tick_us;        /* limits ticks to one per millisecond */
	unsigned chosen_timeout_ms;  /* election timeout last set by timer.c */
	int64_t promise_end_ms;      /* end of the promise not to vote, or 0 */
	int64_t learner_asked_ms;    /* last vote request that arrived while not a voter, or 0 */
	raft_term dead_leader_term;  /* term whose leader is known to be dead, or 0 */
	raft_id dead_leader_id;      /* leader of dead_leader_term */
	bool failover_timeout;       /* the timeout was chosen for a dead leader */
	struct campaign campaign;    /* cleared whenever a leader is known */
	raft_term leader_term;       /* term of the last message from the leader */
	raft_id leader_id;           /* leader for which the timeout was chosen */
	struct wire_leader_transfer transfer_grant; /* transfer announced by the leader */
	struct early_vote_request early_vote;
	struct peer peers[MEMBERS_MAX];
	struct recent_entries recent_entries;
	int64_t window_poll_ms;     /* time of the last send window poll */
	struct buf out;             /* message being encoded */
	struct command_batch batch; /* commands for the next entry */
	struct group_commit group_commit;
	struct commit_announcement announcement;
	struct sent_acknowledgment acknowledgment;
	struct queue inflights;         /* struct inflight_entry, oldest first */
	struct inflight_entry *retired; /* entries to free after libraft returns */
	size_t n_inflight;              /* entries in inflights */
	size_t inflight_commands;
	size_t inflight_bytes;
	struct outcome_queue outcomes;
	struct raft_barrier barrier; /* a new leader's no-op entry */
	raft_term barrier_term;      /* term for which the barrier was submitted */
	struct pending_change change;
	struct pending_transfer transfer;
	uint64_t checkpointed_bytes;    /* total applied bytes at the last commit checkpoint */
	raft_index checkpointed_index;  /* index in that checkpoint */
	int64_t checkpointed_ms;        /* when it was saved, or when the node started */
	struct term_history terms;      /* sent ahead of a snapshot; see outbox.c */
	raft_index terms_commit;        /* commit index up to which terms is current */
	struct raft_dispute dispute;    /* see dispute.h */
	int64_t dispute_ms;             /* when the dispute began */
	struct snapshotter snapshotter; /* takes local snapshots */
	struct fetch fetch;             /* fetches the leader's snapshot */
	struct block_read *block_reads; /* SERVE_READS_MAX slots, or NULL; owned */
	uint64_t notified_hash;         /* state hash at the last ops.on_state_change */
};

/* Begin a section that calls into libraft. Must be paired with libraft_leave(). Sections may
 * nest. */
void libraft_enter(struct consensus *c);

/* End a section begun with libraft_enter(). Leaving the outermost one processes Raft state changes
 * and may invoke application callbacks. */
void libraft_leave(struct consensus *c);

/* Put the Raft node into a permanent failed state. The first error is reported through
 * ops.on_fatal, or by consensus_start() during startup. */
void consensus_fatal(struct consensus *c, const char *reason);

/* Format a diagnostic and pass it to ops.trace, if set. Levels range from 1 (error) to 5
 * (trace). */
void consensus_trace(struct consensus *c, int level, const char *fmt, ...) PRINTF(3, 4);

/* Format a broken invariant and pass it to ops.on_anomaly. If the previous one was recent, it is
 * only traced. */
void consensus_anomaly(struct consensus *c, const char *fmt, ...) PRINTF(2, 3);

/* Return the ops.now_us clock in milliseconds. The result never decreases. */
int64_t consensus_now_ms(struct consensus *c);

/* Convert a libraft return code to a status. Unrecognized errors become ST_IO. */
enum status status_from_libraft(int rv);

/* Format a member's address for the Raft configuration: "name#id", with the Raft ID in hex. */
void member_address_format(const char *name, uint64_t id, char ret[ADDRESS_MAX]);

/* Extract the node name from a Raft member address of the form "name#id". */
void member_address_name(const char *address, char ret[NODE_NAME_MAX]);

/* Return the term of the log entry at index, or 0 if it does not exist or was compacted. The trail
 * is libraft's in-memory record of log indexes and terms. */
raft_term trail_term(const struct raft_trail *t, raft_index index);

/* Return the index of the last log entry, or the snapshot index if the log is empty. */
raft_index trail_last_index(const struct raft_trail *t);

/* Return the server with this ID in a Raft configuration, or NULL. */
const struct raft_server *configuration_find(const struct raft_configuration *conf, raft_id id);

/* Return the number of voters in a Raft configuration. */
size_t configuration_voter_count(const struct raft_configuration *conf);

/* Return a member's replication state, creating it if necessary. Returns NULL if there is none and
 * id is not in the Raft configuration. */
struct peer *consensus_get_peer(struct consensus *c, raft_id id);

/* Return the last index of the snapshot that was sent to a member within SNAPSHOT_RESEND_MS.
 * Returns 0 if there is none, if it must be sent again, or if peer is NULL. */
raft_index peer_recent_snapshot(struct consensus *c, const struct peer *peer);

/* Return the Raft ID of the current term's leader, which may be this node, or 0 if it is
 * unknown. */
raft_id consensus_leader_id(const struct consensus *c);

/* Initialize c->io, the raft_io that connects libraft to the storage backend and the network. */
void io_shim_init(struct consensus *c);

/* Pass an encoded InstallSnapshot message to libraft after holding it back while the snapshot's
 * chunks were downloaded. The message is validated again and silently dropped if it is now invalid.
 * Borrows bytes. */
void deliver_install_snapshot(struct consensus *c, raft_id from, const char *from_name,
                              const uint8_t *bytes, size_t len);

/* Implement raft_io.send: encode a libraft message and send it through ops.send. Always returns 0,
 * even if the message is dropped. cb runs before this returns, unless log entries have to wait for
 * link capacity. */
int io_shim_send(struct raft_io *io, struct raft_io_send *request,
                 const struct raft_message *message, raft_io_send_cb cb);

/* Send the encoded message in c->out to a Raft member through ops.send, without a delivery
 * guarantee. If encoding failed, the message is dropped and the error is traced. */
void send_to_member(struct consensus *c, raft_id id, const char *name, enum traffic_class traffic);

/* Initialize an empty send window, which tracks the log entries being sent to one member. */
void send_window_init(struct send_window *window);
/* Reset the leader's flow control state for one member: treat all log entries in flight to it as
 * lost, and complete the queued send requests with status, a libraft return code. */
void send_window_reset(struct send_window *window, int status);

/* Discard the log entries queued for sending to all members, and complete their libraft send
 * requests with RAFT_CANCELED. */
void send_window_cancel_all(struct consensus *c);
/* Record n entries appended to the local log, and limit each follower to as many unacknowledged
 * entries as currently make up INFLIGHT_BYTES_MAX. A follower holds them in memory until its disk
 * accepts them, and libraft can only limit their number. */
void send_window_on_append(struct consensus *c, const struct raft_entry entries[], unsigned n);
/* Queue an AppendEntries message for a member, skipping entries already in flight. Returns true if
 * it was queued; cb then runs when all entries are sent, possibly before this returns. Returns
 * false, without calling cb, if there is nothing new to send or allocation fails. */
CHECKED bool send_window_enqueue(struct consensus *c, struct peer *peer,
                                 struct raft_io_send *request, const struct raft_message *m,
                                 raft_io_send_cb cb);
/* Send a copy of the AppendEntries message m without its entries, as a heartbeat. */
void send_window_heartbeat(struct consensus *c, struct peer *peer, const struct raft_message *m);
/* Handle a member's rejection of the entries after index `rejected` by resetting its send window.
 * Repeated rejections caused by the same gap are ignored. */
void send_window_on_reject(struct consensus *c, raft_id id, raft_index rejected);
/* Send queued log entries to all members, as far as their links have capacity. */
void send_window_flush_all(struct consensus *c);

/* Return the time in milliseconds at which queued entries or a commit index notification next need
 * processing, or INT64_MAX if there are none. */
int64_t send_window_deadline_ms(const struct consensus *c);

/* Return the time in microseconds by which the pending batch of commands must be flushed: 0 for
 * immediately, or INT64_MAX if it is empty. */
int64_t batch_deadline_us(const struct consensus *c);

/* Initialize the libraft state machine callbacks and the proposal buffers. */
void fsm_init(struct consensus *c);
/* Raise a fatal error because the replicated state has a newer version than this node supports. */
void fsm_fail_unsupported_version(struct consensus *c);

/* Free the buffers that hold proposed Raft commands and their outcomes. No log entry proposed by
 * this node may still be in flight. */
void fsm_close(struct consensus *c);

/* Fail every proposal that was submitted to Raft and is not yet applied, with status st. The
 * outcomes are only queued; outcome_queue_deliver() reports them. */
void inflight_fail_all(struct consensus *c, enum status st);

/* Fail pending proposals if leadership was lost, and free completed entries. Call after libraft
 * returns. */
void inflight_poll(struct consensus *c);

/* Call ops.on_proposal_done for each completed Raft proposal whose outcome is queued. Must not be
 * called from within libraft. */
void outcome_queue_deliver(struct consensus *c);

/* Queue a proposal's outcome for delivery, copying o->len bytes of result. Allocation failure is
 * fatal. */
void outcome_queue_add(struct consensus *c, const struct proposal_outcome *o,
                       const uint8_t *result);

/* During startup, apply the log up to the commit index saved by the previous run, if any. */
void commit_checkpoint_restore(struct consensus *c);

/* Save the commit index to disk if it has advanced, and either a second has passed or
 * config.checkpoint_bytes of commands were applied since it was last saved. */
void commit_checkpoint_save_if_due(struct consensus *c);

/* Return true if a vote request, sent or received, must be dropped because another voter has a
 * newer log than the candidate. */
bool election_is_delayed(const struct consensus *c, const struct raft_request_vote *request);

/* Replace libraft's random election timeout with one that is staggered, so that voters time out one
 * after another, to avoid split votes. Call after libraft returns. */
void election_timer_update(struct consensus *c);

/* Return a candidate whose election has timed out to the pre-vote phase, so that it does not keep
 * incrementing its term. Call before each libraft tick. */
void election_timer_before_tick(struct consensus *c);

/* Record that this node has granted a pre-vote to a candidate. */
void election_on_pre_vote_granted(struct consensus *c, raft_id candidate);

/* Return true if a pre-vote that this node has just received must be discarded, so that a candidate
 * with a lower ID can start its election first. This avoids a split vote (Raft thesis, 3.4), and
 * delays an election by at most a quarter of an election timeout and one retry. */
bool election_should_yield(struct consensus *c);

/* Advance the pending membership change and leadership transfer, and invoke their callbacks if they
 * have finished. Call after libraft returns. */
void change_poll(struct consensus *c);

/* Complete the pending membership change and leadership transfer, if any, with status st. */
void change_fail_pending(struct consensus *c, enum status st);

/* Check that a decoded peer message is safe to pass to libraft, which asserts on inconsistent
 * input. The caller must drop the message unless this returns ST_OK. */
CHECKED enum status validate_message(struct consensus *c, raft_id from,
                                     struct wire_raft_message *w);

/* Persistent Raft state as loaded from disk, to be validated before libraft uses it. */
struct loaded_state {
	raft_term term;
	raft_id vote;
	const struct raft_snapshot *snapshot; /* NULL if there is no snapshot */
	raft_index start;                     /* index of the first entry */
	const struct raft_entry *entries;
	size_t n;
};

/* Return the state version after all of the stored entries, whether or not they are committed.
 * Returns STATE_VERSION_NONE if they name none. */
uint64_t fsm_loaded_state_version(const struct loaded_state *loaded);

/* Check that the term, vote, snapshot and log loaded from disk are consistent. Returns ST_OK, or
 * ST_CORRUPT with a static description in *reason. */
CHECKED enum status validate_loaded_state(const struct loaded_state *l, const char **reason);

/* Check that a loaded log, which passed validate_loaded_state(), contains the entry in the commit
 * checkpoint, if there is one. Returns ST_OK, or ST_CORRUPT with the cause in c->disk->errmsg. */
CHECKED enum status commit_checkpoint_verify(struct consensus *c, const struct loaded_state *l);

#endif
