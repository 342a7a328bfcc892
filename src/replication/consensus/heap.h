/* An allocator for libraft with an emergency memory reserve.
 *
 * In several places, libraft aborts or dereferences NULL if an allocation fails. On failure, this
 * allocator frees its reserve and retries; later frees replenish the reserve. This covers a
 * temporary shortage, such as a burst of connections, but not a sustained one. */
#ifndef REPLICATION_CONSENSUS_HEAP_H
#define REPLICATION_CONSENSUS_HEAP_H

/* Size of libraft's emergency memory reserve. It is never accessed, so it uses only address
 * space. */
enum { HEAP_RESERVE_BYTES = 16 * 1024 * 1024 };

/* Install a libraft allocator that falls back on an emergency reserve when memory runs out. Call
 * before any other use of libraft. */
void heap_install_reserve(void);

#endif
