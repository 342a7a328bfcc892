/* Reports the entries that several sources of /mcp or of a tool set have in common, along with
 * the other findings that depend on the catalogs. */
#ifndef UPSTREAM_CATALOG_CONFLICTS_H
#define UPSTREAM_CATALOG_CONFLICTS_H

#include <stdint.h>

#include "lib/base/json.h"

struct buf;
struct catalog_conflicts;
struct upstream_set;

/* Create the state for upstream_set.conflicts. */
struct catalog_conflicts *catalog_conflicts_new(void);
/* Free the state. Accepts NULL. */
void catalog_conflicts_free(struct catalog_conflicts *conflicts);
/* Record that a catalog or the order of the upstreams has changed. */
void catalog_conflicts_invalidate(struct catalog_conflicts *conflicts);
/* After a change, and at most once per second on average, update upstream.conflicts and log new
 * conflicts. now_ms is monotonic time. */
void catalog_conflicts_tick(struct upstream_set *set, int64_t now_ms);

/* Describe one tool or prompt that is omitted from an endpoint because another source has its name.
 * Returns NULL if there is none. The text is valid until the next tick. */
const char *upstream_set_name_conflict(const struct upstream_set *set);

/* Append printable lines that start with "warning: " to ret, about the entries that the set of a
 * trial would omit from /mcp or from a tool set because another source has their name. */
void upstream_set_describe_conflicts(const struct upstream_set *set, struct buf *ret);

/* Count the node's own instructions toward the client limits of /mcp. text may be NULL, and must
 * remain valid while the set runs. */
void upstream_set_count_own_instructions(struct upstream_set *set, const char *text);
/* Return the result of client_limits_check() for the set in service, or for that of a trial. */
json_t *upstream_set_check_client_limits(const struct upstream_set *set);

/* Return the latest findings, or NULL. The object is borrowed until the next tick, which may
 * replace it but does not modify it. It has:
 *
 *   "tool_sets"      the result of tool_sets_inspect()
 *   "list_notes"     {UPSTREAM: [TEXT, ...]}, from upstream_describe_lists(), without secrets
 *   "client_limits"  the result of client_limits_check() */
json_t *upstream_set_catalog_status(const struct upstream_set *set);

#endif
