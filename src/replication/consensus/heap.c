#include "replication/consensus/heap.h"

#include <raft.h>
#include <stdatomic.h>
#include <stdlib.h>

static _Atomic(void *) reserve; /* NULL while the reserve is released */

/* Reallocate the reserve if it was released. Thread-safe. */
static void fill_reserve(void)
{
	void *expected = NULL;
	void *fresh;

	if (atomic_load_explicit(&reserve, memory_order_relaxed) != NULL)
		return;
	fresh = malloc(HEAP_RESERVE_BYTES);
	if (fresh != NULL && !atomic_compare_exchange_strong(&reserve, &expected, fresh))
		free(fresh);
}

/* Free the reserve. Returns true if there was one, so that a retry may succeed. */
static bool release_reserve(void)
{
	void *old = atomic_exchange(&reserve, NULL);

	free(old);
	return old != NULL;
}

static void *heap_malloc(void *data, size_t size)
{
	void *p = malloc(size);

	(void)data;
	return p == NULL && size > 0 && release_reserve() ? malloc(size) : p;
}

static void heap_free(void *data, void *p)
{
	(void)data;
	free(p);
	fill_reserve();
}

static void *heap_calloc(void *data, size_t n, size_t size)
{
	void *p = calloc(n, size);

	(void)data;
	return p == NULL && n > 0 && size > 0 && release_reserve() ? calloc(n, size) : p;
}

static void *heap_realloc(void *data, void *old, size_t size)
{
	void *p = realloc(old, size);

	(void)data;
	return p == NULL && size > 0 && release_reserve() ? realloc(old, size) : p;
}

static void *heap_aligned_alloc(void *data, size_t alignment, size_t size)
{
	void *p = aligned_alloc(alignment, size);

	(void)data;
	return p == NULL && size > 0 && release_reserve() ? aligned_alloc(alignment, size) : p;
}

static void heap_aligned_free(void *data, size_t alignment, void *p)
{
	(void)alignment;
	heap_free(data, p);
}

void heap_install_reserve(void)
{
	static struct raft_heap heap = {
	    .malloc = heap_malloc,
	    .free = heap_free,
	    .calloc = heap_calloc,
	    .realloc = heap_realloc,
	    .aligned_alloc = heap_aligned_alloc,
	    .aligned_free = heap_aligned_free,
	};

	fill_reserve();
	raft_heap_set(&heap);
}
