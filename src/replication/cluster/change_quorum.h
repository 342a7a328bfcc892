/* Quorum calculation for membership changes. A change is safe to start if the available voters
 * would still form a quorum afterward. */
#ifndef REPLICATION_CLUSTER_CHANGE_QUORUM_H
#define REPLICATION_CLUSTER_CHANGE_QUORUM_H

#include <stdint.h>

struct cluster;
struct member;
struct raft_view;

/* Voter counts of a current or proposed Raft configuration, used to check that a membership change
 * preserves the quorum. */
struct change_quorum {
	unsigned voters;
	/* voters that are reachable and can write their log, including this node */
	unsigned available;
	unsigned quorum;
};

/* Return true if raft_id is this node, or a peer that is reachable in both directions and whose
 * disk has not been rolled back. */
bool change_member_is_reachable(const struct cluster *c, const struct raft_view *raft,
                                uint64_t raft_id);

/* Compute the voter counts and quorum that would result from removing voter removed_id and adding
 * voter added_id. Pass 0 to omit either. Removing a non-voter or adding an existing voter has no
 * effect. */
struct change_quorum change_quorum_after(const struct cluster *c, const struct raft_view *raft,
                                         uint64_t removed_id, uint64_t added_id);

/* Return true if the available voters in s form a quorum. */
bool change_quorum_is_met(const struct change_quorum *s);

/* Return the member table entry whose current Raft ID is raft_id, or NULL if there is none. */
const struct member *change_find_member(const struct cluster *c, uint64_t raft_id);

/* Return the node name for raft_id from the Raft configuration or the member table, or "a member"
 * if it is in neither. The caller does not own the string. */
const char *change_member_name(const struct cluster *c, const struct raft_view *raft,
                               uint64_t raft_id);

#endif
