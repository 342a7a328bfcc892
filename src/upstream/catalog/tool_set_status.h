/* What the tool sets contain, and the mistakes in them that only the upstreams' lists reveal. */
#ifndef UPSTREAM_CATALOG_TOOL_SET_STATUS_H
#define UPSTREAM_CATALOG_TOOL_SET_STATUS_H

#include "lib/base/json.h"

struct upstream_set;

/* The start of a warning about an entry that is omitted because another one has its name. */
#define TOOL_SET_CONFLICT_PREFIX "name conflict: "

/* Return the status of each tool set, before access rules, as {NAME: {"tools": COUNT, "resources":
 * COUNT, "prompts": COUNT, "conflicts": COUNT, "warnings": [TEXT, ...]}}. A set that is invalid has
 * only {"error": TEXT}. Logs the warnings that are not in previous, an earlier result or NULL.
 * Returns a new reference. */
json_t *tool_sets_inspect(const struct upstream_set *set, const json_t *previous);

#endif
