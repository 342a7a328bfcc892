/* Private state of the cluster module.
 *
 * Any file in the module may read it, but each part has designated writers: view.c for the members'
 * link and contact fields and the reachability matrix, lease.c for promises and the follower's
 * confirmation, rounds.c for confirmation rounds, crash_detector.c for dead processes, bootstrap.c
 * and admission.c for the identity, lifecycle.c for the state, and disks.c for lost disks. */
#ifndef REPLICATION_CLUSTER_INTERNAL_H
#define REPLICATION_CLUSTER_INTERNAL_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "replication/cluster/cluster.h"
#include "replication/cluster/growth.h"
#include "replication/cluster/outbox.h"
#include "replication/cluster/path_rtt.h"
#include "replication/cluster/wire.h"

/* Tracks how far the leader's disk lags behind the disks of a majority. See slow_disk.h. */
struct slow_disk {
	uint64_t index;        /* log index that is committed but not yet stored locally, or 0 */
	int64_t since_us;      /* when the wait for index began */
	int64_t slow_since_us; /* start of the current series of slow writes, or -1 */
	int64_t worst_us;      /* longest lag in that series */
	int64_t ended_us;      /* when the last slow write completed */
	int64_t alarm_us;      /* when the alarm condition last held */
};

/* Whether a peer is configured with the same initial cluster members as this node. HELLO_NONE means
 * that its hello message, which lists them, has not arrived. */
enum hello_match { HELLO_NONE, HELLO_SAME, HELLO_DIFFERS };

/* Whether the seed nodes (ERLMCP_SEED_NODES) of a joining node include a member of the cluster it
 * would join. The joining node may be this node or a peer. See expected.h. */
enum seed_match {
	SEEDS_UNKNOWN,
	SEEDS_MATCH,    /* at least one seed is a member */
	SEEDS_MISMATCH, /* no seed is a member, so the node is not admitted */
};

/* The state that a peer reported in its latest heartbeat. */
struct peer_report {
	enum cluster_state state;
	bool started;
	enum raft_role role;
	uint64_t term;
	uint64_t leader_id;
	uint64_t commit;
	uint64_t applied;
	uint64_t stored;
	bool disk_low;
	/* its wall clock minus its monotonic clock; 0 if not reported */
	int64_t wall_offset_us;
	uint64_t view_hash;
};

/* Evidence about the disk of a peer's current incarnation. See admission.h. */
struct peer_disk {
	uint64_t committed;   /* highest committed index that it is known to have stored */
	uint64_t acked;       /* highest index that it acknowledged while this node was leader */
	uint64_t acked_term;  /* term of that acknowledgment */
	uint64_t checked_run; /* run ID of the last process that was found to have those entries */
	bool entries_lost;    /* its current process lacks some of them */
	bool boot_regressed;  /* its boot counter went back */
};

/* What this node knows about one node: itself, another member or a connected non-member. */
struct member {
	char name[NODE_NAME_MAX];
	uint64_t hash; /* hash of the name, as used on the wire */
	bool expected; /* listed in this node's seed nodes */

	bool linked;       /* an authenticated link is up */
	uint64_t epoch;    /* epoch of the link; messages from older links are dropped */
	int64_t linked_us; /* when the link came up; earlier echoed timestamps are ignored */
	/* liveness connection endpoints as seen locally; zero if unknown */
	struct link_endpoints endpoints;
	struct link_endpoints peer_endpoints; /* the same endpoints as reported by the peer */
	bool was_proxied; /* on earlier links; see crash_detector_is_proxied() */

	bool identified;           /* a header has been received since this process started */
	struct wire_header header; /* header of its latest message, which identifies it */
	bool foreign;              /* belongs to another cluster; never considered reachable */
	bool untrusted; /* its log is rolled back or in conflict; its promises and acks are ignored
	                 */
	bool unlisted;  /* in this cluster, but not in the configuration of this sole voter */
	bool alive;     /* heard from within the failure detection timeout */
	int64_t last_contact_us; /* latest local time at which it was certainly alive, or -1 */
	/* latest time at which the network is known to have worked to its host and back, however
	 * late the evidence arrived, or 0 */
	int64_t connected_us;
	int64_t arrived_us; /* when its latest heartbeat arrived */
	/* that heartbeat's send timestamp, to be echoed; 0 if none on this link */
	int64_t sent_us;
	int64_t rtt_us;            /* smoothed round-trip time, or -1 if unknown */
	struct path_rtt path_rtt;  /* the same without queuing, for timeouts */
	struct clock_offset clock; /* best estimate of its clock offset, from heartbeats */
	int64_t clock_us;          /* when the offset was measured */
	struct peer_report reported;
	uint64_t reported_run; /* run ID of the process that sent the reported state */
	int64_t served_us;     /* when that process last reported that it serves */
	uint64_t served_term;  /* the term of that report, or 0 if there was none */

	/* reason for the latest connection rejection; see refused.h */
	enum node_refusal rejection;
	int64_t rejected_us;       /* time of the latest rejection */
	int64_t rejected_since_us; /* when rejections for this reason began */

	struct wire_conflict conflict; /* what it last reported; see conflict.h */
	int64_t conflict_us;           /* when that report changed */
	/* This node's commit index and term at a moment that the member has yet to echo. */
	struct {
		uint64_t commit;
		uint64_t term;
		int64_t at_us;
	} local_sample;

	uint64_t dead_run; /* run ID of a process known to have exited, or 0 */
	int64_t dead_us;   /* when that exit was detected */

	int64_t nonmember_us;       /* when it was last connected, expected or a member */
	int64_t down_since_us;      /* since when no voter can reach this voter, or -1 */
	uint32_t promise_ms;        /* its configured maximum promise; 0 if not reported */
	bool recovering;            /* its cluster was recovered and is not yet back to full size */
	bool has_us_as_seed;        /* its ERLMCP_SEED_NODES names this node */
	uint32_t max_state_version; /* newest state version it supports; 0 if not reported */
	enum join_mode join_request; /* the role in which it asked to join, if any */

	uint64_t stored;             /* its last stored index at the previous check */
	int64_t disk_stall_since_us; /* since when its disk has been stalled or full, or 0 */
	uint64_t applied;            /* its last applied index at the previous check */
	/* since when the disk stall has kept it from applying entries, or 0 */
	int64_t apply_stall_since_us;

	bool reply_due;            /* it requested an immediate heartbeat in reply */
	int64_t next_heartbeat_us; /* when the next heartbeat to it is due */
	/* earliest time for the next bootstrap, admission or rejection message */
	int64_t next_resend_us;
	int64_t next_hello_us;      /* when the next hello to it is due */
	enum hello_match hello;     /* whether it expects the same members as this node */
	bool lacks_seeds;           /* its hello lists only itself */
	enum seed_match seed_match; /* result of the seed list check, if either side is empty */
	/* since when link state and Raft state have disagreed, or -1 */
	int64_t disagree_since_us;
	/* since when it has been partitioned from another live member, or -1 */
	int64_t partition_since_us;
	unsigned alarms; /* bitmask of active alarms */

	uint64_t promise_id;    /* on the leader: Raft ID that gave the promise */
	uint64_t promise_term;  /* term of the promise */
	int64_t promise_end_us; /* expiry: local send time + promise duration - drift */
	uint64_t ack_id;        /* on the leader: Raft ID that acknowledged ack_round */
	uint64_t ack_term;      /* term of ack_round, the latest round it acknowledged */
	uint64_t ack_round;
	bool hedge_only; /* slower than the quorum, so contacted only when a round is late */
	/* on a follower: term of the latest round received from this leader */
	uint64_t round_term;
	uint64_t round;

	size_t identity_index; /* cached index into identity.members; may be stale */
	uint64_t boot_id;      /* Raft ID for which the boot counter was announced */
	uint64_t boot;
	uint64_t boot_run; /* run ID of the process that announced it */

	struct peer_disk disk;
};

/* One cell of the reachability matrix: whether the row's member receives heartbeats from the
 * column's member. */
struct reach_edge {
	bool up;
	int64_t since_us; /* time of the last change, on the local clock */
};

/* One row of the reachability matrix: the peers from which a member reports receiving
 * heartbeats. */
struct reach_row {
	int64_t reported_us; /* local time of the report, or -1 if there is none */
	uint64_t version;    /* send timestamp on the reporting member's clock */
	struct reach_edge edges[MEMBERS_MAX];
};

/* One node's cluster state machine: membership, failure detection, lease and lifecycle. A step is
 * the processing of one event. Times are monotonic microseconds unless noted. */
struct cluster {
	struct cluster_config config;
	struct identity identity;
	int64_t started_us; /* process start time */
	uint64_t run;       /* random ID of this process; 0 until the first event */
	bool restarted;     /* the identity predates this process, so earlier promises were lost */
	bool sole_voter;    /* this node is the only voter in the latest configuration */
	bool had_other_voters; /* it was not, at some point since this process started */
	enum growth_state growth;
	unsigned joined_seeds;    /* while identity.recovering: the seeds that are voters */
	int64_t raft_started_us;  /* when the log had been loaded */
	bool bootstrap_committed; /* the first commit after bootstrap is known to have happened */

	const struct raft_view *raft;  /* Raft state for the current step; NULL between steps */
	int64_t now_us;                /* time of the current or last step */
	int64_t paused_us;             /* duration of the last stall between steps */
	int64_t resumed_us;            /* when that stall ended, or 0 if there was none */
	int64_t wall_us;               /* wall clock time at now_us; 0 if not supplied */
	int64_t wall_offset_us;        /* wall_us - now_us at the previous check; initially 0 */
	int64_t agreed_wall_offset_us; /* see clocks_agreed_wall_offset_us() */
	int64_t wall_jump_us;          /* size of the last wall clock jump */
	int64_t wall_jumped_us;        /* when that jump occurred, or 0 */
	int64_t agreed_shift_us;       /* sum of the recent jumps of the agreed time */
	int64_t agreed_shifted_us;     /* when the last of them occurred */
	uint64_t random;               /* random value supplied for the current step */
	uint64_t term;                 /* Raft term in the latest sample */
	bool has_initial_stored;       /* Raft has started, so initial_stored is valid */
	uint64_t initial_stored;       /* last stored index when Raft started */
	int64_t vote_delay_end_us;     /* see vote_delay.h; 0 until the delay starts */

	size_t n_members;
	size_t self; /* index of this node in members */
	/* expected members first, sorted; then others in order of discovery */
	struct member members[MEMBERS_MAX];
	struct reach_row rows[MEMBERS_MAX]; /* reachability matrix, indexed like members */

	uint64_t released_term; /* on the leader: term whose lease was permanently released */
	/* on a follower: term of the lease received from the leader */
	uint64_t confirmation_term;
	uint64_t confirmation_leader; /* Raft ID of that leader */
	int64_t confirmation_end_us;  /* when the follower's copy of the lease expires */
	uint64_t confirmed_term;      /* term of the last valid lease, kept to explain fencing */
	uint64_t confirmed_leader;    /* Raft ID of that lease's leader */
	int64_t confirmed_end_us;     /* expiry of that lease, or 0 if there never was one */

	uint64_t round;           /* latest confirmation round started by this process */
	uint64_t round_term;      /* term of that round */
	uint64_t confirmed_round; /* latest round confirmed in that term */
	int64_t hedge_us;         /* when to send the round to the hedge_only members, or 0 */

	enum cluster_state state; /* changed only by lifecycle.c */
	int64_t state_since_us;
	bool sync_known;     /* in SYNCING: sync_index has been received from the leader */
	bool starting;       /* in SYNCING: this is the first sync since startup */
	uint64_t sync_index; /* the node has caught up once this index is applied */
	bool served;         /* the node has served at some point since startup */
	/* in DEGRADED: when to report being in the majority; -1 if not pending */
	int64_t majority_report_us;
	int64_t countdown_since_us;  /* start of the minority shutdown countdown, or -1 */
	int64_t postponed_until_us;  /* the countdown does not expire before this time */
	int64_t countdown_paused_us; /* pauses that the countdown has yet to make up for */
	bool shutdown_emitted;       /* CLUSTER_SHUTDOWN was emitted in this countdown */

	int64_t next_change_us;   /* earliest time for the next membership change */
	int64_t next_transfer_us; /* earliest time for the next leadership transfer */
	/* on the leader: since when a follower has been better connected, or -1 */
	int64_t better_since_us;
	uint64_t last_leader_term; /* latest term in which a leader was known, or 0 */
	/* recent leader changes during a partial partition; each lengthens the transfer delay */
	unsigned partial_leader_changes;

	struct slow_disk slow_disk;

	bool leader_dead; /* the leader is known to be dead and has no successor yet */
	/* crash detection gave a false positive and is no longer trusted */
	bool crash_detection_off;

	bool had_conflict;      /* this process has reported a log conflict */
	uint64_t followed_term; /* latest term in which this node knew a leader */
	uint64_t followed_id;   /* Raft ID of that leader */

	unsigned disks_lost;         /* bitmask of members whose lost disks leave no majority */
	int64_t disks_lost_since_us; /* when disks_lost last changed */

	struct buf scratch; /* preallocated buffer for the message being built */
	struct outbox out;
};

/* Return this node's entry in the member table. */
static inline struct member *cluster_self(struct cluster *c)
{
	return &c->members[c->self];
}

/* Return true if m is this node's entry in the member table. */
static inline bool is_self(const struct cluster *c, const struct member *m)
{
	return m == &c->members[c->self];
}

/* Look up a node name in the latest Raft configuration. If the name appears twice, prefer the
 * voter. Returns a pointer into raft, or NULL if not found. */
const struct raft_member *raft_view_find_name(const struct raft_view *raft, const char *name);

/* Look up a Raft ID in the latest Raft configuration. Returns a pointer into raft, or NULL if not
 * found. */
const struct raft_member *raft_view_find_id(const struct raft_view *raft, uint64_t raft_id);

#endif
