#include "replication/cluster/growth.h"

#include <sys/param.h>

#include "replication/cluster/internal.h"
#include "replication/cluster/lease.h"
#include "replication/cluster/view.h"

bool growth_may_be_old_copy(const struct cluster *c)
{
	return c->sole_voter && !c->had_other_voters;
}

bool growth_is_distrusted(const struct cluster *c)
{
	return growth_may_be_old_copy(c) && c->growth != GROWTH_TRUSTED;
}

bool growth_awaits_second_voter(const struct cluster *c)
{
	return c->sole_voter && c->config.n_expected > 1 && view_quorum_for(c, 1) > 1;
}

bool growth_needs_seeds(const struct cluster *c)
{
	return c->sole_voter && c->config.n_expected == 1;
}

bool growth_is_under_way(const struct cluster *c)
{
	const struct raft_view *raft = c->raft;

	if (raft->n_voters != 1 || raft->n_members == 1 || raft->plan.kind != PLAN_JOIN)
		return false;
	return !growth_is_distrusted(c) && view_all_reachable(c, raft);
}

bool growth_hides_lease(const struct cluster *c, const struct member *m)
{
	const bool follows = m->sent_us != 0 && m->reported.leader_id == c->raft->self_id;

	return growth_may_be_old_copy(c) && (m->unlisted || !follows);
}

/* Unlike m->foreign, the latest header outlasts the link. */
static bool has_foreign_seed(const struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->expected && m->header.cluster_id != 0 &&
		    m->header.cluster_id != c->identity.cluster_id)
			return true;
	}
	return false;
}

/* Otherwise, two nodes that each once ran alone could each admit a new node, and both serve. */
static bool is_meant_to_grow(const struct cluster *c)
{
	return c->config.quorum_size_is_default && c->config.join == JOIN_NONE &&
	       !has_foreign_seed(c);
}

bool growth_may_change_members(const struct cluster *c, const struct raft_view *raft,
                               int64_t now_us)
{
	if (lease_for_change_end_us(c, raft) > now_us)
		return true;
	if (raft->role != ROLE_LEADER || !growth_awaits_second_voter(c))
		return false;
	return c->growth == GROWTH_TRUSTED && is_meant_to_grow(c);
}

/* A sole voter is the only possible leader, and stores every entry before it is committed. */
static bool has_peer_moved_on(const struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (!m->alive || !m->reported.started)
			continue;
		if (m->reported.leader_id != 0 && m->reported.leader_id != c->raft->self_id)
			return true;
		if (m->reported.commit > c->raft->last_stored)
			return true;
	}
	return false;
}

/* A joining node is never unlisted: it stays empty until its addition has been committed. With an
 * explicit ERLMCP_QUORUM_SIZE=1, the operator has declared that all such peers were removed. */
static void mark_unlisted_peers(struct cluster *c)
{
	const bool is_meant_to_be_alone =
	    !c->config.quorum_size_is_default && c->config.quorum_size == 1;

	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];
		const bool was_listed = m->boot_id == m->header.raft_id; /* by this process */

		m->unlisted = growth_may_be_old_copy(c) && !is_meant_to_be_alone && !was_listed &&
		              m->header.cluster_id == c->identity.cluster_id &&
		              !view_is_member(c->raft, m);
	}
}

static bool has_live_unlisted_peer(const struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].unlisted && c->members[i].alive)
			return true;
	}
	return false;
}

/* A silent seed may not exist yet, so it gets only as long as a restarted voter abstains. A process
 * that was paused has not listened meanwhile. */
static bool must_wait_for_seeds(const struct cluster *c)
{
	const int64_t since_us = MAX(c->raft_started_us, c->resumed_us);
	const bool just_started = c->now_us < since_us + c->config.promise_max_us;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];
		const bool is_loading =
		    m->alive && m->header.identity != IDENTITY_EMPTY && !m->reported.started;

		if (is_self(c, m) || !m->expected)
			continue;
		if (is_loading || (!m->alive && just_started))
			return true;
	}
	return false;
}

static enum growth_state next_state(const struct cluster *c)
{
	if (!growth_may_be_old_copy(c))
		return GROWTH_TRUSTED;
	if (c->growth == GROWTH_OUTDATED || has_peer_moved_on(c))
		return GROWTH_OUTDATED;
	if (c->config.quorum_size == 1)
		return GROWTH_TRUSTED;
	if (has_live_unlisted_peer(c))
		return GROWTH_IN_DOUBT;
	return must_wait_for_seeds(c) ? c->growth : GROWTH_TRUSTED;
}

void growth_advance(struct cluster *c)
{
	if (!c->raft->started)
		return;
	c->had_other_voters |= c->raft->n_voters > 0 && !c->sole_voter;
	mark_unlisted_peers(c);
	c->growth = next_state(c);
}
