/* The entries that a node knows to be on its disk, sorted by name. Performs no I/O. A pointer to an
 * entry is valid until the list changes. */
#ifndef GATEWAY_PLACEMENT_HOME_LIST_H
#define GATEWAY_PLACEMENT_HOME_LIST_H

#include <stddef.h>
#include <stdint.h>

#include "upstream/home_disk.h"

/* It starts zeroed, and its fields are read-only. */
struct home_list {
	struct home_entry *entries;
	size_t n;
};

/* Replace the contents with n entries, whose allocation the list takes over. NULL frees it. */
void home_list_replace(struct home_list *list, struct home_entry *entries, size_t n);

/* Return the entry with this name and rank, or NULL. With a rank of 0, return the one that is not
 * renamed. */
const struct home_entry *home_list_find(const struct home_list *list, const struct home_name *name,
                                        int64_t rank);

/* Return the entry with this name that follows previous, or the first if that is NULL, or NULL. */
const struct home_entry *home_list_next(const struct home_list *list, const struct home_name *name,
                                        const struct home_entry *previous);

/* Record what was found under the ID of seen: a home with files, or none if its rank is 0. If it is
 * not renamed, any other entry of its name is. Returns whether that was news. */
bool home_list_update(struct home_list *list, const struct home_entry *seen);

#endif
