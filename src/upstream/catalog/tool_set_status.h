/* What the tool sets contain, and the mistakes in them that only the upstreams' lists reveal. */
#ifndef UPSTREAM_CATALOG_TOOL_SET_STATUS_H
#define UPSTREAM_CATALOG_TOOL_SET_STATUS_H

#include "lib/base/json.h"

struct upstream_set;

/* Return the status of each tool set, before access rules, as {NAME: {"tools": COUNT, "resources":
 * COUNT, "prompts": COUNT, "conflicts": COUNT, "warnings": [TEXT, ...]}}. The warnings start with
 * those about the conflicts. If there are too many, the last one counts those that are left out. A
 * set that is invalid has only {"error": TEXT}. Logs the warnings that are not in previous, an
 * earlier result or NULL. Returns a new reference. */
json_t *tool_sets_inspect(const struct upstream_set *set, const json_t *previous);

#endif
