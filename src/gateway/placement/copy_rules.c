#include "gateway/placement/copy_rules.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/placement/home_table.h"

enum {
	IDLE_PER_PERIOD = 20,
	PACKS_PER_PERIOD = 6,
	GAP_PER_COST = 50,
	/* In periods. */
	IDLE_GAP_MAX = 3,
	BUSY_GAP_MIN = 2,
	BUSY_GAP_MAX = 20,
	IDLE_PROMISE = 5,
	BUSY_PROMISE = 60,
};

/* Return from once to twice duration_us. */
static int64_t stretch(const struct copy_schedule *schedule, int64_t duration_us)
{
	return duration_us + (duration_us * schedule->phase / (UINT8_MAX + 1));
}

void copy_schedule_touch(struct copy_schedule *schedule, int64_t now_us)
{
	if (schedule->used_us == 0 || now_us < schedule->changed_us)
		schedule->changed_us = now_us;
	schedule->used_us = now_us;
}

void copy_schedule_finish(struct copy_schedule *schedule, int64_t began_us, int64_t now_us,
                          bool is_running)
{
	schedule->packed_us = now_us;
	schedule->cost_us = now_us - began_us;
	if (schedule->used_us >= began_us)
		schedule->changed_us = began_us;
	else if (is_running)
		schedule->changed_us =
		    now_us + stretch(schedule, IDLE_GAP_MAX * schedule->period_us / 2);
	else
		schedule->changed_us = COPY_NEVER;
}

enum copy_urgency copy_schedule_urgency(const struct copy_schedule *schedule, int64_t now_us)
{
	const int64_t period_us = schedule->period_us;
	const int64_t gap_us = MAX(GAP_PER_COST * schedule->cost_us, period_us / PACKS_PER_PERIOD);
	const bool is_idle =
	    now_us - schedule->used_us >= stretch(schedule, period_us / IDLE_PER_PERIOD);
	const bool has_rested =
	    schedule->packed_us == 0 ||
	    now_us - schedule->packed_us >= MIN(gap_us, IDLE_GAP_MAX * period_us);

	if (now_us < schedule->changed_us)
		return COPY_NOT_DUE;
	if (now_us - schedule->changed_us >= BUSY_GAP_MAX * period_us)
		return COPY_DUE;
	if (now_us - schedule->changed_us >= MAX(gap_us, BUSY_GAP_MIN * period_us))
		return COPY_DUE_BETWEEN_CALLS;
	return is_idle && has_rested ? COPY_DUE_BETWEEN_CALLS : COPY_NOT_DUE;
}

bool copy_schedule_is_late(const struct copy_schedule *schedule, int64_t behind_us, int64_t now_us)
{
	if (now_us < behind_us)
		return false;
	return now_us - behind_us > BUSY_PROMISE * schedule->period_us ||
	       now_us - MAX(behind_us, schedule->used_us) > IDLE_PROMISE * schedule->period_us;
}

struct copy_version copy_version_of(const struct pack_info *pack)
{
	return (struct copy_version){pack->generation, pack->time_ms};
}

bool copy_version_is_newer(struct copy_version a, struct copy_version b)
{
	return a.generation == b.generation ? a.time_ms > b.time_ms : a.generation > b.generation;
}

struct home_name copy_name_of(const struct pack_info *pack)
{
	struct home_name name;

	(void)snprintf(name.owner, sizeof name.owner, "%s", pack->owner);
	(void)snprintf(name.server, sizeof name.server, "%s", pack->server);
	return name;
}

bool copy_is_of_original(const struct pack_info *pack)
{
	return pack->kind == PACK_KIND_USER || pack->kind == PACK_KIND_CLUSTER;
}

const struct pack_info *copy_next_pack(const struct pack_store *store, const struct home_name *name,
                                       const struct pack_info *previous)
{
	const struct pack_info *pack = previous;

	while ((pack = pack_store_next(store, name->owner, pack)) != NULL) {
		if (copy_is_of_original(pack) && strcmp(pack->server, name->server) == 0)
			break;
	}
	return pack;
}

/* An original that was made from a pack has its generation as its rank. That pack stands for it
 * until it has one of its own. A restore can leave packs of a later generation than the row's. */
static bool has_files_of(const struct pack_info *pack, const struct home_row *row)
{
	if (row->is_packed || pack->generation == row->generation)
		return true;
	return row->rank == (int64_t)row->generation && pack->generation < row->generation;
}

const struct pack_info *copy_find_pack(const struct pack_store *store, const struct home_row *row,
                                       bool stopped_only)
{
	const struct pack_info *newest = NULL;
	const struct pack_info *pack = NULL;

	while ((pack = copy_next_pack(store, &row->name, pack)) != NULL) {
		if (!has_files_of(pack, row))
			continue;
		if (pack_info_predates(pack, row->removal_ms) ||
		    (stopped_only && !pack->is_stopped))
			continue;
		if (newest == NULL ||
		    copy_version_is_newer(copy_version_of(pack), copy_version_of(newest)))
			newest = pack;
	}
	return newest;
}

bool copy_is_of_stray(const struct pack_info *pack)
{
	return pack->generation == 0 && pack->kind != PACK_KIND_SHARED;
}

uint64_t copy_disk_of(const struct pack_info *pack)
{
	return strtoull(pack->disk, NULL, 16);
}

const struct pack_info *copy_find_latest(const struct pack_store *store, const char *owner,
                                         const char *source)
{
	const struct pack_info *latest = NULL;
	const struct pack_info *pack = NULL;

	while ((pack = pack_store_next(store, owner, pack)) != NULL) {
		if (strcmp(pack->source, source) == 0 &&
		    (latest == NULL || pack->time_ms > latest->time_ms))
			latest = pack;
	}
	return latest;
}

bool copy_is_in_reserve(const struct home_table *table, const struct pack_info *pack)
{
	return copy_is_of_stray(pack) && copy_disk_of(pack) != home_table_self(table).disk &&
	       !home_table_is_gone(table, copy_disk_of(pack));
}

/* A deletion's generation says nothing about the packs of homes that were not the original. */
bool copy_is_deleted(const struct home_table *table, const struct pack_info *pack)
{
	const bool had_row = copy_is_of_original(pack) && pack->generation != 0;
	struct home_name name = copy_name_of(pack);

	if (name.server[0] == '\0')
		memcpy(name.server, COPY_UNKNOWN_SERVER, sizeof COPY_UNKNOWN_SERVER);
	if (had_row)
		return home_table_covers_pack(table, &name, pack->removal_ms, pack->generation);
	return home_table_covers_pack(table, &name, pack->removal_ms, UINT64_MAX) ||
	       home_table_covers_entry(table, &name, pack->rank);
}

bool copy_is_ancestor(const struct pack_info *pack, const struct home_row *row)
{
	if (pack->generation == 0 || pack->generation > row->generation)
		return false;
	if (pack->generation == row->generation)
		return true;
	switch (row->loss) {
	case HOME_LOSS_RESTORED:
		return !home_row_lacks_pack(row, pack->generation, pack->time_ms);
	case HOME_LOSS_TOTAL:
		return pack->generation > (uint64_t)row->loss_ms;
	case HOME_LOSS_NONE:
	case HOME_LOSS_UNDONE:
		break;
	}
	return true;
}
