/* Collects the conditions that decide whether a running node is ready. */
#ifndef NODE_HEALTH_HEALTH_INPUTS_H
#define NODE_HEALTH_HEALTH_INPUTS_H

#include "node/health/health.h"

struct node;

/* Return the inputs for health_evaluate(). cluster and raft are a current result of core_status(),
 * and must outlive the inputs. /readyz, /health, the status page, the status commands and the
 * metrics all take the node's readiness from here, so that they agree. Main loop only. */
struct health_inputs node_health_inputs(const struct node *n, const struct cluster_status *cluster,
                                        const struct raft_view *raft);

#endif
