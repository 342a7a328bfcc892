/* Private definitions shared by the core*.c files of the replica. */
#ifndef REPLICA_CORE_INTERNAL_H
#define REPLICA_CORE_INTERNAL_H

#include "base/prng.h"
#include "replica/core.h"
#include "replica/core_consistency.h"
#include "replica/core_resync.h"
#include "replica/failure_detector.h"
#include "replica/forward.h"
#include "replica/housekeeping.h"
#include "replica/leader_pending.h"
#include "replica/log_clock.h"
#include "replica/requests.h"

enum { MESSAGE_SUM_BYTES = 4 }; /* size of the checksum that ends every peer message */

/* First byte of a message between members. Selects the module that handles it. */
enum member_channel {
	CHANNEL_CLUSTER = 'C',
	CHANNEL_RAFT = 'R',
	CHANNEL_FORWARD = 'F',
	CHANNEL_AUDIT = 'A',
	CHANNEL_REPORT = 'S',
};

/* A link failure detected during a send. It is reported in the next loop iteration to avoid
 * re-entering libraft. */
struct late_down {
	char peer[NODE_NAME_MAX];
	uint64_t epoch;
};

/* A membership command that this node forwarded to the leader and that is awaiting a reply. */
struct order_wait {
	uint64_t id; /* request ID; 0 if the slot is free */
	int64_t deadline_us;
	core_order_cb cb;
	void *arg;
};

enum { ORDERS_MAX = 8 }; /* limit on forwarded, and on deferred, membership commands */

struct carried;

/* The latest status report of each member. */
struct core_reports {
	struct core_report *items; /* owned array of MEMBERS_MAX; NULL until the first report */
	int64_t next_us;           /* when this node sends its next report */
};

/* A replica: one node's store, Raft instance and cluster state, and its pending requests. */
struct core {
	struct core_config config;
	struct core_ops ops;
	struct consensus_disks disks; /* borrowed */
	struct cluster *cluster;
	struct consensus *consensus;
	struct store *store;
	struct watches *watches;   /* subscriptions to store changes */
	struct raft_view view;     /* Raft state cached by core_refresh_view() */
	uint64_t sampled;          /* consensus_moves() when view was cached */
	struct identity persisted; /* identity as stored on disk */
	enum core_disk disk_space; /* level last reported by the disk-full alarm */
	bool disk_gone;            /* the data files were deleted while the node was running */
	bool disk_hangs;           /* disk I/O is not completing */
	int64_t disk_short_us;     /* when the local disk reserve ran out; 0 if it has not */
	int64_t disk_full_us;      /* leader only: when a majority's reserve ran out, or 0 */
	/* duration of the last step's actions, including durable writes */
	int64_t performed_us;
	bool started;              /* Raft is running or starting */
	bool dirty;                /* Raft state may have changed since view was cached */
	bool closing;
	bool changing;                    /* a membership change is in flight */
	uint64_t origin;                  /* random per-process ID; with seq, deduplicates commands */
	uint64_t seq;                     /* last command sequence number assigned */
	struct requests requests;         /* pending requests of local clients */
	struct serve serve;               /* requests this node is handling as leader */
	struct housekeeping housekeeping; /* background jobs */
	struct log_clock log_clock;       /* read by core_log_ms() */
	uint64_t too_old; /* member last logged for an outdated state version */
	struct order_wait orders[ORDERS_MAX];
	/* commands waiting for a leader or a configuration commit */
	struct carried *held[ORDERS_MAX];
	int64_t held_us;                  /* when a command was last deferred */
	uint64_t noted_leader;            /* leader and term in the last CORE_LEADER event */
	uint64_t noted_term;
	uint64_t noted_vote; /* vote and term in the last CORE_VOTE event */
	uint64_t noted_vote_term;
	bool refusing;            /* the last core_poll_requests() rejected requests */
	uint64_t reviewed_leader; /* leader and term at the last request poll */
	uint64_t reviewed_term;
	int64_t review_us;                        /* when the next periodic request poll is due */
	/* adapts the election timeout to heartbeat jitter */
	struct failure_detector failure_detector;
	bool sending; /* inside ops.send, possibly deep inside libraft */
	size_t n_downs;
	/* reported to the cluster module in the next iteration */
	struct late_down downs[MEMBERS_MAX];
	/* non-member to report in the next iteration, or ""; one slot suffices because senders
	 * retry */
	char stranger[NODE_NAME_MAX];
	struct core_audit audit;             /* consistency check state */
	struct core_full full;               /* full resync state */
	struct core_reports reports;         /* status reports of the members */
	struct buf out;                      /* scratch buffer for an outgoing peer message */
	struct buf note;                     /* scratch buffer for the text of an event */
};

/* Report to the cluster module the link failures that were detected during sends. Must not be
 * called from within ops.send. */
void core_tell_downs(struct core *c);

/* Report to the cluster module the non-member recorded by core_stranger(), if any. */
void core_tell_stranger(struct core *c);

/* Return the checksum of a peer message: the low 32 bits of XXH3-64 over its channel byte and
 * payload. */
uint32_t core_checksum(const uint8_t *bytes, size_t len);

/* Execute the actions returned by the cluster state machine. */
void core_perform(struct core *c, const struct cluster_actions *actions);

/* Emit a CORE_VOTE event if this node has cast a new vote since the last call. */
void core_note_vote(struct core *c);
/* writes the identity to disk; returns false on failure, which is fatal */
bool core_persist(struct core *c);

/* Refresh c->view from the current Raft state. The view is zeroed if Raft has not started. */
void core_sample(struct core *c);

/* Pass an event to the cluster state machine and execute the resulting actions. */
void core_step(struct core *c, const struct cluster_event *ev);

/* Build a cluster event with the current time, the cached Raft view and a random number. */
struct cluster_event core_cluster_event(struct core *c, enum cluster_event_type type);

/* Deliver an event to the event callback in core_ops. */
void core_emit(struct core *c, const struct core_event *ev);

/* Send a payload to a peer, adding the channel byte and the checksum. Delivery is not
 * guaranteed. */
void core_send(struct core *c, const char *peer, enum member_channel channel, enum traffic traffic,
               const uint8_t *bytes, size_t len);

/* Start Raft, forming a new cluster if bootstrap is true. *reason describes a failure. */
CHECKED enum status core_start_consensus(struct core *c, bool bootstrap, const char **why);

/* Propose the queued local writes, or forward them to the leader. Called once per loop
 * iteration. */
void core_send_writes(struct core *c, int64_t now_us);

/* Request one read index for all queued local reads. Called once per loop iteration. */
void core_send_reads(struct core *c, int64_t now_us);

/* Retry or time out pending local requests, or fail them if this node cannot serve. Called once per
 * loop iteration. */
void core_review_requests(struct core *c, int64_t now_us);

/* Return the log clock in milliseconds: the timestamp this node would give a command as leader. */
int64_t core_log_ms(struct core *c);

/* Return the node name for a Raft ID, or NULL if it is not in the Raft configuration. The name
 * points into c->view. */
const char *core_member_name(const struct core *c, uint64_t raft_id);

/* Return the leader's node name, or NULL if no leader is known. */
const char *core_leader_name(const struct core *c);

/* Encode a forwarded request or its reply and send it to a peer. */
void core_forward(struct core *c, const char *peer, const struct forward *f, enum traffic traffic);

/* Raise or clear an alarm about this node or its cluster. */
void core_alarm(struct core *c, enum alarm alarm, bool up, const char *text);

/* Raise or clear the disk-full alarm, given whether a majority or this node is out of reserved disk
 * space. Brief shortages are ignored. */
void core_note_disk(struct core *c, bool majority_full, bool own_short);

/* Send this node's status report to all connected peers if one is due. */
void core_reports_step(struct core *c, int64_t now_us);

/* Return when the next status report is due, or INT64_MAX if reporting is disabled. */
int64_t core_reports_deadline_us(const struct core *c);

/* Decode and store a peer's status report. Invalid reports are ignored. */
void core_take_report(struct core *c, const char *peer, const uint8_t *bytes, size_t len);

/* Validate and execute a membership command that a peer forwarded, and reply when it completes.
 * Malformed commands are dropped. */
void core_take_order(struct core *c, const struct asker *from, const uint8_t *bytes, size_t len);

/* Complete a forwarded membership command with the leader's reply. */
void core_take_ordered(struct core *c, const struct forward *f);

/* Retry deferred membership commands and time out forwarded ones. If closing is true, fail them all
 * with ST_CLOSED. */
void core_review_orders(struct core *c, bool closing);

/* Return when core_poll_membership() must next run, or INT64_MAX if nothing is pending. */
int64_t core_orders_deadline_us(const struct core *c);

/* Send the presence announcement and propose the background jobs that are due. */
void core_housekeeping(struct core *c, int64_t now_us);

/* Record a member's presence announcement, and log if it does not support the cluster's state
 * version. */
void core_take_present(struct core *c, uint64_t raft_id, const struct forward *f);

/* Decode and dispatch a peer's forwarded request, or its reply to one of ours. Malformed messages
 * are dropped. */
void core_take_forward(struct core *c, const char *peer, const uint8_t *bytes, size_t len);

/* Queue a read index request for the next confirmation round (Raft thesis, 6.4). Replies at once
 * with ST_NOT_LEADER or ST_BUSY if it cannot be queued. */
void core_note_read(struct core *c, const struct asker *from);

/* Propose a command to Raft on behalf of a local or remote requester, which receives the result or
 * the error as a reply. */
void core_propose(struct core *c, const struct asker *from, const uint8_t *bytes, size_t len);

/* Completion callback for core_propose(); arg is the core and tag is the address of the struct
 * proposal. Replies to the requester, after a confirmation round if the configured quorum exceeds a
 * majority. */
void core_proposed(void *arg, uint64_t tag, enum status st, uint64_t index, const uint8_t *result,
                   size_t len);

/* Send the replies that were waiting for a quorum to confirm this round, or an earlier one, in the
 * given term. */
void core_confirmed(struct core *c, uint64_t term, uint64_t round);

/* Fail the replies queued in a term that this node no longer leads: reads with ST_NOT_LEADER,
 * writes with ST_UNKNOWN. */
void core_drop_stale_asks(struct core *c);

/* Start a leadership confirmation round if replies are waiting for one and an entry of the current
 * term is committed. */
void core_open_round(struct core *c);

#endif
