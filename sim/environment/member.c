#include "sim/environment/member.h"

#include <string.h>

#include "replication/cluster/quorum.h"
#include "sim/environment/growth.h"
#include "sim/environment/process.h"

struct node *member_leader(struct world *w)
{
	struct node *best = NULL;

	for (unsigned i = 0; i < w->n; i++) {
		struct node *node = &w->nodes[i];

		if (sim_growth_is_old_copy(node))
			continue;
		if (node->state == PROCESS_UP && !node->paused && !process_is_stalled(node) &&
		    core_raft_view(node->core)->role == ROLE_LEADER &&
		    (best == NULL ||
		     core_raft_view(node->core)->term > core_raft_view(best->core)->term))
			best = node;
	}
	return best;
}

bool member_linked(const struct world *w, unsigned a, unsigned b)
{
	return (w->nodes[a].link_mask >> b & 1) && (w->nodes[b].link_mask >> a & 1);
}

static void on_transfer_done(void *arg)
{
	struct node *node = arg;

	node->transferring = false;
}

void member_transfer_leadership(struct node *leader)
{
	if (leader->transferring)
		return;
	leader->transferring = true;
	core_transfer_leadership(leader->core, on_transfer_done, leader);
	process_wake(leader);
}

uint64_t member_config_hash(const struct raft_view *view)
{
	uint64_t hash = view->plan.id == 0 ? 0 : disk_member_hash(view->plan.id, false);

	for (size_t i = 0; i < view->n_members; i++)
		hash += disk_member_hash(view->members[i].id, view->members[i].voter);
	return hash;
}

const struct raft_view *member_latest_view(const struct world *w)
{
	const struct raft_view *best = NULL;

	for (unsigned i = 0; i < w->n; i++) {
		const struct node *node = &w->nodes[i];
		const struct raft_view *view;

		if (node->state != PROCESS_UP || sim_growth_is_old_copy(node))
			continue;
		view = core_raft_view(node->core);
		if (view->started && (best == NULL || view->commit > best->commit))
			best = view;
	}
	return best;
}

static const struct raft_member *find_member_by_id(const struct raft_view *view,
                                                   const struct node *node)
{
	for (size_t i = 0; i < view->n_members; i++) {
		if (node->disk.image.has_identity &&
		    view->members[i].id == node->disk.image.identity.raft_id)
			return &view->members[i];
	}
	return NULL;
}

static bool has_member_name(const struct raft_view *view, const struct node *node)
{
	for (size_t i = 0; i < view->n_members; i++) {
		if (strcmp(view->members[i].name, node->name) == 0)
			return true;
	}
	return false;
}

void member_set_current(const struct world *w, struct member_set *ret)
{
	const struct raft_view *view = member_latest_view(w);

	memset(ret, 0, sizeof *ret);
	ret->members = (1U << w->plan.nodes) - 1;
	if (view == NULL)
		return;
	ret->members = 0;
	ret->hash = member_config_hash(view);
	ret->quorum = quorum_needed(sim_growth_quorum_size(w, view->n_voters), view->n_voters);
	for (unsigned i = 0; i < w->n; i++) {
		const struct node *node = &w->nodes[i];
		const struct raft_member *entry = find_member_by_id(view, node);

		ret->members |= (unsigned)has_member_name(view, node) << i;
		if (entry == NULL || sim_growth_is_old_copy(node))
			continue;
		ret->voters |= (unsigned)entry->voter << i;
		if (node->state == PROCESS_UP && core_raft_view(node->core)->started &&
		    member_config_hash(core_raft_view(node->core)) != member_config_hash(view))
			ret->hash = 0;
	}
}

bool member_set_contains(const struct member_set *set, unsigned index)
{
	return set->members >> index & 1;
}

bool member_is_current(const struct world *w, unsigned index)
{
	struct member_set set;

	member_set_current(w, &set);
	return member_set_contains(&set, index);
}

unsigned member_count_other_serving(const struct world *w, const struct member_set *set,
                                    unsigned index)
{
	unsigned n = 0;

	for (unsigned i = 0; i < w->n; i++) {
		const struct node *other = &w->nodes[i];

		if (i != index && (set->voters >> i & 1) && other->state == PROCESS_UP &&
		    !other->paused &&
		    (core_state(other->core) == CLUSTER_SERVING ||
		     core_state(other->core) == CLUSTER_DEGRADED))
			n++;
	}
	return n;
}
