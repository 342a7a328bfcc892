#include "replication/cluster/state_reason.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "replication/cluster/duration.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/links.h"
#include "replication/cluster/refused.h"
#include "replication/cluster/restored.h"
#include "replication/cluster/stalled_disk.h"
#include "replication/cluster/view.h"

/* Inputs and output buffer for formatting the reason for a cluster state. */
struct reason_writer {
	const struct cluster *c;
	const struct raft_view *raft;
	int64_t now_us;
	enum cause cause;
	char *text; /* STATUS_REASON_MAX bytes, always NUL-terminated */
	size_t len;
};

static void append(struct reason_writer *w, const char *fmt, ...) PRINTF(2, 3);

static void append(struct reason_writer *w, const char *fmt, ...)
{
	va_list args;
	int len;

	va_start(args, fmt);
	len = vsnprintf(w->text + w->len, STATUS_REASON_MAX - w->len, fmt, args);
	va_end(args);
	if (len > 0)
		w->len += (size_t)len;
	if (w->len >= STATUS_REASON_MAX)
		w->len = STATUS_REASON_MAX - 1;
}

/* --- Causes -------------------------------------------------------------------------- */

/* Return a reachable peer whose cluster could admit this empty node, or NULL. */
static const struct member *find_admitting_peer(const struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->alive && m->header.identity != IDENTITY_EMPTY &&
		    m->seed_match != SEEDS_MISMATCH)
			return m;
	}
	return NULL;
}

static enum cause forming_cause(const struct cluster *c)
{
	if (c->identity.state != IDENTITY_EMPTY)
		return CAUSE_STARTING;
	if (find_admitting_peer(c) != NULL)
		return CAUSE_NOT_ADMITTED;
	return c->config.lost_disk ? CAUSE_DATA_SET_ASIDE : CAUSE_NOT_BOOTSTRAPPED;
}

/* A node that has just been admitted does not know the voters yet. */
static bool awaits_seeds(const struct cluster *c, const struct raft_view *raft)
{
	return raft->n_voters > 0 && restored_awaits_seeds(c);
}

static enum cause fenced_cause(const struct cluster *c, const struct raft_view *raft,
                               int64_t now_us)
{
	const bool minority = view_reachable_voters(c, raft) < view_current_quorum(c, raft);

	if (c->growth == GROWTH_OUTDATED)
		return CAUSE_OLD_COPY;
	if (awaits_seeds(c, raft))
		return CAUSE_AWAITING_SEEDS;
	if (growth_awaits_second_voter(c))
		return CAUSE_ONLY_VOTER;
	if (c->confirmed_end_us == 0)
		return CAUSE_NEVER_CONFIRMED;
	if (c->confirmed_end_us <= now_us)
		return minority ? CAUSE_MINORITY : CAUSE_NO_LEADER;
	if (!view_meets_local_quorum(c, raft))
		return CAUSE_TOO_STRICT;
	if (c->confirmed_leader != raft->self_id)
		return CAUSE_LEADER_LOST;
	return c->confirmed_term == c->released_term ? CAUSE_LEASE_RELEASED : CAUSE_STEPPED_DOWN;
}

/* Return true if m's disk is stalled. An unreachable member is no longer reported as stalled. */
static bool has_stalled_disk(const struct cluster *c, const struct member *m, int64_t now_us)
{
	return (is_self(c, m) || view_mutually_reachable(c, m)) && !member_is_writable(m, now_us);
}

static bool all_writable(const struct cluster *c, int64_t now_us)
{
	for (size_t i = 0; i < c->n_members; i++) {
		if (has_stalled_disk(c, &c->members[i], now_us))
			return false;
	}
	return true;
}

/* Return true if too few voters can write for a new leader to commit the first entry of its term
 * and start serving. */
static bool lacks_write_quorum(const struct cluster *c, const struct raft_view *raft,
                               int64_t now_us)
{
	return !all_writable(c, now_us) &&
	       count_writable_voters(c, raft, now_us) <= raft->n_voters / 2;
}

static enum cause syncing_cause(const struct cluster *c, const struct raft_view *raft,
                                int64_t now_us)
{
	if (awaits_seeds(c, raft))
		return CAUSE_AWAITING_SEEDS;
	if (c->confirmed_end_us <= now_us)
		return CAUSE_NOT_CONFIRMED;
	return lacks_write_quorum(c, raft, now_us) ? CAUSE_NO_WRITE_QUORUM : CAUSE_CATCHING_UP;
}

static enum cause state_cause(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                              enum cluster_state state)
{
	switch (state) {
	case CLUSTER_FORMING:
		return forming_cause(c);
	case CLUSTER_SYNCING:
		return syncing_cause(c, raft, now_us);
	case CLUSTER_SERVING:
	case CLUSTER_DEGRADED:
		if (!all_writable(c, now_us))
			return CAUSE_DISK_STALLED;
		if (links_partially_partitioned(c, raft))
			return CAUSE_PARTIAL_PARTITION;
		return state == CLUSTER_SERVING ? CAUSE_ALL_REACHABLE : CAUSE_MEMBER_UNREACHABLE;
	case CLUSTER_FENCED:
		if (fenced_cause(c, raft, now_us) == CAUSE_NO_LEADER &&
		    lacks_write_quorum(c, raft, now_us))
			return CAUSE_NO_WRITE_QUORUM;
		return fenced_cause(c, raft, now_us);
	default:
		return CAUSE_STOPPED;
	}
}

/* Return true if this node's hung disk keeps it from serving although a quorum is reachable. An
 * election would not help. */
static bool is_blocked_on_disk(const struct cluster *c, const struct raft_view *raft,
                               enum cluster_state state)
{
	return raft->disk_hung && (state == CLUSTER_FENCED || state == CLUSTER_SYNCING) &&
	       !cluster_in_minority(c, raft);
}

/* A peer's log conflict does not explain the state of a node that is cut off from the majority. */
static bool is_affected_by_conflict(const struct cluster *c, const struct raft_view *raft)
{
	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].conflict.index != 0 &&
		    (i == c->self || !cluster_in_minority(c, raft)))
			return true;
	}
	return false;
}

static bool has_lost_most_disks(const struct cluster *c, enum cluster_state state)
{
	return (c->members[c->self].alarms & 1U << ALARM_DISKS) != 0 &&
	       (state == CLUSTER_FORMING || state == CLUSTER_FENCED);
}

/* The remedies for some causes promise further service or an election, which takes a majority. */
static enum cause cause_in_minority(enum cause cause)
{
	switch (cause) {
	case CAUSE_MEMBER_UNREACHABLE:
		return CAUSE_LEASE_RUNNING_OUT;
	case CAUSE_LEADER_LOST:
	case CAUSE_LEASE_RELEASED:
	case CAUSE_STEPPED_DOWN:
		return CAUSE_NO_SUCCESSOR;
	default:
		return cause;
	}
}

enum cause state_reason_cause(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                              enum cluster_state state)
{
	const bool serves = state == CLUSTER_SERVING || state == CLUSTER_DEGRADED;
	const enum node_refusal refusal = serves || state == CLUSTER_STOPPED
	                                      ? REFUSAL_NONE
	                                      : refused_quorum_loss_reason(c, raft, now_us);

	if (state != CLUSTER_STOPPED && is_affected_by_conflict(c, raft))
		return CAUSE_LOG_CONFLICT;
	if (has_lost_most_disks(c, state))
		return CAUSE_DISKS_LOST;
	if (is_blocked_on_disk(c, raft, state))
		return CAUSE_DISK_HUNG;
	if (refusal == REFUSAL_WRONG_COOKIE)
		return CAUSE_WRONG_COOKIE;
	if (refusal == REFUSAL_DUPLICATE_NAME)
		return CAUSE_DUPLICATE_NAME;
	if (cluster_in_minority(c, raft))
		return cause_in_minority(state_cause(c, raft, now_us, state));
	return state_cause(c, raft, now_us, state);
}

/* --- Message formatting ---------------------------------------------------------------------- */

static const char *member_name_by_id(const struct reason_writer *w, uint64_t raft_id)
{
	const struct raft_member *voter = raft_view_find_id(w->raft, raft_id);
	const struct cluster *c = w->c;

	if (voter != NULL)
		return voter->name;
	/* During shutdown the Raft configuration is unavailable, so fall back to the member
	 * table. */
	for (size_t i = 0; i < c->n_members; i++) {
		if (raft_id != 0 && c->members[i].identified &&
		    c->members[i].header.raft_id == raft_id)
			return c->members[i].name;
	}
	return "(removed)";
}

/* Return true if peers can still reach m. Nodes detect a failure at different times, so their
 * reports count only after two detection timeouts. */
static bool peers_still_reach(const struct cluster *c, const struct member *m, int64_t idle_us)
{
	return idle_us >= 2 * c->config.detection_us && links_reachable_via_peer(c, m);
}

/* Append why connections with m are rejected, or return false if they are not. A rejection proves
 * that m is running, which overrides earlier information. */
static bool append_rejection(struct reason_writer *w, const struct member *m)
{
	const bool blocks_quorum =
	    refused_quorum_loss_reason(w->c, w->raft, w->now_us) != REFUSAL_NONE;

	switch (refused_reason(m, w->now_us)) {
	case REFUSAL_WRONG_COOKIE:
		append(w, blocks_quorum ? "rejects this node: wrong cookie"
		                        : "is up but has a different cookie");
		return true;
	case REFUSAL_DUPLICATE_NAME:
		append(w, "rejects this node: duplicate node name");
		return true;
	default:
		return false;
	}
}

/* Append the status of each member that is unreachable, late or not yet admitted. */
static void append_member_problems(struct reason_writer *w)
{
	const struct cluster *c = w->c;
	const char *separator = "; ";
	char span[CLUSTER_DURATION_MAX];
	bool paused = false;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];
		int64_t idle_us = w->now_us - m->last_contact_us;
		bool late = view_is_late(c, m, w->now_us);

		if (i == c->self || !view_is_configured(w->raft, m) ||
		    (view_mutually_reachable(c, m) && !late && view_is_member(w->raft, m) &&
		     m->conflict.index == 0))
			continue;
		if (late && view_missed_while_paused(c, m, w->now_us)) {
			paused = true;
			continue;
		}
		append(w, "%s%.100s ", separator, m->name);
		separator = ", ";
		if (m->foreign)
			append(w, "is in another cluster");
		else if (m->conflict.index != 0)
			append(w, "has a conflicting log");
		else if (append_rejection(w, m))
			continue;
		else if (m->last_contact_us < 0)
			append(w, "was never reached");
		else if (view_is_dead(c, m))
			append(w, "is dead");
		else if (late && m->alive)
			append(w, "was last seen %s ago", cluster_format_duration(idle_us, span));
		else if (late)
			append(w, "has been unreachable for %s%s",
			       cluster_format_duration(idle_us, span),
			       peers_still_reach(c, m, idle_us) ? ", but peers reach it" : "");
		else if (!view_mutually_reachable(c, m))
			append(w, "gets no heartbeats from this node");
		else
			append(w, "is not admitted yet");
	}
	if (paused)
		append(w, "%sthis node was paused for %s", separator,
		       cluster_format_duration(c->paused_us, span));
}

static void append_reachability(struct reason_writer *w)
{
	append(w, "%u reachable, %u needed", view_reachable_voters(w->c, w->raft),
	       view_current_quorum(w->c, w->raft));
	append_member_problems(w);
}

static void format_forming(struct reason_writer *w)
{
	const struct cluster *c = w->c;

	if (w->cause == CAUSE_STARTING) {
		append(w, "cluster %016" PRIx64 ": consensus is starting", c->identity.cluster_id);
	} else if (has_lost_most_disks(c, CLUSTER_FORMING)) {
		append(w, "this node has no data, and too few members have theirs to admit it");
	} else if (w->cause == CAUSE_DATA_SET_ASIDE) {
		append(w,
		       "this node has moved its data aside; waiting for its cluster to admit it");
		append_member_problems(w);
	} else if (w->cause == CAUSE_NOT_ADMITTED && find_admitting_peer(c)->lacks_seeds) {
		append(w, "%.100s has no seeds, and admits nobody while it is the only voter",
		       find_admitting_peer(c)->name);
	} else if (w->cause == CAUSE_NOT_ADMITTED && c->config.join != JOIN_NONE) {
		append(w, "%.100s belongs to a cluster; waiting for admission (ERLMCP_JOIN)",
		       find_admitting_peer(c)->name);
	} else if (w->cause == CAUSE_NOT_ADMITTED) {
		append(w,
		       "%.100s belongs to a cluster; waiting for admission (if this node is new, "
		       "run `erlmcp-admin cluster join %.100s` on a serving node)",
		       find_admitting_peer(c)->name, c->config.self);
	} else if (c->config.join != JOIN_NONE) {
		append(w, "waiting to join an existing cluster (ERLMCP_JOIN)");
		append_member_problems(w);
	} else {
		append(w, "waiting for all %zu expected members to bootstrap a cluster",
		       c->config.n_expected);
		append_member_problems(w);
	}
}

/* Append the members with stalled disks and the effect on the write quorum. */
static void append_stalled_disks(struct reason_writer *w)
{
	const struct cluster *c = w->c;
	const unsigned writable = count_writable_voters(c, w->raft, w->now_us);
	const unsigned majority = (unsigned)w->raft->n_voters / 2 + 1;

	for (size_t i = 0; i < c->n_members; i++) {
		if (has_stalled_disk(c, &c->members[i], w->now_us))
			append(w, "; %.100s cannot write to disk", c->members[i].name);
	}
	if (writable < majority)
		append(w, ": writes are blocked, %u writable, %u needed", writable, majority);
	else if (writable == majority)
		append(w, ": one more failure stops writes");
}

static void format_syncing(struct reason_writer *w)
{
	const struct cluster *c = w->c;

	if (w->cause == CAUSE_CATCHING_UP)
		append(w,
		       "leader %.100s in term %" PRIu64 " is confirmed; catching up from %" PRIu64,
		       member_name_by_id(w, c->confirmed_leader), c->confirmed_term,
		       w->raft->last_applied);
	else if (w->cause == CAUSE_NO_WRITE_QUORUM)
		append(w, "leader %.100s in term %" PRIu64 " cannot commit",
		       member_name_by_id(w, c->confirmed_leader), c->confirmed_term);
	else
		append(w, "%s cluster %016" PRIx64 "; waiting for a majority to confirm a leader",
		       c->restarted ? "rejoining" : "member of", c->identity.cluster_id);
	if (w->cause == CAUSE_NO_WRITE_QUORUM)
		append_stalled_disks(w);
	else if (refused_quorum_loss_reason(c, w->raft, w->now_us) != REFUSAL_NONE)
		append_member_problems(w);
}

static void format_serving(struct reason_writer *w)
{
	append(w, "leader %.100s in term %" PRIu64 " is confirmed; ",
	       member_name_by_id(w, w->c->confirmed_leader), w->c->confirmed_term);
	append_reachability(w);
	if (w->cause == CAUSE_DISK_STALLED)
		append_stalled_disks(w);
}

static void format_fenced(struct reason_writer *w)
{
	const struct cluster *c = w->c;
	const char *leader = member_name_by_id(w, c->confirmed_leader);
	char span[CLUSTER_DURATION_MAX];

	if (c->members[c->self].conflict.index != 0)
		append(w,
		       "the leader lacks the entry that this node committed at index %" PRIu64 "; ",
		       c->members[c->self].conflict.index);
	else if (w->cause == CAUSE_OLD_COPY)
		append(w, "this node's data is an old copy, from when it was the only voter; ");
	else if (w->cause == CAUSE_ONLY_VOTER)
		append(w,
		       "this node is the only voter: either no other has joined yet, or its data "
		       "is an old copy and it is cut off; ");
	else if (w->cause == CAUSE_NEVER_CONFIRMED)
		append(w, "no majority confirmed a leader since startup %s ago; ",
		       cluster_format_duration(w->now_us - c->started_us, span));
	else if (w->cause == CAUSE_MINORITY || w->cause == CAUSE_NO_LEADER ||
	         w->cause == CAUSE_NO_WRITE_QUORUM)
		append(w, "lease of leader %.100s in term %" PRIu64 " expired %s ago; ", leader,
		       c->confirmed_term,
		       cluster_format_duration(w->now_us - c->confirmed_end_us, span));
	else if (w->cause == CAUSE_TOO_STRICT)
		append(w, "ERLMCP_QUORUM_SIZE=%u requires more members than are reachable; ",
		       c->config.quorum_size);
	else if (w->cause == CAUSE_LEADER_LOST)
		append(w, "leader %.100s in term %" PRIu64 " was lost or released its lease; ",
		       leader, c->confirmed_term);
	else if (w->cause == CAUSE_LEASE_RELEASED)
		append(w, "this node released its lease for term %" PRIu64 "; ", c->confirmed_term);
	else
		append(w, "this node is no longer the leader of term %" PRIu64 "; ",
		       c->confirmed_term);
	append_reachability(w);
	if (w->cause == CAUSE_NO_WRITE_QUORUM)
		append_stalled_disks(w);
}

static void format_awaiting_seeds(struct reason_writer *w)
{
	const struct cluster *c = w->c;
	const char *separator = ": ";

	append(
	    w,
	    "the restored cluster serves once %u of its %zu seeds have joined, or alone with "
	    "ERLMCP_QUORUM_SIZE=1; waiting for %u of these to start with an empty data directory",
	    restored_seeds_needed(c), c->config.n_expected,
	    restored_seeds_needed(c) - c->joined_seeds);
	for (size_t i = 0; i < c->config.n_expected; i++) {
		if (restored_has_joined(w->raft, c->config.expected[i]))
			continue;
		append(w, "%s%.100s", separator, c->config.expected[i]);
		separator = ", ";
	}
}

static void format_stopped(struct reason_writer *w)
{
	append(w, "stopped; no longer serving requests");
}

static void (*const formatters[CLUSTER_STATE_COUNT])(struct reason_writer *w) = {
    [CLUSTER_FORMING] = format_forming, [CLUSTER_SYNCING] = format_syncing,
    [CLUSTER_SERVING] = format_serving, [CLUSTER_DEGRADED] = format_serving,
    [CLUSTER_FENCED] = format_fenced,   [CLUSTER_STOPPED] = format_stopped,
};

void state_reason_format(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                         enum cluster_state state, char ret[STATUS_REASON_MAX])
{
	struct reason_writer w = {.c = c,
	                          .raft = raft,
	                          .now_us = now_us,
	                          .cause = state_cause(c, raft, now_us, state),
	                          .text = ret};

	ret[0] = '\0';
	if (is_blocked_on_disk(c, raft, state))
		append(&w, "this node's disk is hung; ");
	if (w.cause == CAUSE_AWAITING_SEEDS)
		format_awaiting_seeds(&w);
	else
		formatters[state](&w);
}
