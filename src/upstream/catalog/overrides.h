/* The lists of a client's own instance, kept as differences from the upstream's catalog. The owner
 * of the instance computes them, and each entry node parses them from the client's session. See
 * upstream/catalog.h. */
#ifndef UPSTREAM_CATALOG_OVERRIDES_H
#define UPSTREAM_CATALOG_OVERRIDES_H

#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "mcp/catalog.h"

struct cached_overrides;
struct catalog_source;
struct upstream;

/* Return a new object with the readOnlyHint of each tool in a client's borrowed list, by name. */
json_t *overrides_hints(const struct upstream *up, json_t *tools);

/* Return a new object with the items of a client's list that differ from the upstream's
 * shared_list, by name, and null for those that it lacks. The items are opaque (mcp/payload.h).
 * Both lists are borrowed. */
json_t *overrides_diff(const struct upstream *up, enum catalog_kind kind, json_t *shared_list,
                       json_t *list);

/* Apply serialized overrides to an upstream's source. *cache starts as NULL, and keeps the recently
 * used ones in parsed form. Clear it when shared_tools, the borrowed list of the source, changes.
 * Invalid text is ignored. */
void override_cache_apply(struct cached_overrides **cache, struct catalog_source *source,
                          json_t *shared_tools, struct bytes_view text);
/* Free the parsed overrides that have not been used for a minute, and the least recently used ones
 * beyond bytes_max of memory. now_ms is monotonic. No view may be in use. */
void override_cache_trim(struct cached_overrides **cache, size_t bytes_max, int64_t now_ms);
/* Free the parsed overrides, and set *cache to NULL. */
void override_cache_clear(struct cached_overrides **cache);

#endif
