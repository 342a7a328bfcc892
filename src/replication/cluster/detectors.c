#include "replication/cluster/detectors.h"

#include <sys/param.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/lease.h"
#include "replication/cluster/links.h"
#include "replication/cluster/slow_disk.h"
#include "replication/cluster/view.h"

enum {
	/* After a restart or a healed partition, a member's links come up one at a time. A link
	 * that is younger than this does not show that its ends are better connected. */
	LINK_SETTLED_US = 1000000,
	LINK_SETUP_ROUND_TRIPS = 8,     /* if longer: EPMD, TCP, TLS, handshake and heartbeat */
	DETECTION_SKEW_MAX_US = 250000, /* between the nodes that notice the same failure */
	/* Each recent leader change during a partial partition multiplies the transfer delay. */
	DAMPING_FACTOR = 4,
	/* Those leader changes are forgotten once no link has gone up or down for this long. */
	DAMPING_RESET_US = 10000000,
};

/* Return true if this node or m cannot persist the other's newer term. A separate disk alarm covers
 * that case. */
static bool term_waits_for_disk(const struct cluster *c, const struct member *m)
{
	if (m->reported.term > c->raft->term)
		return c->raft->disk_hung;
	return m->reported.term < c->raft->term && m->disk_stall_since_us != 0;
}

/* Describe how link heartbeats and Raft disagree about member m, or return NULL if they agree. */
static const char *describe_disagreement(const struct cluster *c, const struct member *m)
{
	const struct raft_view *raft = c->raft;
	bool is_our_leader = raft->role == ROLE_FOLLOWER && raft->leader_id == m->header.raft_id;

	if (m->foreign || m->conflict.index != 0 || c->members[c->self].conflict.index != 0)
		return NULL;
	if (!m->alive)
		return is_our_leader && raft->promise_us > 0
		           ? "is not sending link heartbeats, but Raft still receives its messages "
		             "as leader"
		           : NULL;
	if (!m->reported.started || !view_mutually_reachable(c, m) || term_waits_for_disk(c, m))
		return NULL;
	if (raft->role == ROLE_LEADER && m->reported.term <= raft->term &&
	    m->reported.leader_id != raft->self_id)
		return "is reachable, but does not follow this node as Raft leader";
	if (m->reported.role == ROLE_LEADER && m->reported.term >= raft->term && !is_our_leader)
		return "is reachable and reports being the leader, but its Raft messages are not "
		       "arriving";
	return NULL;
}

/* One detection timeout is too short. A normal election takes longer,
 * because Raft must wait for promises to expire and the link detector need not. Allow several
 * timeouts so that elections do not raise the alarm. */
int64_t detectors_grace_period_us(const struct cluster *c)
{
	int64_t unit = c->config.promise_max_us > c->config.detection_us ? c->config.promise_max_us
	                                                                 : c->config.detection_us;

	return DISAGREE_GRACE_PERIODS * unit;
}

void detectors_compare(struct cluster *c)
{
	if (!c->raft->started)
		return;
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];
		const char *description;

		if (is_self(c, m) || !m->identified ||
		    raft_view_find_id(c->raft, m->header.raft_id) == NULL)
			continue;
		description = describe_disagreement(c, m);
		if (description == NULL) {
			m->disagree_since_us = -1;
			alarm_clear(c, m, ALARM_DETECTORS);
		} else if (m->disagree_since_us < 0) {
			m->disagree_since_us = c->now_us;
		} else if (c->now_us - m->disagree_since_us > detectors_grace_period_us(c)) {
			alarm_raise(c, m, ALARM_DETECTORS, "%.100s %s", m->name, description);
		}
	}
}

/* Return true if the member's reachability row was reported within the detection timeout. This
 * node's own row is always fresh. */
static bool row_is_fresh(const struct cluster *c, size_t idx)
{
	const struct reach_row *row = &c->rows[idx];

	return idx == c->self ||
	       (row->reported_us >= 0 && c->now_us - row->reported_us < c->config.detection_us);
}

/* Return true if the reachability matrix shows that members a and b can reach each other. */
static bool mutually_reachable(const struct cluster *c, size_t a, size_t b)
{
	return row_is_fresh(c, a) && row_is_fresh(c, b) && c->rows[a].edges[b].up &&
	       c->rows[b].edges[a].up;
}

/* Count the voters that the member at idx reaches in both directions, including itself. Links that
 * came up after up_by_us are ignored. */
static unsigned count_reachable(const struct cluster *c, const struct raft_view *raft, size_t idx,
                                int64_t up_by_us)
{
	unsigned n = 1;

	for (size_t i = 0; i < c->n_members; i++) {
		if (i != idx && mutually_reachable(c, idx, i) &&
		    c->rows[idx].edges[i].since_us <= up_by_us &&
		    c->rows[i].edges[idx].since_us <= up_by_us &&
		    view_is_voter(c, raft, &c->members[i]))
			n++;
	}
	return n;
}

unsigned detectors_count_reachable(const struct cluster *c, const struct raft_view *raft,
                                   const struct member *m)
{
	return count_reachable(c, raft, (size_t)(m - c->members), INT64_MAX);
}

bool detectors_row_is_fresh(const struct cluster *c, const struct member *m)
{
	return row_is_fresh(c, (size_t)(m - c->members));
}

/* Return true if this leader cannot reach a quorum, or released its lease for a transfer that
 * failed and so cannot hold one again in this term. */
static bool must_transfer(const struct cluster *c)
{
	const struct raft_view *raft = c->raft;

	if (!raft->started || raft->role != ROLE_LEADER || raft->transferring)
		return false;
	return raft->term == c->released_term || cluster_in_minority(c, raft);
}

bool detectors_is_caught_up(const struct cluster *c, const struct member *m)
{
	const struct raft_view *raft = c->raft;

	return m->reported.started && m->reported.term == raft->term &&
	       m->reported.leader_id == raft->self_id &&
	       m->reported.applied + CAUGHT_UP_LAG_MAX >= raft->commit;
}

/* Like detectors_best_connected(), but ignore links that came up after up_by_us. */
static const struct member *find_best_connected(const struct cluster *c, unsigned min_reach,
                                                bool caught_up_only, int64_t up_by_us)
{
	const struct member *best = NULL;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];
		unsigned reach;

		if (is_self(c, m) || m->untrusted || !view_mutually_reachable(c, m) ||
		    !view_is_voter(c, c->raft, m) ||
		    (caught_up_only && !detectors_is_caught_up(c, m)))
			continue;
		reach = count_reachable(c, c->raft, i, up_by_us);
		if (reach < min_reach)
			continue;
		best = m;
		min_reach = reach + 1;
	}
	return best;
}

const struct member *detectors_best_connected(const struct cluster *c, unsigned min_reach,
                                              bool caught_up_only)
{
	return find_best_connected(c, min_reach, caught_up_only, INT64_MAX);
}

bool detectors_leader_is_stable(const struct cluster *c)
{
	const struct raft_view *raft = c->raft;

	return raft->started && raft->role == ROLE_LEADER && raft->term_committed &&
	       !raft->transferring && raft->config_committed && raft->plan.id == 0 &&
	       c->next_change_us <= c->now_us && lease_end_us(c, raft) > c->now_us;
}

/* Return true if any link in the reachability matrix went up or down after since_us. */
static bool any_link_changed(const struct cluster *c, int64_t since_us)
{
	for (size_t i = 0; i < c->n_members; i++) {
		for (size_t j = 0; j < c->n_members; j++) {
			if (i != j && c->rows[i].edges[j].since_us > since_us)
				return true;
		}
	}
	return false;
}

/* Count the leader changes that happen during a partial partition. Every node keeps its own count,
 * because any of them may be the next leader to decide on a transfer. */
static void update_damping(struct cluster *c)
{
	const struct raft_view *raft = c->raft;

	if (c->partial_leader_changes > 0 && !any_link_changed(c, c->now_us - DAMPING_RESET_US))
		c->partial_leader_changes = 0;
	if (!raft->started || raft->leader_id == 0 || raft->term == c->last_leader_term)
		return;
	if (c->last_leader_term != 0 && links_any_cut(c))
		c->partial_leader_changes++;
	c->last_leader_term = raft->term;
}

/* Return how long a follower must stay better connected before it is made leader.
 *
 * Nodes notice a failed member at about the same time, but their reports take a moment to arrive,
 * so the shortest delay is longer than that. It must end before a follower that has lost this
 * leader gives up (cluster_is_cut_from_leader()), which would stop its cluster-wide instances. A
 * transfer briefly fences every node, so the delay grows if earlier transfers did not end the
 * trouble, as with a member whose links all lose packets. */
static int64_t transfer_delay_us(const struct cluster *c)
{
	const int64_t report_us =
	    LATE_HEARTBEATS * c->config.heartbeat_interval_us + cluster_longest_rtt_us(c);
	int64_t delay = MIN(c->config.detection_us, DETECTION_SKEW_MAX_US) + report_us;

	for (unsigned i = 0; i < c->partial_leader_changes && delay < TRANSFER_DELAY_US; i++)
		delay *= DAMPING_FACTOR;
	return delay < TRANSFER_DELAY_US ? delay : TRANSFER_DELAY_US;
}

/* Return a caught-up follower that reaches strictly more voters than this leader, once a follower
 * has done so for transfer_delay_us(); otherwise NULL. Transferring to it lets nodes that are
 * partitioned only from this leader serve again. Each such transfer increases connectivity, so
 * leadership cannot cycle while the links stay as they are. */
static const struct member *find_better_leader(struct cluster *c)
{
	const bool stable = detectors_leader_is_stable(c);
	const unsigned needed = stable ? view_current_quorum(c, c->raft) : 0;
	const unsigned better = stable ? view_reachable_voters(c, c->raft) + 1 : 0;
	const unsigned min_reach = better > needed ? better : needed;
	const int64_t setup_us = LINK_SETUP_ROUND_TRIPS * cluster_longest_rtt_us(c);
	const int64_t settled_us =
	    c->now_us - (setup_us > LINK_SETTLED_US ? setup_us : LINK_SETTLED_US);

	/* Under load a follower's reported lag varies, which must not restart the delay. */
	if (!stable || better > c->raft->n_voters ||
	    find_best_connected(c, min_reach, false, settled_us) == NULL) {
		c->better_since_us = -1;
		return NULL;
	}
	if (c->better_since_us < 0)
		c->better_since_us = c->now_us;
	if (c->now_us - c->better_since_us <= transfer_delay_us(c))
		return NULL;
	return find_best_connected(c, min_reach, true, settled_us);
}

void detectors_transfer_to(struct cluster *c, const struct member *target)
{
	struct cluster_action *action = outbox_add(&c->out, CLUSTER_TRANSFER);

	action->raft_id = target->header.raft_id;
	action->peer = target->name;
	c->next_transfer_us = c->now_us + view_transfer_interval_us(c);
}

void detectors_maybe_transfer(struct cluster *c)
{
	const struct member *target;
	const struct member *faster;

	update_damping(c);
	target = find_better_leader(c);
	faster = slow_disk_check(c);
	if (target == NULL)
		target = faster;
	if (must_transfer(c)) {
		target = detectors_best_connected(c, view_current_quorum(c, c->raft), true);
		if (target == NULL)
			target =
			    detectors_best_connected(c, view_current_quorum(c, c->raft), false);
	} else if (target == NULL) {
		c->next_transfer_us = c->now_us;
	}
	if (target == NULL || c->now_us < c->next_transfer_us)
		return;
	detectors_transfer_to(c, target);
}
