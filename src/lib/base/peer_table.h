/* What a module remembers about each node process. Performs no I/O.
 *
 * A node that restarts is a new process, and the old one may vanish without notice. A full table
 * therefore drops the entry that was touched longest ago. */
#ifndef LIB_BASE_PEER_TABLE_H
#define LIB_BASE_PEER_TABLE_H

#include <stdint.h>

#include "lib/base/alloc.h"

enum { PEER_TABLE_MAX = 32 }; /* the largest cluster, and as many processes that have exited */

/* The first member of a module's entries. */
struct peer_entry {
	void *next; /* or NULL */
	uint64_t process;
	int64_t touched_us;
	void (*release)(void *entry); /* if set, frees what the entry owns before it is dropped */
};

/* A list of entries, which it owns. It is initially zero. Release it with peer_table_close(). */
struct peer_table {
	void *first;
};

/* Return the entry of a process, or NULL. */
static inline void *peer_table_find(const struct peer_table *table, uint64_t process)
{
	struct peer_entry *entry = table->first;

	while (entry != NULL && entry->process != process)
		entry = entry->next;
	return entry;
}

/* Free the entry to which link points, and point it at the next one. */
static inline void peer_table_drop(void **link)
{
	struct peer_entry *entry = *link;

	*link = entry->next;
	if (entry->release != NULL)
		entry->release(entry);
	free(entry);
}

/* Return the entry of a process, after setting its touched_us to the monotonic time now_us. A new
 * entry has `size` bytes, which are otherwise zero, and may replace another. */
static inline void *peer_table_touch(struct peer_table *table, uint64_t process, int64_t now_us,
                                     size_t size)
{
	struct peer_entry *entry;
	void **oldest = &table->first;
	size_t n = 0;

	for (void **link = &table->first; (entry = *link) != NULL; link = &entry->next, n++) {
		if (entry->process == process) {
			entry->touched_us = now_us;
			return entry;
		}
		if (entry->touched_us <= ((struct peer_entry *)*oldest)->touched_us)
			oldest = link;
	}
	if (n == PEER_TABLE_MAX)
		peer_table_drop(oldest);
	entry = xcalloc(1, size);
	*entry =
	    (struct peer_entry){.next = table->first, .process = process, .touched_us = now_us};
	table->first = entry;
	return entry;
}

/* Drop all entries. */
static inline void peer_table_close(struct peer_table *table)
{
	while (table->first != NULL)
		peer_table_drop(&table->first);
}

#endif
