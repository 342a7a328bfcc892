/* The leader lease, and the copy of it that confirms each follower.
 *
 * The leader's heartbeat carries its send time. A follower echoes that time together with a
 * promise: the duration for which it will not vote for another candidate. The lease lasts as long
 * as a quorum of promises, each measured from the send time. A follower likewise measures the
 * leader's remaining lease from its own echoed send time. Arrival times are never used, because a
 * message can be buffered for seconds.
 *
 * A new leader needs votes from a majority, which includes a voter whose promise was counted. The
 * lease therefore expires at least lease_guard_us before another leader can be elected.
 *
 * The lease does not authorize replies; confirmation rounds do (rounds.h). It only ensures that a
 * node starts rejecting requests on time.
 *
 * - A promise counts only for the current leader, term and link. Promises to a process that is
 *   known to be dead are void (crash_detector.h).
 * - A restarted node neither votes nor campaigns for the maximum promise duration, which is stored
 *   in the identity file. Nodes that are configured with a longer one are rejected.
 * - A leadership transfer overrides promises, so the leader first releases its lease for the rest
 *   of the term. If the transfer fails, it keeps trying members that reach a majority until a new
 *   term starts.
 * - The lease is computed from the current role, so stepping down ends it at once. Followers
 *   consider their copies valid until they are notified. */
#ifndef REPLICATION_CLUSTER_LEASE_H
#define REPLICATION_CLUSTER_LEASE_H

#include <stdint.h>

struct cluster;
struct member;
struct raft_view;
struct raft_member;
struct wire_heartbeat;

/* Expiry time of a lease that never expires, such as that of a sole voter. */
#define LEASE_FOREVER_US (INT64_MAX / 4)

/* Update the lease from a heartbeat sent by m. The leader records a follower's promise not to vote;
 * a follower records its leader's remaining lease. Heartbeats from other terms are ignored. */
void lease_handle_heartbeat(struct cluster *c, struct member *m,
                            const struct wire_heartbeat *heartbeat);

/* Return the monotonic time, in microseconds, until which voter has promised not to vote for
 * another candidate: 0 if it made no promise in this term, or LEASE_FOREVER_US for this node.
 * Leader only. */
int64_t lease_promise_end_us(const struct cluster *c, const struct raft_view *raft,
                             const struct raft_member *voter);

/* Return the monotonic time, in microseconds, at which this node's leader lease expires, or 0 if it
 * holds no lease. */
int64_t lease_end_us(const struct cluster *c, const struct raft_view *raft);

/* Like lease_end_us(), but with the quorum of view_quorum_for_change(). */
int64_t lease_for_change_end_us(const struct cluster *c, const struct raft_view *raft);

/* Return the monotonic time, in microseconds, until which this node is covered by a lease: its own
 * if it is the leader, otherwise its leader's. Returns 0 if there is no lease. */
int64_t lease_confirmed_until_us(const struct cluster *c, const struct raft_view *raft);

#endif
