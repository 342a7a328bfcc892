/* A limit on the memory that many users share. Not thread-safe.
 *
 * There are two ways to stay within a budget. Work that can be declined before it starts asks
 * budget_admits(). A buffer that fills at the pace of a peer is a holder, and is evicted if the
 * budget is exceeded. Both favor small and short-lived uses, so that a peer that sends large
 * messages or stalls cannot starve the others. */
#ifndef LIB_BASE_BUDGET_H
#define LIB_BASE_BUDGET_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/principal.h"
#include "lib/base/queue.h"

/* A holder of at most this many bytes is neither counted nor evicted. The number of holders must be
 * limited by other means. */
enum { BUDGET_EXEMPT_BYTES = 4096 };

/* The state of a budget, for metrics. */
struct budget_stats {
	uint64_t used;       /* bytes */
	uint64_t limit;      /* bytes */
	uint64_t rejections; /* declined work and evicted holders, since the start */
};

/* A memory budget. Users that are not holders add their bytes to stats.used themselves. */
struct budget {
	struct budget_stats stats;
	struct queue holders; /* in the order in which they exceeded BUDGET_EXEMPT_BYTES */
	struct budget_group {
		size_t n_holders;
		uint64_t held; /* these holders' share of stats.used */
	} groups[PRINCIPAL_GROUPS];
};

/* A user of a budget whose memory can be taken away. Zero it, then set budget and evict. */
struct budget_holder {
	struct budget *budget; /* must outlive the holder; NULL for no limit */
	/* Free the memory and fail the work that needed it. The holder has been reset to 0 bytes.
	 * This runs inside any holder's budget_hold(), so it must not invoke other callbacks. */
	void (*evict)(struct budget_holder *h);
	uint8_t group;     /* see budget_set_group() */
	size_t bytes;      /* private */
	struct queue link; /* private */
};

/* Initialize a budget of limit bytes. It needs no cleanup. */
void budget_init(struct budget *b, size_t limit);

/* Return whether an item of the given size, of which `added` bytes are not counted yet, is within
 * the budget, and count a rejection if not. Items above 256 KiB may fill only 5/8 of the budget,
 * and those above 16 KiB only 3/4. A NULL budget admits everything. */
bool budget_admits(struct budget *b, size_t size, size_t added);

/* Record that h now holds the given number of bytes; pass 0 before freeing h. If it has grown and
 * the budget is exceeded, evict holders, possibly h itself: the oldest of at least average size in
 * the group that holds the most. */
void budget_hold(struct budget_holder *h, size_t bytes);

/* Record on whose behalf h holds memory. group is a principal_group(), and initially 0. */
void budget_set_group(struct budget_holder *h, uint8_t group);

#endif
