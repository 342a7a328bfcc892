/* Automatic promotion of a standby when a voter stays down.
 *
 * A voter is down if no other voter reports receiving its heartbeats. If only the leader cannot
 * reach it, that is a partial partition and leadership should move instead. After standby_after_us,
 * the most up-to-date standby is promoted and the failed voter is then demoted, so it returns as a
 * standby. The number of voters is unchanged, except that the demotion is skipped while it is below
 * the minimum (the larger of three and ERLMCP_QUORUM_SIZE). */
#ifndef REPLICATION_CLUSTER_STANDBY_H
#define REPLICATION_CLUSTER_STANDBY_H

#include "replication/cluster/limits.h"

struct cluster;
struct raft_plan;

/* Update each voter's down_since_us, the time since which no other voter has been able to reach
 * it. */
void standby_track_voters(struct cluster *c);

/* Decide whether a standby (a non-voting member) should now be promoted because a voter is down. If
 * so, store the membership change in *ret and an explanation in reason, and return true. Does not
 * start the change. Leader only. */
bool standby_plan_takeover(const struct cluster *c, struct raft_plan *ret,
                           char reason[STATUS_REASON_MAX]);

#endif
