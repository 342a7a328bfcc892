/* Reports the entries that several sources of /mcp or of a tool set have in common. */
#ifndef UPSTREAM_CATALOG_CONFLICTS_H
#define UPSTREAM_CATALOG_CONFLICTS_H

#include <stdint.h>

#include <jansson.h>

struct catalog_conflicts;
struct upstream_set;

/* Create the state for upstream_set.conflicts. Returns NULL if out of memory. */
struct catalog_conflicts *catalog_conflicts_new(void);
/* Free the state. Accepts NULL. */
void catalog_conflicts_free(struct catalog_conflicts *conflicts);
/* Record that a catalog or the order of the upstreams has changed. */
void catalog_conflicts_invalidate(struct catalog_conflicts *conflicts);
/* After a change, and at most once per second, update upstream.conflicts and log new conflicts.
 * now_ms is monotonic time. */
void catalog_conflicts_tick(struct upstream_set *set, int64_t now_ms);

/* Describe one tool or prompt that is omitted from an endpoint because another source has its name.
 * Returns NULL if there is none. The text is valid until the next tick. */
const char *upstream_set_name_conflict(const struct upstream_set *set);

/* Return the latest result of tool_sets_inspect(), or NULL. It is borrowed until the next tick,
 * which may replace it but does not modify it. */
json_t *upstream_set_tool_set_status(const struct upstream_set *set);

#endif
