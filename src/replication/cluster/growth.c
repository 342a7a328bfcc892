#include "replication/cluster/growth.h"

#include "replication/cluster/internal.h"

static bool is_eligible(const struct cluster *c)
{
	return c->sole_voter && c->config.quorum_size_is_default && c->config.n_expected > 1;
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

/* A silent seed may not exist yet, so it gets only as long as a restarted voter abstains. A seed in
 * another cluster may be a sole voter too, and then neither must serve. */
static bool must_wait_for_seeds(const struct cluster *c)
{
	const bool just_started = c->now_us < c->raft_started_us + c->config.promise_max_us;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];
		const bool is_loading =
		    m->alive && m->header.identity != IDENTITY_EMPTY && !m->reported.started;

		if (is_self(c, m) || !m->expected)
			continue;
		if (m->foreign || is_loading)
			return true;
		if (!m->alive && just_started)
			return true;
	}
	return false;
}

void growth_advance(struct cluster *c)
{
	if (!c->raft->started || c->growth == GROWTH_OUTDATED)
		return;
	if (!is_eligible(c))
		c->growth = GROWTH_NONE;
	else if (has_peer_moved_on(c))
		c->growth = GROWTH_OUTDATED;
	else if (!must_wait_for_seeds(c))
		c->growth = GROWTH_EXEMPT;
}
