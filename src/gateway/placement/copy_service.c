#include "gateway/placement/copy_service.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/placement/copy_holder.h"
#include "gateway/placement/copy_keeper.h"
#include "gateway/placement/home_census.h"
#include "gateway/placement/home_report.h"
#include "gateway/placement/home_table.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "replication/store/store.h"
#include "upstream/home_processes.h"
#include "upstream/homes.h"

enum {
	REPORT_US = 1000000, /* between counts, announcements and surveys */
	EXIT_US = 1500000,   /* by then, a process that was stopped has exited */
	PATIENCE_US = 10000000,
	OBSTACLES_MAX = 10,
	/* In periods. */
	LOAD_INTERVAL = 60,
	COPIES_STALL = 5, /* a handover waits so long for the next copy to be made elsewhere */
};

struct copy_service {
	struct gateway *gateway;
	struct home_table *table;
	struct pack_store *store;
	struct copy_link *link;
	struct copy_keeper *keeper;
	struct copy_holder holder;
	struct home_census *census; /* the latest, or NULL */
	int64_t period_us;

	int64_t load_us; /* when to list the disk next; COPY_NEVER while that is in progress */
	bool has_load_failed;
	int64_t loading_us; /* when the latest listing began */
	int64_t listed_us;  /* likewise for the latest that succeeded */
	json_t *listed;     /* its homes as [SERVER, USER, ID], except "shared" ones; or NULL */
	int64_t used_us;    /* when such a home was last used, or 0 */

	uint64_t changes; /* of the table, when the latest survey began */
	int64_t surveyed_us;
	int64_t reported_us;
	struct copy_counts counts; /* as reported */

	int64_t asked_us;       /* when the handover began */
	int64_t lease_until_us; /* 0 without a handover */
	int64_t refreshed_us;   /* when it last had the report list the disk, or 0 */
	size_t copies_left;
	int64_t copies_left_us; /* when that last changed */
};

static int64_t now_us(const struct copy_service *service)
{
	return frontend_now_us(service->gateway->frontend);
}

static bool is_ready(const struct copy_service *service)
{
	return service->listed != NULL && !service->gateway->closing &&
	       home_table_is_current(service->table);
}

/* --- Callbacks of the link ------------------------------------------------------------------- */

static enum copy_verdict judge(void *arg, const struct copy_offer *offer)
{
	const struct copy_service *service = arg;

	if (!is_ready(service))
		return COPY_UNKNOWN;
	return copy_holder_judge(&service->holder, offer, service->lease_until_us != 0);
}

static void on_sent(void *arg, void *owner, enum copy_verdict verdict)
{
	copy_keeper_on_sent(((struct copy_service *)arg)->keeper, owner, verdict);
}

static void on_leaving(void *arg, uint32_t member)
{
	copy_keeper_on_leaving(((struct copy_service *)arg)->keeper, member);
}

static bool may_release(void *arg, const struct home_name *name, struct copy_version version,
                        uint64_t disk)
{
	const struct copy_service *service = arg;

	return is_ready(service) && copy_keeper_may_release(service->keeper, name, version, disk);
}

static void on_released(void *arg, const struct home_name *name, const char *pack)
{
	struct copy_service *service = arg;

	if (is_ready(service))
		copy_holder_release(&service->holder, name, pack);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void copies_open(struct gateway *gw)
{
	struct copy_service *service;
	const int64_t period_ms = gw->config.copy_period_ms;

	if (gw->config.upstreams == NULL || !upstream_set_has_home_directory(gw->config.upstreams))
		return;
	service = xcalloc(1, sizeof *service);
	service->gateway = gw;
	service->table = home_table_of(gw);
	service->store = upstream_set_packs(gw->config.upstreams);
	service->period_us = (period_ms > 0 ? period_ms : COPY_PERIOD_MS) * 1000;
	service->link = copy_link_new(gw->frontend, service->store,
	                              &(struct copy_link_ops){.arg = service,
	                                                      .judge = judge,
	                                                      .on_sent = on_sent,
	                                                      .on_leaving = on_leaving,
	                                                      .may_release = may_release,
	                                                      .on_released = on_released});
	service->keeper = copy_keeper_new(gw, service->store, service->link, service->period_us);
	service->holder = (struct copy_holder){.table = service->table,
	                                       .store = service->store,
	                                       .link = service->link,
	                                       .keeper = service->keeper};
	gw->copies = service;
}

void copies_free(struct gateway *gw)
{
	struct copy_service *service = gw->copies;

	if (service == NULL)
		return;
	home_census_free(service->census);
	copy_keeper_free(service->keeper);
	copy_link_free(service->link);
	json_decref(service->listed);
	free(service);
}

static bool is_shared(const struct copy_service *service, const struct pack_home *home)
{
	const struct provider *provider =
	    upstream_set_find_shared_home(service->gateway->config.upstreams, home->server);
	char id[HOME_ENTRY_ID_SIZE];

	return provider != NULL && home_disk_find_id(provider, "", id) &&
	       strcmp(id, home->entry) == 0;
}

static void on_loaded(void *arg, const struct pack_result *result)
{
	struct copy_service *service = arg;

	service->has_load_failed = result->outcome != PACK_DONE;
	if (service->has_load_failed) {
		service->load_us = now_us(service) + (service->period_us / 12);
		return;
	}
	service->listed_us = service->loading_us;
	service->load_us = now_us(service) + (LOAD_INTERVAL * service->period_us);
	json_decref(service->listed);
	service->listed = json_array();
	for (size_t i = 0; i < result->n_homes; i++) {
		const struct pack_home *home = &result->homes[i];

		if (is_shared(service, home))
			copy_keeper_touch(service->keeper, home->entry, home->server);
		else
			(void)json_array_append_new(service->listed,
			                            json_pack("[o, o, s]", json_text(home->server),
			                                      json_text(home->user), home->entry));
	}
}

static void load(struct copy_service *service)
{
	if (service->load_us == COPY_NEVER)
		return;
	service->load_us = COPY_NEVER;
	service->loading_us = now_us(service);
	pack_store_load(service->store, on_loaded, service);
}

static void begin_survey_if_due(struct copy_service *service)
{
	const uint64_t changes = home_table_count_changes(service->table);
	const int64_t age_us = now_us(service) - service->surveyed_us;

	if (copy_keeper_is_surveying(service->keeper) || service->holder.is_sweeping)
		return;
	if (changes == service->changes && service->lease_until_us == 0 &&
	    age_us < service->period_us / 4)
		return;
	service->changes = changes;
	service->surveyed_us = now_us(service);
	copy_keeper_begin_survey(service->keeper);
	copy_holder_begin_sweep(&service->holder);
}

static void report(struct copy_service *service)
{
	const struct copy_counts counts = copy_keeper_count(service->keeper);

	service->reported_us = now_us(service);
	if (copies_is_leaving(service->gateway))
		copy_link_announce_leaving(service->link, home_table_self(service->table).member);
	if (memcmp(&counts, &service->counts, sizeof counts) == 0)
		return;
	service->counts = counts;
	frontend_notify_node(service->gateway->frontend, TO_NODE_COPY_COUNTS, &counts,
	                     sizeof counts);
}

/* The node that gave the command has stopped, perhaps after it had recorded this one as retired. */
static void abandon_handover(struct copy_service *service)
{
	const struct home_member *self =
	    home_table_find_member(service->table, home_table_self(service->table).member);

	service->lease_until_us = 0;
	if (self != NULL && self->is_retired && is_ready(service))
		home_table_retire(service->table, self->name, false, NULL, NULL);
}

/* The homes stay where they are if another member has the same disk, or none could take them. */
static void update_leaving(struct copy_service *service)
{
	if (service->lease_until_us != 0 && now_us(service) >= service->lease_until_us)
		abandon_handover(service);
	if (service->lease_until_us == 0)
		copy_keeper_set_leaving(service->keeper, false);
	else if (is_ready(service))
		copy_keeper_set_leaving(service->keeper,
		                        !copy_keeper_shares_disk(service->keeper) &&
		                            copy_keeper_has_other_disk(service->keeper, 0, false));
}

void copies_tick(struct gateway *gw)
{
	struct copy_service *service = gw->copies;

	if (service == NULL || frontend_is_loading(gw->frontend))
		return;
	if (now_us(service) >= service->load_us)
		load(service);
	update_leaving(service);
	copy_link_tick(service->link);
	if (copy_keeper_has_handovers(service->keeper))
		(void)upstream_set_vacate_homes(gw->config.upstreams);
	if (!is_ready(service))
		return;
	if (now_us(service) - service->reported_us >= REPORT_US) {
		report(service);
		begin_survey_if_due(service);
	}
	copy_keeper_tick(service->keeper);
	copy_holder_tick(&service->holder);
}

void copies_on_message(struct gateway *gw, uint64_t from, struct bytes_view message)
{
	if (gw->copies == NULL || gw->closing)
		return;
	if (message.at[0] == COPY_MESSAGE)
		copy_link_on_message(gw->copies->link, from, message);
	else
		home_census_on_message(gw->copies->census, message);
}

void copies_on_home_used(struct gateway *gw, const char *entry, const char *shared_server)
{
	struct copy_service *service = gw->copies;

	if (service == NULL || gw->closing)
		return;
	if (shared_server == NULL)
		service->used_us = now_us(service);
	copy_keeper_touch(service->keeper, entry, shared_server);
}

enum copy_access copies_find_access(const struct gateway *gw, const struct provider *provider,
                                    const char *principal)
{
	struct home_name name;

	if (gw->copies == NULL || !copy_keeper_has_handovers(gw->copies->keeper))
		return COPY_ACCESS_OPEN;
	upstream_home_name(provider, principal, &name);
	return copy_keeper_find_access(gw->copies->keeper, &name);
}

struct copy_backlog copies_prepare_backup(struct gateway *gw, int64_t age_us)
{
	const struct copy_service *service = gw->copies;
	struct copy_backlog backlog = {0};
	int64_t began_us;
	bool may_lack_rows;

	if (service == NULL || !is_ready(service))
		return backlog;
	began_us = now_us(service) - age_us;
	may_lack_rows = service->surveyed_us < began_us &&
	                service->changes != home_table_count_changes(service->table);
	backlog = copy_keeper_prepare_backup(service->keeper, began_us);
	backlog.is_shrinking |= may_lack_rows || copy_keeper_is_surveying(service->keeper);
	return backlog;
}

struct copy_counts copies_count(const struct gateway *gw)
{
	return gw->copies == NULL ? (struct copy_counts){0} : copy_keeper_count(gw->copies->keeper);
}

static const struct pack_info *find_newest(const struct copy_service *service,
                                           const struct home_row *row)
{
	struct home_row any = *row;

	any.is_packed = true;
	return copy_find_pack(service->store, &any, false);
}

int64_t copies_find_time(const struct gateway *gw, const struct home_row *row)
{
	const struct copy_service *service = gw->copies;
	const struct pack_info *pack;

	if (service == NULL || row->original.disk == home_table_self(service->table).disk)
		return 0;
	pack = find_newest(service, row);
	return pack == NULL ? 0 : pack->time_ms;
}

/* --- The progress of a handover -------------------------------------------------------------- */

/* See copies_hand_over(). */
struct progress {
	size_t instances;
	size_t homes;
	size_t copies;
	size_t blocked;
	json_t *obstacles;
	bool is_unsure; /* there may be homes that have not been counted */
};

static void add_obstacle(struct progress *progress, const char *server, const char *user,
                         const char *cause)
{
	if (progress->blocked++ < OBSTACLES_MAX)
		(void)json_array_append_new(
		    progress->obstacles, json_pack("{s:o, s:o, s:s}", "server", json_text(server),
		                                   "user", json_text(user), "cause", cause));
}

static bool is_patient(const struct copy_service *service)
{
	return now_us(service) - service->asked_us < PATIENCE_US;
}

/* Count a home that has yet to leave. cause is the obstacle that the keeper knows, or NULL. */
static void count_home(const struct copy_service *service, const char *server, const char *user,
                       const char *cause, struct progress *progress)
{
	if (!copy_keeper_has_other_disk(service->keeper, 0, false))
		cause = "no other member can take it";
	else if (!copy_keeper_has_other_disk(service->keeper, 0, true) && !is_patient(service))
		cause = "the members that could take it are away";
	if (cause == NULL)
		progress->homes++;
	else
		add_obstacle(progress, server, user, cause);
}

/* A home that has just been handed over has no copy yet, so the pack here still serves as one. */
static void count_copy(const struct copy_service *service, const struct home_row *row,
                       struct progress *progress)
{
	const struct home_member *original =
	    home_table_find_member(service->table, row->original.member);
	const bool is_original_serving =
	    original != NULL && original->disk == row->original.disk &&
	    frontend_process_is_available(service->gateway->frontend, original->process);
	const bool is_elsewhere = row->copy.disk != home_table_self(service->table).disk &&
	                          !home_table_is_gone(service->table, row->copy.disk);
	const char *cause = NULL;

	if (is_elsewhere || find_newest(service, row) == NULL)
		return;
	if (!is_original_serving)
		cause = "this member has its only copy, and its original is away";
	else if (!copy_keeper_has_other_disk(service->keeper, row->original.disk, false))
		return;
	else if (!copy_keeper_has_other_disk(service->keeper, row->original.disk, true))
		cause = "the members that could take its copy are away";
	else if (now_us(service) - service->copies_left_us >= COPIES_STALL * service->period_us)
		cause = "no other member has taken its copy; see the log of its original's member";
	if (cause == NULL || is_patient(service))
		progress->copies++;
	else
		add_obstacle(progress, row->name.server, row->user, cause);
}

static void count_rows(struct copy_service *service, struct progress *progress)
{
	size_t position = 0;
	struct home_row row;

	while (home_table_next(service->table, &position, &row)) {
		if (row.original.disk != home_table_self(service->table).disk)
			count_copy(service, &row, progress);
		else
			count_home(
			    service, row.name.server, row.user,
			    copy_keeper_find_obstacle(service->keeper, &row, is_patient(service)),
			    progress);
	}
	if (progress->copies != 0 && progress->copies != service->copies_left) {
		service->copies_left = progress->copies;
		service->copies_left_us = now_us(service);
	}
}

/* A home that only 0.10.0 has used has no row, because its server is unknown. Any other home
 * without one would be out of its user's reach on another member. */
static void count_strays(const struct copy_service *service, struct progress *progress)
{
	const struct home_report *report = home_report_of(service->gateway);
	const struct pack_info *pack = NULL;
	const struct home_entry *entry;
	size_t position = 0;
	const char *cause;
	struct home_row row;

	while ((entry = home_report_next(report, &position)) != NULL) {
		const bool has_row = home_table_find(service->table, &entry->name, &row);

		if (has_row && (entry->rank == row.rank ||
		                copy_keeper_is_predecessor(service->keeper, entry, &row)))
			continue;
		if (!has_row && !entry->is_renamed && entry->name.server[0] != '\0')
			add_obstacle(progress, entry->name.server, entry->user,
			             "the table of homes has no room for it");
		else if (!copy_keeper_has_sent_stray(service->keeper, entry->id, &cause))
			count_home(service, entry->name.server, entry->user, cause, progress);
	}
	while ((pack = pack_store_next(service->store, NULL, pack)) != NULL) {
		if (copy_keeper_is_in_charge(service->keeper, pack) &&
		    !copy_keeper_has_sent_stray(service->keeper, pack->source, &cause))
			count_home(service, pack->server, pack->user, cause, progress);
	}
}

/* A process can write a home's first file as it exits, so the disk is listed once more after that.
 */
static bool is_report_final(struct copy_service *service)
{
	struct home_report *report = home_report_of(service->gateway);

	if (now_us(service) - service->used_us < EXIT_US)
		return false;
	if (service->refreshed_us < service->used_us + EXIT_US) {
		service->refreshed_us = now_us(service);
		home_report_refresh(report);
	}
	return home_report_is_complete(report);
}

/* Add an obstacle for each home of the latest listing whose ID begins with prefix. */
static void add_listed(const struct copy_service *service, const char *prefix, const char *cause,
                       struct progress *progress)
{
	const json_t *home;
	size_t i;

	json_array_foreach (service->listed, i, home) {
		if (text_starts_with(json_string_value(json_array_get(home, 2)), prefix))
			add_obstacle(progress, json_string_value(json_array_get(home, 0)),
			             json_string_value(json_array_get(home, 1)), cause);
	}
}

/* These belong to no user whom the cluster knows, so the report leaves them out. */
static void count_withheld(struct copy_service *service, struct progress *progress)
{
	if (service->listed_us >= service->asked_us) {
		add_listed(service, HOME_WITHHELD_PREFIX, "it is withheld; save its files",
		           progress);
	} else if (service->has_load_failed && !is_patient(service)) {
		add_obstacle(progress, "", "", "upstream_home_dir cannot be read");
	} else {
		progress->is_unsure = true;
		load(service);
	}
}

static void measure_with_table(struct copy_service *service, struct progress *progress)
{
	if (copy_keeper_shares_disk(service->keeper))
		return;
	if (copies_is_leaving(service->gateway))
		progress->instances = upstream_set_vacate_homes(service->gateway->config.upstreams);
	count_rows(service, progress);
	if (progress->homes > 0 || progress->copies > 0)
		return;
	if (progress->blocked == 0 && copies_is_leaving(service->gateway))
		progress->is_unsure = !is_report_final(service);
	if (home_report_is_complete(home_report_of(service->gateway)))
		count_strays(service, progress);
	else
		progress->is_unsure = true;
	count_withheld(service, progress);
}

static bool has_copies(const struct copy_service *service)
{
	const struct pack_info *pack = pack_store_next(service->store, NULL, NULL);

	while (pack != NULL && !copy_is_of_original(pack))
		pack = pack_store_next(service->store, NULL, pack);
	return pack != NULL;
}

/* Without the table, nothing can be handed over, but a disk without homes needs no handover. */
static void measure_without_table(struct copy_service *service, struct progress *progress)
{
	const struct frontend *f = service->gateway->frontend;
	const bool is_upgrading = frontend_state_version(f) != STATE_VERSION_NONE &&
	                          frontend_state_version(f) < STATE_VERSION_0_12;
	const char *cause = "this member has no quorum, or no server with a sandbox";

	if (service->has_load_failed && !is_patient(service)) {
		add_obstacle(progress, "", "", "upstream_home_dir cannot be read");
		return;
	}
	if (service->listed == NULL ||
	    (service->used_us > service->listed_us && service->listed_us < service->asked_us)) {
		progress->is_unsure = true;
		if (!service->has_load_failed)
			load(service);
		return;
	}
	if (is_upgrading) {
		cause = "homes cannot be handed over until all members are upgraded";
	} else if (is_patient(service)) {
		progress->homes = json_array_size(service->listed);
		progress->is_unsure = has_copies(service);
		return;
	}
	add_listed(service, "", cause, progress);
	if (progress->blocked == 0 && has_copies(service))
		add_obstacle(progress, "", "", cause);
}

static const char *state_of(const struct progress *progress)
{
	if (progress->homes > 0 || progress->copies > 0)
		return "waiting";
	if (progress->blocked > 0)
		return "impossible";
	return progress->instances > 0 || progress->is_unsure ? "waiting" : "done";
}

json_t *copies_hand_over(struct gateway *gw)
{
	struct copy_service *service = gw->copies;
	struct progress progress = {.obstacles = json_array()};

	if (service != NULL) {
		if (service->lease_until_us == 0) {
			service->asked_us = service->copies_left_us = now_us(service);
			service->refreshed_us = service->reported_us = 0;
		}
		service->lease_until_us = now_us(service) + COPY_HANDOVER_LEASE_US;
		update_leaving(service);
		if (is_ready(service))
			measure_with_table(service, &progress);
		else
			measure_without_table(service, &progress);
	}
	return json_pack("{s:s, s:I, s:I, s:I, s:I, s:o}", "state", state_of(&progress),
	                 "instances", (json_int_t)progress.instances, "homes",
	                 (json_int_t)progress.homes, "copies", (json_int_t)progress.copies,
	                 "blocked", (json_int_t)progress.blocked, "obstacles", progress.obstacles);
}

json_t *copies_poll_census(struct gateway *gw, const char *member,
                           json_t *(*list_principals)(struct gateway *gw))
{
	struct copy_service *service = gw->copies;

	if (service == NULL)
		return json_object();
	if (!home_census_is_open(service->census, member)) {
		home_census_free(service->census);
		service->census = home_census_new(gw, member, list_principals(gw));
	}
	return home_census_poll(service->census);
}

void copies_prolong_handover(struct gateway *gw)
{
	if (gw->copies != NULL && gw->copies->lease_until_us != 0)
		gw->copies->lease_until_us = now_us(gw->copies) + COPY_HANDOVER_LEASE_US;
}

void copies_cancel_handover(struct gateway *gw)
{
	if (gw->copies == NULL)
		return;
	gw->copies->lease_until_us = 0;
	update_leaving(gw->copies);
}

bool copies_is_leaving(const struct gateway *gw)
{
	return gw->copies != NULL && copy_keeper_is_leaving(gw->copies->keeper);
}
