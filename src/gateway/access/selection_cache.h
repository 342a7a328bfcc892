/* Remembers which rules are for each identity, so that a decision costs as much as that user's own
 * rules instead of the whole file. An entry's key is the exact user name, groups and scopes, which
 * is all that a selection depends on. Blocks and revocations are enforced before any rule is
 * consulted. Performs no I/O. */
#ifndef GATEWAY_ACCESS_SELECTION_CACHE_H
#define GATEWAY_ACCESS_SELECTION_CACHE_H

#include <stddef.h>

#include "lib/base/json.h"

struct access_rules;
struct caller;

enum {
	SELECTION_CACHE_BUCKETS = 4096,
	SELECTION_CACHE_BYTES_MAX = 32 << 20, /* a cache that exceeds this starts over */
};

/* A zeroed struct is an empty cache. */
struct selection_cache {
	struct cached_selection *buckets[SELECTION_CACHE_BUCKETS];
	size_t bytes;
	json_t *recent_identity; /* caller.encoded in the latest lookup; holds a reference */
	const struct access_rules *recent; /* the result of that lookup */
};

/* Return rules that decide about the caller exactly as `rules` do, borrowed until the next call of
 * either function. `rules` may be NULL, and must stay the same until the cache is cleared. */
const struct access_rules *selection_cache_find(struct selection_cache *cache,
                                                const struct access_rules *rules,
                                                const struct caller *caller);

/* Free all entries. Call this before the rules are freed. */
void selection_cache_clear(struct selection_cache *cache);

#endif
