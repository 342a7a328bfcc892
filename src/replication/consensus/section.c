/* Sections of code that call into libraft, and the reactions to its state changes that follow them.
 */
#include <assert.h>

#include "lib/base/array.h"
#include "lib/base/fnv.h"
#include "replication/consensus/dispute.h"
#include "replication/consensus/internal.h"

void libraft_enter(struct consensus *c)
{
	c->depth++;
	c->generation++;
	c->io.capacity = c->disk->capacity;
}

/* A new leader must commit an entry in its own term before it knows the commit index and can serve
 * reads. libraft appends one only if the log has uncommitted entries. */
/* NOLINTNEXTLINE(misc-no-recursion): a flag prevents reentry */
static void ensure_term_entry(struct consensus *c)
{
	const struct raft *r = &c->raft;
	raft_index last = trail_last_index(&r->trail);

	if (r->state != RAFT_LEADER || raft_transferee(r) != 0 ||
	    c->barrier_term == r->current_term || c->failed)
		return;
	c->barrier_term = r->current_term;
	if (last > 0 && trail_term(&r->trail, last) == r->current_term)
		return;
	libraft_enter(c);
	if (raft_barrier(&c->raft, &c->barrier, NULL) != 0)
		consensus_anomaly(c, "cannot append the barrier entry for the new term: %s",
		                  raft_errmsg(&c->raft));
	libraft_leave(c);
}

/* Hash the state reported by consensus_get_view(), except the promise, to detect changes. */
static uint64_t state_hash(const struct consensus *c)
{
	const struct raft *r = &c->raft;
	const uint64_t words[] = {r->state,
	                          r->current_term,
	                          consensus_leader_id(c),
	                          r->commit_index,
	                          r->last_applied,
	                          r->last_stored,
	                          c->dispute.term,
	                          r->configuration_committed_index,
	                          r->configuration_uncommitted_index,
	                          raft_transferee(r)};
	uint64_t hash = FNV64_BASIS;

	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		hash = fnv64_step(hash, words[i]);
	return hash;
}

static void notify_if_changed(struct consensus *c)
{
	uint64_t hash = state_hash(c);

	if (hash == c->notified_hash)
		return;
	c->notified_hash = hash;
	if (c->ops.on_state_change != NULL)
		c->ops.on_state_change(c->ops.arg);
}

/* Process libraft's state changes and invoke the application's callbacks. Repeat if a callback
 * reenters libraft. */
/* NOLINTNEXTLINE(misc-no-recursion): a flag prevents reentry */
static void process_state_changes(struct consensus *c)
{
	if (c->processing) {
		c->reprocess = true;
		return;
	}
	c->processing = true;
	do {
		c->reprocess = false;
		election_timer_update(c);
		inflight_poll(c);
		ensure_term_entry(c);
		change_poll(c);
		dispute_track_commit(c);
		commit_checkpoint_save_if_due(c);
		outcome_queue_deliver(c);
		notify_if_changed(c);
	} while (c->reprocess && !c->closing);
	c->processing = false;
}

/* NOLINTNEXTLINE(misc-no-recursion): a flag prevents reentry */
void libraft_leave(struct consensus *c)
{
	assert(c->depth > 0);
	c->depth--;
	if (c->depth == 0 && c->started && !c->closing)
		process_state_changes(c);
	c->generation++;
}
