#include "sim/environment/homes.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "sim/checkers/notes.h"
#include "sim/environment/delivery.h"
#include "sim/environment/loop.h"
#include "sim/environment/process.h"
#include "sim/environment/system.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/mcp_server.h"
#include "upstream/catalog.h"
#include "upstream/core/state.h"
#include "upstream/process/confinement.h"
#include "upstream/process/homes.h"
#include "upstream/sandbox/sandbox.h"

enum { LATENCY_MIN_US = 100, LATENCY_MAX_US = 20000 };

bool note_set_has(const struct note_set *set, unsigned number)
{
	return (set->words[number / 64] >> number % 64 & 1) != 0;
}

void note_set_add(struct note_set *set, unsigned number)
{
	set->words[number / 64] |= UINT64_C(1) << number % 64;
}

/* --- Disks and their faults ------------------------------------------------------------------ */

static struct sim_home_disk *new_disk(struct sim_homes *all, struct node *node)
{
	struct sim_home_disk *disk = calloc(1, sizeof *disk);

	assert(disk != NULL);
	disk->node = node;
	disk->id = prng_next(&all->random) | 1;
	disk->claims = json_object();
	queue_init(&disk->homes);
	queue_init(&disk->packs);
	queue_push(&all->disks, &disk->link);
	return disk;
}

struct sim_homes *sim_homes_new(struct world *w)
{
	struct sim_homes *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 178);
	queue_init(&all->disks);
	queue_init(&all->deleted_homes);
	queue_init(&all->made_packs);
	queue_init(&all->deleted_packs);
	queue_init(&all->operations);
	for (unsigned i = 0; i < w->n; i++)
		all->nodes[i].disk = new_disk(all, &w->nodes[i]);
	return all;
}

/* The link is the first member of each item. */
static void free_items(struct queue *items)
{
	struct queue *front;

	while ((front = queue_front(items)) != NULL) {
		queue_remove(front);
		free(front);
	}
}

void sim_homes_free(struct sim_homes *all)
{
	QUEUE_EACH (struct sim_home_disk, disk, &all->disks, link) {
		free_items(&disk->homes);
		free_items(&disk->packs);
		json_decref(disk->claims);
	}
	free_items(&all->disks);
	free_items(&all->deleted_homes);
	free_items(&all->made_packs);
	free_items(&all->deleted_packs);
	free_items(&all->operations);
	free(all);
}

struct sim_home_disk *sim_homes_disk(const struct node *node)
{
	return node->world->homes->nodes[node->index].disk;
}

void sim_homes_impair(struct node *node, const struct plan_fault *f, int delta)
{
	struct sim_homes *all = node->world->homes;

	if (f->kind == FAULT_HOMES_SLOW)
		all->nodes[node->index].slow_us += delta * f->amount * 1000;
	else
		all->nodes[node->index].failing += delta;
}

void sim_homes_heal(struct world *w)
{
	for (unsigned i = 0; i < w->n; i++)
		w->homes->nodes[i].slow_us = w->homes->nodes[i].failing = 0;
}

bool sim_homes_are_impaired(const struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (w->homes->nodes[i].slow_us > 0 || w->homes->nodes[i].failing > 0)
			return true;
	}
	return false;
}

void sim_homes_replace_disk(struct node *node, bool brings_back)
{
	struct sim_homes *all = node->world->homes;
	struct sim_home_disk *taken = sim_homes_disk(node);
	struct sim_home_disk *given = all->nodes[node->index].lost_disk;

	if (!brings_back || given == NULL)
		given = new_disk(all, node);
	given->is_forsaken = false;
	taken->is_forsaken = true;
	all->nodes[node->index].disk = given;
	all->nodes[node->index].lost_disk = taken;
	world_trace(node->world, node, "home", "disk %016" PRIx64 " replaces %016" PRIx64,
	            given->id, taken->id);
	notes_on_lost_disk(node->world, taken);
}

int64_t sim_homes_choose_time(struct node *node)
{
	struct sim_homes *all = node->world->homes;

	return process_now(node) + prng_range(&all->random, LATENCY_MIN_US,
	                                      LATENCY_MAX_US + all->nodes[node->index].slow_us);
}

bool sim_homes_fail(struct node *node)
{
	struct sim_homes *all = node->world->homes;

	if (!process_fault_point(node))
		return true;
	return all->nodes[node->index].failing > 0 && !world_chance(&all->random, 50);
}

int64_t sim_homes_wall_ms(struct node *node)
{
	return system_core_ops(node).wall_ms(node);
}

/* --- Entries --------------------------------------------------------------------------------- */

static void trace_home(const struct sim_home *home, const char *event)
{
	const struct home_entry *entry = &home->entry;

	world_trace(home->disk->node->world, home->disk->node, "home",
	            "%s of %s on %s, rank %" PRId64 ": %s", entry->id, entry->user,
	            entry->name.server, entry->rank, event);
}

struct sim_home *sim_home_find(const struct sim_home_disk *disk, const char *id)
{
	QUEUE_EACH (struct sim_home, home, &disk->homes, link) {
		if (strcmp(home->entry.id, id) == 0)
			return home;
	}
	return NULL;
}

struct sim_home *sim_home_new(struct sim_home_disk *disk, const struct home_entry *entry)
{
	struct sim_home *home = calloc(1, sizeof *home);

	assert(home != NULL);
	home->disk = disk;
	home->entry = *entry;
	home->version = ++disk->node->world->homes->last_version;
	queue_push(&disk->homes, &home->link);
	trace_home(home, "created");
	return home;
}

bool sim_home_is_used(const struct sim_home *home)
{
	QUEUE_EACH (const struct sim_server, server, &home->disk->node->world->upstreams->servers,
	            link) {
		if (server->home == home && !server->stopped)
			return true;
	}
	return false;
}

void sim_home_write(struct sim_home *home, const struct note_set *notes)
{
	for (size_t i = 0; i < NOTES_MAX / 64; i++)
		home->notes.words[i] |= notes->words[i];
	home->version = ++home->disk->node->world->homes->last_version;
	home->written_ms = sim_homes_wall_ms(home->disk->node);
}

static void delete_home(struct sim_home *home)
{
	struct world *w = home->disk->node->world;

	trace_home(home, "deleted");
	queue_remove(&home->link);
	queue_push(&w->homes->deleted_homes, &home->link);
	notes_check_deletion(w, &home->notes, home->entry.id);
}

int64_t sim_home_rank(struct sim_home *home)
{
	const struct home_claim claim = home_claim_decode(
	    json_get_str(home->disk->claims, home->entry.id), home->entry.removal_ms);

	if (home->entry.rank == 0 && home->written_ms != 0) {
		home->entry.rank =
		    home->written_ms > claim.rank ? home->written_ms : claim.rank + 1;
		trace_home(home, "ranked");
	}
	return home->entry.rank;
}

/* --- The launcher ---------------------------------------------------------------------------- */

void sim_homes_read_policy(char *const *env, struct home_entry *ret)
{
	*ret = (struct home_entry){.has_removal = true};
	for (; *env != NULL; env++) {
		const char *value = *env + 2;

		if ((*env)[1] != '=')
			continue;
		if (**env == SANDBOX_HOME_ID)
			(void)snprintf(ret->id, sizeof ret->id, "%s", value);
		else if (**env == SANDBOX_OWNER_ID)
			(void)snprintf(ret->name.owner, sizeof ret->name.owner, "%s", value);
		else if (**env == SANDBOX_SERVER_NAME)
			(void)snprintf(ret->name.server, sizeof ret->name.server, "%s", value);
		else if (**env == SANDBOX_USER_NAME)
			(void)snprintf(ret->user, sizeof ret->user, "%s", value);
		else if (**env == SANDBOX_REMOVAL)
			ret->removal_ms = strtoll(value, NULL, 10);
	}
}

/* No removal is ever lost here, so a later one than the node knows of would be withheld. */
struct sim_home *sim_homes_open(struct node *node, const struct home_entry *entry)
{
	struct sim_home_disk *disk = sim_homes_disk(node);
	struct sim_home *home = sim_home_find(disk, entry->id);

	if (home != NULL && home->entry.removal_ms == entry->removal_ms)
		return home;
	if (home != NULL)
		delete_home(home);
	return sim_home_new(disk, entry);
}

static void sweep(void *arg, const char *removals)
{
	QUEUE_EACH (struct sim_home, home, &sim_homes_disk(arg)->homes, link) {
		char owner[HOME_OWNER_SIZE + 1];
		const char *line;

		(void)snprintf(owner, sizeof owner, "%s ", home->entry.name.owner);
		line = strstr(removals, owner);
		if (line != NULL &&
		    home->entry.removal_ms < strtoll(line + strlen(owner), NULL, 10))
			delete_home(home);
	}
}

void sim_homes_sweep(struct node *node, struct bytes_view removals)
{
	struct delivery_route route = delivery_route_to(node);

	delivery_send(&route, sim_homes_choose_time(node), sweep, node, removals);
}

/* --- upstream/home_disk.h -------------------------------------------------------------------- */

struct home_disk {
	struct node *node;
	struct home_job job;
	bool is_busy;
};

struct home_disk *home_disk_open(struct upstream_set *set, struct uv_loop_s *loop)
{
	struct home_disk *disk = calloc(1, sizeof *disk);

	(void)set;
	assert(disk != NULL);
	disk->node = loop->node;
	return disk;
}

/* The process is exiting, so the end of its job is never delivered. */
void home_disk_close(struct home_disk *disk)
{
	if (disk != NULL && disk->is_busy)
		free(disk->job.entries);
	free(disk);
}

static void list_entries(const struct sim_home_disk *disk, struct home_job *job)
{
	job->disk = disk->id;
	QUEUE_EACH (struct sim_home, home, &disk->homes, link) {
		if (sim_home_rank(home) == 0)
			continue;
		job->entries = reallocarray(job->entries, job->n_entries + 1, sizeof *job->entries);
		assert(job->entries != NULL);
		job->entries[job->n_entries++] = home->entry;
	}
}

static void scan_entries(const struct sim_home_disk *disk, struct home_job *job)
{
	for (size_t i = 0; i < job->n_entries; i++) {
		struct sim_home *home = sim_home_find(disk, job->entries[i].id);

		job->entries[i].rank = home == NULL ? 0 : sim_home_rank(home);
	}
}

static void rename_home(struct sim_home *home, const char *id, bool is_set_aside)
{
	trace_home(home, is_set_aside ? "set aside" : "brought back");
	memcpy(home->entry.id, id, sizeof home->entry.id);
	home->entry.is_renamed = is_set_aside;
}

static int change_entry(struct sim_home_disk *disk, struct home_job *job)
{
	struct sim_home *home =
	    sim_home_find(disk, job->type == HOME_JOB_BRING_BACK ? job->other : job->id);

	if (home == NULL)
		return ENOENT;
	if (job->type != HOME_JOB_STAMP && job->rank != 0 && sim_home_rank(home) != job->rank)
		return ENOENT;
	switch (job->type) {
	case HOME_JOB_SET_ASIDE:
		(void)snprintf(job->other, sizeof job->other, "ffffffffffff%012" PRIx64,
		               prng_next(&disk->node->world->homes->random) >> 16);
		rename_home(home, job->other, true);
		break;
	case HOME_JOB_BRING_BACK:
		if (sim_home_find(disk, job->id) != NULL)
			return EEXIST;
		rename_home(home, job->id, false);
		break;
	case HOME_JOB_STAMP:
		home->entry.rank = job->rank;
		home->entry.is_unpacked = true;
		trace_home(home, "stamped");
		break;
	default:
		delete_home(home);
	}
	return 0;
}

static void on_job_done(void *arg, const char *text)
{
	struct home_disk *disk = arg;
	struct home_job job = disk->job;

	(void)text;
	disk->is_busy = false;
	job.done(&job);
}

static void run_job(void *arg, const char *text)
{
	struct home_disk *disk = arg;
	struct delivery_route route = delivery_route_to(disk->node);

	(void)text;
	if (sim_homes_fail(disk->node))
		disk->job.error = EIO;
	else if (disk->job.type == HOME_JOB_LIST)
		list_entries(sim_homes_disk(disk->node), &disk->job);
	else if (disk->job.type == HOME_JOB_SCAN)
		scan_entries(sim_homes_disk(disk->node), &disk->job);
	else
		disk->job.error = change_entry(sim_homes_disk(disk->node), &disk->job);
	delivery_send(&route, sim_homes_choose_time(disk->node), on_job_done, disk, DELIVERY_EMPTY);
}

bool home_disk_run(struct home_disk *disk, const struct home_job *job)
{
	struct delivery_route route = delivery_route_to(disk->node);

	assert(!disk->is_busy);
	disk->is_busy = true;
	disk->job = *job;
	delivery_send(&route, sim_homes_choose_time(disk->node), run_job, disk, DELIVERY_EMPTY);
	return true;
}

static const struct upstream *upstream_of(const struct provider *provider)
{
	return (const struct upstream *)provider;
}

static struct sim_home_disk *disk_of(const struct provider *provider)
{
	return sim_homes_disk(upstream_of(provider)->set->loop->node);
}

static int64_t find_removal(const struct provider *provider, const char *principal)
{
	return homes_find_removal(confinement_homes(upstream_of(provider)->set), principal);
}

bool home_disk_find_id(const struct provider *provider, const char *principal,
                       char ret[HOME_ENTRY_ID_SIZE])
{
	const struct upstream *up = upstream_of(provider);
	struct homes *homes = confinement_homes(up->set);

	return !sim_homes_fail(up->set->loop->node) &&
	       homes_load_origin(homes, SIM_HOME_DIRECTORY) == 0 &&
	       homes_compute_id(homes, upstream_name(provider),
	                        principal[0] == '\0' ? "shared" : HOME_KIND_PRINCIPAL,
	                        text_view(principal), ret);
}

bool home_disk_find_rank(const struct provider *provider, const char *principal, int64_t *ret)
{
	char id[HOME_ENTRY_ID_SIZE];
	struct sim_home *home;

	*ret = 0;
	if (!home_disk_find_id(provider, principal, id))
		return false;
	home = sim_home_find(disk_of(provider), id);
	if (home != NULL && home->entry.removal_ms == find_removal(provider, principal))
		*ret = sim_home_rank(home);
	return true;
}

bool home_disk_read_claim(const struct provider *provider, const char *principal,
                          struct home_claim *ret)
{
	char id[HOME_ENTRY_ID_SIZE];

	*ret = (struct home_claim){0};
	if (!home_disk_find_id(provider, principal, id))
		return false;
	*ret = home_claim_decode(json_get_str(disk_of(provider)->claims, id),
	                         find_removal(provider, principal));
	return true;
}

void home_disk_write_claim(const struct provider *provider, const char *principal,
                           const struct home_claim *claim)
{
	char id[HOME_ENTRY_ID_SIZE];

	if (home_disk_find_id(provider, principal, id))
		(void)json_object_set_new(disk_of(provider)->claims, id,
		                          json_sprintf("%" PRId64 " %" PRId64 " %s",
		                                       find_removal(provider, principal),
		                                       claim->rank, claim->node));
}
