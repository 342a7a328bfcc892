/* Checkers for lease safety and the fence margin.
 *
 * No node may win an election while an earlier leader's lease is valid on that leader's clock, or
 * while one of its followers still relies on the lease. The fence margin of a failover is the
 * simulation time between the moment the old leader's side stops serving and the new leader's
 * election. */
#include <inttypes.h>

#include "sim/checkers/internal.h"
#include "sim/environment/member.h"
#include "sim/environment/process.h"

/* Return true if the node, going by its own clock, considers itself allowed to serve right now. */
static bool may_serve(const struct node *node)
{
	return node->state != PROCESS_DOWN && node->core != NULL && core_may_serve(node->core);
}

void lease_check_node(struct node *node)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];
	const struct raft_view *view = core_raft_view(node->core);

	if (core_may_serve(node->core)) {
		watch->serve_us = node->world->now_us;
		watch->serve_term = view->term;
		watch->serve_end_us = 0;
	} else if (watch->serve_end_us == 0) {
		watch->serve_end_us = node->world->now_us;
	}
	if (view->transferring)
		watch->released_term = view->term;
}

static bool clocks_trusted(const struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (w->nodes[i].untrusted_clock)
			return false;
	}
	return true;
}

/* Return the previous leader if it is still running and unaware that it has been deposed. Returns
 * NULL otherwise, or if it released its lease in a leadership transfer. */
static const struct node *find_stale_leader(const struct node *winner)
{
	const struct world *w = winner->world;
	const uint64_t term = w->checks->newest_term;

	for (unsigned i = 0; i < w->n; i++) {
		const struct node *node = &w->nodes[i];
		const struct node_watch *watch = &w->checks->watches[i];

		if (node != winner && node->state != PROCESS_DOWN && watch->led_term == term &&
		    core_raft_view(node->core)->term == term && watch->released_term != term)
			return node;
	}
	return NULL;
}

/* Return the time at which the node stopped serving in its term. If no loop iteration has observed
 * that yet, the time is derived from the node's lease expiry. */
static int64_t service_end_us(const struct node *node)
{
	const struct node_watch *watch = &node->world->checks->watches[node->index];
	struct cluster_status status;
	struct raft_view raft;

	if (watch->serve_end_us != 0)
		return watch->serve_end_us;
	core_status(node->core, &status, &raft);
	if (status.lease_left_us < 0 &&
	    status.lease_left_us > watch->serve_us - node->world->now_us)
		return node->world->now_us + status.lease_left_us;
	return watch->serve_us;
}

/* Return the time since the old leader's side stopped serving, or -1 if it never served. That side
 * consists of the nodes that served in term and know of no later term. */
static int64_t fence_margin_us(const struct node *winner, uint64_t term)
{
	const struct world *w = winner->world;
	int64_t end_us = INT64_MIN;

	for (unsigned i = 0; i < w->n; i++) {
		const struct node *node = &w->nodes[i];
		int64_t at_us;

		if (node == winner || node->state == PROCESS_DOWN ||
		    core_raft_view(node->core)->term != term ||
		    w->checks->watches[i].serve_term != term)
			continue;
		at_us = service_end_us(node);
		end_us = at_us > end_us ? at_us : end_us;
	}
	return end_us == INT64_MIN ? -1 : w->now_us - end_us;
}

static void record_fence_margin(struct world *w, const struct node *winner, const struct node *old)
{
	int64_t margin_us = fence_margin_us(winner, w->checks->newest_term);
	int64_t bucket = margin_us / SIM_MARGIN_BUCKET_US;

	if (margin_us < 0)
		return; /* no node served in that term */
	w->stats.takeovers++;
	w->stats.margins[bucket < SIM_MARGIN_BUCKETS ? bucket : SIM_MARGIN_BUCKETS - 1]++;
	if (margin_us < w->stats.margin_min_us)
		w->stats.margin_min_us = margin_us;
	world_trace(w, winner, "take-over", "from %s, %" PRId64 " ms after its side was fenced",
	            old->name, margin_us / 1000);
}

/* Return true if the node's right to serve depends on a lease. That holds for any leader, and for
 * the followers of the previous leader until it steps down and thereby releases its lease. */
static bool relies_on_lease(const struct node *node, const struct node *old)
{
	const struct raft_view *view = core_raft_view(node->core);

	return view->role == ROLE_LEADER ||
	       (old != NULL && view->term == core_raft_view(old->core)->term);
}

/* Check that no lease from an earlier term is still valid when a node wins an election. Skipped if
 * a clock has exceeded its drift bound. */
void lease_check_election(struct node *winner)
{
	struct world *w = winner->world;
	uint64_t term = core_raft_view(winner->core)->term;
	const struct node *old = find_stale_leader(winner);

	if (!clocks_trusted(w))
		return;
	for (unsigned i = 0; i < w->n; i++) {
		const struct node *node = &w->nodes[i];

		if (node == winner || !may_serve(node) ||
		    core_raft_view(node->core)->term >= term || !relies_on_lease(node, old))
			continue;
		world_fail(w, CHECK_LEASE,
		           "%s won term %" PRIu64
		           " while %s is serving under a lease from term %" PRIu64,
		           winner->name, term, node->name, core_raft_view(node->core)->term);
	}
	if (old != NULL && !w->failed)
		record_fence_margin(w, winner, old);
}
