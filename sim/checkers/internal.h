/* State and hooks shared by the invariant checkers. Private to sim/checkers. */
#ifndef SIM_CHECKERS_INTERNAL_H
#define SIM_CHECKERS_INTERNAL_H

#include "../lin/history.h"
#include "sim/checkers/check.h"
#include "sim/workloads/client.h"
#include "sim/world.h"

enum { VOTES_MAX = 1 << 14, LEADER_ACKS_MAX = 4 };

/* One out of this many snapshots is reassembled to verify its content. */
enum { SNAPSHOT_VERIFY_INTERVAL = 16 };

/* All entries that any node has held at one Raft log index, one per term. */
struct log_slot {
	unsigned n;
	struct log_prefix entries[SIM_TERMS_PER_INDEX];
	struct log_prefix committed; /* the committed entry, or all zeros if none */
	raft_term seen_term;         /* term of the first node seen to know of the commit */
	uint64_t digest;             /* store digest after this entry, or 0 if not yet seen */
};

/* A follower's most recent acknowledgment of a given leader and term. */
struct leader_ack {
	uint64_t voter; /* Raft ID of the follower's incarnation */
	uint64_t term;
	uint64_t leader_id;
	int64_t sent_us;
};

/* A follower's promise to its leader not to vote for another candidate, as last sent in a
 * heartbeat. */
struct promise {
	uint64_t voter; /* Raft ID of the follower's incarnation */
	uint64_t leader_id;
	uint64_t term;
	int64_t until_us; /* expiry on the voter's clock */
};

/* Checker state for one session, collected from all replies and all replicas. */
struct session_watch {
	uint64_t epoch_index; /* highest log index at which its epoch was observed */
	uint64_t epoch;       /* highest epoch observed at epoch_index */
	bool epoch_final;     /* epoch was observed after the whole entry was applied */
	uint64_t index;       /* highest applied index at which it was observed */
	int64_t created_ms;   /* creation time seen at index; distinguishes re-creations */
};

/* Summary of a session's oldest writes, all of which have completed. */
struct completed_writes {
	uint64_t id;       /* operation ID of the latest of these writes */
	uint64_t revision; /* highest log index at which one of them took effect */
};

/* A vote cast in a Raft election. voter and candidate are Raft IDs. */
struct vote {
	uint64_t voter;
	uint64_t term;
	uint64_t candidate;
	bool erased; /* by a rollback of the voter's disk */
};

/* The Raft IDs of a configuration's members, or of its voters only. */
struct member_ids {
	uint64_t ids[MEMBERS_MAX];
	size_t n;
};

/* What may justify the extension of a node's shutdown countdown, as the simulator has observed it.
 * Times are on that node's clock, and 0 means not since its process started. */
struct extension_evidence {
	int64_t received_us[SIM_NODES_MAX];  /* when it last received a message from each peer */
	int64_t delivered_us[SIM_NODES_MAX]; /* when each peer last received one from it */
	int64_t due_us;                      /* when its next loop iteration should run */
	bool was_paused;                     /* since the countdown started or was last extended */
};

/* Checker state for one simulated node. */
struct node_watch {
	uint64_t led_term; /* latest term in which the node was leader */
	int64_t led_us;    /* when it was first seen as leader in led_term */
	raft_index commit; /* highest committed index checked so far */
	struct leader_ack acks[LEADER_ACKS_MAX];
	struct extension_evidence extension;
	int64_t config_us; /* time of the last configuration change */
	uint64_t config_hash;
	struct member_ids voters;      /* voters of the current configuration */
	struct member_ids prev_voters; /* voters of the previous configuration */
	uint64_t reported_vote_term;   /* latest term for which it reported a vote */
	uint64_t released_term;        /* term whose lease it released deliberately */
	int64_t commits_us;            /* since when nothing has delayed the commit of its writes */
	uint64_t commits_term;         /* its term since then */
	int64_t serve_us;              /* last time it was seen to be allowed to serve */
	uint64_t serve_term;           /* its term at serve_us */
	int64_t serve_end_us;          /* when it was first seen to stop serving, or 0 */
	struct promise promise;        /* the latest promise it sent */
	int conflict_alarms;           /* active log conflict alarms of its process */
	uint64_t fenced_chain;         /* hash of its log when a conflict fenced it, or 0 */
	size_t copied_members;  /* size of its configuration at the start, if it is an old copy */
	bool served;            /* it has served since its process started */
	bool shutdown_reported; /* shutdown was reported for the current countdown */
	bool stopped;           /* it shut itself down, with no valid cause found yet */
	int64_t countdown_from_us; /* earliest possible countdown start, on its clock */
	int64_t countdown_to_us;   /* latest possible countdown start, on its clock */
	uint64_t seen_index;       /* applied index at which its store was last checked */
	size_t registers;          /* number of register sessions at seen_index */
	uint32_t version;          /* last reported state version */
	int64_t newer_us;          /* when it first saw a leader with a newer state version, or 0 */
	uint64_t digest_index;     /* index of the last digest comparison */
	unsigned unchanged;        /* loop iterations in which digest_index did not advance */
	int64_t last_fault_us;     /* last time a fault affected it */
	int64_t ok_us;             /* last time it served a client successfully */
	int64_t unserved_us;       /* first request since then, or 0 if there has been none */
	uint64_t boot;
	uint64_t raft_id;
	uint64_t ops_ok;           /* successful operations since the cluster recovered */
	raft_index snapshot;       /* index of its on-disk snapshot at the last check */
	bool snapshotting;         /* it is taking a snapshot */
	int64_t snapshot_start_us; /* when that snapshot was started */
	uint64_t fetch_generation; /* generation of the active snapshot fetch, or 0 */
	uint64_t fetch_index;      /* log index of the snapshot being fetched */
	int64_t fetch_start_us;    /* when the fetch was started */
};

/* State of all invariant checkers for one simulation run. */
struct checks {
	struct log_slot *slots; /* owned; indexed by log index */
	raft_index n_slots;
	raft_index committed;       /* highest committed index observed */
	uint64_t *leaders;          /* owned; leader's Raft ID by term, or 0 if none */
	uint64_t *transfer_targets; /* owned; announced leadership transfer target by term */
	uint64_t *leader_processes; /* owned; leader's node_process_id() by term, or 0 if none */
	uint64_t newest_term;       /* highest term that has had a leader */
	uint64_t contested_term;    /* latest term won during an election for a later term */
	uint64_t risked_term;       /* latest term whose leader tried a transfer during a fault */
	struct vote *votes;         /* owned; hash table */
	struct node_watch watches[SIM_NODES_MAX];
	uint64_t max_observed_index; /* highest log index that a client has observed */
	uint64_t cluster_id;         /* the ID that all nodes must share */
	bool had_old_copy;           /* the first node has started from one */
	int64_t data_loss_us;        /* last time any disk lost data */
	int64_t transfer_us;         /* longest expected snapshot transfer since healing */
	int64_t serving_us;          /* last time any node was seen not serving */
	uint64_t config_hash;        /* hash of the current configuration */
	uint64_t
	    config_commit; /* highest index at which a configuration was known to be committed */
	struct member_ids config;        /* members at config_commit */
	struct member_ids leader_config; /* members last known to the latest leader */
	unsigned clique;                 /* bitmask of a fault-free, connected majority */
	int64_t clique_us;               /* start of that majority's fault-free period */
	int64_t impaired_us;             /* latest time at which any node or link had a fault */
	struct completed_writes completed[SIM_SESSIONS];
	uint64_t revisions[SIM_OPS_MAX]; /* log index of each write, or 0 if unknown */
	struct session_watch sessions[SIM_SESSIONS];
	struct history history;         /* owned; client invocations and outcomes */
	struct object_tracker *objects; /* owned; by object number, starting at 1 */
	uint64_t first_object;          /* objects with lower numbers no longer exist */
	uint64_t objects_index;         /* highest applied index at which objects were checked */
	struct retention *retention;    /* owned; NULL in a run without MCP clients */
	int64_t objects_check_us;       /* time of the next periodic object check */
};

/* Return a nonzero ID for a node's current process, unique across all nodes and restarts in the
 * run. */
static inline uint64_t node_process_id(const struct node *node)
{
	return node->generation << 8 | (node->index + 1);
}

/* Return the checkers' record for a log index, growing the table if necessary. A later call may
 * invalidate the pointer. */
struct log_slot *check_get_log_slot(struct world *w, raft_index index);

/* Return true if a disk lost data so recently that its entries may not have been replicated again
 * yet. */
bool check_has_recent_data_loss(const struct world *w);

/* Inspect an outgoing Raft message. A vote that it grants must be on disk and must not break a
 * promise to a leader. */
void vote_check_on_send(struct node *from, const struct node *to, const uint8_t *bytes, size_t len);

/* Inspect an outgoing cluster message and record the sender's promise to its leader, if it contains
 * one. */
void promise_check_on_send(struct node *from, const uint8_t *bytes, size_t len);
/* Verify that the leader of term has really exited, now that node has declared it dead. */
void vote_check_leader_dead(struct node *node, uint64_t term);
/* Verify that a node reports its vote in a term only once, even across restarts. */
void vote_check_reported_once(struct node *node, uint64_t term);
/* Return the Raft ID of the candidate that voter voted for in term, or 0 if it did not vote. */
uint64_t vote_lookup(struct checks *k, uint64_t voter, uint64_t term);
/* Verify after a loop iteration that a node's release supports its state version. */
void release_check_node(struct node *node);

/* Verify that a node that encounters an unsupported state version stops with CORE_EV_INCOMPATIBLE
 * and reports both versions. */
void release_check_rejection(struct node *node, const struct core_event *ev);
/* Record the latest committed configuration and the latest leader's configuration after a node's
 * loop iteration. */
void member_track_config(struct node *node);

/* Verify that a node that stops because it was removed is really no longer a member. */
void member_check_removed(struct node *node);

/* Verify that a majority of voters persisted a vote for an election's winner. */
void member_check_election(struct node *winner);

/* Verify at the end of the run that no membership change is pending and that removed nodes have
 * stopped. */
void member_check_final(struct world *w);
/* Reset the tracking of snapshots and fetches when a node's process starts. */
void snapshot_check_on_start(struct node *node);

/* Track and verify a node's snapshots and fetches after a loop iteration. */
void snapshot_check_node(struct node *node);

/* Verify at the end of the run that no snapshot or fetch is stuck. */
void snapshot_check_final(struct world *w);
/* Track whether a node is allowed to serve after a loop iteration, for the lease checks. */
void lease_check_node(struct node *node);

/* Verify that no earlier leader's lease is still valid when a node wins an election. */
void lease_check_election(struct node *winner);
/* Reset the tracking of the minority shutdown countdown when a node's process starts. */
void shutdown_check_on_start(struct node *node);

/* Update the minority shutdown checker after a node's loop iteration. */
void shutdown_check_node(struct node *node);

/* Run the periodic checks of all nodes' minority shutdown countdowns. */
void shutdown_check_tick(struct world *w);
/* Verify the session invariants for the reply to a successful write. */
void session_check_write(struct node *node, const struct op *op);

/* Verify the session invariants for the reply to a read. */
void session_check_read(struct node *node, const struct op *op);

/* Verify the sessions in a node's store, if it has applied entries since the last check. */
void session_check_node(struct node *node);

/* Verify that backing up and restoring a node's store reproduces its state. */
void session_check_backup(struct node *node);
/* Verify that a node's store holds only sessions that clients created. others is the number
 * expected in addition to the register sessions. */
void session_check_count(struct node *node, size_t others);
/* Return the committed entry at index from any node's disk, or NULL if no disk still has it. */
const struct disk_entry *check_find_committed_entry(struct world *w, uint64_t index);
/* Record the invocation of an operation on a workload object. */
void object_check_on_invoke(struct world *w, const struct op *op);

/* Record the outcome of an operation on a workload object. */
void object_check_on_outcome(struct world *w, const struct op *op);

/* Verify the workload objects in a node's store after a loop iteration. */
void object_check_node(struct node *node);

/* Run the periodic expiry checks of workload objects on the leader. Does nothing until all faults
 * have healed. */
void object_check_tick(struct world *w);
/* Add an operation's outcome to the history used for linearizability checking. */
void history_record_outcome(struct world *w, const struct op *op);

/* Check the client history for linearizability and fail the run on a violation. A search that
 * exceeds SIM_LIN_STEPS is counted as undecided. */
void history_check_linearizable(struct world *w);
/* Verify the Raft safety properties of a node's log and store after a loop iteration. */
void log_check_node(struct node *node);
/* Return how many members of v have the log up to index on disk. chain is the expected hash of that
 * log prefix. */
unsigned check_count_durable_copies(struct world *w, const struct member_ids *v, raft_index index,
                                    uint64_t chain);

/* Return the Raft IDs of the voters in a node's current configuration. */
struct member_ids check_get_voters(const struct raft_view *view);
/* Return true if the healthy, mutually reachable nodes that may vote form a majority, so that they
 * could replace a failed leader immediately. */
bool liveness_can_elect(struct world *w);

/* Run the periodic liveness checks: availability, shutdown countdowns, hung leaders and recovery
 * after healing. */
void liveness_check_tick(struct world *w);
/* Verify that an election did not depose the leader of a fault-free majority, except by leadership
 * transfer. Call before recording winner as the latest leader. */
void liveness_check_election(struct node *winner);

/* Verify after a loop iteration that a node without seeds has admitted nobody. */
void growth_check_node(struct node *node);

/* Verify after a loop iteration that an old copy (environment/growth.h) neither serves nor admits.
 */
void growth_check_old_copy(struct node *node);

/* Track a node's log conflict alarms, which only an old copy or a schedule with witnesses may
 * cause. */
void conflict_check_alarm(struct node *node, const struct core_event *ev);

/* Verify that a node that a log conflict has fenced stays fenced and keeps its log. */
void conflict_check_node(struct node *node);

#endif
