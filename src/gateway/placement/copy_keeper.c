#include "gateway/placement/copy_keeper.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/frontend/members.h"
#include "gateway/placement/home_report.h"
#include "gateway/placement/home_table.h"
#include "gateway/placement/placement.h"
#include "lib/base/alloc.h"
#include "lib/base/backoff.h"
#include "lib/base/fnv.h"
#include "lib/base/peer_table.h"
#include "lib/base/text.h"
#include "upstream/home_processes.h"

enum {
	BUCKETS = 4096,
	VISITS_PER_TICK = 512, /* of the survey, and again of the homes with work */
	VISITS_PER_EVENT = 32,
	WRITES_MAX = 8,
	HANDOVERS_MAX = 32,
	RETRY_US = 250000,     /* it doubles up to a period */
	LEAVING_US = 10000000, /* for how long a member's announcement holds */
	EXIT_US = 5000000,
	SURVEY_DELAY_US = 5000000,
	SLOW_PACK_US = 1000000,
	REST_PER_PACK = 3,      /* packing takes a quarter of the time, unless it is behind */
	FAILURES_TO_SWITCH = 2, /* to another member for the copy */
	FAILURES_TO_REPORT = 6,
	/* In periods. */
	AWAY_WITH_CHANGES = 2, /* until the copy on a member that is away is made elsewhere */
	AWAY_UNCHANGED = 30,
	TOO_LARGE_RETRY = 10,
};

enum role {
	ROLE_ORIGINAL,
	ROLE_SHARED,
	/* Strays. */
	ROLE_WITHOUT_ROW,
	ROLE_ASIDE,
	ROLE_RIVAL,   /* not the original, but it has the entry that servers use here */
	ROLE_FOREIGN, /* only a pack from another disk */
};

enum handover { HANDOVER_OPEN, HANDOVER_HELD, HANDOVER_CLOSED, HANDOVER_MOVING };

/* Consecutive failures of one kind of step. */
struct failures {
	unsigned count;
	int64_t retry_us;
	const char *cause; /* of the latest; static */
};

/* What a member is known to have of a home, or is being sent. */
struct copy {
	struct home_place place;
	uint64_t process;
	struct copy_version newest;
	struct copy_version stopped;
};

struct home {
	struct queue bucket_link;
	struct queue link;      /* in copy_keeper.homes */
	struct queue work_link; /* in copy_keeper.work, or unlinked */
	struct copy_keeper *keeper;
	int64_t rank;
	int64_t removal_ms;
	uint64_t generation;
	enum role role;
	char entry[HOME_ENTRY_ID_SIZE]; /* "" if the original is a pack; the source if foreign */
	struct home_name name;          /* only the server, for ROLE_SHARED */
	char source[PACK_SOURCE_SIZE];  /* of its packs, or "" before the first */

	bool is_busy; /* a pack, a transfer or a write is under way */
	int64_t began_us;
	int64_t dozes_until_us; /* it has no step to take before then, unless it is woken */
	struct copy_schedule schedule;
	struct failures packing;
	struct failures copying;
	struct copy copy;
	struct copy sent; /* what `copy` becomes if the transfer succeeds */
	char sent_pack[PACK_NAME_SIZE];
	int64_t behind_us; /* since when the copy may lack changes, or COPY_NEVER */
	bool has_copy;     /* one that is not gone; for an original, its row names it */
	bool is_too_large;

	bool is_final; /* if closed: it was packed with no process in it */
	enum handover handover;
	/* Where its first handover is to take it. Further attempts take any member. */
	struct home_place heir;
	bool has_had_heir;
	uint64_t revision; /* if moving: of the row on which the write depends */
};

/* Another member, by its ID. It is touched on each tick at which it serves. */
struct peer {
	struct peer_entry entry;
	int64_t leaving_until_us;
	size_t
	    n_originals; /* while this node is leaving; it includes those that are on their way */
};

enum survey { SURVEY_DONE, SURVEY_ENTRIES, SURVEY_ROWS };

struct copy_keeper {
	struct gateway *gateway;
	struct home_table *table;
	struct pack_store *store;
	struct copy_link *link;
	int64_t period_us;
	int64_t started_us;
	struct peer_table peers;
	struct queue buckets[BUCKETS];
	struct queue homes;
	struct queue work; /* homes that may have a step to take, visited in turn */
	size_t n_work;
	enum survey survey;
	size_t position;            /* of the survey */
	const struct home *packing; /* or NULL */
	int64_t rested_us;          /* when the rest after the latest packs is over */
	int64_t backup_us;          /* a backup wants the changes from before then */
	unsigned writes;
	unsigned handovers;
	bool is_adopting; /* one orphan at a time, because users wait for the same queue */
	bool is_leaving;
	json_t *moved; /* the entries that were handed over, by home_deletion_key() */
	int64_t logged_us;
};

static void take_steps(struct copy_keeper *keeper, size_t visits);

static int64_t now_us(const struct copy_keeper *keeper)
{
	return frontend_now_us(keeper->gateway->frontend);
}

static bool is_stray(const struct home *home)
{
	return home->role != ROLE_ORIGINAL && home->role != ROLE_SHARED;
}

static bool has_entry(const struct home *home)
{
	return home->entry[0] != '\0' && home->role != ROLE_FOREIGN;
}

/* --- The list of homes ----------------------------------------------------------------------- */

static size_t bucket_of(const char *entry, const struct home_name *name)
{
	return fnv32_text(FNV32_BASIS, entry[0] != '\0' ? entry : name->owner) % BUCKETS;
}

/* name is used only if entry is "". */
static struct home *find_home(const struct copy_keeper *keeper, const char *entry,
                              const struct home_name *name)
{
	QUEUE_EACH (struct home, home, &keeper->buckets[bucket_of(entry, name)], bucket_link) {
		if (strcmp(home->entry, entry) != 0)
			continue;
		if (entry[0] != '\0' || (strcmp(home->name.owner, name->owner) == 0 &&
		                         strcmp(home->name.server, name->server) == 0))
			return home;
	}
	return NULL;
}

/* Return the ID of the entry that is row's original, "" if that is a pack, or NULL if it is not
 * this node's to copy. Of the members that share a disk, the row names one. */
static const char *find_original(const struct copy_keeper *keeper, const struct home_row *row)
{
	const struct home_place self = home_table_self(keeper->table);
	const struct home_entry *entry;

	if (row->original.disk != self.disk || row->original.member != self.member)
		return NULL;
	if (row->is_packed)
		return "";
	entry = home_report_find_original(home_report_of(keeper->gateway), row);
	return entry == NULL ? NULL : entry->id;
}

static struct home *find_home_of_row(const struct copy_keeper *keeper, const struct home_row *row)
{
	const char *entry = find_original(keeper, row);

	return entry == NULL ? NULL : find_home(keeper, entry, &row->name);
}

static void wake(struct home *home)
{
	home->dozes_until_us = 0;
	if (!queue_empty(&home->work_link))
		return;
	queue_push(&home->keeper->work, &home->work_link);
	home->keeper->n_work++;
}

static void settle(struct home *home)
{
	home->keeper->n_work -= !queue_empty(&home->work_link);
	queue_remove(&home->work_link);
}

static void set_handover(struct home *home, enum handover handover)
{
	home->keeper->handovers -= home->handover != HANDOVER_OPEN;
	home->keeper->handovers += handover != HANDOVER_OPEN;
	home->handover = handover;
	home->is_final = false;
}

static void forget(struct home *home)
{
	set_handover(home, HANDOVER_OPEN);
	settle(home);
	queue_remove(&home->bucket_link);
	queue_remove(&home->link);
	free(home);
}

static void touch(struct home *home)
{
	const int64_t now = now_us(home->keeper);

	copy_schedule_touch(&home->schedule, now);
	home->behind_us = MIN(home->behind_us, now);
	home->is_final = false;
	wake(home);
}

/* Nothing is known about a home that is new to this process, so it counts as changed. */
static struct home *get_or_create_home(struct copy_keeper *keeper, const char *entry,
                                       const struct home_name *name)
{
	struct home *home = find_home(keeper, entry, name);

	if (home == NULL) {
		home = xcalloc(1, sizeof *home);
		home->keeper = keeper;
		(void)snprintf(home->entry, sizeof home->entry, "%s", entry);
		home->schedule.period_us = keeper->period_us;
		home->schedule.phase = (uint8_t)frontend_random(keeper->gateway->frontend);
		home->behind_us = COPY_NEVER;
		queue_init(&home->work_link);
		queue_push(&keeper->buckets[bucket_of(entry, name)], &home->bucket_link);
		queue_push(&keeper->homes, &home->link);
		touch(home);
	}
	home->name = *name;
	return home;
}

void copy_keeper_touch(struct copy_keeper *keeper, const char *entry, const char *shared_server)
{
	struct home_name name = {.owner = ""};
	struct home *home;

	if (shared_server == NULL) {
		home = find_home(keeper, entry, &name);
	} else {
		(void)snprintf(name.server, sizeof name.server, "%s", shared_server);
		home = get_or_create_home(keeper, entry, &name);
		home->role = ROLE_SHARED;
	}
	if (home != NULL)
		touch(home);
}

/* --- Members --------------------------------------------------------------------------------- */

static bool is_serving(const struct copy_keeper *keeper, const struct home_member *member)
{
	return frontend_process_is_available(keeper->gateway->frontend, member->process);
}

static bool is_staying(const struct copy_keeper *keeper, const struct home_member *member)
{
	const struct member_names *members = home_table_membership(keeper->table);
	const struct peer *peer = peer_table_find(&keeper->peers, member->id);

	if (member->is_retired || (peer != NULL && now_us(keeper) < peer->leaving_until_us))
		return false;
	for (size_t i = 0; i < members->n; i++) {
		if (strcmp(members->names[i], member->name) == 0)
			return true;
	}
	return false;
}

static bool can_hold_copies(const struct copy_keeper *keeper, const struct home_member *member)
{
	return member->disk != home_table_self(keeper->table).disk && is_staying(keeper, member);
}

/* Return whether a member that stays serves with this disk. */
static bool is_served(const struct copy_keeper *keeper, uint64_t disk)
{
	size_t n;
	const struct home_member *members = home_table_members(keeper->table, &n);

	for (const struct home_member *member = members; member < members + n; member++) {
		if (member->disk == disk && is_staying(keeper, member) &&
		    is_serving(keeper, member))
			return true;
	}
	return false;
}

bool copy_keeper_has_other_disk(const struct copy_keeper *keeper, uint64_t disk, bool must_serve)
{
	size_t n;
	const struct home_member *members = home_table_members(keeper->table, &n);

	for (const struct home_member *member = members; member < members + n; member++) {
		if (member->disk != disk && can_hold_copies(keeper, member) &&
		    (!must_serve || is_serving(keeper, member)))
			return true;
	}
	return false;
}

bool copy_keeper_shares_disk(const struct copy_keeper *keeper)
{
	const struct home_place self = home_table_self(keeper->table);
	size_t n;
	const struct home_member *members = home_table_members(keeper->table, &n);

	for (const struct home_member *member = members; member < members + n; member++) {
		if (member->id != self.member && member->disk == self.disk &&
		    is_staying(keeper, member))
			return true;
	}
	return false;
}

void copy_keeper_on_leaving(struct copy_keeper *keeper, uint32_t member)
{
	struct peer *peer = peer_table_touch(&keeper->peers, member, now_us(keeper), sizeof *peer);

	if (now_us(keeper) >= peer->leaving_until_us)
		copy_keeper_begin_survey(keeper);
	peer->leaving_until_us = now_us(keeper) + LEAVING_US;
}

static void watch_members(struct copy_keeper *keeper)
{
	size_t n;
	const struct home_member *members = home_table_members(keeper->table, &n);

	for (const struct home_member *member = members; member < members + n; member++) {
		if (is_serving(keeper, member))
			(void)peer_table_touch(&keeper->peers, member->id, now_us(keeper),
			                       sizeof(struct peer));
	}
}

/* Return the member at a place if the home's copy is to stay there, though it may be away. */
static const struct home_member *find_holder(const struct home *home, struct home_place place,
                                             bool has_changes)
{
	const struct copy_keeper *keeper = home->keeper;
	const struct home_member *member = home_table_find_member(keeper->table, place.member);
	const struct peer *peer = peer_table_find(&keeper->peers, place.member);
	const int64_t seen_us = peer == NULL ? keeper->started_us : peer->entry.touched_us;
	const int64_t periods = has_changes ? AWAY_WITH_CHANGES : AWAY_UNCHANGED;

	if (member == NULL || member->disk != place.disk || !can_hold_copies(keeper, member))
		return NULL;
	if (is_serving(keeper, member))
		return member;
	if (keeper->is_leaving || now_us(keeper) - seen_us >= periods * keeper->period_us)
		return NULL;
	return member;
}

/* Return the member that is to have the home's copy, or NULL. The homes spread evenly, and one
 * whose transfers fail tries each member in turn. */
static const struct home_member *choose_holder(const struct home *home, struct home_place recorded,
                                               bool has_changes)
{
	const struct copy_keeper *keeper = home->keeper;
	const struct home_member *candidates[MEMBERS_MAX];
	size_t n_candidates = 0;
	size_t n;
	const struct home_member *members = home_table_members(keeper->table, &n);
	const struct home_member *holder = find_holder(home, home->heir, has_changes);
	/* A home from 0.10.0 keeps its member when its server becomes known. */
	const uint32_t hash = fnv32_text(FNV32_BASIS, home->name.owner);

	if (holder == NULL)
		holder = find_holder(home, home->copy.place, has_changes);
	if (holder == NULL)
		holder = find_holder(home, recorded, has_changes);
	if (holder != NULL && home->copying.count < FAILURES_TO_SWITCH)
		return holder;
	for (size_t i = 0; i < n && n_candidates < MEMBERS_MAX; i++) {
		if (can_hold_copies(keeper, &members[i]) && is_serving(keeper, &members[i]))
			candidates[n_candidates++] = &members[i];
	}
	if (n_candidates == 0)
		return NULL;
	return candidates[((hash >> 8) + home->copying.count) % n_candidates];
}

/* --- The survey ------------------------------------------------------------------------------ */

/* A row's history may be older than the handover, so those of this process are remembered. */
bool copy_keeper_is_predecessor(const struct copy_keeper *keeper, const struct home_entry *entry,
                                const struct home_row *row)
{
	char key[HOME_DELETION_KEY_SIZE];

	if (json_object_get(keeper->moved, home_deletion_key(&entry->name, entry->rank, key)) !=
	    NULL)
		return true;
	return entry->rank == row->former_rank && !row->has_set_aside && !row->may_return &&
	       row->loss != HOME_LOSS_TOTAL;
}

static void survey_entry(struct copy_keeper *keeper, const struct home_entry *entry)
{
	struct home *home = find_home(keeper, entry->id, &entry->name);
	struct home_row row;
	bool has_row;

	if (home != NULL) {
		home->name = entry->name; /* an entry from 0.10.0 gets its server later */
		home->rank = entry->rank;
		return;
	}
	has_row = home_table_find(keeper->table, &entry->name, &row);
	if (has_row && (entry->rank == row.rank || copy_keeper_is_predecessor(keeper, entry, &row)))
		return;
	home = get_or_create_home(keeper, entry->id, &entry->name);
	home->rank = entry->rank;
	home->removal_ms = entry->removal_ms;
	if (entry->is_renamed)
		home->role = ROLE_ASIDE;
	else
		home->role = has_row ? ROLE_RIVAL : ROLE_WITHOUT_ROW;
	if (!keeper->is_leaving) /* it may be about to become the original */
		home->packing.retry_us = now_us(keeper) + (keeper->period_us / 6);
}

/* If a home that had no row has one now, it has become the original or a stray of another kind. */
bool copy_keeper_is_in_charge(const struct copy_keeper *keeper, const struct pack_info *pack)
{
	const uint64_t disk = home_table_self(keeper->table).disk;
	const struct home_name name = copy_name_of(pack);
	struct home_row row;

	if (!copy_is_of_stray(pack) || disk == 0 || copy_disk_of(pack) == disk)
		return false;
	if (copy_is_in_reserve(keeper->table, pack) &&
	    (!keeper->is_leaving || is_served(keeper, copy_disk_of(pack))))
		return false;
	if (pack->kind != PACK_KIND_ASIDE && home_table_find(keeper->table, &name, &row))
		return false;
	return !copy_is_deleted(keeper->table, pack) &&
	       copy_find_latest(keeper->store, pack->owner, pack->source) == pack;
}

void copy_keeper_survey_pack(struct copy_keeper *keeper, const struct pack_info *pack)
{
	const struct home_name name = copy_name_of(pack);
	struct home *home;

	if (!copy_keeper_is_in_charge(keeper, pack))
		return;
	home = get_or_create_home(keeper, pack->source, &name);
	home->role = ROLE_FOREIGN;
	home->schedule.changed_us = COPY_NEVER;
	memcpy(home->source, pack->source, sizeof home->source);
}

static void survey_row(struct copy_keeper *keeper, const struct home_row *row)
{
	const char *entry = find_original(keeper, row);
	struct home *home;

	if (entry == NULL)
		return;
	home = get_or_create_home(keeper, entry, &row->name);
	home->rank = row->rank;
	home->removal_ms = row->removal_ms;
}

static void continue_survey(struct copy_keeper *keeper)
{
	const struct home_report *report = home_report_of(keeper->gateway);
	const struct home_entry *entry;
	struct home_row row;

	for (size_t i = 0; i < VISITS_PER_TICK && keeper->survey == SURVEY_ENTRIES; i++) {
		entry = home_report_next(report, &keeper->position);
		if (entry != NULL) {
			survey_entry(keeper, entry);
			continue;
		}
		keeper->survey = SURVEY_ROWS;
		keeper->position = 0;
	}
	for (size_t i = 0; i < VISITS_PER_TICK && keeper->survey == SURVEY_ROWS; i++) {
		if (home_table_next(keeper->table, &keeper->position, &row)) {
			survey_row(keeper, &row);
			continue;
		}
		keeper->survey = SURVEY_DONE;
		QUEUE_EACH (struct home, home, &keeper->homes, link)
			wake(home);
	}
}

void copy_keeper_begin_survey(struct copy_keeper *keeper)
{
	if (keeper->survey != SURVEY_DONE)
		return;
	keeper->survey = SURVEY_ENTRIES;
	keeper->position = 0;
}

bool copy_keeper_is_surveying(const struct copy_keeper *keeper)
{
	return keeper->survey != SURVEY_DONE;
}

static void note_if_moved(const struct home *home, const struct home_row *row)
{
	char key[HOME_DELETION_KEY_SIZE];

	if (home->handover == HANDOVER_MOVING && row->original.disk == home->copy.place.disk &&
	    row->former_rank == home->rank)
		(void)json_object_set_new(home->keeper->moved,
		                          home_deletion_key(&home->name, home->rank, key),
		                          json_true());
}

static const struct pack_info *find_latest(const struct home *home)
{
	return copy_find_latest(home->keeper->store, home->name.owner, home->source);
}

/* Return whether a home that is not the original keeps its role. row is NULL if there is none. */
static bool is_still_stray(const struct home *home, const struct home_row *row)
{
	const struct home_table *table = home->keeper->table;

	if (!is_stray(home) || home_table_covers_entry(table, &home->name, home->rank) ||
	    home_table_covers_pack(table, &home->name, home->removal_ms, UINT64_MAX))
		return false;
	if (row == NULL)
		return home->role != ROLE_RIVAL;
	if (home->role == ROLE_WITHOUT_ROW || home->rank == row->rank)
		return false;
	return home->role == ROLE_ASIDE ||
	       home_report_find_rank(home_report_of(home->keeper->gateway), &home->name) ==
	           home->rank;
}

/* Read the home's row, and bring its role up to date. Returns false if it is to be forgotten. */
static bool classify(struct home *home, struct home_row *ret)
{
	const struct home_table *table = home->keeper->table;
	uint64_t generation = 0;
	bool has_row;

	if (home->role == ROLE_SHARED)
		return true;
	if (home->role == ROLE_FOREIGN)
		return find_latest(home) != NULL &&
		       copy_keeper_is_in_charge(home->keeper, find_latest(home));
	has_row = home_table_find(table, &home->name, ret);
	if (has_row && find_home_of_row(home->keeper, ret) == home) {
		home->role = ROLE_ORIGINAL;
		home->has_copy = !home_table_is_gone(table, ret->copy.disk);
		generation = ret->generation;
	} else if (!is_still_stray(home, has_row ? ret : NULL)) {
		if (has_row)
			note_if_moved(home, ret);
		return false;
	}
	if (generation != home->generation) {
		home->generation = generation;
		home->copy = (struct copy){0};
		home->packing = (struct failures){0};
		touch(home);
	}
	return true;
}

/* --- Steps ----------------------------------------------------------------------------------- */

static void begin_step(struct home *home)
{
	home->is_busy = true;
	home->began_us = now_us(home->keeper);
}

/* The home is visited first, because its next step is probably due. */
static void end_step(struct home *home)
{
	struct copy_keeper *keeper = home->keeper;

	home->is_busy = false;
	wake(home);
	queue_remove(&home->work_link);
	queue_push(keeper->work.next, &home->work_link);
	take_steps(keeper, VISITS_PER_EVENT);
}

/* detail may be "". */
static void record_failure(struct home *home, struct failures *failures, const char *cause,
                           const char *detail)
{
	struct copy_keeper *keeper = home->keeper;
	const bool may_log =
	    keeper->logged_us == 0 || now_us(keeper) - keeper->logged_us >= keeper->period_us;

	failures->retry_us =
	    now_us(keeper) + backoff_delay(RETRY_US, failures->count, keeper->period_us);
	failures->cause = cause;
	home->heir = (struct home_place){0};
	if (++failures->count == FAILURES_TO_REPORT && may_log) {
		keeper->logged_us = now_us(keeper);
		frontend_log(keeper->gateway->frontend, LOG_WARNING,
		             "sandbox: cannot copy the home %s of the server %s: %s%s%s",
		             home->entry[0] != '\0' ? home->entry : home->name.owner,
		             home->name.server, cause, detail[0] != '\0' ? ": " : "", detail);
	}
	if (home->handover != HANDOVER_MOVING)
		set_handover(home, HANDOVER_OPEN);
}

/* Return the cause of a step that keeps failing, or NULL. */
static const char *find_failure(const struct home *home)
{
	if (home->packing.count >= FAILURES_TO_REPORT)
		return home->packing.cause;
	return home->copying.count >= FAILURES_TO_REPORT ? home->copying.cause : NULL;
}

static enum home_activity find_activity(const struct home *home)
{
	return upstream_set_find_home_activity(home->keeper->gateway->config.upstreams,
	                                       home->entry);
}

/* Return whether the home is to be packed for the last time, now that its instances have stopped.
 */
static bool is_closed(const struct home *home)
{
	if (home->handover != HANDOVER_CLOSED && !(is_stray(home) && home->keeper->is_leaving))
		return false;
	return find_activity(home) == HOME_STOPPED;
}

static void record_pack(struct home *home, const struct pack_info *pack)
{
	const bool is_locked = pack != NULL && !pack->is_stopped;
	const bool is_running = is_locked || find_activity(home) != HOME_STOPPED;

	copy_schedule_finish(&home->schedule, home->began_us, now_us(home->keeper), is_running);
	if (pack != NULL)
		memcpy(home->source, pack->source, sizeof home->source);
	home->is_final = is_closed(home) && home->schedule.changed_us == COPY_NEVER;
	home->is_too_large = false;
	home->packing.retry_us = now_us(home->keeper) + RETRY_US;
	/* A process that has been stopped has a moment to exit. */
	if (is_closed(home) && is_locked && now_us(home->keeper) - home->schedule.used_us > EXIT_US)
		record_failure(home, &home->packing, "a process that erlmcp cannot stop uses it",
		               "");
	else if (!is_closed(home) || home->is_final)
		home->packing.count = 0;
}

static void on_packed(void *arg, const struct pack_result *result)
{
	struct home *home = arg;
	struct copy_keeper *keeper = home->keeper;
	const int64_t now = now_us(keeper);
	const int64_t rest_us = MIN(REST_PER_PACK * (now - home->began_us), keeper->period_us / 2);

	keeper->packing = NULL;
	keeper->rested_us = MIN(MAX(keeper->rested_us + (now - home->began_us), now) + rest_us,
	                        now + (keeper->period_us / 2));
	if (result->outcome == PACK_NOT_FOUND) {
		forget(home);
		return;
	}
	if (result->outcome == PACK_DONE || result->outcome == PACK_UNCHANGED ||
	    result->outcome == PACK_NO_FILES) {
		record_pack(home, result->pack);
	} else if (result->outcome == PACK_TOO_LARGE) {
		home->packing.count = MAX(home->packing.count, FAILURES_TO_REPORT - 1);
		record_failure(home, &home->packing, "it is too large to pack", result->message);
		home->packing.retry_us = now + (TOO_LARGE_RETRY * keeper->period_us);
		home->is_too_large = true;
	} else {
		record_failure(home, &home->packing,
		               result->outcome == PACK_NO_ROOM ? "its disk has no room for a pack"
		                                               : "packing it has failed",
		               result->message);
	}
	end_step(home);
}

static enum pack_kind kind_of(const struct home *home)
{
	if (home->role == ROLE_SHARED)
		return PACK_KIND_SHARED;
	if (home->role == ROLE_ASIDE || home->role == ROLE_RIVAL)
		return PACK_KIND_ASIDE;
	return home_owner_is_user(home->name.owner) ? PACK_KIND_USER : PACK_KIND_CLUSTER;
}

static bool is_wanted_for_backup(const struct home *home)
{
	const int64_t backup_us = home->keeper->backup_us;
	/* A survey finds a home a moment after it has got its first files. */
	const bool is_new = home->schedule.packed_us == 0 &&
	                    home->schedule.changed_us < backup_us + SURVEY_DELAY_US;

	return has_entry(home) && backup_us != 0 &&
	       (is_new || home->schedule.changed_us < backup_us);
}

static bool needs_pack(struct home *home)
{
	const struct copy_keeper *keeper = home->keeper;
	const int64_t now = now_us(keeper);
	const enum copy_urgency urgency = copy_schedule_urgency(&home->schedule, now);
	const bool is_behind =
	    now - MAX(home->schedule.changed_us, home->schedule.used_us) >= 3 * keeper->period_us;

	if (!has_entry(home) || keeper->packing != NULL || now < home->packing.retry_us)
		return false;
	if (is_closed(home))
		return !home->is_final;
	if (home->handover != HANDOVER_OPEN)
		return false;
	if (urgency == COPY_DUE)
		return true;
	if (urgency == COPY_NOT_DUE && !is_wanted_for_backup(home))
		return false;
	/* Short rests add up, because they can end only with a tick. */
	if (!is_behind && keeper->rested_us - now > keeper->period_us / 60)
		return false;
	if (find_activity(home) != HOME_BUSY)
		return true;
	home->packing.retry_us = now + RETRY_US;
	return false;
}

static void start_pack(struct home *home)
{
	struct copy_keeper *keeper = home->keeper;
	char disk[PACK_DISK_SIZE];

	(void)snprintf(disk, sizeof disk, "%016llx",
	               (unsigned long long)home_table_self(keeper->table).disk);
	begin_step(home);
	keeper->packing = home;
	pack_store_pack(keeper->store,
	                &(struct pack_request){.entry = home->entry,
	                                       .disk = disk,
	                                       .kind = kind_of(home),
	                                       .generation = home->generation},
	                on_packed, home);
}

static void on_damaged_pack_deleted(void *arg, const struct pack_result *result)
{
	(void)result;
	touch(arg);
	end_step(arg);
}

void copy_keeper_on_sent(struct copy_keeper *keeper, void *owner, enum copy_verdict verdict)
{
	static const char *const causes[COPY_VERDICTS] = {
	    [COPY_UNKNOWN] = "the other members do not know it as the original",
	    [COPY_LEAVING] = "the other members are being removed",
	    [COPY_HAS_NEWER] = "the other members have packs from after a restored backup",
	    [COPY_NO_ROOM] = "no other member has room for it",
	    [COPY_DAMAGED] = "its pack is damaged",
	    [COPY_FAILED] = "a disk has failed while its pack was sent",
	    [COPY_SILENT] = "the other members do not respond"};
	struct home *home = owner;

	if (verdict == COPY_COMPLETE) {
		home->copy = home->sent;
		home->copying = (struct failures){0};
		home->schedule.cost_us += now_us(keeper) - home->began_us;
	} else {
		record_failure(home, &home->copying, causes[verdict], "");
	}
	/* The home is still there, so it can be packed again. */
	if (verdict == COPY_DAMAGED && home->copying.count > 1 && has_entry(home))
		pack_store_delete(keeper->store, home->sent_pack, on_damaged_pack_deleted, home);
	else
		end_step(home);
}

static bool is_known_to_have(struct copy_version known, const struct pack_info *pack)
{
	return pack == NULL || !copy_version_is_newer(copy_version_of(pack), known);
}

/* Send the pack that a member lacks. stopped may be NULL. Returns false if it lacks none. */
static bool send_missing_pack(struct home *home, const struct home_member *holder,
                              const struct pack_info *newest, const struct pack_info *stopped)
{
	const struct copy_keeper *keeper = home->keeper;
	const struct pack_info *pack = newest;
	struct copy_offer offer = {.name = home->name,
	                           .generation = home->generation,
	                           .from_disk = home_table_self(keeper->table).disk,
	                           .to_disk = holder->disk};

	home->sent = (struct copy){.place = {holder->id, holder->disk}, .process = holder->process};
	if (home->copy.process == holder->process && home->copy.place.disk == holder->disk)
		home->sent = home->copy;
	if (is_known_to_have(home->sent.newest, pack)) {
		pack = stopped;
		if (is_known_to_have(home->sent.stopped, pack))
			return false;
	} else {
		home->sent.newest = copy_version_of(pack);
	}
	if (pack->is_stopped)
		home->sent.stopped = copy_version_of(pack);
	offer.bytes = pack->bytes;
	memcpy(offer.pack, pack->name, sizeof offer.pack);
	memcpy(home->sent_pack, pack->name, sizeof home->sent_pack);
	if (is_serving(keeper, holder) &&
	    copy_link_send(keeper->link, holder->process, &offer, home))
		begin_step(home);
	return true;
}

static void on_written(void *arg, enum status st)
{
	struct home *home = arg;

	home->keeper->writes--;
	if (st != ST_OK && st != ST_REFUSED)
		record_failure(home, &home->copying, "the table of homes cannot be written", "");
	end_step(home);
}

static bool begin_write(struct home *home)
{
	if (home->keeper->writes == WRITES_MAX)
		return false;
	home->keeper->writes++;
	begin_step(home);
	return true;
}

/* Take the second step. Returns true if the copy is complete. recorded is its place in the row. */
static bool complete_copy(struct home *home, struct home_place recorded,
                          const struct pack_info *newest, const struct pack_info *stopped)
{
	const struct home_member *holder =
	    choose_holder(home, recorded, !is_known_to_have(home->copy.newest, newest));

	if (holder == NULL)
		record_failure(home, &home->copying, "no other member can take it", "");
	return holder != NULL && !send_missing_pack(home, holder, newest, stopped);
}

/* Take the second or third step. Returns true if the copy is complete and on record. */
static bool update_copy(struct home *home, struct home_row *row)
{
	const struct copy_keeper *keeper = home->keeper;
	const struct pack_info *newest = copy_find_pack(keeper->store, row, false);

	if (newest == NULL) {
		if (row->is_packed || home->is_final)
			record_failure(home, &home->copying, "its pack is missing", "");
		return false;
	}
	if (!complete_copy(home, row->copy, newest, copy_find_pack(keeper->store, row, true)))
		return false;
	if (row->copy.member != home->copy.place.member ||
	    row->copy.disk != home->copy.place.disk) {
		row->copy = home->copy.place;
		if (begin_write(home))
			home_table_write(keeper->table, row, on_written, home);
		return false;
	}
	home->copying = (struct failures){0};
	home->behind_us = home->schedule.changed_us;
	return true;
}

/* --- Strays ---------------------------------------------------------------------------------- */

/* Take the second step. Returns true if the copy is complete. */
static bool update_stray_copy(struct home *home)
{
	const struct pack_info *latest = find_latest(home);

	home->has_copy = !home_table_is_gone(home->keeper->table, home->copy.place.disk);
	if (latest == NULL || !complete_copy(home, (struct home_place){0}, latest, NULL))
		return false;
	home->copying = (struct failures){0};
	home->behind_us = home->schedule.changed_us;
	return true;
}

static void on_orphan_deleted(void *arg, const struct pack_result *result)
{
	struct home *home = arg;

	if (result->outcome != PACK_DONE)
		record_failure(home, &home->copying, "its pack cannot be deleted", result->message);
	home->keeper->is_adopting = false;
	end_step(home);
}

/* The entry exists if an earlier attempt has ended before the deletion. */
static void on_orphan_unpacked(void *arg, const struct pack_result *result)
{
	struct home *home = arg;
	struct copy_keeper *keeper = home->keeper;

	if (result->outcome == PACK_DONE || result->outcome == PACK_EXISTS) {
		home_report_refresh(home_report_of(keeper->gateway));
		pack_store_delete(keeper->store, home->source, on_orphan_deleted, home);
		return;
	}
	record_failure(home, &home->copying, "unpacking it has failed", result->message);
	keeper->is_adopting = false;
	end_step(home);
}

/* The entry gets a new rank. With its former one, it could pass for an original that it has become
 * since this pack was made. Its name must therefore show if the table withholds it by that rank. */
static void adopt(struct home *home, const struct pack_info *orphan)
{
	const bool is_withheld =
	    text_starts_with(orphan->entry, HOME_WITHHELD_PREFIX) ||
	    home_table_withholds(home->keeper->table, orphan->owner, orphan->rank);
	const char *prefix = is_withheld ? HOME_WITHHELD_PREFIX : HOME_SET_ASIDE_PREFIX;
	char entry[HOME_ENTRY_ID_SIZE];

	if (home->keeper->is_adopting)
		return;
	(void)snprintf(entry, sizeof entry, "%s%.12s", prefix, orphan->source + strlen(prefix));
	home->keeper->is_adopting = true;
	begin_step(home);
	pack_store_unpack(home->keeper->store, orphan->name, entry, on_orphan_unpacked, home);
}

bool copy_keeper_has_sent_stray(const struct copy_keeper *keeper, const char *entry_or_source,
                                const char **ret_obstacle)
{
	const struct home *home = find_home(keeper, entry_or_source, &(struct home_name){0});

	*ret_obstacle = home == NULL ? NULL : find_failure(home);
	return home != NULL && is_stray(home) && !home->is_busy && home->behind_us == COPY_NEVER &&
	       (home->is_final || !has_entry(home)) && is_served(keeper, home->copy.place.disk);
}

/* --- Handovers ------------------------------------------------------------------------------- */

static bool may_begin_handover(const struct home *home)
{
	const struct copy_keeper *keeper = home->keeper;
	const int64_t now = now_us(keeper);

	if (keeper->handovers >= HANDOVERS_MAX || !copy_keeper_has_other_disk(keeper, 0, true))
		return false;
	if (now < home->packing.retry_us || now < home->copying.retry_us)
		return false;
	/* Its calls would wait for that pack too. */
	return keeper->packing == NULL || now - keeper->packing->began_us < SLOW_PACK_US;
}

static void count_originals(struct copy_keeper *keeper)
{
	size_t n;
	const struct home_member *members = home_table_members(keeper->table, &n);
	struct home_row row;
	struct peer *peer;

	for (size_t i = 0; i < n; i++) {
		peer = peer_table_find(&keeper->peers, members[i].id);
		if (peer != NULL)
			peer->n_originals = 0;
	}
	for (size_t position = 0; home_table_next(keeper->table, &position, &row);) {
		peer = peer_table_find(&keeper->peers, row.original.member);
		if (peer != NULL)
			peer->n_originals++;
	}
}

/* Instances run where their homes are, so a new member would get no work if homes went to their
 * copies. The member with the fewest originals takes this one, and the copy's wins a tie. */
static void choose_heir(struct home *home, const struct home_row *row)
{
	const struct copy_keeper *keeper = home->keeper;
	size_t n;
	const struct home_member *members = home_table_members(keeper->table, &n);
	struct peer *best = NULL;

	for (const struct home_member *member = members; member < members + n; member++) {
		struct peer *peer = peer_table_find(&keeper->peers, member->id);

		if (peer == NULL || !can_hold_copies(keeper, member) || !is_serving(keeper, member))
			continue;
		if (best == NULL || peer->n_originals < best->n_originals ||
		    (peer->n_originals == best->n_originals && member->id == row->copy.member)) {
			best = peer;
			home->heir = (struct home_place){member->id, member->disk};
		}
	}
	if (best != NULL)
		best->n_originals++;
	home->has_had_heir = true;
}

/* Returns false while the row might still change through an earlier write. */
static bool advance_handover(struct home *home, const struct home_row *row)
{
	struct copy_keeper *keeper = home->keeper;

	if (home->handover == HANDOVER_MOVING && row->revision == home->revision) {
		if (now_us(keeper) >= home->copying.retry_us && begin_write(home))
			home_table_write(keeper->table, row, on_written, home);
		return false;
	}
	if (home->handover == HANDOVER_MOVING || !keeper->is_leaving)
		set_handover(home, HANDOVER_OPEN);
	if (!keeper->is_leaving)
		return true;
	if (home->handover == HANDOVER_OPEN && may_begin_handover(home))
		set_handover(home, HANDOVER_HELD);
	if (home->handover == HANDOVER_HELD && !home->has_had_heir)
		choose_heir(home, row);
	if (home->handover == HANDOVER_HELD && find_activity(home) != HOME_BUSY &&
	    !placement_has_calls_for_home(keeper->gateway, &home->name))
		set_handover(home, HANDOVER_CLOSED);
	return true;
}

static void move(struct home *home, const struct home_row *row)
{
	if (!begin_write(home))
		return;
	set_handover(home, HANDOVER_MOVING);
	home->revision = row->revision;
	home_table_hand_over(home->keeper->table, row, on_written, home);
}

void copy_keeper_set_leaving(struct copy_keeper *keeper, bool is_leaving)
{
	if (keeper->is_leaving == is_leaving)
		return;
	keeper->is_leaving = is_leaving;
	copy_keeper_begin_survey(keeper);
	if (is_leaving)
		count_originals(keeper);
	QUEUE_EACH (struct home, home, &keeper->homes, link) {
		home->heir = (struct home_place){0};
		home->has_had_heir = false;
		/* The operator may have removed an obstacle. */
		if (is_leaving)
			home->packing = home->copying = (struct failures){0};
		else if (home->handover != HANDOVER_MOVING)
			set_handover(home, HANDOVER_OPEN);
		wake(home);
	}
}

bool copy_keeper_has_handovers(const struct copy_keeper *keeper)
{
	return keeper->is_leaving || keeper->handovers > 0;
}

bool copy_keeper_is_leaving(const struct copy_keeper *keeper)
{
	return keeper->is_leaving;
}

/* A home without a row cannot move, so it is served to the end. */
enum copy_access copy_keeper_find_access(const struct copy_keeper *keeper,
                                         const struct home_name *name)
{
	const struct home_place self = home_table_self(keeper->table);
	const struct home *home = NULL;
	struct home_row row;
	bool is_here = home_report_find_rank(home_report_of(keeper->gateway), name) != 0;

	if (home_table_find(keeper->table, name, &row)) {
		home = find_home_of_row(keeper, &row);
		is_here = row.original.disk == self.disk;
	}
	if (home != NULL && home->handover != HANDOVER_OPEN)
		return home->handover == HANDOVER_HELD ? COPY_ACCESS_HELD : COPY_ACCESS_CLOSED;
	return keeper->is_leaving && !is_here ? COPY_ACCESS_ELSEWHERE : COPY_ACCESS_OPEN;
}

const char *copy_keeper_find_obstacle(const struct copy_keeper *keeper, const struct home_row *row,
                                      bool is_patient)
{
	const struct home *home = find_home_of_row(keeper, row);

	if (!is_patient && find_original(keeper, row) == NULL)
		return "its directory is missing from this disk";
	return home == NULL ? NULL : find_failure(home);
}

/* --- Taking the steps in turn ---------------------------------------------------------------- */

static void await_change(struct home *home)
{
	home->dozes_until_us = home->schedule.changed_us;
	if (home->schedule.changed_us == COPY_NEVER)
		settle(home);
}

static void visit_original(struct home *home, struct home_row *row)
{
	const struct copy_keeper *keeper = home->keeper;
	const bool has_other_disk = copy_keeper_has_other_disk(keeper, 0, false);
	bool is_copied = !has_other_disk;

	if (!advance_handover(home, row))
		return;
	if (row->is_packed) {
		home->schedule.changed_us = COPY_NEVER;
		home->is_final = home->handover == HANDOVER_CLOSED;
	}
	if (needs_pack(home)) {
		start_pack(home);
		return;
	}
	if (home->handover != HANDOVER_OPEN && !home->is_final)
		return;
	if ((has_other_disk || home->is_final) && now_us(keeper) >= home->copying.retry_us)
		is_copied = update_copy(home, row);
	if (is_copied && home->is_final)
		move(home, row);
	else if (is_copied && !keeper->is_leaving)
		await_change(home);
}

static void visit_stray(struct home *home)
{
	const struct copy_keeper *keeper = home->keeper;
	const struct pack_info *foreign = has_entry(home) ? NULL : find_latest(home);

	if (needs_pack(home)) {
		start_pack(home);
		return;
	}
	if (now_us(keeper) < home->copying.retry_us)
		return;
	if (foreign != NULL && foreign->kind == PACK_KIND_ASIDE && !keeper->is_leaving) {
		adopt(home, foreign);
		return;
	}
	if (copy_keeper_has_other_disk(keeper, 0, false) && !update_stray_copy(home))
		return;
	if (!keeper->is_leaving)
		await_change(home);
}

static void visit(struct home *home)
{
	struct home_row row;

	if (!classify(home, &row))
		forget(home);
	else if (home->role == ROLE_ORIGINAL)
		visit_original(home, &row);
	else if (is_stray(home))
		visit_stray(home);
	else if (needs_pack(home))
		start_pack(home);
	else
		await_change(home);
}

static void take_steps(struct copy_keeper *keeper, size_t visits)
{
	const int64_t now = now_us(keeper);

	if (keeper->gateway->closing || !home_table_is_current(keeper->table))
		return;
	for (size_t left = MIN(visits, keeper->n_work); left > 0; left--) {
		struct home *home = QUEUE_FIRST(struct home, &keeper->work, work_link);

		queue_remove(&home->work_link);
		queue_push(&keeper->work, &home->work_link);
		if (!home->is_busy && now >= home->dozes_until_us)
			visit(home);
	}
}

void copy_keeper_tick(struct copy_keeper *keeper)
{
	if (!home_table_is_current(keeper->table))
		return;
	watch_members(keeper);
	continue_survey(keeper);
	take_steps(keeper, VISITS_PER_TICK);
}

/* The asker must not be where the copy is moving to. */
bool copy_keeper_may_release(const struct copy_keeper *keeper, const struct home_name *name,
                             struct copy_version version, uint64_t disk)
{
	const struct home *home;
	struct home_row row;

	if (!home_table_find(keeper->table, name, &row))
		return false;
	home = find_home_of_row(keeper, &row);
	if (home == NULL || home->is_busy || home->generation != row.generation)
		return false;
	return row.copy.disk != disk && row.copy.disk == home->copy.place.disk &&
	       !home_table_is_gone(keeper->table, row.copy.disk) &&
	       !copy_version_is_newer(version, home->copy.newest);
}

struct copy_backlog copy_keeper_prepare_backup(struct copy_keeper *keeper, int64_t began_us)
{
	struct copy_backlog backlog = {0};

	keeper->backup_us = MAX(keeper->backup_us, began_us);
	QUEUE_EACH (const struct home, home, &keeper->homes, link) {
		if (!is_wanted_for_backup(home))
			continue;
		backlog.homes++;
		backlog.is_shrinking |= home->packing.count == 0;
	}
	return backlog;
}

struct copy_counts copy_keeper_count(const struct copy_keeper *keeper)
{
	const bool needs_copies = copy_keeper_has_other_disk(keeper, 0, false);
	const int64_t now = now_us(keeper);
	struct copy_counts counts = {0};

	QUEUE_EACH (const struct home, home, &keeper->homes, link) {
		if (home->role == ROLE_SHARED || home->role == ROLE_FOREIGN)
			continue;
		counts.homes++;
		counts.too_large += home->is_too_large;
		if (home->is_too_large)
			counts.uncopied++;
		else if (needs_copies)
			counts.uncopied +=
			    !home->has_copy ||
			    copy_schedule_is_late(&home->schedule, home->behind_us, now);
	}
	return counts;
}

struct copy_keeper *copy_keeper_new(struct gateway *gw, struct pack_store *store,
                                    struct copy_link *link, int64_t period_us)
{
	struct copy_keeper *keeper = xcalloc(1, sizeof *keeper);

	keeper->gateway = gw;
	keeper->table = home_table_of(gw);
	keeper->store = store;
	keeper->link = link;
	keeper->period_us = period_us;
	keeper->started_us = now_us(keeper);
	for (size_t i = 0; i < BUCKETS; i++)
		queue_init(&keeper->buckets[i]);
	keeper->moved = json_object();
	queue_init(&keeper->homes);
	queue_init(&keeper->work);
	return keeper;
}

void copy_keeper_free(struct copy_keeper *keeper)
{
	if (keeper == NULL)
		return;
	QUEUE_EACH (struct home, home, &keeper->homes, link)
		free(home);
	json_decref(keeper->moved);
	peer_table_close(&keeper->peers);
	free(keeper);
}
