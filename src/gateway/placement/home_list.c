#include "gateway/placement/home_list.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"

static int compare_names(const struct home_name *a, const struct home_name *b)
{
	const int order = strcmp(a->owner, b->owner);

	return order != 0 ? order : strcmp(a->server, b->server);
}

static int compare_entries(const void *a, const void *b)
{
	const struct home_entry *first = a;
	const struct home_entry *second = b;
	const int order = compare_names(&first->name, &second->name);

	return order != 0 ? order : strcmp(first->id, second->id);
}

/* Return the index of the first entry whose name is not below name. */
static size_t search(const struct home_list *list, const struct home_name *name)
{
	size_t low = 0;

	for (size_t high = list->n; low < high;) {
		const size_t middle = low + (high - low) / 2;

		if (compare_names(&list->entries[middle].name, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool has_name(const struct home_list *list, size_t at, const struct home_name *name)
{
	return at < list->n && compare_names(&list->entries[at].name, name) == 0;
}

void home_list_replace(struct home_list *list, struct home_entry *entries, size_t n)
{
	free(list->entries);
	*list = (struct home_list){entries, n};
	if (n > 0)
		qsort(entries, n, sizeof *entries, compare_entries);
}

const struct home_entry *home_list_next(const struct home_list *list, const struct home_name *name,
                                        const struct home_entry *previous)
{
	const size_t at =
	    previous == NULL ? search(list, name) : (size_t)(previous - list->entries) + 1;

	return has_name(list, at, name) ? &list->entries[at] : NULL;
}

const struct home_entry *home_list_find(const struct home_list *list, const struct home_name *name,
                                        int64_t rank)
{
	const struct home_entry *entry = NULL;

	while ((entry = home_list_next(list, name, entry)) != NULL) {
		if ((rank == 0 && !entry->is_renamed) || entry->rank == rank)
			break;
	}
	return entry;
}

/* An entry from 0.10.0 is listed without its server at first. */
static size_t find_id(const struct home_list *list, const struct home_entry *seen)
{
	struct home_name owner = seen->name;

	owner.server[0] = '\0';
	for (size_t at = search(list, &owner);
	     at < list->n && strcmp(list->entries[at].name.owner, owner.owner) == 0; at++) {
		if (strcmp(list->entries[at].id, seen->id) == 0)
			return at;
	}
	return list->n;
}

static bool rename_others(struct home_list *list, const struct home_entry *seen)
{
	bool is_news = false;

	for (size_t at = search(list, &seen->name); has_name(list, at, &seen->name); at++) {
		struct home_entry *entry = &list->entries[at];

		if (!entry->is_renamed && strcmp(entry->id, seen->id) != 0)
			entry->is_renamed = is_news = true;
	}
	return is_news;
}

static void insert(struct home_list *list, const struct home_entry *entry)
{
	const size_t at = search(list, &entry->name);

	list->entries = xreallocarray(list->entries, list->n + 1, sizeof *entry);
	memmove(&list->entries[at + 1], &list->entries[at], (list->n++ - at) * sizeof *entry);
	list->entries[at] = *entry;
}

bool home_list_update(struct home_list *list, const struct home_entry *seen)
{
	const bool has_renamed = !seen->is_renamed && rename_others(list, seen);
	const size_t at = find_id(list, seen);
	struct home_entry entry = *seen;

	if (at == list->n && seen->rank == 0)
		return has_renamed;
	if (at < list->n) {
		const struct home_entry *known = &list->entries[at];

		if (known->rank == seen->rank && known->is_renamed == seen->is_renamed &&
		    has_name(list, at, &seen->name))
			return has_renamed;
		if (known->rank == seen->rank) {
			entry.bytes = known->bytes;
			entry.is_unpacked = known->is_unpacked;
		}
		list->n--;
		memmove(&list->entries[at], &list->entries[at + 1], (list->n - at) * sizeof entry);
	}
	if (seen->rank != 0)
		insert(list, &entry);
	return true;
}
