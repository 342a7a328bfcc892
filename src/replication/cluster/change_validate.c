/* Validation of operator commands that change the membership or transfer leadership.
 *
 * The result describes the command's effect or the reason for rejecting it, with the quorum
 * calculation. No cluster state is modified. */
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "replication/cluster/change_quorum.h"
#include "replication/cluster/detectors.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/plan.h"
#include "replication/cluster/remedies.h"
#include "replication/cluster/restored.h"
#include "replication/cluster/stalled_disk.h"
#include "replication/cluster/view.h"

struct validation {
	const struct cluster *c;
	const struct raft_view *raft;
	const struct membership_command *command;
	const struct raft_member *subject; /* Raft configuration entry, or NULL if absent */
	const struct raft_member *other;
	const struct member *node; /* subject's member table entry, or NULL if unknown */
	struct membership_decision *result;
};

static void append_message(struct validation *v, const char *fmt, ...) PRINTF(2, 3);

/* Append formatted text to the result message. */
static void append_message(struct validation *v, const char *fmt, ...)
{
	const size_t len = strlen(v->result->text);
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(v->result->text + len, sizeof v->result->text - len, fmt, args);
	va_end(args);
}

static bool reject(struct validation *v, enum status st, const char *fmt, ...) PRINTF(3, 4);

/* Set the result's status and message. Always returns false, so that a check can return its
 * value. */
static bool reject(struct validation *v, enum status st, const char *fmt, ...)
{
	va_list args;

	v->result->st = st;
	va_start(args, fmt);
	(void)vsnprintf(v->result->text, sizeof v->result->text, fmt, args);
	va_end(args);
	return false;
}

/* --- Quorum checks --------------------------------------------------------------------------- */

static void append_current_quorum(struct validation *v)
{
	const struct change_quorum now = change_quorum_after(v->c, v->raft, 0, 0);

	append_message(v, "%u of %u voters are up, quorum is %u; ", now.available, now.voters,
	               now.quorum);
	for (size_t i = 0; i < v->c->n_members; i++) {
		if (stalled_disk_suspected(&v->c->members[i], v->c->now_us))
			append_message(v, "%.100s cannot write its log and is not counted; ",
			               v->c->members[i].name);
	}
}

/* Append the voter counts after the change to the message, prefixed with label. If they do not form
 * a quorum, reject the command and return false. */
static bool check_quorum_after(struct validation *v, const char *label, uint64_t removed_id,
                               uint64_t added_id)
{
	const struct change_quorum s = change_quorum_after(v->c, v->raft, removed_id, added_id);

	if (v->result->text[0] == '\0')
		append_current_quorum(v);
	append_message(v, "%s: %u of %u up, quorum is %u; ", label, s.available, s.voters,
	               s.quorum);
	if (change_quorum_is_met(&s))
		return true;
	v->result->st = ST_REFUSED;
	if (s.voters < s.quorum)
		append_message(
		    v, "ERLMCP_QUORUM_SIZE=%u requires more voters than the cluster would have",
		    v->c->config.quorum_size);
	else
		append_message(v, "the cluster would stop serving");
	return false;
}

/* Finish the message, adding a warning if the resulting number of voters is one or even. */
static void append_tolerance_warning(struct validation *v, unsigned voters)
{
	size_t len = strlen(v->result->text);

	if (len >= 2 && v->result->text[len - 1] == ' ')
		v->result->text[len - 2] = '\0';
	if (voters == 2)
		append_message(v, ". WARNING: a cluster with two voters cannot tolerate any "
		                  "failure; add a third");
	else if (voters == 1)
		append_message(v,
		               ". WARNING: a cluster with one voter cannot tolerate any failure");
	else if (voters % 2 == 0)
		append_message(v, ". Note: %u voters tolerate no more failures than %u", voters,
		               voters - 1);
}

/* --- Admission checks ------------------------------------------------------------------------ */

static bool check_reachable(struct validation *v)
{
	const struct member *m = v->node;
	const char *name = v->command->subject;

	/* The node is reconnecting, so the recorded state may describe its previous process. */
	if (m != NULL && m->alive && (!m->linked || m->arrived_us < m->linked_us))
		return reject(v, ST_AGAIN, "%.100s is still connecting: try again", name);
	if (m == NULL || (!m->linked && !m->foreign))
		return reject(v, ST_NOT_FOUND,
		              "%.100s is not connected to leader %.100s: start it with "
		              "ERLMCP_SEED_NODES naming a member, ERLMCP_JOIN=voter or standby, "
		              "and the cluster's cookie",
		              name, v->c->config.self);
	if (m->foreign)
		return reject(v, ST_REFUSED,
		              "%.100s belongs to another cluster: move its data directory aside, "
		              "keeping homes in place, and start it again",
		              name);
	if (!view_mutually_reachable(v->c, m) || m->untrusted)
		return reject(v, ST_NOT_FOUND,
		              "%.100s is connected but not responding to leader %.100s; try again",
		              name, v->c->config.self);
	return true;
}

static bool check_has_seeds(struct validation *v)
{
	return !growth_needs_seeds(v->c) ||
	       reject(v, ST_REFUSED, "%.100s has no seeds, so it admits nobody. " REMEDY_NO_SEEDS,
	              v->c->config.self);
}

/* Check that a non-member can be admitted: it must be reachable, empty and compatible with this
 * cluster's timeouts and state version. */
static bool check_admissible(struct validation *v)
{
	const struct member *m = v->node;

	if (!check_has_seeds(v) || !check_reachable(v))
		return false;
	if (m->header.identity != IDENTITY_EMPTY)
		return reject(v, ST_REFUSED,
		              "%.100s was a member before and has been removed: move its data "
		              "directory aside, keeping homes in place, restart it and run this "
		              "command again",
		              m->name);
	if (restored_awaits_seeds(v->c) && !m->expected)
		return reject(
		    v, ST_REFUSED,
		    "%.100s is not in ERLMCP_SEED_NODES of %.100s, and a restored cluster "
		    "admits only its seeds until a majority of them has joined",
		    m->name, v->c->config.self);
	if (m->seed_match == SEEDS_UNKNOWN)
		return reject(v, ST_AGAIN, "%.100s is still connecting: try again", m->name);
	if (m->seed_match == SEEDS_MISMATCH)
		return reject(v, ST_REFUSED,
		              "%.100s has no member of this cluster as a seed node: add members to "
		              "its ERLMCP_SEED_NODES and restart it",
		              m->name);
	if (m->promise_ms > v->c->identity.promise_max_ms)
		return reject(v, ST_REFUSED,
		              "%.100s is configured for lease promises of %u ms, but the cluster's "
		              "limit is %u ms: use the same election timeouts on all nodes",
		              m->name, m->promise_ms, v->c->identity.promise_max_ms);
	if (m->max_state_version != 0 && m->max_state_version < v->raft->state_version)
		return reject(
		    v, ST_REFUSED,
		    "%.100s supports state versions up to %u, but this cluster uses version %u: "
		    "upgrade that node or unset ERLMCP_STATE_VERSION_MAX on it",
		    m->name, m->max_state_version, v->raft->state_version);
	if (v->raft->n_members + 2 > MEMBERS_MAX)
		return reject(v, ST_LIMIT, "the cluster has reached its limit of %zu members",
		              v->raft->n_members);
	return true;
}

static bool check_other_is_member(struct validation *v)
{
	return v->other != NULL || reject(v, ST_NOT_FOUND,
	                                  "%.100s is not a member of this cluster: run `cluster "
	                                  "status` to list the members",
	                                  v->command->other);
}

static bool check_subject_is_member(struct validation *v)
{
	return v->subject != NULL || reject(v, ST_NOT_FOUND,
	                                    "%.100s is not a member of this cluster: run `cluster "
	                                    "status` to list the members",
	                                    v->command->subject);
}

/* --- Validators by plan kind: each returns true if the change is allowed --------------------- */

static bool validate_promote(struct validation *v)
{
	if (!check_subject_is_member(v))
		return false;
	if (v->subject->voter)
		return reject(v, ST_EXISTS, "%.100s is already a voter", v->subject->name);
	if (!check_has_seeds(v) || !check_reachable(v))
		return false;
	if (!check_quorum_after(v, "after the promotion", 0, v->subject->id))
		return false;
	append_tolerance_warning(v, (unsigned)v->raft->n_voters + 1);
	return true;
}

static bool validate_join(struct validation *v)
{
	if (v->subject != NULL) {
		v->result->plan.kind = PLAN_PROMOTE;
		return validate_promote(v);
	}
	if (!check_admissible(v) ||
	    !check_quorum_after(v, "after the join", 0, v->node->header.raft_id))
		return false;
	append_tolerance_warning(v, (unsigned)v->raft->n_voters + 1);
	return true;
}

static bool validate_standby(struct validation *v)
{
	if (v->subject != NULL)
		return reject(v, ST_EXISTS, "%.100s is already %s", v->subject->name,
		              v->subject->voter ? "a voter: use `cluster demote`" : "a standby");
	if (!check_admissible(v))
		return false;
	append_message(v, "standbys do not vote, so the quorum is unchanged");
	return true;
}

static bool validate_replace(struct validation *v)
{
	uint64_t id;

	if (!check_other_is_member(v))
		return false;
	if (strcmp(v->command->subject, v->command->other) == 0)
		return reject(v, ST_INVALID,
		              "cannot replace a member with itself: specify another node. A member "
		              "that lost its disk rejoins automatically");
	if (v->subject != NULL && v->subject->voter)
		return reject(v, ST_INVALID,
		              "%.100s is already a voter: remove %.100s with `cluster leave`",
		              v->subject->name, v->other->name);
	if (v->subject != NULL && (!check_has_seeds(v) || !check_reachable(v)))
		return false;
	if (v->subject == NULL && !check_admissible(v))
		return false;
	id = v->node->header.raft_id;
	if (!v->other->voter)
		return true;
	if (!check_quorum_after(v, "with both nodes as voters", 0, id) ||
	    !check_quorum_after(v, "after the removal", v->other->id, id))
		return false;
	append_tolerance_warning(v, (unsigned)v->raft->n_voters);
	return true;
}

static bool reject_if_last_voter(struct validation *v)
{
	return v->raft->n_voters == 1 &&
	       !reject(v, ST_REFUSED, "%.100s is the only voter and cannot be removed or demoted",
	               v->subject->name);
}

static bool validate_demote(struct validation *v)
{
	if (!check_subject_is_member(v))
		return false;
	if (!v->subject->voter)
		return reject(v, ST_EXISTS, "%.100s is already a standby", v->subject->name);
	if (reject_if_last_voter(v) ||
	    !check_quorum_after(v, "after the demotion", v->subject->id, 0))
		return false;
	append_tolerance_warning(v, (unsigned)v->raft->n_voters - 1);
	return true;
}

static bool validate_leave(struct validation *v)
{
	char label[NODE_NAME_MAX + 32];

	if (!check_subject_is_member(v))
		return false;
	if (!v->subject->voter) {
		append_message(v, "standbys do not vote, so the quorum is unchanged");
		return true;
	}
	(void)snprintf(label, sizeof label, "after the removal of %.100s", v->subject->name);
	if (reject_if_last_voter(v) || !check_quorum_after(v, label, v->subject->id, 0))
		return false;
	append_tolerance_warning(v, (unsigned)v->raft->n_voters - 1);
	return true;
}

static bool reject_unknown_kind(struct validation *v)
{
	return reject(v, ST_INVALID, "unknown type of membership change");
}

static bool (*const validators[PLAN_KIND_COUNT])(struct validation *v) = {
    [PLAN_NONE] = reject_unknown_kind, [PLAN_JOIN] = validate_join,
    [PLAN_STANDBY] = validate_standby, [PLAN_REPLACE] = validate_replace,
    [PLAN_PROMOTE] = validate_promote, [PLAN_DEMOTE] = validate_demote,
    [PLAN_LEAVE] = validate_leave,     [PLAN_TAKEOVER] = reject_unknown_kind,
};

/* --- Checks common to all commands ----------------------------------------------------------- */

static bool check_leadership(struct validation *v, int64_t now_us)
{
	const struct raft_view *raft = v->raft;
	const bool is_confirmed = growth_may_change_members(v->c, raft, now_us);

	if (v->c->identity.state == IDENTITY_EMPTY || !raft->started)
		return reject(v, ST_NO_LEADER, "this node does not belong to a cluster yet");
	if (raft->role != ROLE_LEADER)
		return reject(v, ST_NOT_LEADER, "this node is not the leader");
	if (!is_confirmed && view_reachable_voters(v->c, raft) < view_current_quorum(v->c, raft))
		return reject(v, ST_FENCED,
		              "leader %.100s is not confirmed by a majority: %u of %zu voters "
		              "reachable, quorum is %u",
		              v->c->config.self, view_reachable_voters(v->c, raft), raft->n_voters,
		              view_current_quorum(v->c, raft));
	/* A quorum is reachable, so either this leader or a new one will be confirmed shortly. */
	if (!is_confirmed || !raft->term_committed || raft->transferring)
		return reject(v, ST_AGAIN, "leadership is changing: try again");
	return true;
}

static bool matches_active_plan(const struct validation *v)
{
	const struct raft_plan *plan = &v->raft->plan;
	const struct raft_plan *new = &v->result->plan;

	return plan->kind == new->kind && plan->subject == new->subject &&
	       plan->other == new->other;
}

static bool check_no_active_change(struct validation *v)
{
	char description[STATUS_REASON_MAX];
	struct plan_step step;

	if (v->raft->plan.id == 0)
		return v->raft->config_committed ||
		       reject(v, ST_AGAIN, "another change is being committed: try again");
	plan_describe(v->c, v->raft, &v->raft->plan, description);
	plan_next_step(v->c, v->raft, &step);
	if (matches_active_plan(v))
		return reject(v, ST_EXISTS, "already in progress: %s; %s", description, step.text);
	return reject(v, ST_BUSY,
	              "another membership change is in progress: %s (%s); wait for it to finish or "
	              "run `cluster cancel`",
	              description, step.text);
}

static void validate_plan(struct validation *v)
{
	struct raft_plan *plan = &v->result->plan;

	plan->kind = v->command->kind;
	if (v->subject != NULL)
		plan->subject = v->subject->id;
	else if (v->node != NULL && v->node->identified)
		plan->subject = v->node->header.raft_id;
	plan->other = v->other == NULL ? 0 : v->other->id;
	if (check_no_active_change(v) && validators[v->command->kind](v))
		v->result->st = ST_OK;
}

static void validate_cancel(struct validation *v)
{
	struct plan_step step;
	char description[STATUS_REASON_MAX];

	if (v->raft->plan.id == 0) {
		(void)reject(v, ST_NOT_FOUND, "no membership change is in progress");
		return;
	}
	plan_describe(v->c, v->raft, &v->raft->plan, description);
	plan_next_step(v->c, v->raft, &step);
	v->result->plan = v->raft->plan;
	v->result->st = ST_OK;
	append_message(
	    v,
	    "canceled: %s; the next step was: %s. Completed steps are not rolled back: repeat the "
	    "command to resume, or remove the added node with `cluster leave`",
	    description, step.text);
}

/* A transfer stops writes until its target has the whole log, and forces an election if that takes
 * too long (Raft thesis, 3.10). A syncing member may need a snapshot however small its lag is. */
static bool check_caught_up(struct validation *v)
{
	const uint64_t match = v->subject->match;
	const uint64_t behind = v->raft->commit > match ? v->raft->commit - match : 0;
	const uint64_t lag_max = v->node->reported.state == CLUSTER_SYNCING ? 0 : CAUGHT_UP_LAG_MAX;

	if (behind <= lag_max)
		return true;
	return reject(v, ST_REFUSED,
	              "%.100s is %" PRIu64 " entries behind; try again when it has caught up",
	              v->subject->name, behind);
}

static void validate_transfer(struct validation *v)
{
	const struct raft_member *target = v->subject;
	unsigned reachable;

	if (!check_subject_is_member(v))
		return;
	if (target->id == v->raft->self_id) {
		(void)reject(v, ST_EXISTS, "%.100s is already the leader", target->name);
		return;
	}
	if (!target->voter) {
		(void)reject(v, ST_REFUSED, "%.100s is a standby and cannot become leader",
		             target->name);
		return;
	}
	if (!check_reachable(v) || !check_caught_up(v))
		return;
	reachable = detectors_count_reachable(v->c, v->raft, v->node);
	if (reachable < view_current_quorum(v->c, v->raft)) {
		(void)reject(v, ST_REFUSED, "%.100s can reach only %u of %zu voters, quorum is %u",
		             target->name, reachable, v->raft->n_voters,
		             view_current_quorum(v->c, v->raft));
		return;
	}
	v->result->st = ST_OK;
	v->result->raft_id = target->id;
	append_message(v, "transferring leadership to %.100s", target->name);
}

void cluster_validate_command(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                              const struct membership_command *command,
                              struct membership_decision *ret)
{
	struct validation v = {
	    .c = c,
	    .raft = raft,
	    .command = command,
	    .subject = raft_view_find_name(raft, command->subject),
	    .other = raft_view_find_name(raft, command->other),
	    .node = view_find(c, command->subject),
	    .result = ret,
	};

	assert(command->kind < PLAN_KIND_COUNT);
	memset(ret, 0, sizeof *ret);
	ret->st = ST_INVALID;
	if (!check_leadership(&v, now_us))
		return;
	if (command->type == MEMBERSHIP_CMD_PLAN)
		validate_plan(&v);
	else if (command->type == MEMBERSHIP_CMD_CANCEL)
		validate_cancel(&v);
	else
		validate_transfer(&v);
}
