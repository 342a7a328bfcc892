#include "replication/cluster/change.h"

#include <stdio.h>
#include <string.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/change_quorum.h"
#include "replication/cluster/detectors.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/plan.h"
#include "replication/cluster/restored.h"
#include "replication/cluster/standby.h"
#include "replication/cluster/view.h"

static void emit_plan_step(struct cluster *c, enum cluster_action_type type,
                           const struct plan_step *step)
{
	struct cluster_action *action = outbox_add(&c->out, type);

	action->raft_id = step->raft_id;
	action->peer = outbox_strdup(&c->out, change_member_name(c, c->raft, step->raft_id));
	action->text = outbox_strdup(&c->out, step->text);
	c->next_change_us = c->now_us + CHANGE_INTERVAL_US;
}

/* Transfer leadership because the plan removes or demotes this leader. The transfer waits for an
 * up-to-date voter: one that had to catch up first would not win before the others started an
 * election, and the cluster would be unavailable meanwhile. */
static void transfer_leadership(struct cluster *c)
{
	const struct member *target = change_find_member(c, c->raft->plan.subject);

	/* Use this node's replacement if it qualifies, otherwise the best-connected voter. */
	if (target == NULL || c->raft->plan.kind != PLAN_REPLACE ||
	    !view_mutually_reachable(c, target) || !view_is_voter(c, c->raft, target) ||
	    !detectors_is_caught_up(c, target) ||
	    detectors_count_reachable(c, c->raft, target) < view_current_quorum(c, c->raft))
		target = detectors_best_connected(c, view_current_quorum(c, c->raft), true);
	c->next_change_us = c->now_us + view_transfer_interval_us(c);
	if (target != NULL)
		detectors_transfer_to(c, target);
}

static void execute_plan_step(struct cluster *c)
{
	static const enum cluster_action_type actions[] = {
	    [STEP_ADMIT] = CLUSTER_ADMIT,   [STEP_PROMOTE] = CLUSTER_PROMOTE,
	    [STEP_DEMOTE] = CLUSTER_DEMOTE, [STEP_REMOVE] = CLUSTER_REMOVE,
	    [STEP_END] = CLUSTER_PLAN_END,
	};
	struct plan_step step;

	plan_next_step(c, c->raft, &step);
	if (step.type == STEP_TRANSFER) {
		transfer_leadership(c);
		return;
	}
	if (step.type == STEP_WAIT)
		return;
	if (step.type == STEP_END)
		step.raft_id = c->raft->plan.id;
	emit_plan_step(c, actions[step.type], &step);
}

static void begin_plan(struct cluster *c, const struct raft_plan *plan, const char *reason)
{
	struct cluster_action *action = outbox_add(&c->out, CLUSTER_PLAN);

	action->plan = *plan;
	action->plan.id = c->random | 1;
	action->text = outbox_strdup(&c->out, reason);
	c->next_change_us = c->now_us + CHANGE_INTERVAL_US;
}

/* --- Join requests --------------------------------------------------------------------------- */

void change_handle_membership_request(struct cluster *c, struct member *m,
                                      const struct wire_membership_request *request)
{
	(void)c;
	if (m->header.identity == IDENTITY_EMPTY)
		m->join_request = request->voter ? JOIN_VOTER : JOIN_STANDBY;
}

/* Start a membership plan for the first valid join request. Returns true if one was started. */
static bool grant_join_request(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];
		struct membership_command command = {.type = MEMBERSHIP_CMD_PLAN,
		                                     .kind = PLAN_STANDBY};
		struct membership_decision result;
		char reason[STATUS_REASON_MAX];

		if (m->join_request == JOIN_NONE || view_is_configured(c->raft, m))
			continue;
		if (m->join_request == JOIN_VOTER)
			command.kind = PLAN_JOIN;
		m->join_request = JOIN_NONE; /* the node repeats its request */
		memcpy(command.subject, m->name, sizeof command.subject);
		cluster_validate_command(c, c->raft, c->now_us, &command, &result);
		if (result.st != ST_OK)
			continue;
		(void)snprintf(reason, sizeof reason, "%.100s requested to join", m->name);
		begin_plan(c, &result.plan, reason);
		return true;
	}
	return false;
}

/* --- Periodic work --------------------------------------------------------------------------- */

static void update_two_voters_alarm(struct cluster *c)
{
	const struct raft_view *raft = c->raft;

	if (!raft->config_committed || raft->n_members == 0)
		return;
	if (raft->n_voters == 2)
		alarm_raise(c, cluster_self(c), ALARM_TWO_VOTERS,
		            "the cluster cannot tolerate any failure; add a third voter with "
		            "ERLMCP_JOIN=voter or "
		            "`erlmcp-admin cluster join`");
	else
		alarm_clear(c, cluster_self(c), ALARM_TWO_VOTERS);
}

/* Raise ALARM_RECOVERING while a recovered cluster has fewer voters than ERLMCP_QUORUM_SIZE and
 * serves with a simple majority of them. Once it reaches that size, the setting is enforced
 * again. */
static void update_recovery_state(struct cluster *c)
{
	const struct raft_view *raft = c->raft;

	if (!c->identity.recovering || !raft->config_committed || raft->n_members == 0)
		return;
	if (restored_awaits_seeds(c))
		return;
	if (raft->n_voters >= c->config.quorum_size) {
		c->identity.recovering = false;
		(void)outbox_add(&c->out, CLUSTER_PERSIST);
		alarm_clear(c, cluster_self(c), ALARM_RECOVERING);
		return;
	}
	alarm_raise(
	    c, cluster_self(c), ALARM_RECOVERING,
	    "the cluster has fewer voters than ERLMCP_QUORUM_SIZE=%u and uses a simple majority "
	    "until it reaches that size. Start its seeds with empty data directories, and they "
	    "rejoin; add other voters with `erlmcp-admin cluster join NODE`",
	    c->config.quorum_size);
}

void change_advance(struct cluster *c)
{
	const struct raft_view *raft = c->raft;
	struct raft_plan plan;
	char reason[STATUS_REASON_MAX];

	if (!raft->started || !c->bootstrap_committed)
		return;
	update_two_voters_alarm(c);
	update_recovery_state(c);
	standby_track_voters(c);
	if (raft->role != ROLE_LEADER || raft->transferring || !raft->term_committed ||
	    !raft->config_committed || c->next_change_us > c->now_us ||
	    !growth_may_change_members(c, raft, c->now_us))
		return;
	if (raft->plan.id != 0)
		execute_plan_step(c);
	else if (!grant_join_request(c) && standby_plan_takeover(c, &plan, reason))
		begin_plan(c, &plan, reason);
}
