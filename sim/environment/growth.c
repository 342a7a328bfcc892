#include "sim/environment/growth.h"

#include "sim/environment/member.h"
#include "sim/environment/process.h"

enum {
	DEFAULT_QUORUM_SIZE = 3,
	RESTART_US = 100000,
	/* Shorter than a sole voter listens to its seeds, even if its clock runs fast. */
	WITNESS_DEADLINE_US = 1200000,
};

void sim_growth_configure(struct node *node)
{
	struct cluster_config *c = &node->config.cluster;
	const struct plan *plan = &node->world->plan;

	if (plan->growth == PLAN_GROWTH_NONE)
		return;
	c->quorum_size = DEFAULT_QUORUM_SIZE;
	c->quorum_size_is_default = true;
	if (node->index == 0) {
		c->quorum_size = 1;
		c->n_expected = 1;
	} else if (node->index <= plan->nodes) { /* including the first extra node */
		c->join = JOIN_VOTER;
	}
}

/* `cluster recover` and `restore` also replace the log with a snapshot, and change the IDs. */
static void restart_with_seeds(struct node *node)
{
	struct world *w = node->world;

	process_kill(node, true, false);
	world_trace(w, node, "operator", "sets the seeds");
	node->config.cluster.n_expected = w->plan.nodes;
	node->config.cluster.quorum_size = DEFAULT_QUORUM_SIZE;
	node->disk.image.identity.recovering = w->plan.growth == PLAN_GROWTH_RECOVERED;
	w->growth.has_seeds = true;
	process_start_in(node, RESTART_US);
}

bool sim_growth_is_old_copy(const struct node *node)
{
	const struct world *w = node->world;

	if (w->plan.growth == PLAN_GROWTH_NONE || node->index != 0 || !node->has_lost_entries)
		return false;
	return node->core != NULL && !node->is_foreign && core_raft_view(node->core)->n_voters <= 1;
}

static bool is_empty(const struct node *node)
{
	return !node->disk.image.has_identity || node->disk.image.identity.state == IDENTITY_EMPTY;
}

/* Return true if an old copy would serve, or find a second voter, unless it reaches a witness.
 * These are the limits that doc/internals/safety.md states. */
static bool needs_witness(const struct node *copy)
{
	const struct world *w = copy->world;

	if (core_identity(copy->core)->recovering || core_raft_view(copy->core)->n_members > 1)
		return true;
	for (unsigned i = 1; i < w->n; i++) {
		if (is_empty(&w->nodes[i]) || w->nodes[i].discard_data_dir || w->nodes[i].removed)
			return true;
	}
	return false;
}

static bool hears_witness(const struct node *copy)
{
	struct cluster_status status;
	struct raft_view raft;

	core_status(copy->core, &status, &raft);
	for (size_t i = 0; i < status.n_members; i++) {
		const struct member_status *m = &status.members[i];

		if (m->reachable && (m->state == CLUSTER_SERVING || m->state == CLUSTER_DEGRADED))
			return true;
	}
	return false;
}

static bool is_about_to_leave_fault_model(const struct node *copy)
{
	if (copy->world->now_us - copy->start_us < WITNESS_DEADLINE_US)
		return false;
	return needs_witness(copy) && !hears_witness(copy);
}

/* Readmit it as the operator is told to, or stop it before it leaves the fault model. */
static void handle_old_copy(struct node *copy)
{
	struct world *w = copy->world;

	if (core_identity(copy->core)->conflict_index != 0) {
		world_trace(w, copy, "operator", "readmits the old copy");
		copy->discard_data_dir = true;
	} else if (!is_about_to_leave_fault_model(copy)) {
		return;
	}
	process_kill(copy, true, false);
	process_start_in(copy, RESTART_US);
}

/* If the first node has been replaced before the others could join, none of their seeds is a
 * member. They are then rejected, and an alarm tells the operator to correct the seeds. */
static void correct_stale_seeds(struct world *w)
{
	for (unsigned i = 0; i < w->plan.nodes; i++) {
		if (member_is_current(w, i))
			return;
	}
	for (unsigned i = 1; i < w->plan.nodes; i++) {
		struct node *node = &w->nodes[i];

		if (node->state != PROCESS_UP || node->config.cluster.n_expected == w->n)
			continue;
		process_kill(node, true, false);
		world_trace(w, node, "operator", "corrects the seeds");
		process_seed_with_all_nodes(node);
		process_start_in(node, RESTART_US);
	}
}

/* A sole voter that has restarted cannot tell a removed member from one that has joined after its
 * data was copied. It does not serve, and tells the operator to stop any removed member. */
static void stop_removed_members(struct world *w)
{
	const struct node *voter = member_leader(w);

	if (voter == NULL || voter->is_foreign || sim_growth_is_old_copy(voter))
		return;
	if (core_raft_view(voter->core)->n_voters != 1)
		return;
	if (core_state(voter->core) != CLUSTER_SYNCING && core_state(voter->core) != CLUSTER_FENCED)
		return;
	for (unsigned i = 0; i < w->n; i++) {
		struct node *node = &w->nodes[i];

		if (node->state != PROCESS_UP || node->is_foreign)
			continue;
		if (is_empty(node) || member_is_current(w, i))
			continue;
		process_kill(node, true, false);
		world_trace(w, node, "operator", "stops the removed member");
		node->removed = true;
	}
}

void sim_growth_tick(struct world *w)
{
	struct node *first = &w->nodes[0];
	const struct raft_view *view = member_latest_view(w);
	const bool is_due = w->growth.seeds_are_due || w->healed;

	if (w->plan.growth == PLAN_GROWTH_NONE)
		return;
	if (view != NULL && view->n_voters >= DEFAULT_QUORUM_SIZE && view->config_committed)
		w->growth.is_complete = true;
	if (!w->growth.has_seeds && is_due && !first->is_foreign &&
	    first->disk.image.identity.log_written)
		restart_with_seeds(first);
	if (sim_growth_is_old_copy(first))
		handle_old_copy(first);
	stop_removed_members(w);
	if (w->healed)
		correct_stale_seeds(w);
}

unsigned sim_growth_quorum_size(const struct world *w, size_t n_voters)
{
	if (w->plan.growth == PLAN_GROWTH_NONE)
		return w->plan.nodes;
	if (!w->growth.has_seeds)
		return 1;
	if (w->plan.growth == PLAN_GROWTH_RECOVERED && !w->growth.is_complete && n_voters > 0)
		return (unsigned)n_voters;
	return DEFAULT_QUORUM_SIZE;
}

bool sim_growth_is_dispensable(const struct node *node)
{
	const struct disk_image *image = &node->disk.image;

	if (node->world->plan.growth == PLAN_GROWTH_NONE || node->index == 0)
		return false;
	return image->n == 0 && !image->has_snapshot && !image->identity.log_written;
}

bool sim_growth_is_fragile(const struct world *w)
{
	const struct raft_view *view = member_latest_view(w);

	if (w->plan.growth == PLAN_GROWTH_NONE)
		return false;
	return view == NULL || view->n_voters < DEFAULT_QUORUM_SIZE;
}

bool sim_growth_is_pending(const struct world *w)
{
	if (w->plan.growth == PLAN_GROWTH_NONE)
		return false;
	for (unsigned i = 1; i < w->plan.nodes; i++) {
		if (w->nodes[i].state == PROCESS_UP && is_empty(&w->nodes[i]))
			return true;
	}
	return !w->growth.has_seeds;
}
