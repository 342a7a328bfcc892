/* Status reporting while the main thread is blocked loading state from disk. Unless loading
 * finishes quickly, a helper thread serves the control socket and notifies the service manager.
 * HTTP already has its own thread (frontend/).
 *
 * These threads may read only the progress counters and data set before loading began. They must
 * not access the replica. */
#ifndef NODE_LOADING_H
#define NODE_LOADING_H

#include <stdint.h>

#include "lib/base/status.h"
#include "node/health/health.h"
#include "telemetry/metrics/exposition.h"

struct node;

/* Capture the cluster status to report while the node loads its state. Call before starting any
 * thread that reads it. */
void loading_prepare(struct node *n);

/* Load the node's state with core_start() and return its status, with a message in *error on
 * failure. Meanwhile, a helper thread serves the control socket and notifies the service manager.
 * If that thread cannot be started, loading proceeds without it. */
CHECKED enum status loading_run(struct node *n, const char **error);

/* Publish how many bytes of the state have been loaded from disk, for other threads to report. */
void loading_set_progress(struct node *n, uint64_t loaded_bytes, uint64_t total_bytes);

/* Return the health check inputs for a node that is still loading. Fills in *cluster, which the
 * result borrows. Safe to call from any thread. */
struct health_inputs loading_health(const struct node *n, struct cluster_status *cluster);

/* Append the metrics available during loading (progress and host statistics) to b. Sets the status
 * of b to ST_NOMEM if allocation fails. Safe to call from any thread. */
void loading_metrics(const struct node *n, enum exposition_format format, struct buf *b);

#endif
