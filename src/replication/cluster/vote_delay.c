#include "replication/cluster/vote_delay.h"

#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

/* In promise durations: the voter with the newer log may abstain for one, because it has just
 * restarted too, and has another to win the election. */
enum { VOTE_DELAY_PERIODS = 2 };

/* Heartbeats do not carry the term of the last entry, so the voter's current term stands in for it.
 * A longer log from an earlier term can thus pass for a newer one, which only costs time. */
static bool has_voter_with_newer_log(const struct cluster *c, const struct raft_view *raft,
                                     uint64_t last_term, uint64_t last_index)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (!is_self(c, m) && m->alive && !m->untrusted && view_is_voter(c, raft, m) &&
		    m->reported.term >= last_term && m->reported.stored > last_index)
			return true;
	}
	return false;
}

void vote_delay_advance(struct cluster *c)
{
	const struct raft_view *raft = c->raft;
	const int64_t promise_us = (int64_t)c->identity.promise_max_ms * 1000;

	if (!c->restarted || c->served || !raft->started || c->vote_delay_end_us != 0)
		return;
	if (view_reachable_voters(c, raft) > raft->n_voters / 2 &&
	    has_voter_with_newer_log(c, raft, 0, raft->last_stored))
		c->vote_delay_end_us = c->now_us + VOTE_DELAY_PERIODS * promise_us;
}

bool vote_delay_applies(const struct cluster *c, const struct raft_view *raft, uint64_t last_term,
                        uint64_t last_index, int64_t now_us)
{
	return !c->served && now_us < c->vote_delay_end_us &&
	       has_voter_with_newer_log(c, raft, last_term, last_index);
}
