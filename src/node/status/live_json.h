/* JSON updates for the dashboard of a running node. */
#ifndef NODE_STATUS_LIVE_JSON_H
#define NODE_STATUS_LIVE_JSON_H

#include <stdint.h>

#include "lib/base/buf.h"

struct health_inputs;
struct node;

/* Append a dashboard update to ret as JSON lines: the flight recorder events starting at sequence
 * number `from`, then one object with health, status, load, service (node/status/service_view.h)
 * and the relevant runbook section. Performs no disk I/O, which could block the node. Returns the
 * next event's sequence number. */
uint64_t node_dashboard_json(struct node *n, const struct health_inputs *health, uint64_t from,
                             struct buf *ret);

#endif
