#include "replication/cluster/rounds.h"

#include <assert.h>

#include "replication/cluster/heartbeats.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/lease.h"
#include "replication/cluster/quorum.h"
#include "replication/cluster/view.h"

void rounds_handle_heartbeat(struct cluster *c, struct member *m,
                             const struct wire_heartbeat *heartbeat)
{
	const struct raft_view *raft = c->raft;

	if (!raft->started || !heartbeat->started || heartbeat->term != raft->term || m->untrusted)
		return;
	if (raft->role == ROLE_LEADER && heartbeat->role == ROLE_FOLLOWER &&
	    heartbeat->leader_id == raft->self_id) {
		m->ack_id = m->header.raft_id;
		m->ack_term = heartbeat->term;
		m->ack_round = heartbeat->round;
	} else if (raft->role == ROLE_FOLLOWER && heartbeat->role == ROLE_LEADER &&
	           raft->leader_id == m->header.raft_id) {
		m->round_term = heartbeat->term;
		m->round = heartbeat->round;
	}
}

void rounds_start(struct cluster *c)
{
	assert(c->raft->role == ROLE_LEADER);
	/* Rounds left pending in an earlier term are never confirmed. */
	if (c->round_term != c->raft->term)
		c->confirmed_round = c->round;
	c->round_term = c->raft->term;
	if (c->confirmed_round == c->round)
		c->hedge_us = c->now_us + ROUND_HEDGE_US;
	c->round++;
	for (size_t i = 0; i < c->n_members; i++) {
		if (c->hedge_us == 0 || !c->members[i].hedge_only)
			heartbeat_schedule_now(c, &c->members[i]);
	}
}

void rounds_hedge(struct cluster *c)
{
	if (c->hedge_us == 0 || c->now_us < c->hedge_us)
		return;
	c->hedge_us = 0;
	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].hedge_only)
			heartbeat_schedule_now(c, &c->members[i]);
	}
}

/* While rounds complete quickly, skip in the next round the members that were not needed for this
 * one. */
static void update_hedge_set(struct cluster *c)
{
	const bool quick = c->hedge_us != 0;

	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		m->hedge_only =
		    quick && (m->ack_term != c->round_term || m->ack_round < c->confirmed_round);
	}
	c->hedge_us = quick && c->confirmed_round < c->round ? c->now_us + ROUND_HEDGE_US : 0;
}

uint64_t rounds_current(const struct cluster *c, const struct raft_view *raft)
{
	if (raft->role == ROLE_LEADER)
		return c->round_term == raft->term ? c->round : 0;
	if (raft->role != ROLE_FOLLOWER || raft->leader_id == 0)
		return 0;
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->identified && m->header.raft_id == raft->leader_id)
			return m->round_term == raft->term ? m->round : 0;
	}
	return 0;
}

/* Return the latest round that voter has acknowledged in this term, or 0. */
static int64_t acked_round(const struct cluster *c, const struct raft_member *voter)
{
	if (voter->id == c->raft->self_id)
		return (int64_t)c->round;
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->ack_id == voter->id && m->ack_term == c->raft->term && !m->untrusted)
			/* Ignore an acknowledgment of a round that was never started. */
			return m->ack_round <= c->round ? (int64_t)m->ack_round : 0;
	}
	return 0;
}

void rounds_confirm(struct cluster *c)
{
	const struct raft_view *raft = c->raft;
	int64_t acks[MEMBERS_MAX];
	struct cluster_action *action;
	uint64_t round;
	size_t n = 0;

	if (!raft->started || raft->role != ROLE_LEADER || c->round_term != raft->term)
		return;
	for (size_t i = 0; i < raft->n_members; i++) {
		if (raft->members[i].voter)
			acks[n++] = acked_round(c, &raft->members[i]);
	}
	round = (uint64_t)quorum_value(acks, n, view_quorum_for(c, n), 0);
	if (round <= c->confirmed_round)
		return;
	assert(round <= c->round);
	c->confirmed_round = round;
	update_hedge_set(c);
	action = outbox_add(&c->out, CLUSTER_CONFIRMED);
	action->term = raft->term;
	action->round = round;
}

bool cluster_has_quorum_with(const struct cluster *c, const struct raft_view *raft,
                             const char *peer, int64_t now_us)
{
	const uint64_t peer_id = cluster_peer_id(c, peer);
	unsigned votes = 0;

	if (c->state == CLUSTER_STOPPED || lease_end_us(c, raft) <= now_us)
		return false;
	for (size_t i = 0; i < raft->n_members; i++) {
		const struct raft_member *m = &raft->members[i];

		votes += m->voter && (m->id == raft->self_id || m->id == peer_id);
	}
	return votes >= view_quorum_for(c, raft->n_voters);
}
