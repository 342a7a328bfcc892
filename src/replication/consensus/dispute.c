#include "replication/consensus/dispute.h"

#include <string.h>

/* How many of the longest election timeouts the others get to elect another leader. The refusal
 * must end, because the disputed member's log may have been repaired since. */
enum { VOTE_REFUSAL_TIMEOUTS = 5 };

/* Return the index of a committed entry that a log with this term at this index cannot contain, or
 * 0 if there is none. Terms never decrease along a log, so this also bounds the terms of entries
 * that this node has compacted or has yet to commit. */
static raft_index contradicted_index(const struct consensus *c, raft_index index, raft_term term)
{
	const struct raft_trail *t = &c->raft.trail;
	const raft_index commit = c->raft.commit_index;
	const raft_term local = trail_term(t, index);

	if (index > commit)
		return term < trail_term(t, commit) ? commit : 0;
	if (local != 0)
		return term != local ? index : 0;
	return index < t->snapshot.index && term > t->snapshot.term ? index : 0;
}

static raft_index find_contradiction(const struct consensus *c, const struct wire_raft_message *w)
{
	const struct raft_install_snapshot *snapshot = &w->message.install_snapshot;
	const struct raft_append_entries *append = &w->message.append_entries;
	struct wire_entry_iter iter = wire_iter_begin(w);
	struct wire_entry e;
	raft_index index;
	raft_index found;

	if (w->kind == RAFT_INSTALL_SNAPSHOT)
		return contradicted_index(c, snapshot->last_index, snapshot->last_term);
	index = append->prev_log_index;
	found = contradicted_index(c, index, append->prev_log_term);
	while (found == 0 && index < c->raft.commit_index && wire_iter_next(&iter, &e))
		found = contradicted_index(c, ++index, e.term);
	return found;
}

bool dispute_rejects_leader(struct consensus *c, raft_id from, const struct wire_raft_message *w)
{
	const raft_term term = w->kind == RAFT_INSTALL_SNAPSHOT ? w->message.install_snapshot.term
	                                                        : w->message.append_entries.term;
	raft_index index;

	if (c->dispute.leader_id == from && c->dispute.term == term)
		return true;
	index = find_contradiction(c, w);
	if (index == 0)
		return false;
	c->dispute = (struct raft_dispute){.leader_id = from, .term = term, .index = index};
	c->dispute_ms = consensus_now_ms(c);
	return true;
}

bool dispute_rejects_candidate(struct consensus *c, raft_id from)
{
	return c->dispute.leader_id == from &&
	       consensus_now_ms(c) - c->dispute_ms <
	           (int64_t)c->config.election_max_ms * VOTE_REFUSAL_TIMEOUTS;
}

static void record_term(struct term_history *history, raft_index index, raft_term term)
{
	if (term <= history->starts[0].term)
		return;
	memmove(&history->starts[1], &history->starts[0],
	        sizeof history->starts - sizeof history->starts[0]);
	history->starts[0] = (struct term_start){.index = index, .term = term};
}

void dispute_track_commit(struct consensus *c)
{
	const struct raft_trail *t = &c->raft.trail;
	const raft_index commit = c->raft.commit_index;
	raft_index first = t->offset + 1;

	if (commit == c->terms_commit)
		return;
	/* A snapshot from the leader has replaced the log, and need not share its history. */
	if (t->offset > c->terms_commit)
		memset(&c->terms, 0, sizeof c->terms);
	c->terms_commit = commit;
	for (unsigned i = t->front; i != t->back && first <= commit; i = (i + 1) % t->size) {
		if (first > t->records[i].index)
			continue;
		record_term(&c->terms, first, t->records[i].term);
		first = t->records[i].index + 1;
	}
	if (trail_term(t, commit) > c->dispute.term)
		c->dispute = (struct raft_dispute){0};
}
