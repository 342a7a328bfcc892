/* Tests for libraft's heap reserve when the process is out of memory. The linker wraps malloc() and
 * free() for the whole program. */
#include <malloc.h>
#include <raft.h>
#include <stdlib.h>

#include "replication/consensus/heap.h"
#include "testing.h"

enum { BLOCK = 1024 * 1024, BLOCKS = 64 };

/* Symbol names defined by the linker's --wrap option. */
void *real_malloc(size_t size) __asm__("__real_malloc");
void real_free(void *p) __asm__("__real_free");
void *wrap_malloc(size_t size) __asm__("__wrap_malloc");
void wrap_free(void *p) __asm__("__wrap_free");

static size_t available_bytes = SIZE_MAX / 2;

void *wrap_malloc(size_t size)
{
	void *p = size > available_bytes ? NULL : real_malloc(size);

	if (p != NULL)
		available_bytes -= malloc_usable_size(p);
	return p;
}

void wrap_free(void *p)
{
	if (p != NULL)
		available_bytes += malloc_usable_size(p);
	real_free(p);
}

/* Return how many blocks libraft can allocate once system memory is exhausted. All blocks are freed
 * again. */
static unsigned count_reserve_blocks(void)
{
	void *blocks[BLOCKS];
	unsigned n = 0;

	available_bytes = 0;
	while (n < BLOCKS && (blocks[n] = raft_malloc(BLOCK)) != NULL)
		n++;
	for (unsigned i = 0; i < n; i++)
		raft_free(blocks[i]);
	available_bytes = SIZE_MAX / 2;
	return n;
}

TEST(failed_allocations_repeatedly_fall_back_to_reserve)
{
	heap_install_reserve();
	for (unsigned i = 0; i < 3; i++)
		assert_in_range(count_reserve_blocks(), HEAP_RESERVE_BYTES / BLOCK - 1,
		                HEAP_RESERVE_BYTES / BLOCK);
}
