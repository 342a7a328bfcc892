/* Confirmation rounds: the leader verifies that it still leads, once for a whole batch of replies
 * (Raft thesis, 6.4).
 *
 * Rounds have increasing numbers. The leader's heartbeats carry the latest number, and each
 * follower echoes the latest one received from its leader in the current term. Once a quorum,
 * including the leader, has echoed a number, the leader is known to have led after that round
 * started, and all replies waiting for it can be sent. Correctness does not depend on clocks. */
#ifndef REPLICATION_CLUSTER_ROUNDS_H
#define REPLICATION_CLUSTER_ROUNDS_H

#include <stdint.h>

struct cluster;
struct member;
struct raft_view;
struct wire_heartbeat;

/* Process the number of the leadership confirmation round (Raft thesis, 6.4) in a heartbeat from m.
 * The leader records it as an acknowledgment; a follower saves its leader's number in order to echo
 * it. */
void rounds_handle_heartbeat(struct cluster *c, struct member *m,
                             const struct wire_heartbeat *heartbeat);

/* Start a confirmation round, a heartbeat exchange in which a quorum confirms that this node still
 * leads (Raft thesis, 6.4). Heartbeats go immediately to the members that confirmed the previous
 * round, or to all members if that round took ROUND_HEDGE_US or longer. Leader only. */
void rounds_start(struct cluster *c);

/* If a quorum has not acknowledged the leader's confirmation heartbeats within ROUND_HEDGE_US,
 * schedule heartbeats to the slower members that were initially skipped (a hedged request). */
void rounds_hedge(struct cluster *c);

/* Return the number of the leadership confirmation round (Raft thesis, 6.4) for outgoing
 * heartbeats: the latest started by this leader, or received by this follower, in the current term.
 * Returns 0 if there is none. */
uint64_t rounds_current(const struct cluster *c, const struct raft_view *raft);

/* Emit CLUSTER_CONFIRMED if a quorum has acknowledged a new round of leadership confirmation
 * heartbeats (Raft thesis, 6.4) in the current term. Does nothing unless this node is the
 * leader. */
void rounds_confirm(struct cluster *c);

#endif
