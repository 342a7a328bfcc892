/* The rules for a cluster's only voter: a single node, or the survivor of a recovery or restore.
 *
 * A node without seeds serves, but admits nobody, because it would create a second cluster after
 * the loss of its disk. Once it has seeds, ERLMCP_QUORUM_SIZE defaults to 3. It then admits members
 * without a lease, and serves only when there is a second voter.
 *
 * A sole voter needs no election, so nothing in Raft stops an old copy of its disk from leading,
 * although the cluster may have grown since. It therefore listens to its seeds before it admits or
 * serves, and it must not disturb the real majority.
 *
 * It exchanges no Raft messages while it listens. It gives up for good if a peer reports another
 * leader, or a commit index beyond its own log. It pauses while a live node of the same cluster is
 * missing from its configuration, and sends such a node neither its lease nor a removal notice.
 * Once it meets another serving leader, it records a log conflict, which survives a restart.
 *
 * Its own lease is endless, but ends with the configuration. The copy that it sends to a learner or
 * standby therefore lasts no longer than an election timeout. */
#ifndef REPLICATION_CLUSTER_GROWTH_H
#define REPLICATION_CLUSTER_GROWTH_H

#include <stdint.h>

struct cluster;
struct member;
struct raft_view;

/* What this process has found out about the age of its data. */
enum growth_state {
	GROWTH_IN_DOUBT, /* it is listening to its seeds, or has met a member that it does not know
	                  */
	GROWTH_TRUSTED,  /* nothing suggests that the cluster has grown without it */
	GROWTH_OUTDATED, /* a peer has shown that it is not the only voter; final */
};

/* Update c->growth. Called once per cluster_step(), after the event is handled and before anything
 * uses the lease. */
void growth_advance(struct cluster *c);

/* Return true if this node has been the only voter since it started, so that its cluster may have
 * grown without it. It treats any other serving leader as a log conflict. */
bool growth_may_be_old_copy(const struct cluster *c);

/* Return true if this node is not a quorum by itself, whatever ERLMCP_QUORUM_SIZE is, because it
 * may be an old copy and is not GROWTH_TRUSTED. */
bool growth_is_distrusted(const struct cluster *c);

/* Return true if this node is the only voter and has seeds, but does not serve alone. */
bool growth_awaits_second_voter(const struct cluster *c);

/* Return true if this node is the only voter and has no seeds, so that it must neither add nor
 * promote a member. */
bool growth_needs_seeds(const struct cluster *c);

/* Return true if this leader may change the membership at the monotonic time now_us: it has a
 * lease for that, or it is a trusted sole voter that needs a second voter to get one. */
bool growth_may_change_members(const struct cluster *c, const struct raft_view *raft,
                               int64_t now_us);

/* Return true if the only voter is adding a member, and this node reaches all that take part. That
 * is no minority, however long the new member takes to catch up. Only during a step. */
bool growth_is_under_way(const struct cluster *c);

/* Return true if heartbeats to m must omit this node's lease. A member of the real majority would
 * take it as proof that its own log is the conflicting one (conflict.h). Only during a step. */
bool growth_hides_lease(const struct cluster *c, const struct member *m);

#endif
