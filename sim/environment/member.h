/* Queries about the membership of a simulated cluster, based on its latest Raft configuration. */
#ifndef SIM_ENVIRONMENT_MEMBER_H
#define SIM_ENVIRONMENT_MEMBER_H

#include "sim/world.h"

/* Return the leader with the highest term among the nodes that are running and not paused or
 * stalled, or NULL if there is none. */
struct node *member_leader(struct world *w);

/* Start a leadership transfer, as a graceful shutdown would. Does nothing if one is already in
 * progress. */
void member_hand_over(struct node *leader);

/* Return true if nodes a and b are each set to maintain a link to the other. */
bool member_linked(const struct world *w, unsigned a, unsigned b);

/* Return the Raft view of the running node with the highest commit index, or NULL if Raft is not
 * running on any node. */
const struct raft_view *member_view(const struct world *w);
/* Return a hash of the view's configuration, covering its members and any membership change in
 * progress. */
uint64_t member_hash(const struct raft_view *view);

/* The latest effective Raft configuration of a simulated cluster, as bitmasks of node indexes. */
struct electorate {
	uint64_t hash;    /* configuration hash; 0 before bootstrap or while members disagree */
	unsigned members; /* includes learners; before bootstrap, the expected members */
	unsigned voters;  /* voting members */
	unsigned needed;  /* mutually reachable voters required to serve */
};

/* Store the simulated cluster's latest effective configuration in *ret. */
void member_electorate(const struct world *w, struct electorate *ret);

/* Return true if the configuration contains the node with the given index, under any
 * incarnation. */
bool member_counts(const struct electorate *e, unsigned at);
/* Return true if the cluster's current configuration contains the node with the given index, under
 * any incarnation. */
bool member_serves(const struct world *w, unsigned at);

/* Count the voters that are currently serving, excluding the node with the given index. */
unsigned member_others(const struct world *w, const struct electorate *e, unsigned at);

#endif
