/* The sans-I/O core of a replica, which connects the cluster state machine, Raft and the store.
 *
 * All functions run on one thread. Time, randomness, networking and durable writes come from
 * core_ops, so the simulator runs the same code as production.
 *
 * A write starts with core_write() and is forwarded to the leader if necessary. The leader proposes
 * it, and the callback runs once it is committed and applied.
 *
 * A read starts with core_read(). The leader records its commit index and confirms its leadership
 * in one round for all waiting reads. Once this node has applied that index, the callback runs and
 * may query the store. See replication/cluster/rounds.h. */
#ifndef REPLICATION_REPLICA_CORE_H
#define REPLICATION_REPLICA_CORE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "replication/cluster/cluster.h"
#include "replication/consensus/consensus.h"
#include "replication/replica/report.h"

struct core;
struct peer_channel;

/* Events that the replica reports through core_ops.on_event. The fields of struct core_event that
 * each one sets are in parentheses. */
enum core_event_type {
	CORE_EV_STATE,        /* cluster state changed (from, to, reachable, needed, text) */
	CORE_EV_MEMBER,       /* a peer became reachable or unreachable (peer, up) */
	CORE_EV_LEADER,       /* the leader changed; peer is "" if there is none (peer, term) */
	CORE_EV_VOTE,         /* this node voted for a candidate (peer, term) */
	CORE_EV_LEADER_DEAD,  /* the leader exited, so this node starts an election (peer, term) */
	CORE_EV_QUORUM,       /* a quorum confirmed the leader after a member became unreachable */
	CORE_EV_STALLED,      /* this process stalled, causing the events that follow (span_us) */
	CORE_EV_COUNTDOWN,    /* minority shutdown countdown started or was canceled (up) */
	CORE_EV_POSTPONED,    /* the countdown runs for another span_us; text is the reason */
	CORE_EV_SHUTDOWN,     /* the countdown expired; the node stops if force is set */
	CORE_EV_ALARM,        /* an alarm was raised or cleared (alarm, up, text) */
	CORE_EV_BOOTSTRAPPED, /* the node's identity changed (text) */
	CORE_EV_MEMBERSHIP,   /* this leader started a membership change step (peer, text) */
	CORE_EV_SYNC,         /* a snapshot transfer is running or has ended (up, text) */
	CORE_EV_SNAPSHOT,     /* a local snapshot is complete (text) */
	CORE_EV_TRACE,        /* diagnostic message, from 1 = error to 5 = trace (level, text) */
	CORE_EV_FATAL,        /* the node cannot continue safely (text) */
	CORE_EV_INCOMPATIBLE, /* the cluster's state version is too new for this node (text) */
};

/* An event reported by the replica, such as a leader change or an alarm. type determines which
 * fields are set. */
struct core_event {
	enum core_event_type type;
	enum alarm alarm; /* ALARM: the alarm raised or cleared */
	enum cluster_state from;
	enum cluster_state to;
	bool up;
	/* SHUTDOWN: the node stops; MEMBER down: the peer is known to have exited */
	bool force;
	int level;
	/* STALLED: duration; MEMBER down: idle time; COUNTDOWN: time remaining */
	int64_t span_us;
	int64_t work_us; /* STALLED: part of span_us spent on the previous step's actions */
	unsigned reachable;
	unsigned needed;
	uint64_t term;
	const char *peer; /* valid only during the callback */
	const char *text; /* valid only during the callback */
};

/* Clock, randomness, network and storage callbacks that the node or the simulator supplies to the
 * replica core. Each receives arg. */
struct core_ops {
	void *arg;
	int64_t (*now_us)(void *arg);  /* current CLOCK_BOOTTIME, not cached */
	int64_t (*wall_ms)(void *arg); /* milliseconds since the epoch */
	uint64_t (*random)(void *arg); /* from the operating system, or a simulator's seed */
	void (*send)(void *arg, const char *peer, enum traffic_class traffic, const uint8_t *bytes,
	             size_t len);
	/* Return the bytes of normal-priority messages still queued for peer. May be NULL if links
	 * never queue. */
	size_t (*backlog)(void *arg, const char *peer);
	/* Write the identity durably before returning. A failure is fatal to the node. */
	enum status (*persist)(void *arg, const struct identity *id);
	/* Write a noncritical identity update in the background, in order with persist(). Failures
	 * are not reported. If NULL, persist() is used. */
	void (*persist_async)(void *arg, const struct identity *id);
	/* Move this incarnation's Raft data aside and restart the process as an empty node. */
	void (*reset)(void *arg, const char *reason);
	void (*on_event)(void *arg, const struct core_event *ev);
	/* Report how many bytes of the stored state core_start() has loaded. May be NULL. */
	void (*on_load_progress)(void *arg, uint64_t done, uint64_t total);
	/* Start or stop maintaining a link to peer. Links to the expected members are always
	 * maintained. May be NULL if all nodes are connected. */
	void (*maintain_link)(void *arg, const char *peer, bool keep);
	/* Complete the status report that this node sends to its peers. The state and session count
	 * are already set in *ret. May be NULL. */
	void (*fill_report)(void *arg, struct member_report *ret);
};

/* Cluster, Raft and store settings of one replica. */
struct core_config {
	struct cluster_config cluster;
	unsigned election_ms;
	/* upper bound on randomized timeouts: twice the setting of this name */
	unsigned election_max_ms;
	unsigned heartbeat_ms;
	unsigned snapshot_threshold;
	unsigned snapshot_trailing;
	uint64_t snapshot_bytes;   /* command bytes between snapshots; 0 to count only entries */
	uint64_t checkpoint_bytes; /* command bytes between commit checkpoints */
	struct log_budget log_budget;
	uint32_t block_bytes; /* snapshot bytes fetched per message; 0 for the maximum */
	bool trace;           /* emit Raft trace events, at the cost of formatting each message */
	int64_t request_timeout_us;
	int64_t consistency_interval_us; /* time between checks; 0 for on demand only */
	int64_t scrub_period_us;         /* time to scrub the whole store; 0 disables it */
	/* store limits to set while leader; 0 leaves them unchanged */
	struct store_limits limits;
};

/* Create a replica core. Copies config and ops; the objects that disks refers to must outlive the
 * core. Returns ST_OK, ST_NOMEM, or ST_INVALID with details in *fault. */
CHECKED enum status core_new(const struct core_config *config, const struct core_ops *ops,
                             const struct identity *identity, const struct consensus_disks *disks,
                             struct parse_error *fault, struct core **ret);

/* Start the replica, loading its Raft log if the node already has an identity. On failure, returns
 * an error such as ST_CORRUPT or ST_IO with a description in *reason. */
CHECKED enum status core_start(struct core *c, const char **reason);

/* Fail all pending requests and stop Raft. closed_cb is called once no operation is in flight,
 * possibly before this returns. */
void core_close(struct core *c, void (*closed_cb)(void *arg), void *arg);

/* Free the replica and its store. If it was started, core_close() must have completed. Accepts
 * NULL. */
void core_free(struct core *c);

/* Notify the replica that a link to peer was established. epoch distinguishes successive links to
 * the same peer. */
void core_link_up(struct core *c, const char *peer, uint64_t epoch);

/* Notify the replica that the link to peer identified by epoch was closed. */
void core_link_down(struct core *c, const char *peer, uint64_t epoch);
/* Notify the replica that a liveness connection (an idle connection that the kernel closes if the
 * peer exits) is open next to the link identified by epoch. */
void core_link_liveness_up(struct core *c, const char *peer, uint64_t epoch,
                           const struct link_endpoints *ends);

/* Notify the replica that the process of peer has exited, as detected by the liveness connection of
 * the link identified by epoch. */
void core_link_dead(struct core *c, const char *peer, uint64_t epoch);
/* Notify the replica that peer was reached, but one of the two nodes rejected the connection for
 * the given reason. */
void core_link_rejected(struct core *c, const char *peer, enum node_refusal reason);
/* Report that a peer's host responds while its process does not. That postpones a minority
 * shutdown, and has no effect on fencing. */
void core_link_stalled(struct core *c, const char *peer);

/* Process a Raft, cluster or other inter-member message from peer. epoch identifies the connection
 * on which it arrived, as passed to core_link_up(). */
void core_receive(struct core *c, const char *peer, uint64_t epoch, const uint8_t *bytes,
                  size_t len);

/* Process a message from a node that is not connected as a member. A valid cluster message
 * indicates that the sender considers this node part of its own cluster; anything else is
 * ignored. */
void core_receive_nonmember(struct core *c, const char *peer, const uint8_t *bytes, size_t len);

/* Return the time at which core_run() is next due, on the core_ops.now_us clock, or 0 if work is
 * already pending. */
int64_t core_deadline_us(const struct core *c);

/* Run expired timers and send the proposals and read confirmation rounds batched since the last
 * call. Call once per event loop iteration, before blocking. Returns the time at which it must be
 * called again. */
int64_t core_run(struct core *c);

/* Completion callback for core_write() and core_read(). st is one of:
 *
 * - ST_OK: for a write, result is the output of store_apply(); for a read, query the store now.
 * - ST_FENCED: the request was rejected and had no effect.
 * - ST_UNKNOWN: the write may or may not have been committed.
 * - ST_TIMEOUT or ST_NO_LEADER: the read was not confirmed in time. */
typedef void (*core_done_cb)(void *arg, enum status st, const uint8_t *result, size_t len);

/* Replicate one store command, which must pass command_check(). Copies bytes and sets the command's
 * origin and timestamps. On ST_OK, cb is called exactly once, never before this returns. Returns
 * ST_BUSY, without calling cb, if too many requests are pending. */
CHECKED enum status core_write(struct core *c, const uint8_t *bytes, size_t len, core_done_cb cb,
                               void *arg);
/* Start a linearizable read; query the store in cb if it reports success. On ST_OK, cb is called
 * exactly once, never before this returns. Returns ST_BUSY, without calling cb, if too many
 * requests are pending. */
CHECKED enum status core_read(struct core *c, core_done_cb cb, void *arg);

/* Return the registry of watches on store objects (see replication/store/watch.h). core_run()
 * delivers their notifications. */
struct watch_table *core_watches(struct core *c);

/* Record that a session was read, which renews its TTL. The renewal is replicated later, in a
 * batch. */
void core_touch(struct core *c, const struct session_id *id);

/* Return the random, nonzero ID that this process puts in its store commands, for deduplication and
 * as the owner of sessions. It changes on every restart and is distinct from core_process_id(). */
uint64_t core_origin(const struct core *c);

/* Return the ID that identifies this run of the node's process in cluster heartbeats. */
uint64_t core_process_id(const struct core *c);

/* Return whether this node considers a member's process alive, suspect or dead. process is that
 * member's core_process_id(); an unknown ID yields RUN_DEAD. A process that only the leader can
 * reach is alive, because messages to it are relayed. See cluster_run_liveness() for grace_us.
 *
 * That period lasts until at least a few seconds after this node has started, rejected requests or
 * been cut off while syncing. Meanwhile, an unknown ID is suspect too, if some member is
 * unreachable. */
enum run_liveness core_process_liveness(const struct core *c, uint64_t process, int64_t grace_us);

/* Return the channel to the HTTP threads of other nodes (replication/replica/peer_channel.h), owned
 * by c. */
struct peer_channel *core_peer_channel(struct core *c);

/* Return the local copy of the replicated store, owned by c. It may be stale; use core_read() for
 * linearizable reads. */
struct store *core_store(struct core *c);

/* Return this node's persistent identity, including its cluster ID and Raft ID. It is owned by
 * c. */
const struct identity *core_identity(const struct core *c);

/* Fill *status with this node's view of the cluster and *raft with its Raft state. */
void core_status(const struct core *c, struct cluster_status *status, struct raft_view *raft);

struct cluster_explanation;

/* Fill *ret with the reason for this node's current cluster state and the inputs to that
 * decision. */
void core_explain(const struct core *c, struct cluster_explanation *ret);

/* The latest status report from one cluster member, which may be this node. */
struct core_report {
	char name[NODE_NAME_MAX];
	int64_t received_us; /* CLOCK_BOOTTIME */
	struct member_report report;
};

/* Return the named member's latest status report, valid until the next core_run(). Returns NULL if
 * it has sent none, because it was never reachable. */
const struct core_report *core_member_report(const struct core *c, const char *name);
/* Send this node's updated status report to its peers in the next event loop iteration. */
void core_schedule_report(struct core *c);

/* Return the named member's estimated CLOCK_BOOTTIME minus this node's. The result has error_us ==
 * -1 if the member or its offset is unknown. */
struct clock_offset core_clock_offset(const struct core *c, const char *name);

/* Disk space condition, as reported by the disk space alarm. */
enum core_disk {
	CORE_DISK_OK,
	CORE_DISK_LOW,  /* this node has no reserve space left */
	CORE_DISK_FULL, /* leader only: a majority is out of space, so writes are rejected */
};

/* Return whether disk space is sufficient, low on this node, or exhausted on a majority of the
 * voters. */
enum core_disk core_disk_space(const struct core *c);
/* Set whether this node's on-disk data will be lost when it stops. While set, the node is not
 * counted among the members that can store entries. */
void core_set_disk_lost(struct core *c, bool lost);

/* Set whether the disk is unresponsive. While it is, this node does not vote and does not remain
 * leader for long. See consensus_set_disk_stalled(). */
void core_set_disk_stalled(struct core *c, bool stalled);

/* Return the Raft state cached by the last loop iteration, without refreshing it. Valid until the
 * next call into the core. */
const struct raft_view *core_raft_view(const struct core *c);

/* Return the current state of this node's cluster state machine, such as CLUSTER_FENCED. */
enum cluster_state core_state(const struct core *c);
/* Return true if this node may serve requests: it is the leader and holds a lease, or it is a
 * follower with an unexpired confirmation from the leader. */
bool core_may_serve(const struct core *c);
/* Return true if a confirmed read timed out several seconds ago and none has succeeded since. The
 * replica then repeats a read of its own until one does. Failed writes and reads that were rejected
 * at a limit do not count. */
bool core_reads_are_failing(const struct core *c);
/* Return true once the members have agreed on a format version for the replicated state. It is
 * false in a new cluster, and while the version is too old. Writes wait until then. */
bool core_has_state_version(const struct core *c);
/* Return the state version, or a newer one from the log that this node loaded when it started. A
 * restarted node applies the end of its log only after it has heard from a leader. */
uint32_t core_seen_state_version(const struct core *c);
/* Return true if client requests are currently rejected, with the status in *ret_reason. A brief
 * period without a leader does not cause rejection. */
bool core_rejects_requests(const struct core *c, enum status *ret_reason);

/* Fill ret with the sorted names of up to cap reachable members, including this node, and return
 * their number. */
size_t core_reachable_members(const struct core *c, char ret[][NODE_NAME_MAX], size_t cap);

/* Completion callback for an operator's membership command. st is ST_OK once the membership plan is
 * recorded or leadership is transferred. text is the message for the operator. */
typedef void (*core_membership_cb)(void *arg, enum status st, const char *text);

/* Submit an operator's membership command, forwarding it to the leader if necessary. cb is called
 * exactly once, possibly before this returns. */
void core_change_membership(struct core *c, const struct membership_command *command,
                            core_membership_cb cb, void *arg);

/* Form a new cluster from the n members in names, at an operator's request. They must include this
 * node, be reachable, have no data and form a quorum of the expected members; otherwise an error is
 * returned. text receives a message for the operator. */
CHECKED enum status core_bootstrap(struct core *c, const char names[][NODE_NAME_MAX], size_t n,
                                   char text[CHANGE_TEXT_MAX]);

/* Discard stale information about peers and request fresh state from all of them. Does not change
 * the Raft membership or the leader's lease, so it is safe at any time. */
void core_reset_view(struct core *c);

/* Return the Raft ID of the most up-to-date voter that is reachable, serving and not draining,
 * preferring those that have not just restarted. Returns 0 if there is none or this node is not the
 * leader. */
uint64_t core_find_successor(struct core *c);
/* Try to transfer Raft leadership, preferably to core_find_successor(), then call done_cb
 * regardless of the outcome. It is called before this returns if this node is not the leader, is
 * the only voter or cannot start the transfer. */
void core_transfer_leadership(struct core *c, void (*done_cb)(void *arg), void *arg);

/* Return the number of read and write requests that have not completed. */
size_t core_pending_count(const struct core *c);
/* Return the number of requests rejected since startup because too many were pending. */
uint64_t core_rejected_count(const struct core *c);

#endif
