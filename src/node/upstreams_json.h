/* MCP servers of others as JSON: in a node's status, and what `erlmcp-admin upstreams` reads. */
#ifndef NODE_UPSTREAMS_JSON_H
#define NODE_UPSTREAMS_JSON_H

#include <jansson.h>

#include "metrics/upstream_stats.h"

/* An array, to be released; NULL: no memory. Fields: doc/reference/status-json.md. */
json_t *upstreams_json(const struct upstream_figures *all, size_t n);

#endif
