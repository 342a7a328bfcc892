#include "replication/cluster/plan.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "replication/cluster/change_quorum.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

/* Inputs and output for computing the next step of a membership plan. */
struct plan_context {
	const struct cluster *c;
	const struct raft_view *raft;
	const struct raft_member *subject; /* NULL if not in the configuration */
	const struct raft_member *other;
	const char *subject_name;
	const char *other_name;
	struct plan_step *step;
};

static void set_step(struct plan_context *p, enum plan_step_type type, uint64_t raft_id,
                     const char *fmt, ...) PRINTF(4, 5);

static void set_step(struct plan_context *p, enum plan_step_type type, uint64_t raft_id,
                     const char *fmt, ...)
{
	va_list args;

	p->step->type = type;
	p->step->raft_id = raft_id;
	va_start(args, fmt);
	(void)vsnprintf(p->step->text, sizeof p->step->text, fmt, args);
	va_end(args);
}

/* Return a voter other than removed_id that still counts as up but has missed several heartbeats
 * and may be failing, or NULL. */
static const struct member *find_late_voter(const struct plan_context *p, uint64_t removed_id)
{
	for (size_t i = 0; i < p->c->n_members; i++) {
		const struct member *m = &p->c->members[i];

		if (!is_self(p->c, m) && m->header.raft_id != removed_id &&
		    view_is_voter(p->c, p->raft, m) && m->alive &&
		    view_is_late(p->c, m, p->c->now_us))
			return m;
	}
	return NULL;
}

/* Return true if a quorum remains up after removing and adding the given voters (0 for none).
 * Otherwise set a STEP_WAIT with the reason. */
static bool require_quorum(struct plan_context *p, uint64_t removed_id, uint64_t added_id)
{
	const struct change_quorum s = change_quorum_after(p->c, p->raft, removed_id, added_id);
	const struct member *late = removed_id == 0 ? NULL : find_late_voter(p, removed_id);

	if (change_quorum_is_met(&s) && late == NULL)
		return true;
	if (late != NULL) {
		set_step(p, STEP_WAIT, 0, "waiting for a heartbeat from %.100s", late->name);
		return false;
	}
	set_step(p, STEP_WAIT, 0, "waiting: the change would leave %u of %u voters up, %u needed",
	         s.available, s.voters, s.quorum);
	return false;
}

/* Return true if this leader may add a member or a voter; otherwise set a STEP_WAIT. The plan may
 * have begun before the leader was restarted without its seeds. */
static bool require_seeds(struct plan_context *p)
{
	if (!growth_needs_seeds(p->c))
		return true;
	set_step(p, STEP_WAIT, 0, "waiting until %.100s is restarted with ERLMCP_SEED_NODES",
	         p->c->config.self);
	return false;
}

/* Return true if the subject already receives the log. Otherwise set the next step toward that. */
static bool ensure_learner(struct plan_context *p)
{
	const struct member *m = change_find_member(p->c, p->raft->plan.subject);

	if (p->subject != NULL && !p->subject->spare)
		return true;
	if (m == NULL && p->subject == NULL) {
		set_step(p, STEP_END, 0,
		         "the new node has gone or lost its disk, and was not added");
		return false;
	}
	if (!require_seeds(p))
		return false;
	if (m != NULL && m->seed_match == SEEDS_MISMATCH)
		set_step(p, STEP_WAIT, 0, "waiting for %.100s, whose seed nodes include no member",
		         p->subject_name);
	else if (change_member_is_reachable(p->c, p->raft, p->raft->plan.subject))
		set_step(p, STEP_ADMIT, p->raft->plan.subject, "adding %.100s as a learner",
		         p->subject_name);
	else
		set_step(p, STEP_WAIT, 0, "waiting for %.100s, which is unreachable",
		         p->subject_name);
	return false;
}

/* Return true if the subject has nearly caught up; otherwise set a STEP_WAIT. libraft blocks other
 * changes during a promotion, so start one only if it will finish quickly. */
static bool require_caught_up(struct plan_context *p)
{
	const struct member *m = change_find_member(p->c, p->subject->id);
	const uint64_t applied = m == NULL || !m->reported.started ? 0 : m->reported.applied;
	const uint64_t behind = p->raft->commit > applied ? p->raft->commit - applied : 0;

	if (applied > 0 && behind <= CAUGHT_UP_LAG_MAX)
		return true;
	set_step(p, STEP_WAIT, 0, "waiting for %.100s, which is %" PRIu64 " entries behind",
	         p->subject_name, behind);
	return false;
}

/* Return true if the subject is already a voter. Otherwise set the next step toward that. */
static bool ensure_voter(struct plan_context *p)
{
	if (!ensure_learner(p))
		return false;
	if (p->subject->voter)
		return true;
	if (!require_seeds(p))
		return false;
	if (!change_member_is_reachable(p->c, p->raft, p->subject->id))
		set_step(p, STEP_WAIT, 0, "waiting for %.100s, which is unreachable",
		         p->subject_name);
	else if (require_caught_up(p) && require_quorum(p, 0, p->subject->id))
		set_step(p, STEP_PROMOTE, p->subject->id, "promoting %.100s to voter",
		         p->subject_name);
	return false;
}

/* If target is the leader, set a STEP_TRANSFER and return true. A leader must step down before it
 * is removed or demoted. */
static bool transfer_if_leader(struct plan_context *p, const struct raft_member *target)
{
	if (target->id != p->raft->leader_id)
		return false;
	set_step(p, STEP_TRANSFER, target->id, "%.100s is transferring leadership", target->name);
	return true;
}

static void plan_removal(struct plan_context *p, const struct raft_member *target)
{
	if (!transfer_if_leader(p, target) && (!target->voter || require_quorum(p, target->id, 0)))
		set_step(p, STEP_REMOVE, target->id, "removing %.100s", target->name);
}

static void plan_demotion(struct plan_context *p, const struct raft_member *target)
{
	if (!transfer_if_leader(p, target) && require_quorum(p, target->id, 0))
		set_step(p, STEP_DEMOTE, target->id, "demoting %.100s to standby", target->name);
}

/* --- Next step for each kind of plan --------------------------------------------------------- */

static void next_join(struct plan_context *p)
{
	if (ensure_voter(p))
		set_step(p, STEP_END, 0, "%.100s is a voter", p->subject_name);
}

static void next_standby(struct plan_context *p)
{
	if (ensure_learner(p))
		set_step(p, STEP_END, 0, "%.100s is a standby", p->subject_name);
}

static bool ensure_role_of_replaced(struct plan_context *p)
{
	if (p->other->voter)
		return ensure_voter(p);
	return ensure_learner(p);
}

static void next_replace(struct plan_context *p)
{
	if (p->other == NULL && p->subject == NULL)
		set_step(p, STEP_END, 0, "%.100s is no longer a member", p->subject_name);
	else if (p->other == NULL)
		set_step(p, STEP_END, 0, "%.100s has joined as a %s", p->subject_name,
		         p->subject->voter ? "voter" : "standby");
	else if (ensure_role_of_replaced(p))
		plan_removal(p, p->other);
}

static void next_promote(struct plan_context *p)
{
	if (p->subject == NULL)
		set_step(p, STEP_END, 0, "%.100s is no longer a member", p->subject_name);
	else if (ensure_voter(p))
		set_step(p, STEP_END, 0, "%.100s is a voter", p->subject_name);
}

static void next_demote(struct plan_context *p)
{
	if (p->subject == NULL)
		set_step(p, STEP_END, 0, "%.100s is no longer a member", p->subject_name);
	else if (!p->subject->voter)
		set_step(p, STEP_END, 0, "%.100s is a standby", p->subject_name);
	else
		plan_demotion(p, p->subject);
}

static void next_leave(struct plan_context *p)
{
	if (p->subject == NULL)
		set_step(p, STEP_END, 0, "the member was removed");
	else
		plan_removal(p, p->subject);
}

/* A takeover is automatic, so it is abandoned if the voter returns or the standby fails before the
 * promotion. */
static void next_takeover(struct plan_context *p)
{
	bool voter_down = p->other != NULL && p->other->voter &&
	                  !change_member_is_reachable(p->c, p->raft, p->other->id);
	bool ready = p->subject != NULL && !p->subject->spare &&
	             change_member_is_reachable(p->c, p->raft, p->subject->id);

	if (p->subject != NULL && p->subject->voter) {
		if (p->other != NULL && p->other->voter)
			plan_demotion(p, p->other);
		else
			set_step(p, STEP_END, 0, "%.100s is a voter, %.100s is a standby",
			         p->subject_name, p->other_name);
	} else if (!voter_down) {
		set_step(p, STEP_END, 0, "%.100s is reachable again; no change was made",
		         p->other_name);
	} else if (!ready) {
		set_step(p, STEP_END, 0, "%.100s is also unavailable", p->subject_name);
	} else {
		(void)ensure_voter(p);
	}
}

static void next_unknown(struct plan_context *p)
{
	set_step(p, STEP_WAIT, 0,
	         "change started by a newer release: upgrade this node or cancel the change");
}

static void (*const step_handlers[PLAN_KIND_COUNT])(struct plan_context *p) = {
    [PLAN_NONE] = next_unknown,    [PLAN_JOIN] = next_join,         [PLAN_STANDBY] = next_standby,
    [PLAN_REPLACE] = next_replace, [PLAN_PROMOTE] = next_promote,   [PLAN_DEMOTE] = next_demote,
    [PLAN_LEAVE] = next_leave,     [PLAN_TAKEOVER] = next_takeover,
};

void plan_next_step(const struct cluster *c, const struct raft_view *raft, struct plan_step *ret)
{
	const struct raft_plan *plan = &raft->plan;
	struct plan_context p = {
	    .c = c,
	    .raft = raft,
	    .subject = raft_view_find_id(raft, plan->subject),
	    .other = raft_view_find_id(raft, plan->other),
	    .subject_name = change_member_name(c, raft, plan->subject),
	    .other_name = change_member_name(c, raft, plan->other),
	    .step = ret,
	};

	assert(plan->id != 0);
	step_handlers[plan->kind](&p);
}

void plan_describe(const struct cluster *c, const struct raft_view *raft,
                   const struct raft_plan *plan, char ret[STATUS_REASON_MAX])
{
	/* Text before and after the subject's name, and whether the other member's name follows. */
	static const struct {
		const char *before;
		const char *behind;
		bool other;
	} formats[PLAN_KIND_COUNT] = {
	    [PLAN_NONE] = {"unknown change of ", "", false},
	    [PLAN_JOIN] = {"", " joins", false},
	    [PLAN_STANDBY] = {"", " joins as a standby", false},
	    [PLAN_REPLACE] = {"", " replaces ", true},
	    [PLAN_PROMOTE] = {"", " is promoted", false},
	    [PLAN_DEMOTE] = {"", " is demoted", false},
	    [PLAN_LEAVE] = {"", " leaves", false},
	    [PLAN_TAKEOVER] = {"standby ", " takes over from ", true},
	};

	assert(plan->kind < PLAN_KIND_COUNT);
	(void)snprintf(ret, STATUS_REASON_MAX, "%s%.100s%s%.100s", formats[plan->kind].before,
	               change_member_name(c, raft, plan->subject), formats[plan->kind].behind,
	               formats[plan->kind].other ? change_member_name(c, raft, plan->other) : "");
}
