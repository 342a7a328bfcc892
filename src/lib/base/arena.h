/* Arena allocator for memory that is freed all at once, such as the allocations of one request.
 *
 * Each arena has a hard size limit. A request that reaches it fails with ST_LIMIT instead of
 * exhausting the node's memory. */
#ifndef LIB_BASE_ARENA_H
#define LIB_BASE_ARENA_H

#include <stddef.h>

struct arena_block;

/* A size-limited bump allocator. arena_close() frees all of its allocations at once. */
struct arena {
	struct arena_block *head; /* newest block; owned */
	size_t used;              /* bytes allocated, counted against max */
	size_t max;
	bool failed; /* an allocation has failed; all later ones fail too */
};

/* Initialize an empty arena that can allocate up to max bytes. */
void arena_init(struct arena *a, size_t max);

/* Free all memory of the arena. Safe to call on a zeroed or already closed arena. */
void arena_close(struct arena *a);

/* Return an empty arena as arena_init() leaves it, for use as an initializer. */
static inline struct arena arena_with_limit(size_t max)
{
	return (struct arena){.max = max};
}

/* The type of a local arena that is closed when it goes out of scope, like Jansson's json_auto_t.
 * It needs an initializer, which no goto may skip, and must not be copied. */
#define AUTO_ARENA __attribute__((cleanup(arena_close))) struct arena

/* Allocate size bytes, zeroed and aligned for any object. Returns NULL and sets a->failed if the
 * arena's limit is reached or memory is exhausted. */
void *arena_alloc(struct arena *a, size_t size);

/* Copy len bytes into the arena and append a NUL. Returns NULL if the allocation fails. */
char *arena_copy(struct arena *a, const void *bytes, size_t len);

#endif
