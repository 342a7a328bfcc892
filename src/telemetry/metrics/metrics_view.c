#include "telemetry/metrics/metrics_view.h"

#include <math.h>
#include <string.h>

/* Set a struct's fields to NaN, from byte offset `from` to `size`. They must all be doubles. */
static void set_nan(void *base, size_t from, size_t size)
{
	const double nan_value = (double)NAN;

	for (size_t at = from; at + sizeof nan_value <= size; at += sizeof nan_value)
		memcpy((char *)base + at, &nan_value, sizeof nan_value);
}

static void fill_recorded(struct metrics_view *v)
{
	const struct metrics *m = v->recorded;
	const uint64_t recoveries = m->auto_recoveries + m->manual_recoveries;

	if (recoveries > 0)
		v->auto_recovery_success_ratio = (double)m->auto_recoveries / (double)recoveries;
	v->partition_active = m->incident.active ? 1 : 0;
	v->partitions = (double)m->partitions;
	v->raft_term_changes = (double)m->term_changes;
	v->raft_leader_changes = (double)m->leader_changes;
	v->raft_leader_deaths = (double)m->leader_deaths;
	v->clock_jumps = (double)m->clock_jumps;
	v->clock_jump_seconds = (double)m->clock_jump_us / 1e6;
}

void metrics_view_init(struct metrics_view *v, const struct metrics *recorded)
{
	memset(v, 0, sizeof *v);
	set_nan(v, offsetof(struct metrics_view, erlang_cluster_members), sizeof *v);
	v->recorded = recorded;
	v->node = "";
	fill_recorded(v);
}

struct metrics_peer *metrics_view_find_peer(struct metrics_view *v, const char *node)
{
	for (size_t i = 0; i < v->n_peers; i++) {
		if (strcmp(v->peers[i].node, node) == 0)
			return &v->peers[i];
	}
	return NULL;
}

static double seconds_or_zero(int64_t us)
{
	return us < 0 ? 0.0 : (double)us / 1e6;
}

static double seconds_or_nan(int64_t us)
{
	return us < 0 ? (double)NAN : (double)us / 1e6;
}

static void fill_peer_status(struct metrics_peer *p, const struct member_status *m,
                             const struct raft_view *raft)
{
	const uint64_t applied = m->self ? raft->last_applied : m->applied;
	const bool known = m->self || m->since_contact_us >= 0;

	p->up = m->self || m->reachable ? 1 : 0;
	p->voter = m->voter ? 1 : 0;
	p->raft_leader = m->raft_id != 0 && m->raft_id == raft->leader_id ? 1 : 0;
	if (known)
		p->lag_entries = raft->commit > applied ? (double)(raft->commit - applied) : 0.0;
	for (size_t i = 0; i < raft->n_members && raft->role == ROLE_LEADER; i++) {
		if (raft->members[i].id == m->raft_id && raft->members[i].id != raft->self_id)
			p->raft_match_index = (double)raft->members[i].match;
	}
	if (m->self)
		return;
	p->reachable = m->reachable ? 1 : 0;
	p->reverse_reachable = m->reachable && m->sees_local_node ? 1 : 0;
	p->last_contact_seconds = seconds_or_nan(m->since_contact_us);
	p->link_up = m->linked ? 1 : 0;
	p->link_rtt_seconds = seconds_or_nan(m->rtt_us);
}

static void fill_peer_counters(struct metrics_view *v, struct metrics_peer *p)
{
	const struct metrics *m = v->recorded;

	p->losses = 0;
	p->returns = 0;
	for (size_t i = 0; i < m->n_members; i++) {
		if (strcmp(m->members[i].name, p->node) != 0)
			continue;
		p->losses = (double)m->members[i].down_count;
		p->returns = (double)m->members[i].up_count;
	}
}

static void fill_members(struct metrics_view *v, const struct cluster_status *c,
                         const struct raft_view *raft)
{
	unsigned reachable = 0;
	unsigned expected = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member_status *m = &c->members[i];
		struct metrics_peer *p = &v->peers[v->n_peers];

		if (!m->member && !m->self)
			continue;
		v->n_peers++;
		p->node = m->name;
		set_nan(p, offsetof(struct metrics_peer, up), sizeof *p);
		fill_peer_status(p, m, raft);
		if (!m->self)
			fill_peer_counters(v, p);
		/* RB-010's critical alerts are about members that are down or split off. In a
		 * partial partition, every member is reachable through another one. */
		if (c->partial_partition)
			p->up = 1;
		expected++;
		reachable += m->self || m->reachable || c->partial_partition;
	}
	v->erlang_cluster_members = reachable;
	v->erlang_expected_members = expected > c->quorum_size ? expected : c->quorum_size;
}

static void fill_node_state(struct metrics_view *v, const struct cluster_status *c, int64_t now_us)
{
	v->state = c->state;
	v->in_minority = c->side == SIDE_MINORITY ? 1 : 0;
	v->state_age_seconds = seconds_or_zero(now_us - c->state_since_us);
	v->reachable_members = c->reachable;
	v->needed_members = c->needed;
	/* A reachable member that cannot store log entries adds no failure tolerance. */
	v->failure_tolerance =
	    (double)(c->n_writable < c->reachable ? c->n_writable : c->reachable) -
	    (double)c->needed;
	v->configured_voters = c->configured;
	v->quorum_size = c->quorum_size;
	v->quorum_mismatch = c->quorum_mismatch ? 1 : 0;
	v->lease_remaining_seconds = seconds_or_zero(c->lease_left_us);
	v->shutdown_countdown_seconds = seconds_or_nan(c->countdown_left_us);
}

static void fill_raft(struct metrics_view *v, const struct raft_view *raft)
{
	v->raft_term = (double)raft->term;
	v->raft_is_leader = raft->started && raft->role == ROLE_LEADER ? 1 : 0;
	v->raft_leader_known = raft->leader_id != 0 ? 1 : 0;
	v->raft_stored_index = (double)raft->last_stored;
	v->raft_commit_index = (double)raft->commit;
	v->raft_applied_index = (double)raft->last_applied;
	v->raft_election_timeout_seconds = seconds_or_zero(raft->election_us);
}

void metrics_view_set_cluster(struct metrics_view *v, const struct cluster_status *c,
                              const struct raft_view *raft, int64_t now_us)
{
	fill_node_state(v, c, now_us);
	fill_raft(v, raft);
	fill_members(v, c, raft);
}
