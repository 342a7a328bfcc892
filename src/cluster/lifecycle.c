#include "cluster/lifecycle.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/internal.h"
#include "cluster/lease.h"
#include "cluster/state_reason.h"
#include "cluster/view.h"

#define BIT(state) (1U << (state))

static const unsigned next_states[CLUSTER_STATES] = {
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
static int64_t verdict_us(const struct cluster *c)
{
	const int64_t end_us = lease_confirmed_until_us(c, c->raft);
	const int64_t longest_us = c->now_us + c->config.promise_max_us;

	return (end_us < longest_us ? end_us : longest_us) +
	       LATE_HEARTBEATS * c->config.heartbeat_interval_us;
}

static void move(struct cluster *c, enum cluster_state next, const char *why)
{
	struct cluster_action *action;

	assert(next_states[c->state] & BIT(next));
	action = outbox_add(&c->out, CLUSTER_STATE);
	action->from = c->state;
	action->to = next;
	action->term = c->term;
	action->reachable = view_reachable(c, c->raft);
	action->needed = view_needed(c, c->raft);
	action->text = outbox_text(&c->out, why);
	c->starting = c->state == CLUSTER_FORMING;
	c->state = next;
	c->state_since_us = c->now_us;
	c->sync_known = false;
	c->majority_us = next == CLUSTER_DEGRADED ? verdict_us(c) : -1;
	c->served |= next == CLUSTER_SERVING || next == CLUSTER_DEGRADED;
}

/* --- Transition conditions ------------------------------------------------------------------- */

static bool confirmed(const struct cluster *c)
{
	return lease_confirmed_until_us(c, c->raft) > c->now_us && view_strict_enough(c, c->raft);
}

/* A follower has caught up once it has applied a commit index that the leader reported after
 * syncing began. A leader has caught up once an entry of its own term is committed. */
static bool in_sync(struct cluster *c)
{
	const struct raft_view *raft = c->raft;

	if (raft->role == ROLE_LEADER)
		return raft->term_committed;
	for (size_t i = 0; i < c->n_members && !c->sync_known; i++) {
		const struct member *m = &c->members[i];

		if (m->known && m->head.raft_id == raft->leader_id &&
		    m->arrived_us >= c->state_since_us) {
			c->sync_known = true;
			c->sync_index = m->said.commit;
		}
	}
	return c->sync_known && raft->last_applied >= c->sync_index;
}

/* Return the deadline for the first lease after startup. It allows for promises made before the
 * restart to expire, followed by an election. */
static int64_t patience_end_us(const struct cluster *c)
{
	return c->state_since_us + c->config.promise_max_us + 2 * c->config.detection_us;
}

/* --- Transition function for each state ------------------------------------------------------ */

static enum cluster_state serving_or_degraded(const struct cluster *c)
{
	return view_complete(c, c->raft) ? CLUSTER_SERVING : CLUSTER_DEGRADED;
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
	if (confirmed(c))
		return in_sync(c) ? serving_or_degraded(c) : CLUSTER_SYNCING;
	return c->starting && c->now_us < patience_end_us(c) ? CLUSTER_SYNCING : CLUSTER_FENCED;
}

static enum cluster_state from_serving(struct cluster *c)
{
	return confirmed(c) ? serving_or_degraded(c) : CLUSTER_FENCED;
}

static enum cluster_state from_fenced(struct cluster *c)
{
	return confirmed(c) ? CLUSTER_SYNCING : CLUSTER_FENCED;
}

static enum cluster_state from_stopped(struct cluster *c)
{
	(void)c;
	return CLUSTER_STOPPED;
}

static enum cluster_state (*const rules[CLUSTER_STATES])(struct cluster *c) = {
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
	return from + c->config.shutdown_delay_us;
}

static struct cluster_action *tell_countdown(struct cluster *c, enum cluster_action_type type,
                                             bool up)
{
	struct cluster_action *action = outbox_add(&c->out, type);
	char why[STATUS_WHY_MAX];

	why_describe(c, c->raft, c->now_us, CLUSTER_FENCED, why);
	action->up = up;
	action->force = c->config.force_shutdown;
	action->span_us = up ? lifecycle_countdown_end_us(c) - c->now_us : 0;
	action->reachable = view_reachable(c, c->raft);
	action->needed = view_needed(c, c->raft);
	action->text = outbox_text(&c->out, why);
	return action;
}

static void count_down(struct cluster *c)
{
	bool minority =
	    c->state == CLUSTER_FENCED && view_reachable(c, c->raft) < view_needed(c, c->raft);

	if (minority != (c->countdown_since_us >= 0)) {
		c->countdown_since_us = minority ? c->now_us : -1;
		c->shutdown_told = false;
		(void)tell_countdown(c, CLUSTER_COUNTDOWN, minority);
	}
	if (!minority || c->shutdown_told || c->now_us < lifecycle_countdown_end_us(c))
		return;
	c->shutdown_told = true;
	(void)tell_countdown(c, CLUSTER_SHUTDOWN, true);
	if (c->config.force_shutdown)
		move(c, CLUSTER_STOPPED, "minority countdown is over and FORCE_SHUTDOWN is set");
}

/* --- State machine driver -------------------------------------------------------------------- */

static void remember_confirmation(struct cluster *c)
{
	int64_t end = lease_confirmed_until_us(c, c->raft);

	if (end <= c->now_us)
		return;
	c->confirmed_end_us = end;
	c->confirmed_term = c->raft->term;
	c->confirmed_leader = c->raft->role == ROLE_LEADER ? c->raft->self_id : c->raft->leader_id;
}

static void tell_majority(struct cluster *c)
{
	struct cluster_action *action;

	if (c->majority_us < 0 || c->now_us < c->majority_us ||
	    view_reachable(c, c->raft) < view_needed(c, c->raft))
		return;
	c->majority_us = -1;
	action = outbox_add(&c->out, CLUSTER_MAJORITY);
	action->reachable = view_reachable(c, c->raft);
	action->needed = view_needed(c, c->raft);
}

void lifecycle_advance(struct cluster *c)
{
	enum cluster_state next = rules[c->state](c);
	unsigned moves = 0;

	remember_confirmation(c);
	while (next != c->state) {
		char why[STATUS_WHY_MAX];

		/* the longest chain is fenced -> syncing -> serving */
		assert(moves++ < CLUSTER_STATES);
		why_describe(c, c->raft, c->now_us, next, why);
		move(c, next, why);
		next = rules[c->state](c);
	}
	tell_majority(c);
	count_down(c);
}

void lifecycle_stop(struct cluster *c, const char *why)
{
	move(c, CLUSTER_STOPPED, why);
}

void lifecycle_reset(struct cluster *c, const struct member *m, uint64_t boot, uint64_t stored)
{
	char why[STATUS_WHY_MAX];
	struct cluster_action *action;

	(void)snprintf(why, sizeof why,
	               "rolled-back disk: %.100s saw boot %" PRIu64 " and entries up to %" PRIu64
	               " of this node, its disk says boot %" PRIu64 " and %" PRIu64,
	               m->name, boot, stored, c->identity.boot, c->stored);
	move(c, CLUSTER_STOPPED, why);
	action = outbox_add(&c->out, CLUSTER_RESET);
	action->text = outbox_text(&c->out, why);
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
