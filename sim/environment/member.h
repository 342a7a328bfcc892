/* Queries about the membership of a simulated cluster, based on its latest Raft configuration. */
#ifndef SIM_ENVIRONMENT_MEMBER_H
#define SIM_ENVIRONMENT_MEMBER_H

#include "sim/world.h"

/* Return the leader with the highest term among the nodes that are running and not paused or
 * stalled, or NULL if there is none. */
struct node *member_leader(struct world *w);

/* Start a leadership transfer, as a graceful shutdown would. Does nothing if one is already in
 * progress. */
void member_transfer_leadership(struct node *leader);

/* Return true if nodes a and b are each set to maintain a link to the other. */
bool member_linked(const struct world *w, unsigned a, unsigned b);

/* Return the Raft view of the running node with the highest commit index, or NULL if Raft is not
 * running on any node. */
const struct raft_view *member_latest_view(const struct world *w);
/* Return a hash of the view's configuration, covering its members and any membership change in
 * progress. */
uint64_t member_config_hash(const struct raft_view *view);

/* The latest effective Raft configuration of a simulated cluster, as bitmasks of node indexes. */
struct member_set {
	uint64_t hash;    /* configuration hash; 0 before bootstrap or while members disagree */
	unsigned members; /* includes learners; before bootstrap, the expected members */
	unsigned voters;  /* voting members */
	unsigned quorum;  /* mutually reachable voters required to serve */
};

/* Store the simulated cluster's latest effective configuration in *ret. */
void member_set_current(const struct world *w, struct member_set *ret);

/* Return true if the configuration contains the node with the given index, under any
 * incarnation. */
bool member_set_contains(const struct member_set *set, unsigned index);
/* Return true if the cluster's current configuration contains the node with the given index, under
 * any incarnation. */
bool member_is_current(const struct world *w, unsigned index);

/* Count the voters that are currently serving, excluding the node with the given index. */
unsigned member_count_other_serving(const struct world *w, const struct member_set *set,
                                    unsigned index);

#endif
