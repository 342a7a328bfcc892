/* Builds the one-sentence reason for a node's cluster state, used in the log, the flight recorder
 * and status output. */
#ifndef CLUSTER_STATE_REASON_H
#define CLUSTER_STATE_REASON_H

#include <stdint.h>

#include "cluster/cluster.h"
#include "cluster/explain.h"

/* Classify why this node is in the given state, based on its current lease, reachability and disk
 * status. See CAUSE_MAP for the possible results. */
enum cause why_cause(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                     enum cluster_state state);

/* Write a sentence to ret that explains why this node is in, or is entering, the given state. The
 * text is truncated to fit and always NUL-terminated. */
void why_describe(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                  enum cluster_state state, char ret[STATUS_WHY_MAX]);

enum { WHY_SPAN_MAX = 24 };

/* Format a duration in microseconds for display, such as "250 ms", "4.2 s", "12 min" or "30.5 h".
 * Returns ret. */
const char *why_span(int64_t us, char ret[WHY_SPAN_MAX]);

#endif
