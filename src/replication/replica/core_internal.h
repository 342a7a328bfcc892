/* Private definitions shared by the core*.c files of the replica. */
#ifndef REPLICATION_REPLICA_CORE_INTERNAL_H
#define REPLICATION_REPLICA_CORE_INTERNAL_H

#include "replication/replica/core.h"
#include "replication/replica/core_consistency.h"
#include "replication/replica/core_resync.h"
#include "replication/replica/forward.h"
#include "replication/replica/housekeeping.h"
#include "replication/replica/leader_pending.h"
#include "replication/replica/log_clock.h"
#include "replication/replica/requests.h"

enum { MESSAGE_CHECKSUM_BYTES = 4 }; /* size of the checksum that ends every peer message */

/* First byte of a message between members. Selects the module that handles it. */
enum member_channel {
	CHANNEL_CLUSTER = 'C',
	CHANNEL_RAFT = 'R',
	CHANNEL_FORWARD = 'F',
	CHANNEL_CONSISTENCY = 'A',
	CHANNEL_REPORT = 'S',
	CHANNEL_PEER = 'P',
	CHANNEL_DIRECTORY = 'D',
};

/* A link failure detected during a send. It is reported in the next loop iteration to avoid
 * re-entering libraft. */
struct deferred_link_down {
	char peer[NODE_NAME_MAX];
	uint64_t epoch;
};

/* A membership command that this node forwarded to the leader and that is awaiting a reply. */
struct membership_waiter {
	uint64_t id; /* request ID; 0 if the slot is free */
	int64_t deadline_us;
	core_membership_cb cb;
	void *arg;
};

enum { MEMBERSHIP_OPS_MAX = 8 }; /* limit on forwarded, and on deferred, membership commands */

struct core_peers;
struct membership_op;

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
	struct watch_table *watches; /* subscriptions to store changes */
	struct raft_view view;       /* Raft state cached by core_refresh_view() */
	uint64_t view_generation;    /* consensus_generation() when view was cached */
	struct identity persisted;   /* identity as stored on disk */
	int64_t conflict_write_us;  /* when to try to persist a log conflict; INT64_MAX once done */
	enum core_disk disk_space;  /* level last reported by the disk-full alarm */
	bool disk_lost;             /* the data files were deleted while the node was running */
	bool disk_stalled;          /* disk I/O is not completing */
	int64_t disk_low_since_us;  /* when the local disk reserve ran out; 0 if it has not */
	int64_t disk_full_since_us; /* leader only: when a majority's reserve ran out, or 0 */
	/* duration of the last step's actions, including durable writes */
	int64_t actions_duration_us;
	bool started; /* Raft is running or starting */
	bool dirty;   /* Raft state may have changed since view was cached */
	bool closing;
	bool changing;                 /* a membership change is in flight */
	uint64_t origin;               /* random per-process ID; with seq, deduplicates commands */
	uint64_t seq;                  /* last command sequence number assigned */
	struct requests requests;      /* pending requests of local clients */
	struct leader_pending pending; /* requests this node is handling as leader */
	struct housekeeping housekeeping; /* background jobs */
	struct log_clock log_clock;       /* read by core_log_ms() */
	uint64_t outdated_member_id;      /* member last logged for an outdated state version */
	struct membership_waiter forwarded_ops[MEMBERSHIP_OPS_MAX];
	/* commands waiting for a leader or a configuration commit */
	struct membership_op *deferred_ops[MEMBERSHIP_OPS_MAX];
	int64_t deferred_us;      /* when a command was last deferred */
	uint64_t reported_leader; /* leader and term in the last CORE_EV_LEADER event */
	uint64_t reported_term;
	uint64_t reported_vote; /* vote and term in the last CORE_EV_VOTE event */
	uint64_t reported_vote_term;
	bool rejecting;         /* the last core_poll_requests() rejected requests */
	int64_t absent_us;      /* when this node started, or was last rejecting or cut off */
	uint64_t polled_leader; /* leader and term at the last request poll */
	uint64_t polled_term;
	int64_t next_poll_us; /* when the next periodic request poll is due */
	bool probing_reads;   /* a read is pending that tests whether reads still time out */
	bool sending;         /* inside ops.send, possibly deep inside libraft */
	size_t n_failed_links;
	/* reported to the cluster module in the next iteration */
	struct deferred_link_down failed_links[MEMBERS_MAX];
	/* non-member to report in the next iteration, or ""; one slot suffices because senders
	 * retry */
	char nonmember[NODE_NAME_MAX];
	struct core_consistency consistency; /* consistency check state */
	struct core_resync resync;           /* full resync state */
	struct core_reports reports;         /* status reports of the members */
	struct core_peers *peers;            /* channel to the other HTTP threads */
	struct buf out;                      /* scratch buffer for an outgoing peer message */
	struct buf event_text;               /* scratch buffer for the text of an event */
};

/* Report to the cluster module the link failures that were detected during sends. Must not be
 * called from within ops.send. */
void core_flush_link_failures(struct core *c);

/* Deliver the deferred CLUSTER_UNKNOWN_PEER event, if any, which notifies the cluster state machine
 * that a node outside the cluster sent a cluster message (see core_receive_nonmember()). */
void core_flush_nonmember(struct core *c);

/* Return the checksum of a peer message: the low 32 bits of XXH3-64 over its channel byte and
 * payload. */
uint32_t core_checksum(const uint8_t *bytes, size_t len);

/* Execute the actions returned by the cluster state machine. */
void core_run_actions(struct core *c, const struct cluster_actions *actions);

/* Emit a CORE_EV_VOTE event if this node has cast a new vote since the last call. */
void core_emit_vote(struct core *c);
/* Save this node's identity (cluster ID, Raft ID and related state) to disk. The write is
 * synchronous and durable, unless only the peers' boot counters changed: that update is written in
 * the background if ops.persist_async is set, and tolerates a full disk. Returns true if the node
 * may continue; otherwise emits CORE_EV_FATAL and returns false. */
bool core_persist_identity(struct core *c);

/* Refresh c->view from the current Raft state. The view is zeroed if Raft has not started. */
void core_refresh_view(struct core *c);

/* Pass an event to the cluster state machine and execute the resulting actions. */
void core_step(struct core *c, const struct cluster_event *ev);

/* Build a cluster event with the current time, the cached Raft view and a random number. */
struct cluster_event core_cluster_event(struct core *c, enum cluster_event_type type);

/* Deliver an event to the event callback in core_ops. */
void core_emit(struct core *c, const struct core_event *ev);

/* Start a peer message in c->out by writing its channel byte. The caller appends the payload. */
void core_begin_message(struct core *c, enum member_channel channel);

/* Append the checksum to the message in c->out and send it. Delivery is not guaranteed. */
void core_send_message(struct core *c, const char *peer, enum traffic_class traffic);

/* Send a payload to a peer, adding the channel byte and the checksum. Delivery is not
 * guaranteed. */
void core_send(struct core *c, const char *peer, enum member_channel channel,
               enum traffic_class traffic, const uint8_t *bytes, size_t len);

/* Load the Raft log and start Raft, which must not be running. If bootstrap is true, first write
 * the initial configuration of a new cluster. Returns ST_OK, or an error with a description in
 * *reason. */
CHECKED enum status core_start_consensus(struct core *c, bool bootstrap, const char **reason);

/* Propose the queued local writes, or forward them to the leader. Called once per loop
 * iteration. */
void core_send_writes(struct core *c, int64_t now_us);

/* Request one read index for all queued local reads. Called once per loop iteration. */
void core_send_reads(struct core *c, int64_t now_us);

/* Retry or time out pending local requests, or fail them if this node cannot serve. Called once per
 * loop iteration. */
void core_poll_requests(struct core *c, int64_t now_us);

/* Return the log clock, the replicated monotonic time on which TTLs run, in milliseconds. The
 * leader stamps new commands with this value. */
int64_t core_log_ms(struct core *c);

/* Return the node name for a Raft ID, or NULL if it is not in the Raft configuration. The name
 * points into c->view. */
const char *core_member_name(const struct core *c, uint64_t raft_id);

/* Return the leader's node name, or NULL if no leader is known. */
const char *core_leader_name(const struct core *c);

/* Encode a forwarded request or its reply and send it to a peer. */
void core_forward(struct core *c, const char *peer, const struct forward_message *f,
                  enum traffic_class traffic);

/* Raise or clear an alarm about this node or its cluster. */
void core_set_alarm(struct core *c, enum alarm alarm, bool active, const char *text);

/* Raise or clear the disk-full alarm, given whether a majority or this node is out of reserved disk
 * space. Brief shortages are ignored. */
void core_update_disk_alarm(struct core *c, bool majority_full, bool local_low);

/* Send this node's status report to all connected peers if one is due. */
void core_reports_step(struct core *c, int64_t now_us);

/* Return when the next status report is due, or INT64_MAX if reporting is disabled. */
int64_t core_reports_deadline_us(const struct core *c);

/* Decode and store a peer's status report. Invalid reports are ignored. */
void core_handle_report(struct core *c, const char *peer, const uint8_t *bytes, size_t len);

/* Allocate c->peers. Returns ST_OK or ST_NOMEM. */
CHECKED enum status core_peers_open(struct core *c);

/* Free c->peers and the messages queued in it. */
void core_peers_free(struct core *c);

/* Update the routes to other nodes' processes and run the peer channel's timers. On the leader,
 * also send the directory. Called once per loop iteration. */
void core_peers_step(struct core *c, int64_t now_us);

/* Deliver or relay a peer channel frame from the node with the given Raft ID. It is dropped if it
 * is malformed or that node is not a member. */
void core_handle_peer_frame(struct core *c, uint64_t raft_id, struct bytes_view bytes);

/* Store a directory from the node with the given Raft ID. It is used only while that node is the
 * leader. Malformed directories are ignored. */
void core_handle_directory(struct core *c, uint64_t raft_id, struct bytes_view bytes);

/* Validate and execute a membership command that a peer forwarded, and reply when it completes.
 * Malformed commands are dropped. */
void core_handle_membership_request(struct core *c, const struct requester *from,
                                    const uint8_t *bytes, size_t len);

/* Complete a forwarded membership command with the leader's reply. */
void core_handle_membership_reply(struct core *c, const struct forward_message *f);

/* Retry deferred membership commands and time out forwarded ones. If closing is true, fail them all
 * with ST_CLOSED. */
void core_poll_membership(struct core *c, bool closing);

/* Return when core_poll_membership() must next run, or INT64_MAX if nothing is pending. */
int64_t core_membership_deadline_us(const struct core *c);

/* Run the store maintenance that is due: send the leader the newest state format version that this
 * node supports, and propose background commands such as TTL renewals and session expiry. */
void core_housekeeping_step(struct core *c, int64_t now_us);

/* Handle a FORWARD_PRESENCE message, in which a member announces the newest state format version it
 * supports. Logs if that is older than the cluster's version. Malformed messages are ignored. */
void core_handle_presence(struct core *c, uint64_t raft_id, const struct forward_message *f);

/* Decode and dispatch a peer's forwarded request, or its reply to one of ours. Malformed messages
 * are dropped. */
void core_handle_forward(struct core *c, const char *peer, const uint8_t *bytes, size_t len);

/* Queue a read index request for the next confirmation round (Raft thesis, 6.4). Replies at once
 * with ST_NOT_LEADER or ST_BUSY if it cannot be queued. */
void core_queue_read(struct core *c, const struct requester *from);

/* Propose a command to Raft on behalf of a local or remote requester, which receives the result or
 * the error as a reply. */
void core_propose(struct core *c, const struct requester *from, const uint8_t *bytes, size_t len);

/* Completion callback for core_propose(); arg is the core and tag is the address of the struct
 * proposal. Replies to the requester, after a confirmation round if the configured quorum exceeds a
 * majority. */
void core_on_proposal_done(void *arg, uint64_t tag, enum status st, uint64_t index,
                           const uint8_t *result, size_t len);

/* Handle a quorum's confirmation of this node's leadership (Raft thesis, 6.4): send the replies
 * that were waiting for this heartbeat round, or an earlier one, in the given term. */
void core_on_round_confirmed(struct core *c, uint64_t term, uint64_t round);

/* Fail the replies queued in a term that this node no longer leads: reads with ST_NOT_LEADER,
 * writes with ST_UNKNOWN. */
void core_fail_stale_replies(struct core *c);

/* Start a leadership confirmation round if replies are waiting for one and an entry of the current
 * term is committed. */
void core_start_round(struct core *c);

#endif
