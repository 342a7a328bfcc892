#include "replication/cluster/lease.h"

#include <assert.h>
#include <sys/param.h>

#include "replication/cluster/internal.h"
#include "replication/cluster/quorum.h"
#include "replication/cluster/view.h"

/* Shorten a duration measured on a peer's clock, in case the local clock runs slower. */
static int64_t subtract_drift(int64_t span_us)
{
	return span_us - span_us / LEASE_DRIFT_DIVISOR;
}

/* Record m's promise not to vote. m must be following this node in the current term. */
static void record_promise(struct cluster *c, struct member *m,
                           const struct wire_heartbeat *heartbeat)
{
	int64_t end = heartbeat->echo_us + subtract_drift(heartbeat->promise_us);
	bool fresh = m->promise_term != heartbeat->term || m->promise_id != m->header.raft_id;

	if (fresh || end > m->promise_end_us)
		m->promise_end_us = end;
	m->promise_id = m->header.raft_id;
	m->promise_term = heartbeat->term;
	assert(c->raft->role == ROLE_LEADER);
}

static void record_leader_lease(struct cluster *c, const struct member *m,
                                const struct wire_heartbeat *heartbeat)
{
	/* No promise lasts longer, whatever the leader claims. */
	const int64_t left_us =
	    MIN(heartbeat->lease_left_us, (int64_t)c->identity.promise_max_ms * 1000);
	int64_t end = heartbeat->echo_us + subtract_drift(left_us);
	bool same =
	    c->confirmation_term == heartbeat->term && c->confirmation_leader == m->header.raft_id;

	if (heartbeat->lease_left_us == 0)
		end = 0; /* the leader released its lease, which revokes this copy too */
	else if (same && end < c->confirmation_end_us)
		return;
	c->confirmation_term = heartbeat->term;
	c->confirmation_leader = m->header.raft_id;
	c->confirmation_end_us = end;
}

void lease_handle_heartbeat(struct cluster *c, struct member *m,
                            const struct wire_heartbeat *heartbeat)
{
	const struct raft_view *raft = c->raft;

	if (!raft->started || !heartbeat->started || heartbeat->term != raft->term || m->untrusted)
		return;
	/* An echoed timestamp that predates this link may come from an earlier process of this
	 * node. */
	if (heartbeat->echo_us < m->linked_us || heartbeat->echo_us == 0)
		return;
	if (raft->role == ROLE_LEADER && heartbeat->role == ROLE_FOLLOWER &&
	    heartbeat->leader_id == raft->self_id)
		record_promise(c, m, heartbeat);
	else if (raft->role == ROLE_FOLLOWER && heartbeat->role == ROLE_LEADER &&
	         raft->leader_id == m->header.raft_id)
		record_leader_lease(c, m, heartbeat);
}

int64_t lease_promise_end_us(const struct cluster *c, const struct raft_view *raft,
                             const struct raft_member *voter)
{
	if (voter->id == raft->self_id)
		return LEASE_FOREVER_US; /* a leader ends its lease before it steps down */
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->promise_id == voter->id && m->promise_term == raft->term && !m->untrusted)
			return m->promise_end_us;
	}
	return 0;
}

static int64_t promised_until_us(const struct cluster *c, const struct raft_view *raft,
                                 unsigned needed)
{
	int64_t ends[MEMBERS_MAX];
	size_t n = 0;
	int64_t end;

	if (!raft->started || raft->role != ROLE_LEADER || raft->transferring ||
	    raft->term == c->released_term)
		return 0;
	for (size_t i = 0; i < raft->n_members; i++) {
		if (raft->members[i].voter)
			ends[n++] = lease_promise_end_us(c, raft, &raft->members[i]);
	}
	end = quorum_value(ends, n, needed, 0);
	return end > c->config.lease_guard_us ? end - c->config.lease_guard_us : 0;
}

int64_t lease_end_us(const struct cluster *c, const struct raft_view *raft)
{
	return promised_until_us(c, raft, view_quorum_for(c, raft->n_voters));
}

int64_t lease_for_change_end_us(const struct cluster *c, const struct raft_view *raft)
{
	return promised_until_us(c, raft, view_quorum_for_change(c, raft->n_voters));
}

static int64_t follower_lease_end_us(const struct cluster *c, const struct raft_view *raft)
{
	if (!raft->started || raft->role != ROLE_FOLLOWER || raft->leader_id == 0 ||
	    raft->term != c->confirmation_term || raft->leader_id != c->confirmation_leader)
		return 0;
	return c->confirmation_end_us;
}

int64_t lease_confirmed_until_us(const struct cluster *c, const struct raft_view *raft)
{
	return raft->role == ROLE_LEADER ? lease_end_us(c, raft) : follower_lease_end_us(c, raft);
}

void cluster_release_lease(struct cluster *c)
{
	c->released_term = c->term;
	/* Let the pending leadership transfer finish before attempting another. */
	c->next_transfer_us = c->now_us + view_transfer_interval_us(c);
}
