#include "replication/cluster/lifecycle.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "replication/cluster/conflict.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/lease.h"
#include "replication/cluster/quorum.h"
#include "replication/cluster/restored.h"
#include "replication/cluster/state_reason.h"
#include "replication/cluster/view.h"

#define BIT(state) (1U << (state))

enum { STALL_EVIDENCE_US = 5000000 }; /* outlasts several connection attempts */

static const unsigned next_states[CLUSTER_STATE_COUNT] = {
    [CLUSTER_FORMING] = BIT(CLUSTER_SYNCING) | BIT(CLUSTER_STOPPED),
    [CLUSTER_SYNCING] =
        BIT(CLUSTER_SERVING) | BIT(CLUSTER_DEGRADED) | BIT(CLUSTER_FENCED) | BIT(CLUSTER_STOPPED),
    [CLUSTER_SERVING] = BIT(CLUSTER_DEGRADED) | BIT(CLUSTER_FENCED) | BIT(CLUSTER_STOPPED),
    [CLUSTER_DEGRADED] = BIT(CLUSTER_SERVING) | BIT(CLUSTER_FENCED) | BIT(CLUSTER_STOPPED),
    [CLUSTER_FENCED] = BIT(CLUSTER_SYNCING) | BIT(CLUSTER_STOPPED),
    [CLUSTER_STOPPED] = 0,
};

/* Return the time at which a degraded node can be sure that it is in the majority. The current
 * lease rests on old heartbeats, and more members may be about to time out. If the node still
 * serves after that lease has expired, a majority has renewed it. */
static int64_t majority_report_time_us(const struct cluster *c)
{
	const int64_t end_us = lease_confirmed_until_us(c, c->raft);
	const int64_t longest_us = c->now_us + c->config.promise_max_us;

	return (end_us < longest_us ? end_us : longest_us) +
	       LATE_HEARTBEATS * c->config.heartbeat_interval_us;
}

static void transition_to(struct cluster *c, enum cluster_state next, const char *reason)
{
	struct cluster_action *action;

	assert(next_states[c->state] & BIT(next));
	action = outbox_add(&c->out, CLUSTER_STATE);
	action->from = c->state;
	action->to = next;
	action->term = c->term;
	action->reachable = view_reachable_voters(c, c->raft);
	action->needed = view_current_quorum(c, c->raft);
	action->text = outbox_strdup(&c->out, reason);
	c->starting = c->state == CLUSTER_FORMING;
	c->state = next;
	c->state_since_us = c->now_us;
	c->sync_known = false;
	c->majority_report_us = next == CLUSTER_DEGRADED ? majority_report_time_us(c) : -1;
	c->served |= next == CLUSTER_SERVING || next == CLUSTER_DEGRADED;
}

/* --- Transition conditions ------------------------------------------------------------------- */

static bool is_confirmed(const struct cluster *c)
{
	return lease_confirmed_until_us(c, c->raft) > c->now_us &&
	       view_meets_local_quorum(c, c->raft) && c->members[c->self].conflict.index == 0;
}

/* A follower has caught up once it has applied a commit index that the leader reported after
 * syncing began. A leader has caught up once an entry of its own term is committed. */
static bool has_caught_up(struct cluster *c)
{
	const struct raft_view *raft = c->raft;

	if (raft->role == ROLE_LEADER)
		return raft->term_committed;
	for (size_t i = 0; i < c->n_members && !c->sync_known; i++) {
		const struct member *m = &c->members[i];

		if (m->identified && m->header.raft_id == raft->leader_id &&
		    m->arrived_us >= c->state_since_us) {
			c->sync_known = true;
			c->sync_index = m->reported.commit;
		}
	}
	return c->sync_known && raft->last_applied >= c->sync_index;
}

/* Return the deadline for the first lease after startup. It allows for promises made before the
 * restart to expire, followed by an election. */
static int64_t startup_grace_end_us(const struct cluster *c)
{
	return c->state_since_us + c->config.promise_max_us + 2 * c->config.detection_us;
}

/* --- Transition function for each state ------------------------------------------------------ */

static enum cluster_state serving_or_degraded(const struct cluster *c)
{
	return view_all_reachable(c, c->raft) ? CLUSTER_SERVING : CLUSTER_DEGRADED;
}

static enum cluster_state from_forming(struct cluster *c)
{
	bool ready = c->identity.state != IDENTITY_EMPTY && c->raft->started;

	return ready ? CLUSTER_SYNCING : CLUSTER_FORMING;
}

/* The first lease is measured from a heartbeat sent before the log was opened, and may expire
 * before it is renewed. That indicates a slow start, not a partition, so do not fence during the
 * grace period. */
static enum cluster_state from_syncing(struct cluster *c)
{
	if (conflict_is_fenced(c))
		return CLUSTER_FENCED;
	if (is_confirmed(c))
		return has_caught_up(c) ? serving_or_degraded(c) : CLUSTER_SYNCING;
	return c->starting && c->now_us < startup_grace_end_us(c) ? CLUSTER_SYNCING
	                                                          : CLUSTER_FENCED;
}

static enum cluster_state from_serving(struct cluster *c)
{
	return is_confirmed(c) ? serving_or_degraded(c) : CLUSTER_FENCED;
}

static enum cluster_state from_fenced(struct cluster *c)
{
	return is_confirmed(c) ? CLUSTER_SYNCING : CLUSTER_FENCED;
}

static enum cluster_state from_stopped(struct cluster *c)
{
	(void)c;
	return CLUSTER_STOPPED;
}

static enum cluster_state (*const transitions[CLUSTER_STATE_COUNT])(struct cluster *c) = {
    [CLUSTER_FORMING] = from_forming, [CLUSTER_SYNCING] = from_syncing,
    [CLUSTER_SERVING] = from_serving, [CLUSTER_DEGRADED] = from_serving,
    [CLUSTER_FENCED] = from_fenced,   [CLUSTER_STOPPED] = from_stopped,
};

/* --- Minority shutdown countdown ------------------------------------------------------------- */

/* If the node has never served, the countdown begins after the start period. Otherwise the first
 * node to start after a full outage would shut down while waiting for the others. */
int64_t lifecycle_countdown_end_us(const struct cluster *c)
{
	int64_t from = c->countdown_since_us;

	if (from < 0)
		return -1;
	if (!c->served && from < c->started_us + c->config.start_period_us)
		from = c->started_us + c->config.start_period_us;
	return MAX(from + c->config.shutdown_delay_us, c->postponed_until_us);
}

/* Return the latest time since which the network has connected this node to a quorum, or 0. */
static int64_t quorum_connected_us(const struct cluster *c, const struct raft_view *raft)
{
	int64_t times[MEMBERS_MAX];
	size_t n = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (view_is_voter(c, raft, m))
			times[n++] = is_self(c, m) ? c->now_us : m->connected_us;
	}
	return quorum_value(times, n, view_current_quorum(c, raft), 0);
}

bool lifecycle_quorum_is_stalled(const struct cluster *c, const struct raft_view *raft,
                                 int64_t now_us)
{
	return c->countdown_since_us >= 0 &&
	       quorum_connected_us(c, raft) >
	           MAX(c->countdown_since_us, now_us - STALL_EVIDENCE_US);
}

/* Extend an expired countdown unless this node has observed a partition for the whole delay.
 *
 * Late heartbeats suffice for fencing, which ends by itself. A shutdown does not, and on starved
 * processors or slow disks, the heartbeats within a majority are late too. "Timeouts and
 * failure detection" in doc/internals/safety.md has the rule. */
static void postpone_countdown(struct cluster *c)
{
	const int64_t delay_us = c->config.shutdown_delay_us;
	const int64_t end_us = lifecycle_countdown_end_us(c);
	struct cluster_action *action;
	int64_t cut_off_end_us;
	int64_t until_us;

	if (end_us < 0 || c->now_us < end_us || c->shutdown_emitted)
		return;
	cut_off_end_us = quorum_connected_us(c, c->raft) + delay_us;
	until_us = MIN(MAX(end_us, cut_off_end_us) + c->countdown_paused_us, c->now_us + delay_us);
	c->countdown_paused_us = 0;
	if (until_us <= c->now_us)
		return;
	c->postponed_until_us = until_us;
	action = outbox_add(&c->out, CLUSTER_POSTPONED);
	action->span_us = until_us - c->now_us;
	action->text = cut_off_end_us > end_us
	                   ? "a quorum was connected, but did not respond in time"
	                   : "this node was paused";
}

static struct cluster_action *emit_countdown(struct cluster *c, enum cluster_action_type type,
                                             bool running)
{
	struct cluster_action *action = outbox_add(&c->out, type);
	char reason[STATUS_REASON_MAX];

	state_reason_format(c, c->raft, c->now_us, CLUSTER_FENCED, reason);
	action->up = running;
	action->force = c->config.force_shutdown;
	action->span_us = running ? lifecycle_countdown_end_us(c) - c->now_us : 0;
	action->reachable = view_reachable_voters(c, c->raft);
	action->needed = view_current_quorum(c, c->raft);
	action->text = outbox_strdup(&c->out, reason);
	return action;
}

static void update_countdown(struct cluster *c)
{
	bool minority = c->state == CLUSTER_FENCED && !conflict_is_fenced(c) &&
	                !growth_is_under_way(c) && !restored_awaits_seeds(c) &&
	                view_reachable_voters(c, c->raft) < view_current_quorum(c, c->raft);

	if (minority != (c->countdown_since_us >= 0)) {
		c->countdown_since_us = minority ? c->now_us : -1;
		c->countdown_paused_us = 0;
		c->shutdown_emitted = false;
		(void)emit_countdown(c, CLUSTER_COUNTDOWN, minority);
	}
	postpone_countdown(c);
	if (!minority || c->shutdown_emitted || c->now_us < lifecycle_countdown_end_us(c))
		return;
	c->shutdown_emitted = true;
	(void)emit_countdown(c, CLUSTER_SHUTDOWN, true);
	if (c->config.force_shutdown)
		transition_to(c, CLUSTER_STOPPED,
		              "minority countdown expired and FORCE_SHUTDOWN is set");
}

/* --- State machine driver -------------------------------------------------------------------- */

static void save_confirmation(struct cluster *c)
{
	int64_t end = lease_confirmed_until_us(c, c->raft);

	if (end <= c->now_us)
		return;
	/* A sole voter's endless lease ends when a second voter is added. */
	c->confirmed_end_us = MIN(end, c->now_us + c->config.promise_max_us);
	c->confirmed_term = c->raft->term;
	c->confirmed_leader = c->raft->role == ROLE_LEADER ? c->raft->self_id : c->raft->leader_id;
}

static void report_majority(struct cluster *c)
{
	struct cluster_action *action;

	if (c->majority_report_us < 0 || c->now_us < c->majority_report_us ||
	    view_reachable_voters(c, c->raft) < view_current_quorum(c, c->raft))
		return;
	c->majority_report_us = -1;
	action = outbox_add(&c->out, CLUSTER_MAJORITY);
	action->reachable = view_reachable_voters(c, c->raft);
	action->needed = view_current_quorum(c, c->raft);
}

void lifecycle_advance(struct cluster *c)
{
	enum cluster_state next = transitions[c->state](c);
	unsigned moves = 0;

	save_confirmation(c);
	while (next != c->state) {
		char reason[STATUS_REASON_MAX];

		/* the longest chain is fenced -> syncing -> serving */
		assert(moves++ < CLUSTER_STATE_COUNT);
		state_reason_format(c, c->raft, c->now_us, next, reason);
		transition_to(c, next, reason);
		next = transitions[c->state](c);
	}
	report_majority(c);
	update_countdown(c);
}

void lifecycle_stop(struct cluster *c, const char *reason)
{
	transition_to(c, CLUSTER_STOPPED, reason);
}

void lifecycle_reset(struct cluster *c, const struct member *m, uint64_t boot, uint64_t stored)
{
	char reason[STATUS_REASON_MAX];
	struct cluster_action *action;

	(void)snprintf(reason, sizeof reason,
	               "rolled-back disk: %.100s saw boot count %" PRIu64 " and log index %" PRIu64
	               ", but the local disk has boot count %" PRIu64 " and log index %" PRIu64,
	               m->name, boot, stored, c->identity.boot, c->initial_stored);
	transition_to(c, CLUSTER_STOPPED, reason);
	action = outbox_add(&c->out, CLUSTER_RESET);
	action->text = outbox_strdup(&c->out, reason);
}

int64_t lifecycle_deadline_us(const struct cluster *c)
{
	int64_t countdown = lifecycle_countdown_end_us(c);
	int64_t end = c->confirmed_end_us;
	int64_t deadline = c->now_us + IDLE_TICK_US;

	if (end > c->now_us && end < deadline)
		deadline = end;
	if (countdown > c->now_us && countdown < deadline)
		deadline = countdown;
	return deadline;
}
