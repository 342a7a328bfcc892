/* Quorum calculation for membership changes. A change is safe to start if the available voters
 * would still form a quorum afterward. */
#ifndef CLUSTER_CHANGE_QUORUM_H
#define CLUSTER_CHANGE_QUORUM_H

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct member;
struct raft_view;

/* Voter counts of a current or proposed Raft configuration, used to check that a membership change
 * preserves the quorum. */
struct sums {
	unsigned voters;
	/* voters that are reachable and can write their log, including this node */
	unsigned up;
	unsigned needed;
};

/* Return true if raft_id is this node, or a peer that is reachable in both directions and whose
 * disk has not been rolled back. */
bool sums_is_up(const struct cluster *c, const struct raft_view *raft, uint64_t raft_id);

/* Compute the voter counts and quorum that would result from removing voter removed_id and adding
 * voter added_id. Pass 0 to omit either. Removing a non-voter or adding an existing voter has no
 * effect. */
struct sums sums_after(const struct cluster *c, const struct raft_view *raft, uint64_t less,
                       uint64_t more);

/* Return true if the available voters in s form a quorum. */
bool sums_enough(const struct sums *s);

/* Return the member table entry whose current Raft ID is raft_id, or NULL if there is none. */
const struct member *sums_member(const struct cluster *c, uint64_t raft_id);

/* Return the node name for raft_id from the Raft configuration or the member table, or "(gone)" if
 * it is in neither. The caller does not own the string. */
const char *sums_name(const struct cluster *c, const struct raft_view *raft, uint64_t raft_id);

#endif
