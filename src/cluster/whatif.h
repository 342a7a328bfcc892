/* Predicts how the cluster would react to a partition or to node failures, by simulation.
 *
 * Each member is an instance of the real cluster module, created by cluster_new() with the live
 * settings and Raft configuration. The instances exchange real messages in virtual time, first to
 * reach the current state and then with the faults injected. They decide which nodes serve or are
 * fenced, when and why.
 *
 * Only Raft elections are modeled here. A voter whose election timeout expires becomes leader if it
 * has two-way connectivity to a majority of voters that have no leader. A leader that loses contact
 * with a majority steps down.
 *
 * The simulation assumes that all members have this node's settings and the same log, and that
 * timer and network delays are small. */
#ifndef CLUSTER_WHATIF_H
#define CLUSTER_WHATIF_H

#include <stdbool.h>
#include <stdint.h>

#include "cluster/explain.h"

enum {
	WHATIF_TEXT_MAX = 1024, /* fits an error that lists 16 short member names */
	WHATIF_STEP_US = 5000,  /* virtual time step; below any practical heartbeat interval */
};

/* Node and network failures to simulate. Indexed like whatif_input.members. */
struct whatif_faults {
	bool dead[MEMBERS_MAX];
	bool blocked[MEMBERS_MAX][MEMBERS_MAX]; /* [from][to]: all messages are dropped */
};

/* The current state of the cluster, from which a failure simulation starts. All arrays are indexed
 * like members[]. */
struct whatif_input {
	struct cluster_config config; /* live settings; self and expected are ignored */
	int64_t election_us;
	size_t n;
	struct raft_member members[MEMBERS_MAX]; /* Raft configuration */
	uint64_t term;                           /* current term, or 0 if unknown */
	uint64_t leader_id;                      /* current leader, or 0 to use the first voter */
	struct whatif_faults current_faults;     /* failures that already exist */
	bool unwritable[MEMBERS_MAX];            /* cannot persist entries or help commit them */
	bool disk_stalled[MEMBERS_MAX];          /* cannot vote or follow a new leader */
	bool fenced[MEMBERS_MAX];                /* with disk_stalled, implies a missed election */
};

/* The predicted state of one node at the end of a failure simulation. Times are relative to fault
 * injection. */
struct whatif_node {
	bool dead;
	bool is_leader;
	bool reaches[MEMBERS_MAX]; /* members reachable in both directions */
	int64_t fenced_us;         /* when it was first fenced, or -1 if never */
	int64_t elected_us;        /* when it became leader, or -1 if never */
	struct cluster_explanation explanation;
};

/* The predicted state of the cluster at the end of a failure simulation. */
struct whatif_result {
	size_t n;
	struct whatif_node nodes[MEMBERS_MAX]; /* state elapsed_us after fault injection */
	int64_t elapsed_us;
	unsigned n_writable;   /* voters that the leader reaches and that can persist entries */
	bool can_write;        /* n_writable is a majority */
	bool blocked_on_disks; /* a new leader cannot serve: too few writable voters */
	int leader;            /* index of the quorum-confirmed leader, or -1 if none */
	char promotion[STATUS_REASON_MAX]; /* standby promotion that would follow, or "" */
	/* the leader's reply to `cluster leave` for each unreachable member, otherwise "" */
	char leave_reply[MEMBERS_MAX][CHANGE_TEXT_MAX];
};

/* Parse a failure scenario into *ret. text is a space-separated list of "a,b|c" (partition), "a>b"
 * (drop messages from a to b) and "-c" (c crashes); "*" stands for all other members. Returns
 * ST_OK, or ST_INVALID with a message in error, which lists the members if a name is unknown or
 * ambiguous. */
CHECKED enum status whatif_parse(const struct whatif_input *input, const char *text,
                                 struct whatif_faults *ret, char error[WHATIF_TEXT_MAX]);

/* Simulate the given faults on the cluster that input describes, and store the predicted state in
 * *ret. Performs no I/O. Returns ST_OK, ST_NOMEM, or ST_INVALID with a message in error if the
 * settings are invalid. */
CHECKED enum status whatif_run(const struct whatif_input *input, const struct whatif_faults *faults,
                               struct whatif_result *ret, char error[WHATIF_TEXT_MAX]);

#endif
