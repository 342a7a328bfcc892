#include "gateway/placement/home_report.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "gateway/placement/copy_rules.h"
#include "gateway/placement/home_list.h"
#include "gateway/placement/home_rules.h"
#include "gateway/placement/home_table.h"
#include "lib/base/alloc.h"
#include "lib/base/fnv.h"
#include "lib/base/json.h"
#include "upstream/homes.h"
#include "upstream/packs.h"

enum {
	STARTUP_US = 10000000, /* how long instances wait for the first listing */
	LISTING_PERIODS = 2,   /* finds the files that a server has written in the background */
	RETRY_US = 1000000,    /* after a failure that is likely to pass */
	TASKS_MAX = 32,        /* running tasks, beyond which only instances start more */
	HOMES_PER_TICK = 1000,
	PROBES_PER_TICK = 16,
};

enum task_state {
	TASK_WRITING,
	TASK_ON_DISK, /* no instance may start in the home */
	TASK_PAUSED,  /* until retry_us; instances that need the step wait */
	TASK_FAILED,  /* until retry_us; instances do without it */
};

/* The step that is under way for one home. */
struct task {
	struct queue link;     /* in report->running or report->resting */
	struct queue job_link; /* in report->jobs, or unlinked */
	struct home_report *report;
	enum home_step step;
	enum task_state state;
	int64_t retry_us;
	struct home_row row;
	struct home_job job;
	char id[HOME_ENTRY_ID_SIZE]; /* of the entry that servers use */
	char pack[PACK_NAME_SIZE];
};

struct home_report {
	struct gateway *gateway;
	struct home_table *table; /* owned */
	struct home_disk *disk;   /* owned; NULL without upstreams, and once closed */
	int64_t started_us;       /* of the first tick at which the table was in use, or 0 */

	uint64_t disk_id; /* 0 before the first listing */
	struct home_list list;
	struct home_list late; /* what was found while a listing ran */
	int64_t listing_due_us;
	bool is_listing;
	bool needs_refresh; /* see home_report_refresh(); false once such a listing has begun */
	bool is_loading_packs;
	int64_t packs_due_us;
	bool has_failed; /* the latest listing or loading did */
	bool is_complete;
	bool has_gaps;           /* in the latest listing */
	bool is_judged;          /* has_reported is about that listing */
	bool has_reported;       /* see struct home_member; it disregards a full table */
	int64_t removals_due_us; /* when to look for lost removals */
	json_t *nameless;   /* has the keys ID and OWNER of each home without a server; owned */
	json_t *principals; /* that have yet to be tried on those, or NULL; owned */

	json_t *unchecked;     /* the keys of the homes to decide on; owned */
	bool needs_recheck;    /* of all homes */
	bool is_checking_rows; /* behind the one at the cursor */
	struct home_name cursor;
	int64_t full_us; /* when the table last refused a new row, or 0 */
	bool is_full;

	struct queue running;
	size_t n_running;
	struct queue resting;
	struct queue jobs;
	struct task *job_task;              /* whose job is running, or NULL */
	struct queue uses[GATEWAY_BUCKETS]; /* struct home_use, hashed by owner */
};

/* A home as this node sees it, and what follows. */
struct plan {
	struct home_facts facts;
	struct home_row stored;
	struct home_row row; /* as it is to be written */
	enum home_step step;
	const struct home_entry *entry;   /* that servers use, or NULL */
	const struct home_entry *renamed; /* the original under another name, or NULL */
	const struct pack_info *pack;     /* the newest, or NULL */
};

static int64_t now_us(const struct home_report *report)
{
	return frontend_now_us(report->gateway->frontend);
}

/* Return the pause after a failure that is unlikely to pass at once, which is a minute. */
static int64_t period_us(const struct home_report *report)
{
	const int64_t period_ms = report->gateway->config.copy_period_ms;

	return (period_ms != 0 ? period_ms : COPY_PERIOD_MS) * 1000;
}

static struct pack_store *packs_of(const struct home_report *report)
{
	return upstream_set_packs(report->gateway->config.upstreams);
}

static bool is_ready(const struct home_report *report)
{
	return home_table_is_current(report->table) && home_table_self(report->table).disk != 0 &&
	       pack_store_is_loaded(packs_of(report));
}

static void check_later(struct home_report *report, const struct home_name *name)
{
	char key[HOME_KEY_SIZE];

	if (name->server[0] != '\0' && report->disk_id != 0)
		(void)json_object_set_new_nocheck(report->unchecked, home_row_key(name, key),
		                                  json_null());
}

/* --- What is here ---------------------------------------------------------------------------- */

/* Return whether an entry or pack was made after a removal that a restore has lost. The launcher
 * withholds such a home. */
static bool shows_lost_removal(const struct home_report *report, const char *owner,
                               int64_t removal_ms, bool has_removal)
{
	const int64_t age_ms = frontend_agreed_wall_ms(report->gateway->frontend) - removal_ms;

	return has_removal && age_ms < HOME_REMOVAL_KNOWN_MS &&
	       removal_ms > upstream_set_find_removal(report->gateway->config.upstreams, owner);
}

static bool is_of_present_user(const struct home_report *report, const char *owner,
                               int64_t removal_ms, bool has_removal)
{
	return removal_ms >= upstream_set_find_removal(report->gateway->config.upstreams, owner) &&
	       !shows_lost_removal(report, owner, removal_ms, has_removal);
}

static bool is_present(const struct home_report *report, const struct home_entry *entry)
{
	return is_of_present_user(report, entry->name.owner, entry->removal_ms, entry->has_removal);
}

static const struct home_entry *find_entry(const struct home_report *report,
                                           const struct home_name *name, int64_t rank)
{
	const struct home_entry *entry = home_list_find(&report->list, name, rank);

	if (entry == NULL || home_table_withholds(report->table, name->owner, entry->rank))
		return NULL;
	return is_present(report, entry) ? entry : NULL;
}

/* No server may run in an entry that is withheld, or whose deletion would take its writes along. */
static bool has_forbidden_entry(const struct home_report *report, const struct home_name *name)
{
	const struct home_entry *entry = home_list_find(&report->list, name, 0);

	return entry != NULL && (home_table_withholds(report->table, name->owner, entry->rank) ||
	                         home_table_covers_entry(report->table, name, entry->rank));
}

static void note_entry(struct home_report *report, const struct home_entry *seen)
{
	if (!home_list_update(&report->list, seen))
		return;
	if (report->is_listing)
		(void)home_list_update(&report->late, seen);
	check_later(report, &seen->name);
}

static void forget_entry(struct home_report *report, const struct home_name *name, const char *id)
{
	struct home_entry gone = {.name = *name, .is_renamed = true};

	memcpy(gone.id, id, sizeof gone.id);
	note_entry(report, &gone);
}

/* The pack of an entry that only 0.10.0 has used names no server. id is "" if it is unknown. */
static bool is_pack_of(const struct home_report *report, const struct pack_info *pack,
                       const struct home_name *name, const char *id)
{
	if (pack->kind != PACK_KIND_USER && pack->kind != PACK_KIND_CLUSTER)
		return false;
	if (copy_is_in_reserve(report->table, pack))
		return false;
	if (pack->server[0] != '\0' && strcmp(pack->server, name->server) != 0)
		return false;
	if (pack->server[0] == '\0' && strcmp(pack->entry, id) != 0)
		return false;
	if (home_table_withholds(report->table, pack->owner, pack->rank))
		return false;
	return is_of_present_user(report, pack->owner, pack->removal_ms, pack->has_removal) &&
	       !home_table_covers_pack(report->table, name, pack->removal_ms, pack->generation);
}

static const struct pack_info *find_pack(const struct home_report *report,
                                         const struct home_name *name, const char *id)
{
	const struct pack_info *newest = NULL;
	const struct pack_info *pack = NULL;

	while ((pack = pack_store_next(packs_of(report), name->owner, pack)) != NULL) {
		if (!is_pack_of(report, pack, name, id))
			continue;
		if (newest == NULL || pack->generation > newest->generation ||
		    (pack->generation == newest->generation && pack->time_ms > newest->time_ms))
			newest = pack;
	}
	return newest;
}

static const struct home_entry *find_deleted(const struct home_report *report,
                                             const struct home_name *name)
{
	const struct home_entry *entry = NULL;

	while ((entry = home_list_next(&report->list, name, entry)) != NULL) {
		if (home_table_covers_entry(report->table, name, entry->rank))
			return entry;
	}
	return NULL;
}

static struct queue *bucket_of(struct home_report *report, const struct home_name *name)
{
	return &report->uses[fnv32_text(FNV32_BASIS, name->owner) % GATEWAY_BUCKETS];
}

static bool is_in_use(struct home_report *report, const struct home_name *name)
{
	const struct queue *bucket = bucket_of(report, name);

	QUEUE_EACH (const struct home_use, use, bucket, link) {
		if (use->is_attached && home_names_equal(&use->name, name))
			return true;
	}
	return false;
}

/* --- Planning -------------------------------------------------------------------------------- */

static void gather_table_facts(const struct home_report *report, const struct home_name *name,
                               struct plan *plan)
{
	const struct home_table *table = report->table;
	struct home_facts *facts = &plan->facts;
	const struct home_member *holder;

	facts->self = home_table_self(table);
	facts->now_ms = frontend_agreed_wall_ms(report->gateway->frontend);
	facts->is_cluster_wide = !home_owner_is_user(name->owner);
	facts->is_table_whole = home_table_is_whole(table);
	facts->has_row = home_table_find(table, name, &plan->stored);
	facts->is_original_gone = home_table_is_gone(table, plan->stored.original.disk);
	facts->is_copy_gone = home_table_is_gone(table, plan->stored.copy.disk);
	holder = home_table_find_member(table, plan->stored.original.member);
	facts->is_holder_gone = holder == NULL || holder->disk != plan->stored.original.disk;
}

/* See home_facts.generation. pack is the newest one, or NULL. */
static uint64_t find_generation(const struct home_entry *entry, const struct pack_info *pack)
{
	if (pack != NULL && pack->rank == entry->rank)
		return pack->generation;
	return entry->is_unpacked ? (uint64_t)entry->rank : 0;
}

static void gather_disk_facts(const struct home_report *report, const struct home_use *use,
                              struct plan *plan)
{
	struct home_facts *facts = &plan->facts;

	plan->entry = find_entry(report, &use->name, 0);
	plan->pack = find_pack(report, &use->name, use->id);
	if (plan->entry != NULL) {
		facts->rank = plan->entry->rank;
		facts->bytes = plan->entry->bytes;
		facts->generation = find_generation(plan->entry, plan->pack);
	}
	if (facts->has_row && facts->rank != plan->stored.rank)
		plan->renamed = find_entry(report, &use->name, plan->stored.rank);
	facts->has_renamed_original = plan->renamed != NULL;
	if (plan->pack == NULL)
		return;
	facts->pack_ms = plan->pack->time_ms;
	facts->pack_generation = plan->pack->generation;
}

static void name_user(struct plan *plan)
{
	const char *user = plan->pack != NULL ? plan->pack->user : "";

	if (plan->entry != NULL && plan->entry->user[0] != '\0')
		user = plan->entry->user;
	(void)snprintf(plan->row.user, sizeof plan->row.user, "%.*s", HOME_USER_SIZE - 1, user);
}

static void make_plan(const struct home_report *report, const struct home_use *use,
                      struct plan *ret)
{
	const struct home_entry *deleted = find_deleted(report, &use->name);

	*ret =
	    (struct plan){.facts = {.is_wanted = use->is_wanted, .is_unwarned = use->is_unwarned}};
	gather_table_facts(report, &use->name, ret);
	gather_disk_facts(report, use, ret);
	ret->row = ret->stored;
	if (deleted != NULL) {
		ret->entry = deleted;
		ret->step = HOME_STEP_DISCARD;
		return;
	}
	if (has_forbidden_entry(report, &use->name)) {
		ret->entry = home_list_find(&report->list, &use->name, 0);
		ret->step = HOME_STEP_SET_ASIDE;
		return;
	}
	ret->step = home_rules_decide(&ret->facts, &ret->row);
	if (ret->facts.has_row)
		return;
	name_user(ret);
	if (ret->stored.revision == 0 && report->is_full)
		ret->step = HOME_STEP_NONE;
	else if (ret->stored.revision != 0 && ret->step == HOME_STEP_NONE)
		ret->step = HOME_STEP_WRITE; /* which deletes a row that has ended */
}

/* Return whether the plan's write must precede a call, because it changes which files that gets. */
static bool delays_calls(const struct plan *plan)
{
	const struct home_row *before = &plan->stored;
	const struct home_row *after = &plan->row;

	if (after->rank == plan->facts.rank && !before->is_packed)
		return false;
	return after->original.member != before->original.member ||
	       after->original.disk != before->original.disk ||
	       after->is_packed != before->is_packed || after->loss_ms != before->loss_ms;
}

/* --- Tasks ----------------------------------------------------------------------------------- */

static struct task *find_task(const struct home_report *report, const struct home_name *name)
{
	QUEUE_EACH (struct task, task, &report->running, link) {
		if (home_names_equal(&task->row.name, name))
			return task;
	}
	QUEUE_EACH (struct task, task, &report->resting, link) {
		if (home_names_equal(&task->row.name, name))
			return task;
	}
	return NULL;
}

static void check_homes(struct home_report *report, unsigned limit);

static void finish(struct task *task)
{
	struct home_report *report = task->report;

	check_later(report, &task->row.name);
	queue_remove(&task->link);
	report->n_running--;
	free(task);
	check_homes(report, 2);
}

static void rest(struct task *task, enum task_state state)
{
	struct home_report *report = task->report;

	task->state = state;
	task->retry_us = now_us(report) + (state == TASK_PAUSED ? RETRY_US : period_us(report));
	queue_remove(&task->link);
	queue_push(&report->resting, &task->link);
	report->n_running--;
}

static void fail(struct task *task, const char *action, const char *cause)
{
	frontend_log(task->report->gateway->frontend, LOG_WARNING,
	             "MCP server %.64s: cannot %s the home %s: %s; retrying in a minute",
	             task->row.name.server, action, task->id, cause);
	rest(task, TASK_FAILED);
}

static void on_written(void *arg, enum status st)
{
	struct task *task = arg;
	struct home_report *report = task->report;

	if (st == ST_LIMIT && task->row.revision == 0) {
		report->is_full = true;
		report->full_us = now_us(report);
		finish(task);
	} else if (st == ST_OK || st == ST_REFUSED) {
		finish(task);
	} else {
		rest(task, st == ST_LIMIT ? TASK_FAILED : TASK_PAUSED);
	}
}

static void on_job_done(struct home_job *job);

static void run_next_job(struct home_report *report)
{
	struct task *task;

	while (report->job_task == NULL && !report->is_listing && report->disk != NULL &&
	       (task = QUEUE_FIRST(struct task, &report->jobs, job_link)) != NULL) {
		queue_remove(&task->job_link);
		if (home_disk_run(report->disk, &task->job))
			report->job_task = task;
		else
			rest(task, TASK_PAUSED);
	}
}

static void queue_job(struct task *task, enum home_job_type type, int64_t rank)
{
	task->job.type = type;
	task->job.rank = rank;
	task->job.done = on_job_done;
	task->job.arg = task;
	memcpy(task->job.id, task->id, sizeof task->id);
	queue_push(&task->report->jobs, &task->job_link);
	run_next_job(task->report);
}

static void on_unpacked(void *arg, const struct pack_result *result)
{
	struct task *task = arg;

	if (result->outcome == PACK_DONE)
		queue_job(task, HOME_JOB_STAMP, task->row.rank);
	else if (result->outcome == PACK_NOT_FOUND || result->outcome == PACK_EXISTS)
		rest(task, TASK_PAUSED);
	else
		fail(task, "unpack", result->message);
}

static void on_compared(void *arg, const struct pack_result *result)
{
	struct task *task = arg;
	struct home_table *table = task->report->table;
	const struct home_member *claimant = home_table_find_member(table, task->row.claimant);

	if (claimant == NULL)
		task->row.claimant = 0;
	else
		home_rules_answer_claim(&task->row,
		                        (struct home_place){claimant->id, claimant->disk},
		                        !result->is_as_unpacked,
		                        frontend_agreed_wall_ms(task->report->gateway->frontend));
	home_table_write(table, &task->row, on_written, task);
}

static void note_original(const struct task *task)
{
	struct home_entry entry = {.name = task->row.name,
	                           .rank = task->row.rank,
	                           .removal_ms = task->row.removal_ms,
	                           .has_removal = true};

	memcpy(entry.id, task->id, sizeof entry.id);
	memcpy(entry.user, task->row.user, sizeof entry.user);
	note_entry(task->report, &entry);
}

static void on_set_aside(struct task *task, const struct home_job *job)
{
	struct home_report *report = task->report;
	const struct home_entry *known = home_list_find(&report->list, &task->row.name, 0);

	if (known != NULL && job->error == 0) {
		struct home_entry renamed = *known;

		renamed.is_renamed = true;
		memcpy(renamed.id, job->other, sizeof renamed.id);
		note_entry(report, &renamed);
		frontend_log(report->gateway->frontend, LOG_NOTICE,
		             "MCP server %.64s: the home %s is not the original, and is kept as %s",
		             renamed.name.server, task->id, renamed.id);
	}
	forget_entry(report, &task->row.name, task->id);
	if (task->step == HOME_STEP_UNPACK)
		pack_store_unpack(packs_of(report), task->pack, task->id, on_unpacked, task);
	else if (task->step == HOME_STEP_BRING_BACK)
		queue_job(task, HOME_JOB_BRING_BACK, 0);
	else
		finish(task);
}

/* An entry that is missing was only out of date in the list. */
static void on_job_done(struct home_job *job)
{
	struct task *task = job->arg;
	struct home_report *report = task->report;

	report->job_task = NULL;
	if (job->error != 0 && job->error != ENOENT) {
		fail(task, "change", strerror(job->error));
	} else if (job->type == HOME_JOB_SET_ASIDE) {
		on_set_aside(task, job);
	} else {
		forget_entry(report, &task->row.name,
		             job->type == HOME_JOB_BRING_BACK ? job->other : job->id);
		if (job->type != HOME_JOB_DISCARD && job->error == 0)
			note_original(task);
		finish(task);
	}
	run_next_job(report);
}

static void compare(struct task *task)
{
	const bool is_user = home_owner_is_user(task->row.name.owner);
	char disk[PACK_DISK_SIZE];

	(void)snprintf(disk, sizeof disk, "%016" PRIx64, task->report->disk_id);
	pack_store_check(
	    packs_of(task->report),
	    &(struct pack_request){.entry = task->id,
	                           .disk = disk,
	                           .kind = is_user ? PACK_KIND_USER : PACK_KIND_CLUSTER,
	                           .generation = task->row.generation},
	    on_compared, task);
}

static void start_task(struct home_report *report, const struct home_use *use,
                       const struct plan *plan)
{
	struct task *task = xcalloc(1, sizeof *task);
	const bool makes_room =
	    plan->step == HOME_STEP_UNPACK || plan->step == HOME_STEP_BRING_BACK;

	*task = (struct task){
	    .report = report, .step = plan->step, .state = TASK_ON_DISK, .row = plan->row};
	queue_push(&report->running, &task->link);
	report->n_running++;
	if (plan->step == HOME_STEP_WRITE) {
		task->state = TASK_WRITING;
		home_table_write(report->table, &task->row, on_written, task);
		return;
	}
	memcpy(task->id, makes_room ? use->id : plan->entry->id, sizeof task->id);
	if (plan->step == HOME_STEP_UNPACK)
		memcpy(task->pack, plan->pack->name, sizeof task->pack);
	if (plan->renamed != NULL)
		memcpy(task->job.other, plan->renamed->id, sizeof task->job.other);
	if (plan->step == HOME_STEP_COMPARE)
		compare(task);
	else if (plan->step == HOME_STEP_DISCARD)
		queue_job(task, HOME_JOB_DISCARD, plan->entry->rank);
	else
		queue_job(task, HOME_JOB_SET_ASIDE, makes_room ? 0 : plan->entry->rank);
}

enum home_wait home_report_advance(struct home_report *report, const struct home_use *use)
{
	const struct task *task = find_task(report, &use->name);
	const bool is_forbidden = has_forbidden_entry(report, &use->name);
	struct plan plan;

	if (task != NULL && task->state == TASK_ON_DISK)
		return HOME_WAIT_DETACHED;
	if (!is_ready(report) || (task != NULL && task->state == TASK_FAILED))
		return is_forbidden ? HOME_WAIT_DETACHED : HOME_WAIT_NONE;
	make_plan(report, use, &plan);
	if (plan.step == HOME_STEP_NONE)
		return HOME_WAIT_NONE;
	if (plan.step == HOME_STEP_WRITE) {
		const enum home_wait wait =
		    delays_calls(&plan) ? HOME_WAIT_ATTACHED : HOME_WAIT_NONE;

		if (task == NULL)
			start_task(report, use, &plan);
		return wait;
	}
	if (plan.step == HOME_STEP_DISCARD && plan.entry->is_renamed) {
		if (task == NULL)
			start_task(report, use, &plan);
		return HOME_WAIT_ATTACHED;
	}
	/* A home that is only to be renamed can serve until its instances leave. */
	if (plan.step == HOME_STEP_SET_ASIDE && !is_forbidden && is_in_use(report, &use->name))
		return HOME_WAIT_NONE;
	if (task == NULL && !is_in_use(report, &use->name))
		start_task(report, use, &plan);
	return HOME_WAIT_DETACHED;
}

/* --- Checking all homes ---------------------------------------------------------------------- */

static void check_homes(struct home_report *report, unsigned limit)
{
	void *next;

	while (limit-- > 0 && report->n_running < TASKS_MAX && is_ready(report) &&
	       (next = json_object_iter(report->unchecked)) != NULL) {
		struct home_use use = {0};
		const bool is_valid =
		    home_row_parse_key(text_view(json_object_iter_key(next)), &use.name);

		(void)json_object_del(report->unchecked, json_object_iter_key(next));
		if (is_valid)
			(void)home_report_advance(report, &use);
	}
}

static void on_lost_removal_written(void *arg, enum status st)
{
	struct home_report *report = arg;

	if (st != ST_OK && st != ST_LIMIT)
		report->removals_due_us = now_us(report) + RETRY_US;
}

static void report_if_lost(struct home_report *report, const char *owner, int64_t removal_ms,
                           bool has_removal)
{
	if (shows_lost_removal(report, owner, removal_ms, has_removal))
		home_table_record_lost_removal(report->table, owner, removal_ms,
		                               on_lost_removal_written, report);
}

/* Any node may have files of the name's earlier holder, and cannot know of the removal. */
static void report_lost_removals(struct home_report *report)
{
	const struct pack_info *pack = NULL;

	report->removals_due_us = INT64_MAX;
	for (size_t i = 0; i < report->list.n; i++) {
		const struct home_entry *entry = &report->list.entries[i];

		report_if_lost(report, entry->name.owner, entry->removal_ms, entry->has_removal);
	}
	while ((pack = pack_store_next(packs_of(report), NULL, pack)) != NULL)
		report_if_lost(report, pack->owner, pack->removal_ms, pack->has_removal);
}

static void begin_recheck(struct home_report *report)
{
	const struct pack_info *pack = NULL;

	report->needs_recheck = false;
	report->is_checking_rows = true;
	report->cursor = (struct home_name){0};
	for (size_t i = 0; i < report->list.n; i++)
		check_later(report, &report->list.entries[i].name);
	while ((pack = pack_store_next(packs_of(report), NULL, pack)) != NULL) {
		const struct home_name name = copy_name_of(pack);

		check_later(report, &name);
	}
}

/* The rows of other disks concern this node only through its entries and packs. */
static void check_rows(struct home_report *report)
{
	for (unsigned i = 0; i < HOMES_PER_TICK && report->is_checking_rows; i++) {
		struct home_row row;

		report->is_checking_rows = home_table_next_name(report->table, &report->cursor);
		if (report->is_checking_rows &&
		    (!home_table_find(report->table, &report->cursor, &row) ||
		     row.original.disk == report->disk_id || row.copy.disk == report->disk_id))
			check_later(report, &report->cursor);
	}
}

static void on_table_change(void *arg, const struct home_name *name)
{
	struct home_report *report = arg;

	if (name == NULL)
		report->needs_recheck = true;
	else
		check_later(report, name);
}

/* --- Recognizing homes from 0.10.0 ----------------------------------------------------------- */

static void add_nameless(json_t *nameless, const char *server, const char *owner, const char *id)
{
	if (server[0] != '\0')
		return;
	(void)json_object_set_new(nameless, owner, json_null());
	(void)json_object_set_new(nameless, id, json_null());
}

static json_t *find_nameless(const struct home_report *report)
{
	const struct pack_info *pack = NULL;
	json_t *nameless = json_object();

	for (size_t i = 0; i < report->list.n; i++) {
		const struct home_entry *entry = &report->list.entries[i];

		add_nameless(nameless, entry->name.server, entry->name.owner, entry->id);
	}
	while ((pack = pack_store_next(packs_of(report), NULL, pack)) != NULL)
		add_nameless(nameless, pack->server, pack->owner, pack->entry);
	return nameless;
}

/* Returns the number of homes that it has recognized. */
static unsigned try_principal(struct home_report *report, const char *principal)
{
	const struct upstream_set *upstreams = report->gateway->config.upstreams;
	const struct provider *provider = NULL;
	struct home_use use = {0};
	unsigned n = 0;

	upstream_home_owner(principal, use.name.owner);
	if (json_object_get(report->nameless, use.name.owner) == NULL)
		return 0;
	while ((provider = upstream_set_next_user_homes(upstreams, provider)) != NULL) {
		if (!home_disk_find_id(provider, principal, use.id) ||
		    json_object_get(report->nameless, use.id) == NULL)
			continue;
		upstream_home_name(provider, principal, &use.name);
		if (home_report_probe(report, provider, principal, &use))
			(void)home_report_advance(report, &use);
		n++;
	}
	return n;
}

static void recognize_homes(struct home_report *report)
{
	unsigned probes = 0;

	if (report->nameless == NULL)
		report->nameless = find_nameless(report);
	for (unsigned i = 0; report->principals != NULL && i < HOMES_PER_TICK &&
	                     probes < PROBES_PER_TICK && report->n_running < TASKS_MAX;
	     i++) {
		const char *principal = json_object_iter_key(json_object_iter(report->principals));

		if (principal == NULL) {
			(void)json_object_clear(report->nameless);
			json_decref(report->principals);
			report->principals = NULL;
			return;
		}
		probes += try_principal(report, principal);
		(void)json_object_del(report->principals, principal);
	}
}

bool home_report_needs_principals(const struct home_report *report)
{
	return json_object_size(report->nameless) > 0 && report->principals == NULL;
}

void home_report_offer_principals(struct home_report *report, json_t *principals)
{
	report->principals = principals;
}

/* --- Reading the disk ------------------------------------------------------------------------ */

static void note_outcome(struct home_report *report, const char *failure)
{
	if (failure != NULL && !report->has_failed)
		frontend_log(report->gateway->frontend, LOG_WARNING,
		             "cannot report the homes in upstream_home_dir to the cluster: %s",
		             failure);
	report->has_failed = failure != NULL;
}

static void on_listed(struct home_job *job)
{
	struct home_report *report = job->arg;

	report->is_listing = false;
	note_outcome(report, job->error == 0 ? NULL : strerror(job->error));
	if (job->error != 0) {
		free(job->entries);
		report->needs_refresh = !report->is_complete;
		report->listing_due_us = now_us(report) + period_us(report) / 6;
	} else {
		report->disk_id = job->disk;
		report->removals_due_us = 0;
		report->has_gaps = job->has_gaps;
		report->is_judged = false;
		for (size_t i = 0; i < job->n_entries; i++) {
			struct home_entry *entry = &job->entries[i];
			const struct home_entry *known =
			    home_list_find(&report->list, &entry->name, entry->rank);

			if (known == NULL)
				check_later(report, &entry->name);
			else if (!job->measures)
				entry->bytes = known->bytes;
		}
		home_list_replace(&report->list, job->entries, job->n_entries);
		for (size_t i = 0; i < report->late.n; i++)
			note_entry(report, &report->late.entries[i]);
	}
	home_list_replace(&report->late, NULL, 0);
	run_next_job(report);
}

static void on_packs_loaded(void *arg, const struct pack_result *result)
{
	struct home_report *report = arg;

	report->is_loading_packs = false;
	report->packs_due_us = now_us(report) + period_us(report) / 6;
	if (result->outcome != PACK_DONE)
		note_outcome(report, result->message);
}

static void read_disk(struct home_report *report)
{
	const struct home_job listing = {.type = HOME_JOB_LIST,
	                                 .measures = report->disk_id == 0,
	                                 .done = on_listed,
	                                 .arg = report};

	if (!pack_store_is_loaded(packs_of(report)) && !report->is_loading_packs &&
	    now_us(report) >= report->packs_due_us) {
		report->is_loading_packs = true;
		pack_store_load(packs_of(report), on_packs_loaded, report);
	}
	if (report->is_listing || report->job_task != NULL ||
	    now_us(report) < report->listing_due_us)
		return;
	report->is_listing = home_disk_run(report->disk, &listing);
	report->listing_due_us =
	    now_us(report) + (report->is_listing ? LISTING_PERIODS * period_us(report) : RETRY_US);
	if (report->is_listing)
		report->needs_refresh = false;
}

/* --- The interface --------------------------------------------------------------------------- */

bool home_report_is_complete(const struct home_report *report)
{
	return report->is_complete;
}

void home_report_refresh(struct home_report *report)
{
	report->is_complete = false;
	report->needs_refresh = true;
	report->listing_due_us = 0;
}

void home_report_recheck(struct home_report *report)
{
	report->needs_recheck = true;
}

const struct home_entry *home_report_find_original(const struct home_report *report,
                                                   const struct home_row *row)
{
	if (row->is_packed || row->rank == 0 || row->original.disk != report->disk_id)
		return NULL;
	return find_entry(report, &row->name, row->rank);
}

const struct home_entry *home_report_next(const struct home_report *report, size_t *position)
{
	while (*position < report->list.n) {
		const struct home_entry *entry = &report->list.entries[(*position)++];

		if (is_present(report, entry) &&
		    !home_table_covers_entry(report->table, &entry->name, entry->rank))
			return entry;
	}
	return NULL;
}

bool home_report_hides_larger(const struct home_report *report, const struct home_entry *entry)
{
	struct home_row row;

	return entry->rank < 0 && home_table_find(report->table, &entry->name, &row) &&
	       row.rank < entry->rank && entry->bytes > row.imported_bytes &&
	       row.imported_bytes != UINT32_MAX && !row.has_set_aside;
}

bool home_report_probe(struct home_report *report, const struct provider *provider,
                       const char *principal, struct home_use *use)
{
	const struct task *task = find_task(report, &use->name);
	struct home_entry seen = {.name = use->name, .has_removal = true};

	if (!home_disk_find_id(provider, principal, use->id))
		return false;
	if (task != NULL && task->state == TASK_ON_DISK)
		return true;
	/* The first listing ranks the home of a "cluster" server. */
	if (principal[0] == '\0' && report->disk_id == 0)
		return false;
	if (!home_disk_find_rank(provider, principal, &seen.rank))
		return false;
	memcpy(seen.id, use->id, sizeof seen.id);
	upstream_home_user(provider, principal, seen.user);
	seen.removal_ms =
	    upstream_set_find_removal(report->gateway->config.upstreams, use->name.owner);
	note_entry(report, &seen);
	return true;
}

int64_t home_report_find_rank(const struct home_report *report, const struct home_name *name)
{
	const struct home_entry *entry = find_entry(report, name, 0);

	return entry == NULL || home_table_covers_entry(report->table, name, entry->rank)
	           ? 0
	           : entry->rank;
}

bool home_report_is_settled(const struct home_report *report, const struct home_use *use)
{
	struct plan plan;

	if (!is_ready(report))
		return false;
	make_plan(report, use, &plan);
	return plan.step != HOME_STEP_WRITE;
}

bool home_report_has_writes(struct home_report *report, const struct home_name *name)
{
	const struct queue *bucket = bucket_of(report, name);

	QUEUE_EACH (const struct home_use, use, bucket, link) {
		if (use->writes > 0 && home_names_equal(&use->name, name))
			return true;
	}
	return false;
}

bool home_report_is_writing(const struct home_report *report, const struct home_name *name)
{
	const struct task *task = find_task(report, name);

	return task != NULL && task->state == TASK_WRITING;
}

bool home_report_is_starting(const struct home_report *report)
{
	return !is_ready(report) && !report->has_failed &&
	       (report->started_us == 0 || now_us(report) - report->started_us < STARTUP_US);
}

void home_report_add_use(struct home_report *report, struct home_use *use)
{
	queue_push(bucket_of(report, &use->name), &use->link);
}

void home_report_remove_use(struct home_report *report, struct home_use *use)
{
	queue_remove(&use->link);
	check_later(report, &use->name);
}

struct home_table *home_report_table(const struct home_report *report)
{
	return report->table;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

/* The homes without a row are offered again after a while, which renews the alarm if they fail. */
static void watch_room(struct home_report *report)
{
	const int64_t age_us = now_us(report) - report->full_us;
	char full[TABLE_FULL_SIZE];
	char detail[2 * TABLE_FULL_SIZE];

	if (report->full_us == 0)
		return;
	if (report->is_full && age_us >= period_us(report)) {
		report->is_full = false;
		report->needs_recheck = true;
	}
	if (age_us >= 2 * period_us(report))
		report->full_us = 0;
	(void)snprintf(detail, sizeof detail,
	               "%s, so new homes get no copy; remove users who have left, or clear homes",
	               table_describe_full(&homes_table, STATE_VERSION_0_12, full));
	frontend_set_alarm(report->gateway->frontend, ALARM_HOMES_FULL,
	                   report->full_us == 0 ? NULL : detail);
}

static void end_rests(struct home_report *report)
{
	QUEUE_EACH (struct task, task, &report->resting, link) {
		if (now_us(report) < task->retry_us)
			continue;
		check_later(report, &task->row.name);
		queue_remove(&task->link);
		free(task);
	}
}

static bool is_idle(const struct home_report *report)
{
	return !report->needs_refresh && !report->is_listing && !report->is_checking_rows &&
	       json_object_size(report->nameless) == 0 &&
	       json_object_size(report->unchecked) == 0 && report->n_running == 0;
}

/* Only a search can find a home that is unreadable, or whose server is still unknown. */
static void judge_listing(struct home_report *report)
{
	json_auto_t *nameless = find_nameless(report);

	report->is_judged = true;
	report->has_reported = !report->has_gaps && json_object_size(nameless) == 0;
}

void home_report_tick(struct home_report *report)
{
	if (report->disk == NULL ||
	    (report->started_us == 0 && !upstream_set_has_homes(report->gateway->config.upstreams)))
		return;
	home_table_tick(report->table, report->disk_id,
	                report->has_reported && report->full_us == 0);
	if (!home_table_is_used(report->table))
		return;
	if (report->started_us == 0)
		report->started_us = now_us(report);
	read_disk(report);
	end_rests(report);
	watch_room(report);
	if (!is_ready(report))
		return;
	if (now_us(report) >= report->removals_due_us)
		report_lost_removals(report);
	if (report->needs_recheck)
		begin_recheck(report);
	recognize_homes(report);
	check_rows(report);
	check_homes(report, HOMES_PER_TICK);
	if (!is_idle(report))
		return;
	report->is_complete = true;
	if (!report->is_judged && queue_empty(&report->resting))
		judge_listing(report);
}

struct home_report *home_report_new(struct gateway *gw, struct uv_loop_s *loop)
{
	struct home_report *report = xcalloc(1, sizeof *report);

	report->gateway = gw;
	report->table = home_table_new(gw, (struct home_table_ops){report, on_table_change});
	if (gw->config.upstreams != NULL)
		report->disk = home_disk_open(gw->config.upstreams, loop);
	report->unchecked = json_object();
	report->needs_recheck = true;
	queue_init(&report->running);
	queue_init(&report->resting);
	queue_init(&report->jobs);
	for (size_t i = 0; i < GATEWAY_BUCKETS; i++)
		queue_init(&report->uses[i]);
	return report;
}

void home_report_close(struct home_report *report)
{
	home_disk_close(report->disk);
	report->disk = NULL;
}

void home_report_free(struct home_report *report)
{
	home_report_close(report);
	queue_move_all(&report->running, &report->resting);
	QUEUE_EACH (struct task, task, &report->resting, link)
		free(task);
	home_table_free(report->table);
	home_list_replace(&report->list, NULL, 0);
	home_list_replace(&report->late, NULL, 0);
	json_decref(report->unchecked);
	json_decref(report->nameless);
	json_decref(report->principals);
	free(report);
}
