#include "replication/cluster/growth.h"

#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

bool growth_may_be_old_copy(const struct cluster *c)
{
	const bool is_meant_to_be_alone =
	    !c->config.quorum_size_is_default && c->config.quorum_size == 1;

	return c->sole_voter && !is_meant_to_be_alone && !c->identity.recovering;
}

bool growth_hides_lease(const struct cluster *c, const struct member *m)
{
	const bool follows = m->sent_us != 0 && m->reported.leader_id == c->raft->self_id;

	return growth_may_be_old_copy(c) && (m->unlisted || !follows);
}

void growth_on_foreign_message(struct cluster *c, const struct member *m, struct cursor *body)
{
	struct wire_heartbeat heartbeat;

	if (c->growth != GROWTH_EXEMPT || !m->expected || m->header.type != WIRE_HEARTBEAT)
		return;
	if (wire_get_heartbeat(body, &heartbeat) != ST_OK)
		return;
	if (heartbeat.state == CLUSTER_SERVING || heartbeat.state == CLUSTER_DEGRADED)
		c->growth = GROWTH_NONE;
}

static bool is_eligible(const struct cluster *c)
{
	return c->sole_voter && c->config.quorum_size_is_default && c->config.n_expected > 1 &&
	       c->config.join == JOIN_NONE;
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

/* A joining node is never unlisted: it stays empty until its addition has been committed. */
static void mark_unlisted_peers(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		m->unlisted = growth_may_be_old_copy(c) &&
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

/* Unlike m->foreign, the latest header outlasts the link. */
static bool was_last_seen_foreign(const struct cluster *c, const struct member *m)
{
	return m->header.cluster_id != 0 && m->header.cluster_id != c->identity.cluster_id;
}

/* A silent seed may not exist yet, so it gets only as long as a restarted voter abstains. */
static bool must_wait_for_seeds(const struct cluster *c)
{
	const bool just_started = c->now_us < c->raft_started_us + c->config.promise_max_us;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];
		const bool is_loading =
		    m->alive && m->header.identity != IDENTITY_EMPTY && !m->reported.started;

		if (is_self(c, m) || !m->expected)
			continue;
		if (was_last_seen_foreign(c, m) || is_loading)
			return true;
		if (!m->alive && just_started)
			return true;
	}
	return false;
}

void growth_advance(struct cluster *c)
{
	if (!c->raft->started)
		return;
	mark_unlisted_peers(c);
	if (c->growth == GROWTH_OUTDATED)
		return;
	if (!is_eligible(c))
		c->growth = GROWTH_NONE;
	else if (has_peer_moved_on(c))
		c->growth = GROWTH_OUTDATED;
	else if (has_live_unlisted_peer(c))
		c->growth = GROWTH_NONE;
	else if (!must_wait_for_seeds(c))
		c->growth = GROWTH_EXEMPT;
}
