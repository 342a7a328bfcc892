/* Reports the entries that several sources of /mcp have in common. */
#ifndef UPSTREAM_CATALOG_CONFLICTS_H
#define UPSTREAM_CATALOG_CONFLICTS_H

#include <stdint.h>

struct catalog_conflicts;
struct upstream_set;

/* Create the state for upstream_set.conflicts, to be freed with free(). Returns NULL if out of
 * memory. */
struct catalog_conflicts *catalog_conflicts_new(void);
/* Record that a catalog or the order of the upstreams has changed. */
void catalog_conflicts_invalidate(struct catalog_conflicts *conflicts);
/* After a change, and at most once per second, update upstream.conflicts and log new conflicts.
 * now_ms is monotonic time. */
void catalog_conflicts_tick(struct upstream_set *set, int64_t now_ms);

/* Describe one tool or prompt that is omitted from /mcp because another source has its name.
 * Returns NULL if there is none. The text is valid until the next tick. */
const char *upstream_set_name_conflict(const struct upstream_set *set);

#endif
