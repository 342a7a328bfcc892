/* Read-only reporting of the cluster module's current state, for operators. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "replication/cluster/clocks.h"
#include "replication/cluster/cluster.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/lease.h"
#include "replication/cluster/lifecycle.h"
#include "replication/cluster/links.h"
#include "replication/cluster/plan.h"
#include "replication/cluster/refused.h"
#include "replication/cluster/restored.h"
#include "replication/cluster/stalled_disk.h"
#include "replication/cluster/state_reason.h"
#include "replication/cluster/view.h"

static const char *const state_names[CLUSTER_STATE_COUNT] = {
    [CLUSTER_FORMING] = "forming",   [CLUSTER_SYNCING] = "syncing", [CLUSTER_SERVING] = "serving",
    [CLUSTER_DEGRADED] = "degraded", [CLUSTER_FENCED] = "fenced",   [CLUSTER_STOPPED] = "stopped",
};

const char *cluster_state_name(enum cluster_state state)
{
	assert(state < CLUSTER_STATE_COUNT);
	return state_names[state];
}

/* Return the side of a partition that this node is on. A fenced node that can reach a quorum is
 * waiting for an election, so it is not reported as being in the minority. */
static enum cluster_side partition_side(const struct cluster *c, const struct cluster_status *s)
{
	if (c->state == CLUSTER_SERVING || c->state == CLUSTER_DEGRADED)
		return SIDE_MAJORITY;
	if (c->state == CLUSTER_FENCED && s->reachable < s->needed)
		return SIDE_MINORITY;
	return SIDE_UNKNOWN;
}

static void fill_member(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                        size_t index, struct member_status *ret)
{
	const struct member *m = &c->members[index];
	const struct raft_member *configured = raft_view_find_name(raft, m->name);
	const uint64_t configured_id = configured != NULL ? configured->id : 0;
	const int64_t since_contact_us = m->last_contact_us < 0 ? -1 : now_us - m->last_contact_us;
	bool self = index == c->self;

	memcpy(ret->name, m->name, sizeof ret->name);
	ret->raft_id = m->identified ? m->header.raft_id : configured_id;
	if (m->identified && raft_view_find_id(raft, m->header.raft_id) != NULL)
		configured = raft_view_find_id(raft, m->header.raft_id);
	ret->member = view_is_configured(raft, m);
	ret->self = self;
	ret->voter = configured != NULL && configured->voter;
	ret->linked = self || m->linked;
	ret->reachable = self || m->alive;
	ret->dead = !self && view_is_dead(c, m);
	ret->sees_local_node = self || view_mutually_reachable(c, m);
	ret->since_contact_us = self ? 0 : since_contact_us;
	ret->rtt_us = self ? 0 : m->rtt_us;
	ret->clock = cluster_clock_offset(c, m->name, now_us);
	ret->wall = clocks_wall_offset(c, m, now_us);
	ret->applied = self ? raft->last_applied : m->reported.applied;
	ret->stored = self ? raft->last_stored : m->reported.stored;
	ret->writable = member_is_writable(m, now_us);
	ret->log_conflict = m->conflict.index != 0;
	ret->may_abstain = self
	                       ? cluster_must_abstain(c, now_us)
	                       : now_us - m->linked_us < (int64_t)c->identity.promise_max_ms * 1000;
	ret->state = self ? c->state : m->reported.state;
	ret->refusal = refused_reason(m, now_us);
}

static void fill_edge(const struct cluster *c, int64_t now_us, size_t from, size_t to,
                      struct edge_status *ret)
{
	const struct reach_row *row = &c->rows[to];
	bool is_local_row = to == c->self;

	ret->known = is_local_row ||
	             (row->reported_us >= 0 && now_us - row->reported_us < c->config.detection_us);
	ret->up = from == to || row->edges[from].up;
	ret->age_us = now_us - row->edges[from].since_us;
}

/* Return true if the status lists m: it is this node, is configured, is sending heartbeats, or was
 * found to belong to another cluster. */
static bool is_listed(const struct cluster *c, const struct raft_view *raft, const struct member *m)
{
	return is_self(c, m) || m->alive || m->foreign || view_is_configured(raft, m);
}

/* Fill order[] with the indices of the listed members, sorted by name, and return their count. */
static size_t sort_members(const struct cluster *c, const struct raft_view *raft,
                           size_t order[MEMBERS_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		size_t index = n;

		if (!is_listed(c, raft, &c->members[i]))
			continue;
		n++;

		for (; index > 0; index--) {
			if (strcmp(c->members[order[index - 1]].name, c->members[i].name) < 0)
				break;
			order[index] = order[index - 1];
		}
		order[index] = i;
	}
	return n;
}

/* Describe the membership change in progress (an operator command or a standby promotion) and its
 * current step. Writes an empty string if there is none. */
static void describe_change(const struct cluster *c, const struct raft_view *raft,
                            char ret[CHANGE_TEXT_MAX])
{
	char description[STATUS_REASON_MAX];
	struct plan_step step;

	ret[0] = '\0';
	if (raft->plan.id == 0)
		return;
	plan_describe(c, raft, &raft->plan, description);
	plan_next_step(c, raft, &step);
	(void)snprintf(ret, CHANGE_TEXT_MAX, "%s: %s", description, step.text);
}

int64_t cluster_unconfirmed_us(const struct cluster *c, const struct raft_view *raft,
                               int64_t now_us)
{
	const int64_t until_us = lease_confirmed_until_us(c, raft);
	int64_t ended_us = until_us > c->confirmed_end_us ? until_us : c->confirmed_end_us;

	if (until_us > now_us)
		return 0;
	if (ended_us == 0)
		ended_us = c->started_us;
	/* The lease ends immediately if the leader is lost or releases it, so the recorded end may
	 * still be in the future. */
	return ended_us < now_us ? now_us - ended_us : 1;
}

void cluster_status(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                    struct cluster_status *ret)
{
	int64_t countdown_end = lifecycle_countdown_end_us(c);
	int64_t lease_left = lease_confirmed_until_us(c, raft) - now_us;
	const enum cause cause = state_reason_cause(c, raft, now_us, c->state);
	size_t order[MEMBERS_MAX] = {0};

	memset(ret, 0, sizeof *ret);
	ret->state = c->state;
	ret->remedy = cause_text(cause)->remedy;
	ret->log_conflict = cause == CAUSE_LOG_CONFLICT;
	ret->disks_lost = cause == CAUSE_DISKS_LOST;
	ret->reachable = view_reachable_voters(c, raft);
	ret->needed = view_current_quorum(c, raft);
	ret->n_writable = count_writable_voters(c, raft, now_us);
	ret->partial_partition = links_partially_partitioned(c, raft);
	ret->log_stalled = cluster_log_is_stalled(c);
	ret->side = partition_side(c, ret);
	ret->configured = (unsigned)(raft->n_members == 0 ? c->config.n_expected : raft->n_voters);
	ret->quorum_size = c->config.quorum_size;
	ret->needs_seeds = growth_needs_seeds(c);
	/* A growing cluster lacks voters. Its quorum size is right, and must not be lowered. */
	ret->awaits_seeds = restored_awaits_seeds(c);
	ret->quorum_mismatch = c->config.quorum_size != ret->configured && !ret->awaits_seeds &&
	                       !growth_awaits_second_voter(c);
	ret->refusal = refused_quorum_loss_reason(c, raft, now_us);
	ret->recovering = c->identity.recovering;
	describe_change(c, raft, ret->change);
	/* The lease of a sole voter never expires; report the maximum lease duration instead. */
	ret->lease_left_us =
	    lease_left > c->config.promise_max_us ? c->config.promise_max_us : lease_left;
	ret->state_since_us = c->state_since_us;
	ret->quorum_stalled = lifecycle_quorum_is_stalled(c, raft, now_us);
	ret->countdown_left_us = countdown_end < 0 ? -1 : 0;
	if (countdown_end > now_us)
		ret->countdown_left_us = countdown_end - now_us;
	ret->served = c->served;
	ret->view_hash = view_hash(c);
	state_reason_format(c, raft, now_us, c->state, ret->reason);
	ret->n_members = sort_members(c, raft, order);
	for (size_t i = 0; i < ret->n_members; i++) {
		fill_member(c, raft, now_us, order[i], &ret->members[i]);
		ret->n_unwritable += !ret->members[i].writable;
		for (size_t j = 0; j < ret->n_members; j++)
			fill_edge(c, now_us, order[i], order[j], &ret->edges[i][j]);
	}
}

const struct member_status *cluster_status_find(const struct cluster_status *status,
                                                const char *name)
{
	for (size_t i = 0; i < status->n_members; i++) {
		if (strcmp(status->members[i].name, name) == 0)
			return &status->members[i];
	}
	return NULL;
}
