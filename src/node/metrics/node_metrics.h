/* Updates and renders the metrics of a running node. */
#ifndef NODE_METRICS_NODE_METRICS_H
#define NODE_METRICS_NODE_METRICS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "telemetry/metrics/exposition.h"
#include "telemetry/metrics/metrics.h"

struct core_event;
struct node;

/* Update the metrics for a replica core event. Call this before any other handler sees the
 * event. */
void node_metrics_on_event(struct node *n, const struct core_event *ev);
/* Update the metrics at the end of an event loop iteration that began at start_us (monotonic
 * time). */
void node_metrics_on_iteration(struct node *n, int64_t start_us);

/* Record the latency of a durable Raft log write in the disk write histogram. arg is the node. */
void node_metrics_on_disk_write(void *arg, int64_t latency_us);

/* Collect the node's current metrics and append those that match pattern to b, in the given
 * exposition format; see metrics_render(). An allocation failure sets the buffer's status to
 * ST_NOMEM. */
void node_metrics_render(struct node *n, enum exposition_format format, const char *pattern,
                         struct buf *b);

#endif
