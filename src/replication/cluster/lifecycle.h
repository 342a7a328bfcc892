/* The node lifecycle state machine. All changes of cluster state happen here. See cluster.h for the
 * transitions. */
#ifndef REPLICATION_CLUSTER_LIFECYCLE_H
#define REPLICATION_CLUSTER_LIFECYCLE_H

#include <stdint.h>

#include "replication/cluster/cluster.h"

struct member;

/* Move this node between lifecycle states (enum cluster_state) as far as the current lease,
 * reachability and Raft state allow. Then update the countdown after which a node in a minority
 * partition may shut down. */
void lifecycle_advance(struct cluster *c);

/* Handle a rollback of this node's disk: stop serving and emit CLUSTER_RESET, so that the node
 * restarts empty with a new identity. boot and stored are the boot counter and log index that peer
 * m last saw from this node. */
void lifecycle_reset(struct cluster *c, const struct member *m, uint64_t boot, uint64_t stored);

/* Enter the terminal state CLUSTER_STOPPED, in which the node serves no requests. reason is copied
 * into the state change action. */
void lifecycle_stop(struct cluster *c, const char *reason);

/* Return the monotonic time, in microseconds, at which the state must next be evaluated: when the
 * lease or the shutdown countdown expires, and at most IDLE_TICK_US from now. */
int64_t lifecycle_deadline_us(const struct cluster *c);

/* Return the monotonic time, in microseconds, at which the shutdown countdown of a node in a
 * minority partition expires, or -1 if it is not running. */
int64_t lifecycle_countdown_end_us(const struct cluster *c);

/* Return true if the shutdown countdown is running, although the network has recently connected
 * this node to a quorum. Its members are then slow rather than cut off. */
bool lifecycle_quorum_is_stalled(const struct cluster *c, const struct raft_view *raft,
                                 int64_t now_us);

#endif
