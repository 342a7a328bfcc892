/* Cross-checking of the failure detectors, and leadership transfer based on reachability.
 *
 * Link heartbeats and Raft contact are independent failure detectors. If they disagree about a
 * member for longer than a normal election takes, an alarm is raised.
 *
 * A leader that cannot reach a quorum in both directions transfers leadership to a member that can.
 * It also transfers leadership after a failed transfer, which leaves it without a lease for the
 * rest of the term, or when another voter stays better connected. That last transfer is quick the
 * first time and is delayed by up to TRANSFER_DELAY_US while links keep going up and down. */
#ifndef REPLICATION_CLUSTER_DETECTORS_H
#define REPLICATION_CLUSTER_DETECTORS_H

#include <stdint.h>

struct cluster;
struct member;
struct raft_view;

/* Raise ALARM_DETECTORS for each member about which link heartbeats and Raft have disagreed for
 * longer than the grace period, and clear it once they agree. */
void detectors_compare(struct cluster *c);

/* Return how long, in microseconds, link heartbeats and Raft may disagree about a member's
 * reachability before an alarm is raised. Shorter disagreements can be caused by a normal
 * election. */
int64_t detectors_grace_period_us(const struct cluster *c);

/* Return true if this node is the leader, holds a valid lease, and has no leadership transfer or
 * membership change in progress. */
bool detectors_leader_is_stable(const struct cluster *c);

/* Return true if m follows this leader and has applied to within CAUGHT_UP_LAG_MAX entries of the
 * commit index, so that it could become leader without delay. */
bool detectors_is_caught_up(const struct cluster *c, const struct member *m);

/* Return the number of voters that member m can reach in both directions, including m itself. */
unsigned detectors_count_reachable(const struct cluster *c, const struct raft_view *raft,
                                   const struct member *m);

/* Return true if member m's report of which peers it receives heartbeats from (its row in the
 * reachability matrix) is no older than the failure detection timeout. Always true for this
 * node. */
bool detectors_row_is_fresh(const struct cluster *c, const struct member *m);

/* Choose a target for leadership transfer: the reachable voter, other than this node, that can
 * reach the most voters. If caught_up_only is set, lagging voters are skipped. Returns NULL if no
 * candidate reaches at least min_reach voters. */
const struct member *detectors_best_connected(const struct cluster *c, unsigned min_reach,
                                              bool caught_up_only);

/* Emit a CLUSTER_TRANSFER action to transfer leadership to target, and delay the next automatic
 * transfer by TRANSFER_INTERVAL_US. */
void detectors_transfer_to(struct cluster *c, const struct member *target);

/* Transfer leadership if this leader has lost its quorum or released its lease, or if another voter
 * has better connectivity or a faster disk. Called once per cluster_step(). */
void detectors_maybe_transfer(struct cluster *c);

#endif
