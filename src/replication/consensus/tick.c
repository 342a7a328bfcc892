/* The functions of consensus.h that drive its timers. timer.c chooses the election timeouts. */
#include <assert.h>

#include "replication/consensus/internal.h"

/* libraft rejects vote requests while a follower has a leader. */
static void forget_leader(struct raft *r)
{
	raft_free(r->follower_state.current_leader.address);
	r->follower_state.current_leader.address = NULL;
	r->follower_state.current_leader.id = 0;
}

/* Call this when the election timer has expired, and with it the promise not to vote. A voter then
 * gives up its leader by campaigning, but libraft only restarts a learner's timer. A learner that
 * missed its promotion would never cast the vote that a quorum may need. */
static void release_learner_vote(struct consensus *c)
{
	struct raft *r = &c->raft;

	if (r->state == RAFT_FOLLOWER && c->learner_asked_ms > (int64_t)r->election_timer_start)
		forget_leader(r);
}

void consensus_on_leader_dead(struct consensus *c, uint64_t leader_id, uint64_t term)
{
	struct raft *r = &c->raft;

	assert(c->depth == 0);
	if (!c->started || c->closing || c->failed || r->state != RAFT_FOLLOWER ||
	    r->current_term != term || consensus_leader_id(c) != leader_id)
		return;
	libraft_enter(c);
	c->dead_leader_term = term;
	c->dead_leader_id = leader_id;
	forget_leader(r);
	libraft_leave(c);
}

int64_t consensus_deadline_us(const struct consensus *c)
{
	const int64_t batch_us = batch_deadline_us(c);
	int64_t due_us;
	int64_t due_ms;

	if (!c->started || c->closing || c->failed)
		return INT64_MAX;
	due_ms = snapshotter_deadline_ms(c);
	if (fetch_deadline_ms(c) < due_ms)
		due_ms = fetch_deadline_ms(c);
	if (send_window_deadline_ms(c) < due_ms)
		due_ms = send_window_deadline_ms(c);
	if (due_ms <= c->last_ms)
		return 0;
	if ((int64_t)raft_timeout(&c->raft) < due_ms)
		due_ms = (int64_t)raft_timeout(&c->raft);
	due_us = due_ms * 1000;
	if (due_us < c->last_tick_us + 1000)
		due_us = c->last_tick_us + 1000;
	return batch_us < due_us ? batch_us : due_us;
}

void consensus_tick(struct consensus *c)
{
	assert(c->depth == 0);
	if (!c->started || c->closing || c->failed)
		return;
	if (c->batch.n > c->batch.n_deferred)
		consensus_flush(c);
	else /* deferred commands outwait heartbeats */
		consensus_flush_if_due(c);
	snapshotter_step(c);
	fetch_step(c);
	send_window_flush_all(c);
	c->last_tick_us = c->ops.now_us(c->ops.arg);
	if (consensus_now_ms(c) < (int64_t)raft_timeout(&c->raft))
		return;
	libraft_enter(c);
	release_learner_vote(c);
	election_timer_before_tick(c);
	c->tick_cb(&c->io);
	libraft_leave(c);
}
