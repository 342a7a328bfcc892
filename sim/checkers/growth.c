/* Checkers for the rules of a sole voter (src/replication/cluster/growth.h). */
#include "sim/environment/growth.h"

#include "sim/checkers/internal.h"

void growth_check_node(struct node *node)
{
	const struct raft_view *view = core_raft_view(node->core);

	if (node->world->plan.growth == PLAN_GROWTH_NONE)
		return;
	if (node->config.cluster.n_expected == 1 && view->n_members > 1)
		world_fail(node->world, CHECK_GROWTH, "%s has admitted a member, but has no seeds",
		           node->name);
}

void growth_check_old_copy(struct node *node)
{
	struct world *w = node->world;
	struct node_watch *watch = &w->checks->watches[node->index];
	const struct raft_view *view = core_raft_view(node->core);

	w->stats.old_copies += !w->checks->had_old_copy;
	w->checks->had_old_copy = true;
	if (watch->copied_members == 0)
		watch->copied_members = view->n_members;
	if (core_may_serve(node->core))
		world_fail(w, CHECK_GROWTH, "%s serves alone from an old copy", node->name);
	if (view->n_members > watch->copied_members)
		world_fail(w, CHECK_GROWTH, "%s has admitted a member to an old copy", node->name);
}
