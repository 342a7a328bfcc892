/* Checkers for every reply that a node sends, whether or not the client receives it.
 *
 * A reply requires confirmation by a quorum after the request was made. For a read, the voters must
 * have acknowledged their leader; for a write, they must have the entry on disk. With reads =
 * lease, a read on the leader only requires a lease that is valid when the reply is sent. */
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
static bool said_since(const struct watched *watch, const struct raft_view *view, uint64_t term,
                       int64_t since_us)
{
	for (unsigned i = 0; i < STATEMENTS; i++) {
		const struct statement *s = &watch->said[i];

		if (s->term == term && s->said_us >= since_us && is_voter(view, s->voter))
			return true;
	}
	return false;
}

/* Count the voters that have acknowledged the leader of term since since_us, including the leader
 * itself. */
static unsigned confirmations(struct world *w, const struct raft_view *view, uint64_t term,
                              int64_t since_us)
{
	unsigned n = 1;

	for (unsigned i = 0; i < w->n; i++)
		n += said_since(&w->checks->watches[i], view, term, since_us);
	return n;
}

/* Return the largest number of voters that have acknowledged the same leader since since_us. */
static unsigned best_word(struct world *w, const struct raft_view *view, int64_t since_us)
{
	unsigned best = 1;

	for (unsigned i = 0; i < w->n; i++) {
		for (unsigned j = 0; j < STATEMENTS; j++) {
			const struct statement *s = &w->checks->watches[i].said[j];
			unsigned n;

			if (s->said_us < since_us)
				continue;
			n = confirmations(w, view, s->term, since_us);
			best = n > best ? n : best;
		}
	}
	return best;
}

/* Return true if no node's configuration has changed since since_us, so that quorums were counted
 * over the same voters throughout. */
static bool config_steady(const struct world *w, int64_t since_us)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (w->checks->watches[i].config_us >= since_us)
			return false;
	}
	return true;
}

/* Return true if this node's configuration has not changed since since_us, including in the current
 * loop iteration. */
static bool own_config_steady(const struct node *node, int64_t since_us)
{
	const struct watched *watch = &node->world->checks->watches[node->at];

	return watch->config_us < since_us &&
	       watch->config_hash == member_hash(core_view(node->core));
}

/* Return the view with the effective configuration. A leader uses the latest configuration in its
 * log before other nodes learn of it. */
static const struct raft_view *newest_view(struct world *w)
{
	const struct raft_view *known = member_view(w);
	const struct node *leader = member_leader(w);

	if (known == NULL || leader == NULL || core_view(leader->core)->term < known->term)
		return known;
	return core_view(leader->core);
}

/* Return the view against which to check a reply's quorum, or NULL if the configuration changed
 * meanwhile. A removed node may still receive replies, so the cluster's configuration takes
 * precedence over the node's own. */
static const struct raft_view *in_force(const struct node *node, int64_t since_us)
{
	const struct raft_view *own = core_view(node->core);
	const struct raft_view *view = newest_view(node->world);

	/* The configuration changed in this iteration, so the quorum was counted over the previous
	 * one. */
	if (node->world->checks->watches[node->at].config_hash != member_hash(own))
		return NULL;
	if (view == NULL || member_hash(view) == member_hash(own))
		return own;
	return config_steady(node->world, since_us) ? view : NULL;
}

static void check_read(struct node *node, const struct op *op)
{
	struct world *w = node->world;
	const struct raft_view *view = core_view(node->core);
	unsigned n;

	if (node->config.reads_by_lease && view->role == ROLE_LEADER) {
		w->stats.reads_checked++;
		if (!core_may_serve(node->core) || !view->term_committed)
			world_fail(w, CHECK_CONFIRMATION,
			           "%s answers operation %" PRIu64 " without a valid lease",
			           node->name, op->id);
		return;
	}
	if (!own_config_steady(node, op->invoked_us))
		return;
	view = in_force(node, op->invoked_us);
	if (view == NULL)
		return;
	n = best_word(w, view, op->invoked_us);
	w->stats.reads_checked++;
	if (n <= view->n_voters / 2)
		world_fail(w, CHECK_CONFIRMATION,
		           "%s answers operation %" PRIu64 " with the word of %u of %zu voters",
		           node->name, op->id, n, view->n_voters);
}

/* Return the largest number of voters that store the same entry at index, or 0 if none was ever
 * appended there. Used when the leader died before its commit was observed, so that the committed
 * entry is unknown. */
static unsigned most_holders(struct world *w, const struct incarnations *voters, raft_index index)
{
	const struct place *p = check_place(w, index);
	unsigned most = 0;

	for (unsigned i = 0; i < p->n; i++) {
		const unsigned n = check_holders(w, voters, index, p->marks[i].chain);

		most = n > most ? n : most;
	}
	return most;
}

static void check_write(struct node *node, const struct op *op)
{
	struct world *w = node->world;
	const struct raft_view *own = core_view(node->core);
	const struct raft_view *view = in_force(node, op->invoked_us);
	struct disk_mark mark;
	struct incarnations voters;
	unsigned n;

	/* A follower that relays the leader's reply may still have a different entry at this
	 * index. */
	if ((own->role != ROLE_LEADER && own->commit < op->revision) ||
	    !disk_mark_at(&node->disk, op->revision, &mark))
		mark = check_place(w, op->revision)->committed;
	if (view == NULL || check_disks_damaged(w) || !config_steady(w, op->invoked_us) ||
	    !own_config_steady(node, op->invoked_us))
		return;
	voters = check_voters(view);
	n = mark.chain != 0 ? check_holders(w, &voters, op->revision, mark.chain)
	                    : most_holders(w, &voters, op->revision);
	w->stats.writes_checked++;
	if (n <= view->n_voters / 2)
		world_fail(w, CHECK_CONFIRMATION,
		           "%s answers operation %" PRIu64
		           ", and %u of %zu voters have entry %" PRIu64 " on disk",
		           node->name, op->id, n, view->n_voters, op->revision);
}

/* Check that every reply to a retried write reports the same log index. */
static void check_same_place(struct node *node, const struct op *op)
{
	uint64_t *revision = &node->world->checks->revisions[op->id - 1];

	if (*revision == 0)
		*revision = op->revision;
	if (*revision != op->revision)
		world_fail(node->world, CHECK_ONCE,
		           "%s says operation %" PRIu64 " is entry %" PRIu64
		           ", it was entry %" PRIu64,
		           node->name, op->id, op->revision, *revision);
}

void check_reply(struct node *node, const struct op *answer)
{
	if (op_reads(answer->kind)) {
		check_read(node, answer);
		session_read(node, answer);
	} else if (answer->result == RESULT_OK) {
		check_write(node, answer);
		check_same_place(node, answer);
		session_written(node, answer);
	} else if (answer->result == RESULT_UNSUPPORTED) {
		world_fail(node->world, CHECK_RELEASE,
		           "%s answers operation %" PRIu64
		           " as if its members had not agreed on it",
		           node->name, answer->id);
	}
}
