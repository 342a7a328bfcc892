#include "gateway/placement/home_tracker.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "gateway/placement/home_rules.h"
#include "gateway/placement/home_table.h"
#include "gateway/placement/policy.h"
#include "lib/base/alloc.h"
#include "upstream/homes.h"

enum {
	PAUSE_US = 1000000, /* between two looks at the disk that no event calls for */
	AVOID_US = 5000000,
	SCAN_PAUSE_MAX_US = 64 * PAUSE_US, /* from then on, the report's listings suffice */
	HOLD_US = 5000000,
	BRIEF_HOLD_US = 200000, /* after a hold has ended without a record */
	VISITS_PER_TICK = 256,
	UPDATES_PER_TICK = 4, /* for which no call waits */
};

struct home_trackers {
	struct gateway *gateway;
	struct placement_policy *policy;
	struct home_report *report;
	struct home_table *table;
	struct home_finder *finder; /* owned */
	const struct home_tracker_ops *ops;
	struct queue all; /* least recently visited first */
	size_t n;

	struct home_disk *disk; /* owned; only scans, so that they wait for no other job */
	uint64_t scans;         /* that have begun; each covers all homes that were waiting */
	bool is_scanning;
	struct queue unscanned; /* the trackers that wait for the next scan */
	struct queue scanning;  /* those in the running one */
	struct queue holds;
};

struct home_tracker {
	struct queue link;
	struct home_trackers *trackers;
	struct provider *provider;
	char principal[MCP_PRINCIPAL_MAX];
	void *arg;
	struct home_search *search; /* owned; NULL for a "cluster" server */
	struct home_use use;

	bool is_probed; /* the latest look at the disk has succeeded */
	int64_t probed_us;
	int64_t created_us;
	struct queue scan_link; /* in trackers->unscanned or ->scanning, or unlinked */
	size_t scan_index;      /* in the entries of the running scan */
	uint64_t needed_scan;   /* that of the latest hold */
	uint64_t empty_scan;    /* the latest that has found no files */
	int64_t scanned_us;
	int64_t scan_pause_us; /* until the next one that no hold needs, or 0 for never */
	bool is_failing;       /* the latest hold has ended without a record */
	bool has_first_files;  /* the call that wrote them has yet to leave */
	bool expects_no_files; /* the instance was last told that no node has any */
	uint64_t avoided;
	int64_t avoided_until_us;
	/* home_table_count_changes() when the original was found here with nothing to do, or 0. */
	uint64_t settled_changes;
};

/* What is known about the home at one moment. */
struct view {
	bool has_row;
	struct home_row row;
	int64_t rank; /* of this node's home */
	bool needs_search;
	bool follows_search; /* rather than the row */
};

static struct frontend *frontend_of(const struct home_tracker *tracker)
{
	return tracker->trackers->gateway->frontend;
}

static int64_t now_us(const struct home_tracker *tracker)
{
	return frontend_now_us(frontend_of(tracker));
}

static uint32_t own_id(const struct home_tracker *tracker)
{
	return home_member_id(upstream_set_node_name(tracker->trackers->gateway->config.upstreams));
}

/* --- Where the files are --------------------------------------------------------------------- */

static struct view look(const struct home_tracker *tracker)
{
	const struct home_trackers *trackers = tracker->trackers;
	struct view view = {.rank = home_report_find_rank(trackers->report, &tracker->use.name)};
	int64_t found;

	view.has_row = home_table_is_used(trackers->table) &&
	               home_table_find(trackers->table, &tracker->use.name, &view.row);
	if (tracker->search == NULL || home_table_is_whole(trackers->table))
		return view;
	found = home_search_found_rank(tracker->search);
	view.follows_search = !view.has_row || home_rules_is_lost(&view.row);
	view.needs_search = view.follows_search || view.row.is_provisional;
	if (view.needs_search && found != 0 && found < view.row.rank)
		view.follows_search = true;
	return view;
}

/* A directory that was moved or copied has the original too, until its node has reported it. */
static bool is_here(const struct home_tracker *tracker, const struct view *view)
{
	const struct home_table *table = tracker->trackers->table;
	const uint64_t disk = home_table_self(table).disk;

	return view->has_row && !view->row.is_packed && view->rank == view->row.rank &&
	       (disk == 0 || disk == view->row.original.disk ||
	        home_table_is_gone(table, view->row.original.disk));
}

static enum home_presence find_presence(const struct home_tracker *tracker, const struct view *view)
{
	if (view->follows_search)
		return home_search_presence(tracker->search);
	if (is_here(tracker, view))
		return HOME_HERE;
	return !view->has_row || home_rules_is_lost(&view->row) ? HOME_NOWHERE : HOME_ELSEWHERE;
}

/* Return the member's process if it can take the instance, or else 0. member may be NULL. */
static uint64_t find_process(const struct home_tracker *tracker, const struct home_member *member)
{
	const struct placement_policy *policy = tracker->trackers->policy;

	if (member == NULL)
		return 0;
	if (member->id == own_id(tracker))
		return placement_policy_can_start(policy, tracker->provider)
		           ? frontend_process_id(frontend_of(tracker))
		           : 0;
	if (member->process == tracker->avoided && now_us(tracker) < tracker->avoided_until_us)
		return 0;
	return placement_policy_peer_can_start(policy, member->process, tracker->provider)
	           ? member->process
	           : 0;
}

/* Return the place of the original, or of the copy that is about to replace it. */
static struct home_place find_place(const struct home_tracker *tracker, const struct view *view)
{
	const struct home_table *table = tracker->trackers->table;

	if (!home_table_is_gone(table, view->row.original.disk))
		return view->row.original;
	return is_here(tracker, view) ? home_table_self(table) : view->row.copy;
}

/* Return a process that has the place's disk and can take the instance, or 0. Its own member is
 * preferred, because another may have only an old copy of the directory, and then this node. */
static uint64_t choose_at(const struct home_tracker *tracker, struct home_place place)
{
	size_t n;
	const struct home_member *members = home_table_members(tracker->trackers->table, &n);
	uint64_t chosen = 0;

	for (const struct home_member *member = members; member < members + n; member++) {
		const uint64_t process =
		    member->disk == place.disk ? find_process(tracker, member) : 0;

		if (process != 0 && member->id == place.member)
			return process;
		if (process != 0 && (chosen == 0 || member->id == own_id(tracker)))
			chosen = process;
	}
	return chosen;
}

static uint64_t choose_by_row(const struct home_tracker *tracker, const struct view *view)
{
	const struct home_table *table = tracker->trackers->table;
	const uint64_t process = choose_at(tracker, find_place(tracker, view));

	if (process != 0)
		return process;
	return find_process(tracker, home_table_find_member(table, view->row.stand_in));
}

static bool has_better_node(const struct home_tracker *tracker, const struct view *view)
{
	struct home_place place;
	uint64_t process;

	if (view->follows_search)
		return home_search_has_better_node(tracker->search);
	if (!view->has_row)
		return false;
	place = find_place(tracker, view);
	if (place.member == own_id(tracker))
		return false;
	process = is_here(tracker, view) ? choose_at(tracker, place) : choose_by_row(tracker, view);
	return process != 0 && process != frontend_process_id(frontend_of(tracker));
}

uint64_t home_tracker_choose(struct home_tracker *tracker, uint64_t avoid)
{
	const struct view view = look(tracker);

	if (avoid != 0) {
		tracker->avoided = avoid;
		tracker->avoided_until_us = now_us(tracker) + AVOID_US;
	}
	if (view.follows_search)
		return home_search_choose(tracker->search, avoid);
	return view.has_row ? choose_by_row(tracker, &view) : 0;
}

bool home_tracker_has_better_node(const struct home_tracker *tracker)
{
	const struct view view = look(tracker);

	return has_better_node(tracker, &view);
}

/* --- Keeping that current -------------------------------------------------------------------- */

/* Let the report act on what only this instance knows. Unless it is recording the home's first
 * files, a search must announce them, before this node can fail. */
static enum home_wait advance(struct home_tracker *tracker, bool is_staying)
{
	const struct home_trackers *trackers = tracker->trackers;
	const struct view view = look(tracker);
	struct home_use *use = &tracker->use;
	enum home_wait wait;

	if (view.rank != 0 && tracker->expects_no_files)
		use->is_unwarned = tracker->search != NULL;
	if (view.rank != 0)
		tracker->expects_no_files = false;
	if (view.rank == 0 || is_here(tracker, &view))
		use->is_unwarned = false;
	use->is_wanted = is_staying && tracker->is_probed && !has_better_node(tracker, &view);
	wait = home_report_advance(trackers->report, use);
	if (view.needs_search && !home_report_is_writing(trackers->report, &use->name))
		home_search_note_rank(tracker->search, view.rank);
	return wait;
}

static void probe(struct home_tracker *tracker)
{
	tracker->probed_us = now_us(tracker);
	tracker->is_probed = home_report_probe(tracker->trackers->report, tracker->provider,
	                                       tracker->principal, &tracker->use);
	(void)advance(tracker, false);
}

static void on_search_complete(void *arg)
{
	const struct home_tracker *tracker = arg;

	tracker->trackers->ops->on_updated(tracker->arg);
}

bool home_tracker_update(struct home_tracker *tracker)
{
	probe(tracker);
	return look(tracker).needs_search && home_search_start(tracker->search);
}

/* Without a row, a home that cannot be read is left to the search, which retries less and less. */
static bool is_due(const struct home_tracker *tracker, const struct view *view)
{
	if (tracker->probed_us == 0)
		return true;
	if (view->needs_search && home_search_is_running(tracker->search))
		return false;
	if (view->needs_search && home_search_is_due(tracker->search))
		return true;
	if (!tracker->is_probed && view->has_row && !is_here(tracker, view) &&
	    now_us(tracker) - tracker->probed_us >= PAUSE_US)
		return true;
	return has_better_node(tracker, view);
}

bool home_tracker_is_due(const struct home_tracker *tracker)
{
	const struct view view = look(tracker);

	return is_due(tracker, &view);
}

/* A node that has just started may have the files, although the table does not say so yet. */
static bool awaits_report(const struct home_tracker *tracker)
{
	const struct home_trackers *trackers = tracker->trackers;
	const struct view view = look(tracker);

	if (tracker->use.is_attached || !view.has_row || view.follows_search ||
	    is_here(tracker, &view))
		return false;
	if (!tracker->is_probed && now_us(tracker) - tracker->created_us < PAUSE_US)
		return true;
	return home_report_is_starting(trackers->report) ||
	       home_table_awaits_member(trackers->table);
}

/* Nodes that share a disk and both drain must not keep taking the row from each other. The policy
 * is asked only if there is a row to take, because it counts all of the node's processes. */
static bool will_stay(const struct home_tracker *tracker)
{
	const struct view view = look(tracker);

	if (!tracker->use.is_attached || !view.has_row ||
	    view.row.original.member == own_id(tracker))
		return true;
	return placement_policy_can_start(tracker->trackers->policy, tracker->provider);
}

enum home_wait home_tracker_prepare(struct home_tracker *tracker)
{
	if (awaits_report(tracker))
		return HOME_WAIT_ATTACHED;
	return advance(tracker, will_stay(tracker));
}

static struct home_status find_status(const struct home_tracker *tracker, const struct view *view)
{
	struct home_status status = {0};

	if (view->has_row)
		status = home_rules_tell(&view->row, frontend_agreed_wall_ms(frontend_of(tracker)));
	status.presence = find_presence(tracker, view);
	return status;
}

void home_tracker_inform(struct home_tracker *tracker, const struct affinity_key *key)
{
	const struct view view = look(tracker);
	const struct home_status status = find_status(tracker, &view);

	if (!tracker->use.is_attached && tracker->search == NULL)
		tracker->scan_pause_us = PAUSE_US; /* it starts without a call */
	tracker->use.is_attached = true;
	if (status.presence == HOME_NOWHERE)
		tracker->expects_no_files = true;
	else if (view.rank == 0 && tracker->empty_scan >= tracker->needed_scan)
		tracker->expects_no_files = false;
	upstream_set_home_status(tracker->provider, key, &status);
}

/* A failure leaves the write to the next call. */
static void record_telling(const struct home_tracker *tracker, struct view *view,
                           const struct affinity_key *key)
{
	const struct home_status status = find_status(tracker, view);

	if (!home_status_has_history(&status) || view->row.told_ms != 0 ||
	    !upstream_has_told_history(tracker->provider, key, &status))
		return;
	view->row.told_ms = frontend_agreed_wall_ms(frontend_of(tracker));
	home_table_write(tracker->trackers->table, &view->row, NULL, NULL);
}

bool home_tracker_on_call(struct home_tracker *tracker, const struct affinity_key *key)
{
	struct view view = look(tracker);

	record_telling(tracker, &view, key);
	tracker->scan_pause_us = PAUSE_US;
	if (!tracker->has_first_files)
		return false;
	tracker->has_first_files = false;
	if (tracker->use.is_attached)
		(void)home_tracker_prepare(tracker);
	view = look(tracker);
	return is_due(tracker, &view);
}

void home_tracker_on_detach(struct home_tracker *tracker)
{
	if (tracker == NULL)
		return;
	tracker->use.is_attached = false;
	tracker->settled_changes = 0;
}

/* --- Recording the first files --------------------------------------------------------------- */

static bool has_files(const struct home_tracker *tracker)
{
	return home_report_find_rank(tracker->trackers->report, &tracker->use.name) != 0;
}

/* Return whether other nodes will tell the model of the files that this one has. Without the table,
 * or without room in it, that is left to the search. */
static bool are_files_recorded(struct home_tracker *tracker)
{
	const struct home_trackers *trackers = tracker->trackers;
	const struct view view = look(tracker);
	const bool has_original = view.has_row && !home_rules_is_lost(&view.row);

	if (!home_table_is_used(trackers->table))
		return true;
	if (has_original && (is_here(tracker, &view) || !tracker->use.is_unwarned))
		return true;
	(void)advance(tracker, tracker->use.is_attached);
	if (!home_report_is_settled(trackers->report, &tracker->use))
		return false;
	return view.has_row ? has_original : !home_table_is_whole(trackers->table);
}

static void request_scan(struct home_tracker *tracker)
{
	if (queue_empty(&tracker->scan_link))
		queue_push(&tracker->trackers->unscanned, &tracker->scan_link);
}

static void end_hold(struct home_hold *hold, bool is_recorded)
{
	hold->tracker->is_failing = !is_recorded;
	if (hold->is_write && hold->tracker->use.writes > 0)
		hold->tracker->use.writes--;
	home_hold_cancel(hold);
	hold->on_end(hold, is_recorded);
}

static void start_scan(struct home_trackers *trackers);

/* The end of one hold can cancel others. */
static void review_holds(struct home_trackers *trackers)
{
	struct home_hold *hold;
	struct queue waiting;

	queue_init(&waiting);
	queue_move_all(&trackers->holds, &waiting);
	while ((hold = QUEUE_FIRST(struct home_hold, &waiting, link)) != NULL) {
		struct home_tracker *tracker = hold->tracker;
		const bool is_recorded = has_files(tracker) ? are_files_recorded(tracker)
		                                            : tracker->empty_scan >= hold->scan;

		if (is_recorded || now_us(tracker) >= hold->deadline_us) {
			end_hold(hold, is_recorded);
			continue;
		}
		queue_remove(&hold->link);
		queue_push(&trackers->holds, &hold->link);
		if (hold->scan > trackers->scans)
			request_scan(tracker);
	}
	start_scan(trackers);
}

static void scan_for_hold(const struct home_hold *hold)
{
	if (!has_files(hold->tracker))
		request_scan(hold->tracker);
}

/* A scan does not know whose files it sees, so only a probe, once for each home, reports them. */
static void note_scan(struct home_tracker *tracker, bool may_have_files)
{
	if (may_have_files || !tracker->is_probed)
		probe(tracker);
	if (has_files(tracker))
		tracker->has_first_files = true;
	else if (tracker->is_probed)
		tracker->empty_scan = tracker->trackers->scans;
}

static void on_scanned(struct home_job *job)
{
	struct home_trackers *trackers = job->arg;
	struct home_tracker *tracker;

	while ((tracker = QUEUE_FIRST(struct home_tracker, &trackers->scanning, scan_link)) !=
	       NULL) {
		queue_remove(&tracker->scan_link);
		if (job->error == 0)
			note_scan(tracker, job->entries[tracker->scan_index].rank != 0);
	}
	free(job->entries);
	trackers->is_scanning = false;
	review_holds(trackers);
}

static void start_scan(struct home_trackers *trackers)
{
	struct home_job job = {.type = HOME_JOB_SCAN, .done = on_scanned, .arg = trackers};

	if (trackers->is_scanning || trackers->disk == NULL)
		return;
	QUEUE_EACH (struct home_tracker, tracker, &trackers->unscanned, scan_link)
		tracker->scan_index = job.n_entries++;
	if (job.n_entries == 0)
		return;
	job.entries = xcalloc(job.n_entries, sizeof *job.entries);
	QUEUE_EACH (struct home_tracker, tracker, &trackers->unscanned, scan_link)
		memcpy(job.entries[tracker->scan_index].id, tracker->use.id,
		       sizeof tracker->use.id);
	trackers->is_scanning = home_disk_run(trackers->disk, &job);
	if (!trackers->is_scanning) {
		free(job.entries);
		return;
	}
	trackers->scans++;
	queue_move_all(&trackers->unscanned, &trackers->scanning);
}

static void scan_if_due(struct home_tracker *tracker)
{
	if (tracker->scan_pause_us == 0 ||
	    now_us(tracker) - tracker->scanned_us < tracker->scan_pause_us)
		return;
	tracker->scanned_us = now_us(tracker);
	tracker->scan_pause_us *= 2;
	if (tracker->scan_pause_us > SCAN_PAUSE_MAX_US)
		tracker->scan_pause_us = 0;
	if (!has_files(tracker))
		request_scan(tracker);
}

/* A call that ends without a response stays counted, because the server may still be running it. */
void home_tracker_on_write(struct home_tracker *tracker)
{
	if (!has_files(tracker))
		tracker->use.writes++;
}

/* A read can show the files of a concurrent write, and must not do so before they are recorded. */
static bool must_hold(struct home_tracker *tracker, const struct home_hold *hold)
{
	if (has_files(tracker))
		return !are_files_recorded(tracker);
	return hold->is_write ||
	       home_report_has_writes(tracker->trackers->report, &tracker->use.name);
}

bool home_tracker_hold_response(struct home_tracker *tracker, struct home_hold *hold)
{
	struct home_trackers *trackers = tracker->trackers;

	if (!must_hold(tracker, hold))
		return false;
	hold->tracker = tracker;
	hold->scan = tracker->needed_scan = trackers->scans + 1;
	hold->deadline_us = now_us(tracker) + (tracker->is_failing ? BRIEF_HOLD_US : HOLD_US);
	queue_push(&trackers->holds, &hold->link);
	scan_for_hold(hold);
	start_scan(trackers);
	return true;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

struct home_tracker *home_tracker_new(struct home_trackers *trackers, struct provider *provider,
                                      const char *principal, void *arg)
{
	struct home_tracker *tracker = xcalloc(1, sizeof *tracker);

	*tracker = (struct home_tracker){.trackers = trackers, .provider = provider, .arg = arg};
	tracker->created_us = now_us(tracker);
	queue_init(&tracker->scan_link);
	(void)snprintf(tracker->principal, sizeof tracker->principal, "%s", principal);
	upstream_home_name(provider, tracker->principal, &tracker->use.name);
	if (principal[0] != '\0')
		tracker->search = home_search_new(trackers->finder, provider, principal, tracker);
	home_report_add_use(trackers->report, &tracker->use);
	queue_push(&trackers->all, &tracker->link);
	trackers->n++;
	return tracker;
}

void home_tracker_free(struct home_tracker *tracker)
{
	if (tracker == NULL)
		return;
	QUEUE_EACH (struct home_hold, hold, &tracker->trackers->holds, link) {
		if (hold->tracker == tracker)
			home_hold_cancel(hold);
	}
	queue_remove(&tracker->scan_link);
	home_search_free(tracker->search);
	home_report_remove_use(tracker->trackers->report, &tracker->use);
	queue_remove(&tracker->link);
	tracker->trackers->n--;
	free(tracker);
}

static bool needs_attention(struct home_tracker *tracker)
{
	const uint64_t changes = home_table_count_changes(tracker->trackers->table);
	struct view view;

	if (!tracker->use.is_attached || (changes != 0 && tracker->settled_changes == changes))
		return false;
	if (home_tracker_prepare(tracker) != HOME_WAIT_NONE)
		return true;
	view = look(tracker);
	if (is_here(tracker, &view) && !view.needs_search && view.row.claimant == 0 &&
	    view.row.original.member == own_id(tracker))
		tracker->settled_changes = changes;
	return is_due(tracker, &view);
}

void home_trackers_tick(struct home_trackers *trackers)
{
	unsigned updates = 0;

	home_finder_tick(trackers->finder);
	QUEUE_EACH (struct home_hold, hold, &trackers->holds, link)
		scan_for_hold(hold);
	review_holds(trackers);
	if (!frontend_is_serving(trackers->gateway->frontend))
		return;
	for (size_t i = 0; i < trackers->n && i < VISITS_PER_TICK; i++) {
		struct home_tracker *tracker =
		    QUEUE_FIRST(struct home_tracker, &trackers->all, link);

		if (updates == UPDATES_PER_TICK)
			break;
		queue_remove(&tracker->link);
		queue_push(&trackers->all, &tracker->link);
		scan_if_due(tracker);
		if (needs_attention(tracker) && trackers->ops->on_due(tracker->arg))
			updates++;
	}
	start_scan(trackers);
}

struct home_finder *home_trackers_finder(const struct home_trackers *trackers)
{
	return trackers->finder;
}

struct home_trackers *home_trackers_new(struct gateway *gw, struct uv_loop_s *loop,
                                        struct placement_policy *policy, struct home_report *report,
                                        const struct home_tracker_ops *ops)
{
	struct home_trackers *trackers = xcalloc(1, sizeof *trackers);

	*trackers = (struct home_trackers){
	    .gateway = gw,
	    .policy = policy,
	    .report = report,
	    .table = home_report_table(report),
	    .finder = home_finder_new(gw, policy, report, on_search_complete),
	    .ops = ops};
	if (gw->config.upstreams != NULL)
		trackers->disk = home_disk_open(gw->config.upstreams, loop);
	queue_init(&trackers->all);
	queue_init(&trackers->unscanned);
	queue_init(&trackers->scanning);
	queue_init(&trackers->holds);
	return trackers;
}

void home_trackers_close(struct home_trackers *trackers)
{
	home_disk_close(trackers->disk);
	trackers->disk = NULL;
}

void home_trackers_free(struct home_trackers *trackers)
{
	home_trackers_close(trackers);
	home_finder_free(trackers->finder);
	free(trackers);
}
