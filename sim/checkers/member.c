/* Membership checkers: no current member shuts down as removed, every leader is elected by the
 * voters of its configuration, and every membership change terminates. */
#include <inttypes.h>
#include <string.h>

#include "sim/checkers/internal.h"
#include "sim/environment/member.h"
#include "sim/environment/process.h"

static struct member_ids members_of(const struct raft_view *view)
{
	struct member_ids all = {.n = view->n_members};

	for (size_t i = 0; i < view->n_members; i++)
		all.ids[i] = view->members[i].id;
	return all;
}

/* Record the latest configuration known to be committed, and the latest leader's configuration.
 * Both are needed because a configuration can be committed and superseded within one loop
 * iteration. */
void member_track_config(struct node *node)
{
	struct checks *k = node->world->checks;
	const struct raft_view *view = core_raft_view(node->core);

	if (view->role == ROLE_LEADER && view->term >= k->newest_term)
		k->leader_config = members_of(view);
	if (!view->config_committed || view->commit <= k->config_commit)
		return;
	k->config_commit = view->commit;
	k->config = members_of(view);
}

static bool contains_id(const struct member_ids *all, uint64_t id)
{
	for (size_t i = 0; i < all->n; i++) {
		if (all->ids[i] == id)
			return true;
	}
	return false;
}

/* Check that a node that stops because it was notified of its removal is in fact no longer a
 * member. */
void member_check_removed(struct node *node)
{
	struct world *w = node->world;
	const struct checks *k = w->checks;
	const uint64_t id = node->disk.image.identity.raft_id;

	w->stats.removals++;
	if (contains_id(&k->config, id) && contains_id(&k->leader_config, id))
		world_fail(w, CHECK_SHUTDOWN,
		           "%s stopped as a removed node but is still a member at index %" PRIu64,
		           node->name, k->config_commit);
}

/* Check that a majority of the voters in the winner's configuration persisted a vote for it. A sole
 * voter needs no votes. */
void member_check_election(struct node *winner)
{
	struct world *w = winner->world;
	const struct raft_view *view = core_raft_view(winner->core);
	unsigned votes = 0;

	for (size_t i = 0; i < view->n_members; i++) {
		if (view->members[i].voter &&
		    vote_lookup(w->checks, view->members[i].id, view->term) == view->self_id)
			votes++;
	}
	if (view->n_voters > 1 && votes <= view->n_voters / 2)
		world_fail(w, CHECK_VOTE,
		           "%s won term %" PRIu64 " with votes from only %u of %zu voters",
		           winner->name, view->term, votes, view->n_voters);
}

/* At the end of the run, check that no membership change is pending and that every removed node
 * with a link to the leader has stopped. */
void member_check_final(struct world *w)
{
	const struct node *leader = member_leader(w);
	const struct raft_view *view = leader == NULL ? NULL : core_raft_view(leader->core);

	if (view == NULL)
		return;
	if (view->plan.id != 0)
		world_fail(w, CHECK_HEALS,
		           "membership change is still pending at the end of the run");
	for (unsigned i = 0; i < w->n; i++) {
		const struct node *node = &w->nodes[i];
		bool member = false;

		for (size_t j = 0; j < view->n_members; j++)
			member |= view->members[j].id == node->disk.image.identity.raft_id;
		if (!member && node->state == PROCESS_UP && core_raft_view(node->core)->started &&
		    member_linked(w, i, leader->index) &&
		    w->now_us - node->start_us > SIM_SERVING_US)
			world_fail(w, CHECK_HEALS,
			           "%s was removed from the cluster but is still running",
			           node->name);
	}
}
