/* The Raft state exposed to the rest of the node, as plain data without libraft types. */
#ifndef REPLICATION_CLUSTER_RAFT_VIEW_H
#define REPLICATION_CLUSTER_RAFT_VIEW_H

#include <stddef.h>
#include <stdint.h>

#include "replication/cluster/limits.h"

/* A node's current role in the Raft protocol (Raft thesis, 3.3). */
enum raft_role { ROLE_FOLLOWER, ROLE_CANDIDATE, ROLE_LEADER };

/* One member of the Raft configuration, voting or not. */
struct raft_member {
	uint64_t id;              /* random per incarnation, never 0 */
	char name[NODE_NAME_MAX]; /* node name without the incarnation */
	bool voter;               /* false for a learner or standby */
	/* a learner that receives no log entries yet because adding it was interrupted */
	bool spare;
	uint64_t match; /* on the leader: highest index known to be stored on it; otherwise 0 */
};

/* Kinds of multi-step membership change. The plan is stored as an entry of the Raft configuration
 * so that a new leader can resume it (plan.h). */
enum plan_kind {
	PLAN_NONE,
	PLAN_JOIN,     /* add subject as a voter */
	PLAN_STANDBY,  /* add subject as a non-voting standby */
	PLAN_REPLACE,  /* add subject in the role of other, then remove other */
	PLAN_PROMOTE,  /* promote subject from standby to voter */
	PLAN_DEMOTE,   /* demote subject from voter to standby */
	PLAN_LEAVE,    /* remove subject */
	PLAN_TAKEOVER, /* promote standby subject, then demote the unreachable voter other */
	PLAN_KIND_COUNT
};

/* A multi-step membership change, as recorded in the Raft configuration. */
struct raft_plan {
	enum plan_kind kind; /* PLAN_NONE if no change is in progress */
	uint64_t id;         /* ID of the configuration entry that stores the plan */
	uint64_t subject;    /* Raft ID of the member being added, changed or removed */
	uint64_t other;      /* Raft ID of the member being replaced, or 0 */
};

/* A leader whose log contradicts this node's committed entries. All zero if there is none. */
struct raft_dispute {
	uint64_t leader_id;
	uint64_t term;  /* in which it leads */
	uint64_t index; /* of a committed entry that it lacks */
};

/* A point-in-time copy of this node's Raft state, filled by consensus_get_view(). */
struct raft_view {
	bool started; /* libraft is running; otherwise all other fields are zero */
	enum raft_role role;
	uint64_t self_id;
	uint64_t leader_id; /* 0 if no leader is known */
	uint64_t term;
	uint64_t voted_for;   /* candidate voted for in this term, or 0 */
	uint64_t commit;      /* highest index known to be committed */
	uint64_t last_stored; /* highest index stored on this node's disk */
	uint64_t last_applied;
	uint64_t commit_term; /* term of the entry at commit */
	struct raft_dispute dispute;
	bool disk_low;       /* this node's disk space reserve is exhausted */
	bool disk_hung;      /* this node's disk is unresponsive */
	bool term_committed; /* on the leader: an entry of the current term is committed */
	bool transferring;   /* on the leader: a leadership transfer is in progress */
	/* On a follower with a leader: the remaining time for which it will not vote for another
	 * candidate, from libraft's timer; otherwise 0. Within a term, the expiry never moves
	 * earlier. */
	int64_t promise_us;
	/* current election timeout, before randomization (its lower bound) */
	int64_t election_us;
	uint32_t state_version; /* version of the replicated state applied on this node */
	size_t n_voters;        /* entries in members[] that are voters */
	size_t n_members;
	bool config_committed; /* the latest configuration is known to be committed */
	struct raft_plan plan; /* membership change recorded in the latest configuration */
	struct raft_member members[MEMBERS_MAX]; /* latest configuration in the log; must be the
	                                            last field, see consensus_get_view() */
};

#endif
