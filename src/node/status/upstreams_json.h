/* Renders upstream statistics as JSON for the node status and `erlmcp-admin upstreams`. */
#ifndef NODE_STATUS_UPSTREAMS_JSON_H
#define NODE_STATUS_UPSTREAMS_JSON_H

#include "lib/base/json.h"
#include "telemetry/metrics/upstream_stats.h"

/* Return a JSON array with the statistics of n upstreams. The caller owns the reference. The fields
 * are documented in doc/reference/status-json.md. */
json_t *upstreams_json(const struct upstream_stats *stats, size_t n);

#endif
