/* Reports the resource limits that clients can reach, for metrics and status output. */
#ifndef NODE_STATUS_NODE_LIMITS_H
#define NODE_STATUS_NODE_LIMITS_H

#include <stddef.h>

#include "telemetry/metrics/metrics_view.h"

struct node;

/* Fill ret with each client-facing limit, its current usage (NAN if not tracked) and the number of
 * requests it has rejected since startup, before or after replication. Returns the number of
 * entries. */
size_t node_collect_limits(struct node *n, struct metrics_limit ret[METRICS_LIMITS_MAX]);

#endif
