/* The rule for a restored cluster: it serves only once a majority of its seeds are voters.
 *
 * Members of the lost cluster may merely be switched off, and return with their data. A seed joins
 * only with an empty disk, so once a majority has joined, the rest cannot form a quorum.
 *
 * Until then, the leader has no lease. It admits seeds, and nobody else, with the support of a
 * majority of the present voters, as the survivor of a recovery does. ERLMCP_QUORUM_SIZE=1 waives
 * the rule. It ends for good with identity.recovering, when the cluster has its size again. */
#ifndef REPLICATION_CLUSTER_RESTORED_H
#define REPLICATION_CLUSTER_RESTORED_H

#include <stddef.h>

struct cluster;
struct raft_view;

/* Return true if a voter has the name of this seed. Names count rather than voters, because a seed
 * that has lost its disk is briefly two voters. */
bool restored_has_joined(const struct raft_view *raft, const char *seed);

/* Update c->joined_seeds. Called at the start of each step. */
void restored_count_seeds(struct cluster *c);

/* Return how many of this node's seeds, including itself, are a majority. */
unsigned restored_seeds_needed(const struct cluster *c);

/* Return true if the rule keeps the cluster from serving, or would if it had only n_voters. */
bool restored_lacks_seeds(const struct cluster *c, size_t n_voters);

/* Return true if the rule keeps the cluster from serving now. */
bool restored_awaits_seeds(const struct cluster *c);

#endif
