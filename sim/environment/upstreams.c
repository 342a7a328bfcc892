#include "sim/environment/upstreams.h"

#include <assert.h>
#include <stdlib.h>

#include "lib/os/file_watch.h"
#include "lib/os/regular_file.h"
#include "sim/environment/homes.h"
#include "sim/environment/loop.h"
#include "sim/workloads/mcp_server.h"
#include "sim/workloads/policy_engine.h"
#include "upstream/sandbox/sandbox.h"
#include "upstream/upstream.h"

/* The run whose configuration file regular_file_read() returns, which has no other context. */
static const struct world *file_world;

/* --- lib/os/regular_file.h and lib/os/file_watch.h -------------------------------------------- */

static void write_entry(const struct world *w, unsigned i, struct buf *b)
{
	const struct plan_upstream *upstream = &w->plan.upstreams[i];
	const unsigned revision = w->upstreams->list[i].revision;

	buf_printf(b, "\"u%u\":{\"state\":\"%s\",\"timeout\":%d,\"disabled\":%s,", i + 1,
	           plan_state_name(upstream->state), SIM_UPSTREAM_TIMEOUT_US / 1000000,
	           w->upstreams->list[i].removals > 0 ? "true" : "false");
	if (w->plan.policy)
		buf_printf(b, "\"policy\":{\"url\":\"%s%u\",\"results\":true},", SIM_POLICY_URL, i);
	if (w->plan.homes)
		buf_printf(b, "\"sandbox\":true,");
	if (upstream->http)
		buf_printf(b, "\"url\":\"http://localhost/%u\",\"headers\":{\"Revision\":\"%u\"}}",
		           i, revision);
	else
		buf_printf(b, "\"command\":\"server\",\"args\":[\"%u\",\"%u\"]}", i, revision);
}

const char *regular_file_check(const char *path)
{
	(void)path;
	return NULL;
}

enum status regular_file_read(const char *path, struct buf *b, const char **ret_cause)
{
	(void)path;
	*ret_cause = NULL;
	buf_printf(b, "{\"mcpServers\":{");
	for (unsigned i = 0; i < file_world->plan.n_upstreams; i++) {
		buf_printf(b, "%s", i == 0 ? "" : ",");
		write_entry(file_world, i, b);
	}
	buf_printf(b, "}}");
	return buf_status(b);
}

struct file_watch {
	const struct sim_upstreams *upstreams;
	unsigned version; /* of the file at the last poll */
};

struct file_watch *file_watch_open(struct uv_loop_s *loop, const char *path)
{
	struct file_watch *watch = calloc(1, sizeof *watch);

	(void)path;
	assert(watch != NULL);
	watch->upstreams = loop->node->world->upstreams;
	return watch;
}

bool file_watch_poll(struct file_watch *w)
{
	const bool changed = w->version != w->upstreams->file_version;

	w->version = w->upstreams->file_version;
	return changed;
}

void file_watch_close(struct file_watch *w)
{
	free(w);
}

/* --- Faults ---------------------------------------------------------------------------------- */

static void crash_upstream(struct world *w, unsigned upstream)
{
	if (!w->plan.upstreams[upstream].http) {
		sim_processes_crash(w, upstream);
		return;
	}
	sim_requests_reset(w, upstream);
	sim_servers_stop(w, upstream);
}

bool sim_upstreams_apply_fault(struct world *w, const struct plan_fault *f, int delta)
{
	struct sim_upstream *upstream;

	if (!fault_targets_upstream(f->kind))
		return false;
	upstream = &w->upstreams->list[f->a - 1];
	if (f->kind != FAULT_UPSTREAM_CHANGE)
		upstream->disrupted_us = w->now_us;
	if (f->kind != FAULT_UPSTREAM_CUT)
		upstream->state_reset_us = w->now_us;
	if (f->kind == FAULT_UPSTREAM_CHANGE || f->kind == FAULT_UPSTREAM_REMOVE) {
		upstream->revision++;
		upstream->removals += f->kind == FAULT_UPSTREAM_REMOVE ? delta : 0;
		w->upstreams->file_version++;
		return true;
	}
	upstream->outages += f->duration_us > 0 ? delta : 0;
	if (delta > 0 && f->kind == FAULT_UPSTREAM_CRASH)
		crash_upstream(w, f->a - 1);
	else if (delta > 0)
		sim_requests_reset(w, f->a - 1);
	return true;
}

void sim_upstreams_heal(struct world *w)
{
	for (unsigned i = 0; i < w->plan.n_upstreams; i++) {
		struct sim_upstream *upstream = &w->upstreams->list[i];

		if (upstream->removals > 0 || upstream->outages > 0)
			upstream->disrupted_us = w->now_us;
		if (upstream->removals > 0) {
			upstream->state_reset_us = w->now_us;
			w->upstreams->file_version++;
		}
		upstream->removals = upstream->outages = 0;
	}
}

bool sim_upstream_disrupted_since(const struct world *w, unsigned upstream, int64_t since_us)
{
	const struct sim_upstream *u = &w->upstreams->list[upstream];

	return u->removals > 0 || u->outages > 0 ||
	       (u->disrupted_us != 0 && u->disrupted_us >= since_us);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static void on_log(void *arg, enum upstream_log_level level, const char *text)
{
	struct node *node = arg;

	(void)level;
	world_trace(node->world, node, "note", "%s", text);
}

struct upstream_set *sim_upstreams_open(struct node *node)
{
	static const char path[] = "/servers.json";
	struct upstream_set_options options = {.log_lines_max = 100};
	const struct upstream_set_ops ops = {.arg = node, .log = on_log};
	char reason[UPSTREAM_REASON_MAX];
	struct upstream_set *set = NULL;
	enum status st;

	if (node->world->plan.n_upstreams == 0)
		return NULL;
	if (node->world->plan.homes)
		options.sandbox = (struct upstream_sandbox_options){
		    .abi = SANDBOX_ABI_SCOPES, .node = node->name, .homes = SIM_HOME_DIRECTORY};
	st = upstream_set_open(path, &options, &ops, &set, reason);
	if (st != ST_OK)
		world_fail(node->world, CHECK_START, "%s: %s", node->name, reason);
	return set;
}

struct sim_upstreams *sim_upstreams_new(struct world *w)
{
	struct sim_upstreams *all = calloc(1, sizeof *all);

	assert(all != NULL);
	file_world = w;
	all->random = world_derive_prng(w->plan.seed, 37);
	all->file_version = 1;
	queue_init(&all->servers);
	queue_init(&all->processes);
	queue_init(&all->requests);
	queue_init(&all->closed_requests);
	return all;
}

void sim_upstreams_free(struct sim_upstreams *all)
{
	sim_servers_free(all);
	sim_processes_free(all);
	sim_requests_free(all);
	free(all);
	file_world = NULL;
}
