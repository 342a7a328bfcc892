/* Executes the actions returned by the cluster state machine. */
#include <assert.h>

#include "replication/replica/core_internal.h"

static void emit_action_event(struct core *c, enum core_event_type type,
                              const struct cluster_action *a)
{
	const struct core_event ev = {
	    .type = type,
	    .alarm = a->alarm,
	    .from = a->from,
	    .to = a->to,
	    .up = a->up,
	    .force = a->force,
	    .span_us = a->span_us,
	    .work_us = c->actions_duration_us,
	    .reachable = a->reachable,
	    .needed = a->needed,
	    .term = a->term,
	    .peer = a->peer == NULL ? "" : a->peer,
	    .text = a->text == NULL ? "" : a->text,
	};

	core_emit(c, &ev);
	if (type == CORE_EV_MEMBER && a->up)
		core_consistency_on_peer_up(c);
}

void core_set_alarm(struct core *c, enum alarm alarm, bool active, const char *text)
{
	const struct core_event ev = {
	    .type = CORE_EV_ALARM, .alarm = alarm, .up = active, .peer = "", .text = text};

	core_emit(c, &ev);
}

static void emit_fatal(struct core *c, const char *text)
{
	const struct core_event ev = {.type = CORE_EV_FATAL, .peer = "", .text = text};

	core_emit(c, &ev);
}

/* Return true if id differs from the persisted identity only in the peers' boot counters, which
 * need not be durable. */
static bool only_peer_boots_changed(const struct identity *id, const struct identity *disk)
{
	return id->state == disk->state && id->cluster_id == disk->cluster_id &&
	       id->raft_id == disk->raft_id && id->boot == disk->boot &&
	       id->log_written == disk->log_written && id->promise_max_ms == disk->promise_max_ms;
}

bool core_persist_identity(struct core *c)
{
	const struct identity *id = cluster_identity(c->cluster);
	const bool noncritical = only_peer_boots_changed(id, &c->persisted);
	enum status st = ST_OK;

	/* A synchronous write delays heartbeats. Avoid it where possible, so that a returning
	 * member does not cause the others to be fenced. */
	if (noncritical && c->ops.persist_async != NULL)
		c->ops.persist_async(c->ops.arg, id);
	else
		st = c->ops.persist(c->ops.arg, id);
	if (st == ST_OK) {
		c->persisted = *id;
		return true;
	}
	/* A full disk is recoverable; the boot counters are written with the next change. */
	if (st == ST_NO_SPACE && noncritical)
		return true;
	emit_fatal(c, "cannot write the node's identity to disk; it is unsafe to continue");
	return false;
}

static void start_consensus(struct core *c, bool bootstrap)
{
	const char *reason;

	if (!c->started && core_start_consensus(c, bootstrap, &reason) != ST_OK)
		emit_fatal(c, reason);
}

static void on_change_done(void *arg, enum status st)
{
	struct core *c = arg;

	/* the cluster state machine checks the configuration and retries if necessary */
	(void)st;
	c->changing = false;
	c->dirty = true;
}

/* Emit an event for a membership change made by this leader, so that operators can later see why it
 * happened. */
static void report_membership_change(struct core *c, const struct cluster_action *a)
{
	static const char *const descriptions[] = {
	    [CLUSTER_ADMIT] = "is joining as a non-voting learner",
	    [CLUSTER_PROMOTE] = "will be promoted to voter once it has caught up",
	    [CLUSTER_DEMOTE] = "becomes a standby",
	    [CLUSTER_REMOVE] = "is removed",
	    [CLUSTER_PLAN] = "membership change started",
	    [CLUSTER_PLAN_END] = "membership change finished",
	};
	struct core_event ev = {.type = CORE_EV_MEMBERSHIP, .term = c->view.term};
	const char *text = a->text == NULL ? "" : a->text;

	buf_reset(&c->event_text);
	if (a->type == CLUSTER_REMOVE && text[0] == '\0') /* automatic removal */
		buf_printf(&c->event_text,
		           "removing the previous incarnation of %s, which lost its disk", a->peer);
	else if (a->type == CLUSTER_PLAN || a->type == CLUSTER_PLAN_END)
		buf_printf(&c->event_text, "%s: %s", descriptions[a->type], text);
	else
		buf_printf(&c->event_text, "%s %s", a->peer, descriptions[a->type]);
	ev.peer = a->peer == NULL ? "" : a->peer;
	ev.text = buf_text(&c->event_text);
	core_emit(c, &ev);
}

/* Start a Raft configuration change, unless one is already in progress. */
static void start_membership_change(struct core *c, const struct cluster_action *a)
{
	enum status st = ST_INVALID;

	if (c->changing)
		return;
	if (a->type == CLUSTER_ADMIT)
		st = consensus_add_learner(c->consensus, a->raft_id, a->peer, on_change_done, c);
	else if (a->type == CLUSTER_PROMOTE)
		st = consensus_promote(c->consensus, a->raft_id, on_change_done, c);
	else if (a->type == CLUSTER_DEMOTE)
		st = consensus_demote(c->consensus, a->raft_id, on_change_done, c);
	else if (a->type == CLUSTER_PLAN)
		st = consensus_record_plan(c->consensus, &a->plan, on_change_done, c);
	else
		st = consensus_remove(c->consensus, a->raft_id, on_change_done, c);
	if (st != ST_OK)
		return;
	c->changing = true;
	report_membership_change(c, a);
}

static void on_transfer_done(void *arg, enum status st)
{
	(void)arg;
	(void)st; /* the cluster state machine observes the outcome in the Raft state */
}

static void transfer_leadership(struct core *c, uint64_t raft_id)
{
	cluster_release_lease(c->cluster);
	if (consensus_transfer_leadership(c->consensus, raft_id, on_transfer_done, c) != ST_OK)
		c->dirty = true;
}

static void handle_leader_death(struct core *c, const struct cluster_action *a)
{
	emit_action_event(c, CORE_EV_LEADER_DEAD, a);
	consensus_on_leader_dead(c->consensus, a->raft_id, a->term);
}

static void execute_consensus_action(struct core *c, const struct cluster_action *a)
{
	switch (a->type) {
	case CLUSTER_BOOTSTRAP:
		start_consensus(c, true);
		break;
	case CLUSTER_START:
		start_consensus(c, false);
		break;
	case CLUSTER_REMOVE:
	case CLUSTER_ADMIT:
	case CLUSTER_PROMOTE:
	case CLUSTER_DEMOTE:
	case CLUSTER_PLAN:
	case CLUSTER_PLAN_END:
		start_membership_change(c, a);
		break;
	case CLUSTER_TRANSFER:
		transfer_leadership(c, a->raft_id);
		break;
	case CLUSTER_LEADER_DEAD:
		handle_leader_death(c, a);
		break;
	case CLUSTER_CONFIRMED:
		core_on_round_confirmed(c, a->term, a->round);
		break;
	default:
		assert(false);
	}
}

static enum core_event_type event_type_for_action(enum cluster_action_type type)
{
	switch (type) {
	case CLUSTER_MEMBER:
		return CORE_EV_MEMBER;
	case CLUSTER_MAJORITY:
		return CORE_EV_QUORUM;
	case CLUSTER_PAUSED:
		return CORE_EV_STALLED;
	case CLUSTER_COUNTDOWN:
		return CORE_EV_COUNTDOWN;
	case CLUSTER_POSTPONED:
		return CORE_EV_POSTPONED;
	case CLUSTER_SHUTDOWN:
		return CORE_EV_SHUTDOWN;
	case CLUSTER_ALARM:
		return CORE_EV_ALARM;
	default:
		assert(type == CLUSTER_STATE);
		return CORE_EV_STATE;
	}
}

/* Execute one cluster action. Returns false if the remaining actions must be skipped. */
static bool execute_action(struct core *c, const struct cluster_action *a)
{
	switch (a->type) {
	case CLUSTER_SEND:
		core_send(c, a->peer, CHANNEL_CLUSTER, TRAFFIC_URGENT, a->bytes, a->len);
		return true;
	case CLUSTER_PERSIST:
		return core_persist_identity(c);
	case CLUSTER_CONNECT:
	case CLUSTER_DISCONNECT:
		if (c->ops.maintain_link != NULL)
			c->ops.maintain_link(c->ops.arg, a->peer, a->type == CLUSTER_CONNECT);
		return true;
	case CLUSTER_RESET:
		c->ops.reset(c->ops.arg, a->text);
		return false;
	case CLUSTER_STATE:
	case CLUSTER_MEMBER:
	case CLUSTER_MAJORITY:
	case CLUSTER_PAUSED:
	case CLUSTER_COUNTDOWN:
	case CLUSTER_POSTPONED:
	case CLUSTER_SHUTDOWN:
	case CLUSTER_ALARM:
		emit_action_event(c, event_type_for_action(a->type), a);
		return true;
	default:
		execute_consensus_action(c, a);
		return true;
	}
}

void core_run_actions(struct core *c, const struct cluster_actions *actions)
{
	const int64_t start_us = c->ops.now_us(c->ops.arg);

	for (size_t i = 0; i < actions->n; i++) {
		if (!execute_action(c, &actions->items[i]))
			return;
	}
	c->actions_duration_us = c->ops.now_us(c->ops.arg) - start_us;
}

/* Votes are reported because they are the starting point for analyzing an incident. */
void core_emit_vote(struct core *c)
{
	const struct raft_view *v = &c->view;
	struct core_event ev = {.type = CORE_EV_VOTE, .term = v->term, .peer = "", .text = ""};

	if (v->voted_for == c->reported_vote && v->term == c->reported_vote_term)
		return;
	c->reported_vote = v->voted_for;
	c->reported_vote_term = v->term;
	for (size_t i = 0; i < v->n_members; i++) {
		if (v->members[i].id == v->voted_for)
			ev.peer = v->members[i].name;
	}
	if (v->voted_for != 0)
		core_emit(c, &ev);
}
