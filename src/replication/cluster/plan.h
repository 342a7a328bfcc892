/* Membership plans: determines the next step of a membership change, or why it must wait.
 *
 * Each step is derived from the Raft configuration, which also stores the plan. A new leader
 * therefore resumes where the old one stopped, and each step runs once. A node is added as a
 * learner and promoted when it has caught up; only then is another removed. A step that would leave
 * too few voters up is delayed.
 *
 * A plan is a placeholder server with libraft's spare role and a reserved name, so it is
 * replicated, rolled back and snapshotted with the changes that it makes. A configuration has at
 * most 16 entries: 15 members and one plan.
 *
 * A removal also waits while another voter has missed more than four heartbeats. A promotion starts
 * only when the learner is within 256 entries of the leader, because libraft accepts no other
 * change while one is pending. */
#ifndef REPLICATION_CLUSTER_PLAN_H
#define REPLICATION_CLUSTER_PLAN_H

#include <stdint.h>

#include "replication/cluster/cluster.h"

/* What the leader must do next in a multi-step membership change. The comments refer to fields of
 * struct plan_step. */
enum plan_step_type {
	STEP_WAIT,     /* blocked; text gives the reason */
	STEP_ADMIT,    /* add raft_id as a learner */
	STEP_PROMOTE,  /* make raft_id a voter */
	STEP_DEMOTE,   /* make raft_id a standby */
	STEP_REMOVE,   /* remove raft_id from the configuration */
	STEP_TRANSFER, /* transfer leadership, because the leader is being removed or demoted */
	STEP_END,      /* the plan is finished; text gives the outcome */
};

/* The next step of a membership change, the member it affects and a description for operators. */
struct plan_step {
	enum plan_step_type type;
	uint64_t raft_id;
	char text[STATUS_REASON_MAX];
};

/* Compute the next step of the membership change in raft->plan, which must exist. Any node may call
 * this, but only the leader executes the step. */
void plan_next_step(const struct cluster *c, const struct raft_view *raft, struct plan_step *ret);

/* Write a description of a multi-step membership change to ret, such as "erlmcp@d replaces
 * erlmcp@c". */
void plan_describe(const struct cluster *c, const struct raft_view *raft,
                   const struct raft_plan *plan, char ret[STATUS_REASON_MAX]);

#endif
