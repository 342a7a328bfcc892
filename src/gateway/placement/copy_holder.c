#include "gateway/placement/copy_holder.h"

#include <string.h>

#include "gateway/placement/copy_keeper.h"
#include "gateway/placement/home_table.h"

enum { PACKS_PER_TICK = 512, CHORES_MAX = 16 /* deletions and questions at once */ };

static void on_deleted(void *arg, const struct pack_result *result)
{
	struct copy_holder *holder = arg;

	(void)result; /* the next sweep tries again */
	holder->deletions--;
}

static void delete_pack(struct copy_holder *holder, const struct pack_info *pack)
{
	holder->deletions++;
	pack_store_delete(holder->store, pack->name, on_deleted, holder);
}

/* The store itself replaces the packs of one source. A stopped instance's pack cannot be torn, so
 * it waits for another such pack. */
static bool has_successor(const struct copy_holder *holder, const struct pack_info *pack,
                          const struct home_row *row)
{
	const struct pack_info *successor = copy_find_pack(holder->store, row, pack->is_stopped);

	return successor != NULL && successor->generation <= row->generation &&
	       strcmp(successor->source, pack->source) != 0 &&
	       copy_version_is_newer(copy_version_of(successor), copy_version_of(pack));
}

static bool is_surplus(const struct copy_holder *holder, const struct home_row *row)
{
	const uint64_t disk = home_table_self(holder->table).disk;

	return row->original.disk != disk && row->copy.disk != disk && row->copy.disk != 0;
}

static bool is_of_former_stray(const struct copy_holder *holder, const struct pack_info *pack)
{
	const struct home_name name = copy_name_of(pack);
	struct home_row row;

	return copy_is_of_stray(pack) && home_table_find(holder->table, &name, &row) &&
	       row.rank == pack->rank && !home_table_is_gone(holder->table, row.original.disk) &&
	       !home_table_is_gone(holder->table, row.copy.disk);
}

static void review_pack(struct copy_holder *holder, const struct pack_info *pack)
{
	const struct home_place self = home_table_self(holder->table);
	const struct home_name name = copy_name_of(pack);
	const struct home_member *original;
	struct home_row row;

	if (copy_is_deleted(holder->table, pack) || is_of_former_stray(holder, pack)) {
		delete_pack(holder, pack);
		return;
	}
	copy_keeper_survey_pack(holder->keeper, pack);
	if (!copy_is_of_original(pack) || !home_table_find(holder->table, &name, &row) ||
	    !copy_is_ancestor(pack, &row) || (row.is_packed && row.original.disk == self.disk))
		return;
	original = home_table_find_member(holder->table, row.original.member);
	if (has_successor(holder, pack, &row)) {
		delete_pack(holder, pack);
	} else if (is_surplus(holder, &row) && original != NULL) {
		holder->questions++;
		copy_link_ask_release(holder->link, original->process, pack, self.disk);
	}
}

void copy_holder_begin_sweep(struct copy_holder *holder)
{
	holder->is_sweeping = true;
}

/* The list has no order, so the sweep may miss a pack when another is added or deleted. The next
 * one finds it. */
void copy_holder_tick(struct copy_holder *holder)
{
	const size_t end = holder->position + PACKS_PER_TICK;
	const struct pack_info *pack = NULL;

	if (!holder->is_sweeping || holder->deletions > 0)
		return;
	holder->questions = 0;
	for (size_t i = 0; i < end && holder->deletions + holder->questions < CHORES_MAX; i++) {
		pack = pack_store_next(holder->store, NULL, pack);
		if (pack == NULL) {
			holder->is_sweeping = false;
			holder->position = 0;
			return;
		}
		if (i == holder->position) {
			holder->position++;
			review_pack(holder, pack);
		}
	}
	holder->position -= holder->deletions;
}

static const struct pack_info *find_pack(const struct copy_holder *holder,
                                         const struct home_name *name, const char *pack_name)
{
	const struct pack_info *pack = copy_next_pack(holder->store, name, NULL);

	while (pack != NULL && strcmp(pack->name, pack_name) != 0)
		pack = copy_next_pack(holder->store, name, pack);
	return pack;
}

enum copy_verdict copy_holder_judge(const struct copy_holder *holder,
                                    const struct copy_offer *offer, bool is_leaving)
{
	const struct pack_info *pack = NULL;
	struct home_row row;

	if (is_leaving)
		return COPY_LEAVING;
	if (home_table_self(holder->table).disk != offer->to_disk)
		return COPY_UNKNOWN;
	if (offer->generation == 0)
		return COPY_CONTINUE;
	if (!home_table_find(holder->table, &offer->name, &row) ||
	    row.original.disk != offer->from_disk || row.generation != offer->generation)
		return COPY_UNKNOWN;
	while ((pack = copy_next_pack(holder->store, &offer->name, pack)) != NULL) {
		if (pack->generation > row.generation)
			return COPY_HAS_NEWER;
	}
	/* The store works in order, so it also knows of the deletions that are in progress. */
	if (holder->deletions == 0 && find_pack(holder, &offer->name, offer->pack) != NULL)
		return COPY_COMPLETE;
	return COPY_CONTINUE;
}

void copy_holder_release(struct copy_holder *holder, const struct home_name *name,
                         const char *pack_name)
{
	const struct pack_info *pack = find_pack(holder, name, pack_name);
	struct home_row row;

	if (pack != NULL && home_table_find(holder->table, name, &row) &&
	    is_surplus(holder, &row) && copy_is_ancestor(pack, &row))
		delete_pack(holder, pack);
}
