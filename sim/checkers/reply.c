/* Checkers for every reply that a node sends, whether or not the client receives it.
 *
 * A reply requires confirmation by a quorum after the request was made. For a read, the voters must
 * have acknowledged their leader; for a write, they must have the entry on disk. */
#include <inttypes.h>

#include "sim/checkers/internal.h"
#include "sim/environment/member.h"
#include "sim/environment/process.h"

static bool is_voter(const struct raft_view *view, uint64_t raft_id)
{
	for (size_t i = 0; i < view->n_members; i++) {
		if (view->members[i].id == raft_id)
			return view->members[i].voter;
	}
	return false;
}

/* Return true if the node, as a voter in view, has acknowledged the leader of term since
 * since_us. */
static bool confirmed_since(const struct node_watch *watch, const struct raft_view *view,
                            uint64_t term, int64_t since_us)
{
	for (unsigned i = 0; i < LEADER_ACKS_MAX; i++) {
		const struct leader_ack *s = &watch->acks[i];

		if (s->term == term && s->sent_us >= since_us && is_voter(view, s->voter))
			return true;
	}
	return false;
}

/* Count the voters that have acknowledged the leader of term since since_us, including the leader
 * itself. */
static unsigned count_confirmations(struct world *w, const struct raft_view *view, uint64_t term,
                                    int64_t since_us)
{
	unsigned n = 1;

	for (unsigned i = 0; i < w->n; i++)
		n += confirmed_since(&w->checks->watches[i], view, term, since_us);
	return n;
}

/* Return the largest number of voters that have acknowledged the same leader since since_us. */
static unsigned max_confirmations(struct world *w, const struct raft_view *view, int64_t since_us)
{
	unsigned best = 1;

	for (unsigned i = 0; i < w->n; i++) {
		for (unsigned j = 0; j < LEADER_ACKS_MAX; j++) {
			const struct leader_ack *s = &w->checks->watches[i].acks[j];
			unsigned n;

			if (s->sent_us < since_us)
				continue;
			n = count_confirmations(w, view, s->term, since_us);
			best = n > best ? n : best;
		}
	}
	return best;
}

/* Return true if no node's configuration has changed since since_us, so that quorums were counted
 * over the same voters throughout. */
static bool config_unchanged(const struct world *w, int64_t since_us)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (w->checks->watches[i].config_us >= since_us)
			return false;
	}
	return true;
}

/* Return true if this node's configuration has not changed since since_us, including in the current
 * loop iteration. */
static bool own_config_unchanged(const struct node *node, int64_t since_us)
{
	const struct node_watch *watch = &node->world->checks->watches[node->index];

	return watch->config_us < since_us &&
	       watch->config_hash == member_config_hash(core_raft_view(node->core));
}

/* Return the view with the effective configuration. A leader uses the latest configuration in its
 * log before other nodes learn of it. */
static const struct raft_view *newest_view(struct world *w)
{
	const struct raft_view *known = member_latest_view(w);
	const struct node *leader = member_leader(w);

	if (known == NULL || leader == NULL || core_raft_view(leader->core)->term < known->term)
		return known;
	return core_raft_view(leader->core);
}

/* Return the view against which to check a reply's quorum, or NULL if the configuration changed
 * meanwhile. A removed node may still receive replies, so the cluster's configuration takes
 * precedence over the node's own. */
static const struct raft_view *effective_view(const struct node *node, int64_t since_us)
{
	const struct raft_view *own = core_raft_view(node->core);
	const struct raft_view *view = newest_view(node->world);

	/* The configuration changed in this iteration, so the quorum was counted over the previous
	 * one. */
	if (node->world->checks->watches[node->index].config_hash != member_config_hash(own))
		return NULL;
	if (view == NULL || member_config_hash(view) == member_config_hash(own))
		return own;
	if (view->n_voters == 0) /* a new node that has yet to receive a configuration */
		return NULL;
	return config_unchanged(node->world, since_us) ? view : NULL;
}

static void check_read(struct node *node, const struct op *op)
{
	struct world *w = node->world;
	const struct raft_view *view;
	unsigned n;

	if (!own_config_unchanged(node, op->invoked_us))
		return;
	view = effective_view(node, op->invoked_us);
	if (view == NULL)
		return;
	n = max_confirmations(w, view, op->invoked_us);
	w->stats.reads_checked++;
	if (n <= view->n_voters / 2)
		world_fail(w, CHECK_CONFIRMATION,
		           "%s replied to operation %" PRIu64
		           " with confirmation from only %u of %zu voters",
		           node->name, op->id, n, view->n_voters);
}

/* Return the largest number of voters that store the same entry at index, or 0 if none was ever
 * appended there. Used when the leader died before its commit was observed, so that the committed
 * entry is unknown. */
static unsigned max_durable_copies(struct world *w, const struct member_ids *voters,
                                   raft_index index)
{
	const struct log_slot *p = check_get_log_slot(w, index);
	unsigned most = 0;

	for (unsigned i = 0; i < p->n; i++) {
		const unsigned n =
		    check_count_durable_copies(w, voters, index, p->entries[i].chain);

		most = n > most ? n : most;
	}
	return most;
}

static void check_write(struct node *node, const struct op *op)
{
	struct world *w = node->world;
	const struct raft_view *own = core_raft_view(node->core);
	const struct raft_view *view = effective_view(node, op->invoked_us);
	struct log_prefix prefix;
	struct member_ids voters;
	unsigned n;

	/* A follower that relays the leader's reply may still have a different entry at this
	 * index. */
	if ((own->role != ROLE_LEADER && own->commit < op->revision) ||
	    !disk_prefix_at(&node->disk, op->revision, &prefix))
		prefix = check_get_log_slot(w, op->revision)->committed;
	if (view == NULL || check_has_recent_data_loss(w) || !config_unchanged(w, op->invoked_us) ||
	    !own_config_unchanged(node, op->invoked_us))
		return;
	voters = check_get_voters(view);
	n = prefix.chain != 0 ? check_count_durable_copies(w, &voters, op->revision, prefix.chain)
	                      : max_durable_copies(w, &voters, op->revision);
	w->stats.writes_checked++;
	if (n <= view->n_voters / 2)
		world_fail(w, CHECK_CONFIRMATION,
		           "%s acknowledged operation %" PRIu64
		           ", but only %u of %zu voters have entry %" PRIu64 " on disk",
		           node->name, op->id, n, view->n_voters, op->revision);
}

/* Check that every reply to a retried write reports the same log index. */
static void check_same_revision(struct node *node, const struct op *op)
{
	uint64_t *revision = &node->world->checks->revisions[op->id - 1];

	if (*revision == 0)
		*revision = op->revision;
	if (*revision != op->revision)
		world_fail(node->world, CHECK_ONCE,
		           "%s reported operation %" PRIu64 " at index %" PRIu64
		           ", but it took effect at index %" PRIu64,
		           node->name, op->id, op->revision, *revision);
}

void check_reply(struct node *node, const struct op *reply)
{
	if (op_is_read(reply->kind)) {
		check_read(node, reply);
		session_check_read(node, reply);
	} else if (reply->result == RESULT_OK) {
		check_write(node, reply);
		check_same_revision(node, reply);
		session_check_write(node, reply);
	} else if (reply->result == RESULT_UNSUPPORTED) {
		world_fail(node->world, CHECK_RELEASE,
		           "%s rejected operation %" PRIu64
		           " as unsupported by the cluster's state version",
		           node->name, reply->id);
	}
}
