/* Admission of members after bootstrap: new nodes, lost disks and rolled-back disks.
 *
 * A member that restarts with an empty disk is a new incarnation. The leader admits it as a learner
 * and removes the lost incarnation.
 *
 * A member whose disk is older than what it previously reported (after a restored backup or a lost
 * write) has forgotten votes or log entries that other nodes rely on. A peer that detects this
 * sends it the evidence, and the member restarts as a new incarnation.
 *
 * An incarnation is a random Raft ID that is tied to a disk. A node with an empty disk needs a new
 * one, because it could otherwise vote twice in one term. The new one becomes a voter before the
 * old one is removed, so that the member's name stays in the configuration, where any later leader
 * recognizes it. Messages for the old incarnation never reach the new one.
 *
 * The evidence of a rollback is a lower or repeated boot counter, missing committed entries, or an
 * empty disk of an incarnation that has had data. A false report would discard a healthy log, so
 * the evidence on disk consists of facts that no truncation, crash or older release can invalidate.
 * A record of the last synced index would be more exact, but would need a second sync for each
 * write. */
#ifndef REPLICATION_CLUSTER_ADMISSION_H
#define REPLICATION_CLUSTER_ADMISSION_H

struct cluster;
struct member;
struct wire_heartbeat;
struct wire_join;
struct wire_outdated;

/* Detect a rolled-back disk by comparing the boot counter and stored log index of peer m with its
 * earlier reports. On rollback, mark m as untrusted, send it the evidence and raise an alarm.
 * Every member checks each heartbeat, so a leader's disk is watched too. */
void admission_check_rollback(struct cluster *c, struct member *m,
                              const struct wire_heartbeat *heartbeat);

/* Handle an invitation from leader m to join its cluster. If this node belongs to no cluster, has
 * the invited Raft ID and has a seed node in m's cluster, queue the actions that persist its
 * membership and start Raft. Raises an alarm instead if this node's election timeouts exceed the
 * cluster's limit. */
void admission_handle_join(struct cluster *c, struct member *m, const struct wire_join *join);

/* Handle a report from peer m that this node's disk was rolled back. If the evidence matches local
 * state, queue CLUSTER_RESET, which moves the Raft data aside and restarts the node with a new Raft
 * ID. */
void admission_handle_outdated(struct cluster *c, struct member *m,
                               const struct wire_outdated *outdated);

/* Record the peers' boot counters and stored log indexes for rollback detection. On the leader,
 * also readmit members that lost their disks under their new Raft IDs, and remove their old IDs.
 * Called once per cluster_step(). */
void admission_advance(struct cluster *c);

#endif
