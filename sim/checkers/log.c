/* Checkers for the Raft safety properties of the replicated log and the state machine. */
#include <assert.h>
#include <inttypes.h>

#include "sim/checkers/internal.h"
#include "sim/workloads/foreign_node.h"

/* While no new entry is applied, the store digest is compared only once in this many loop
 * iterations. */
enum { DIGEST_RECHECK_INTERVAL = 16 };

void check_on_append(struct node *node, raft_index index, const struct log_prefix *prefix)
{
	struct world *w = node->world;
	struct log_slot *p = check_get_log_slot(w, index);

	for (unsigned i = 0; i < p->n; i++) {
		if (p->entries[i].term != prefix->term)
			continue;
		if (p->entries[i].chain != prefix->chain)
			world_fail(
			    w, CHECK_LOG_MATCHING,
			    "log of %s differs from another log up to entry %llu of term %llu",
			    node->name, index, prefix->term);
		return;
	}
	if (p->n < SIM_TERMS_PER_INDEX)
		p->entries[p->n++] = *prefix;
}

static struct node *find_node_by_raft_id(struct world *w, uint64_t raft_id)
{
	for (unsigned i = 0; i < w->n; i++) {
		const struct disk_image *m = &foreign_node_original_disk(&w->nodes[i])->image;

		if (m->has_identity && m->identity.raft_id == raft_id)
			return &w->nodes[i];
	}
	return NULL;
}

struct member_ids check_get_voters(const struct raft_view *view)
{
	struct member_ids v = {.n = 0};

	for (size_t i = 0; i < view->n_members; i++) {
		if (view->members[i].voter)
			v.ids[v.n++] = view->members[i].id;
	}
	return v;
}

unsigned check_count_durable_copies(struct world *w, const struct member_ids *v, raft_index index,
                                    uint64_t chain)
{
	unsigned holders = 0;

	for (size_t i = 0; i < v->n; i++) {
		const struct node *node = find_node_by_raft_id(w, v->ids[i]);

		holders += node != NULL &&
		           disk_entry_is_durable(foreign_node_original_disk(node), index, chain);
	}
	return holders;
}

/* Check that an entry the leader has committed is on disk on a majority of its voters. If the
 * configuration changed in this loop iteration, a majority of either the old or the new voters
 * suffices. */
static void check_durable(struct node *leader, raft_index index, uint64_t chain)
{
	struct world *w = leader->world;
	const struct node_watch *watch = &w->checks->watches[leader->index];
	const struct member_ids *v = &watch->voters;
	unsigned holders;

	if (core_raft_view(leader->core)->role != ROLE_LEADER || check_has_recent_data_loss(w))
		return;
	holders = check_count_durable_copies(w, v, index, chain);
	if (holders <= v->n / 2 && watch->config_us == w->now_us) {
		v = &watch->prev_voters;
		holders = check_count_durable_copies(w, v, index, chain);
	}
	if (holders <= v->n / 2)
		world_fail(w, CHECK_DURABILITY,
		           "%s committed entry %llu, but only %u of %zu voters have it on disk",
		           leader->name, index, holders, v->n);
}

static void record_commit(struct node *node, raft_index index, const struct log_prefix *prefix)
{
	struct world *w = node->world;
	struct log_slot *p = check_get_log_slot(w, index);

	if (p->committed.chain != 0) {
		if (p->committed.chain != prefix->chain)
			world_fail(w, CHECK_STATE_MACHINE,
			           "%s committed a conflicting entry at index %llu (term %llu)",
			           node->name, index, prefix->term);
		return;
	}
	p->committed = *prefix;
	p->seen_term = core_raft_view(node->core)->term;
	w->stats.commits++;
	if (index > w->checks->committed)
		w->checks->committed = index;
}

static void check_commits(struct node *node)
{
	struct world *w = node->world;
	struct node_watch *watch = &w->checks->watches[node->index];
	raft_index commit = core_raft_view(node->core)->commit;
	raft_index before = w->checks->committed;
	raft_index index = watch->commit + 1;
	struct log_prefix prefix;

	if (index < node->disk.shadow.start)
		index = node->disk.shadow.start;
	for (; index <= commit; index++) {
		if (disk_prefix_at(&node->disk, index, &prefix))
			record_commit(node, index, &prefix);
	}
	if (commit > watch->commit)
		watch->commit = commit;
	if (w->checks->committed > before && disk_prefix_at(&node->disk, commit, &prefix)) {
		world_trace(w, node, "commit", "entry %llu of term %llu", commit, prefix.term);
		check_durable(node, commit, prefix.chain);
	}
}

/* Check Leader Completeness: a new leader's log must contain the last entry known to be committed
 * in an earlier term. */
static void check_leader_completeness(struct node *leader, raft_term term)
{
	struct world *w = leader->world;
	raft_index index = w->checks->committed;
	struct log_prefix prefix;

	while (index > 0 && check_get_log_slot(w, index)->seen_term >= term)
		index--;
	if (index == 0 || index < leader->disk.shadow.start)
		return;
	if (!disk_prefix_at(&leader->disk, index, &prefix) ||
	    prefix.chain != check_get_log_slot(w, index)->committed.chain)
		world_fail(w, CHECK_COMPLETENESS,
		           "%s is leader in term %llu but lacks committed entry %llu", leader->name,
		           term, index);
}

static void check_leader(struct node *node)
{
	struct world *w = node->world;
	struct checks *k = w->checks;
	const struct raft_view *view = core_raft_view(node->core);
	struct node_watch *watch = &k->watches[node->index];

	if (view->role != ROLE_LEADER || view->term == watch->led_term)
		return;
	watch->led_term = view->term;
	watch->led_us = w->now_us;
	if (view->term >= SIM_TERMS_MAX) {
		world_fail(w, CHECK_ONE_LEADER, "term %" PRIu64 " exceeds the simulator's limit",
		           view->term);
		return;
	}
	if (k->leaders[view->term] != 0 && k->leaders[view->term] != view->self_id)
		world_fail(w, CHECK_ONE_LEADER,
		           "%s became leader in term %" PRIu64 ", which already had a leader",
		           node->name, view->term);
	k->leaders[view->term] = view->self_id;
	k->leader_processes[view->term] = node_process_id(node);
	w->stats.elections++;
	world_hash_event(w, 500, node->index, view->term);
	world_trace(w, node, "wins", "term %" PRIu64, view->term);
	check_leader_completeness(node, view->term);
	lease_check_election(node);
	member_check_election(node);
	liveness_check_election(node);
	if (view->term > k->newest_term)
		k->newest_term = view->term;
}

/* Check State Machine Safety: all nodes have the same store digest at the same index, and the
 * digest does not change between entries. */
static void check_digest(struct node *node)
{
	const struct store *store = core_store(node->core);
	struct node_watch *watch = &node->world->checks->watches[node->index];
	uint64_t index = store_index(store);
	uint64_t digest;
	struct log_slot *p;

	if (index == 0 ||
	    (index == watch->digest_index && ++watch->unchanged % DIGEST_RECHECK_INTERVAL))
		return;
	watch->digest_index = index;
	digest = store_digest(store) | 1;
	p = check_get_log_slot(node->world, index);
	if (p->digest != 0 && p->digest != digest)
		world_fail(node->world, CHECK_STATE_MACHINE,
		           "store digest of %s diverged at index %" PRIu64, node->name, index);
	p->digest = digest;
}

void log_check_node(struct node *node)
{
	check_leader(node);
	check_commits(node);
	check_digest(node);
}
