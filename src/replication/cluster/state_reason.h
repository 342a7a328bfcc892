/* Builds the one-sentence reason for a node's cluster state, used in the log, the flight recorder
 * and status output. */
#ifndef REPLICATION_CLUSTER_STATE_REASON_H
#define REPLICATION_CLUSTER_STATE_REASON_H

#include <stdint.h>

#include "replication/cluster/cluster.h"
#include "replication/cluster/explain.h"

/* Classify why this node is in the given state, based on its current lease, reachability and disk
 * status. See CAUSE_MAP for the possible results. */
enum cause state_reason_cause(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                              enum cluster_state state);

/* Write a sentence to ret that explains why this node is in, or is entering, the given state. The
 * text is truncated to fit and always NUL-terminated. */
void state_reason_format(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                         enum cluster_state state, char ret[STATUS_REASON_MAX]);

#endif
