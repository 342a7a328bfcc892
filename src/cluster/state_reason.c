#include "cluster/state_reason.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cluster/crash_detector.h"
#include "cluster/internal.h"
#include "cluster/links.h"
#include "cluster/refused.h"
#include "cluster/stalled_disk.h"
#include "cluster/view.h"

/* Inputs and output buffer for formatting the reason for a cluster state. */
struct why {
	const struct cluster *c;
	const struct raft_view *raft;
	int64_t now_us;
	enum cause cause;
	char *text; /* STATUS_REASON_MAX bytes, always NUL-terminated */
	size_t len;
};

static void add(struct why *w, const char *fmt, ...) PRINTF(2, 3);

static void add(struct why *w, const char *fmt, ...)
{
	va_list args;
	int len;

	va_start(args, fmt);
	len = vsnprintf(w->text + w->len, STATUS_WHY_MAX - w->len, fmt, args);
	va_end(args);
	if (len > 0)
		w->len += (size_t)len;
	if (w->len >= STATUS_WHY_MAX)
		w->len = STATUS_WHY_MAX - 1;
}

const char *why_span(int64_t us, char ret[WHY_SPAN_MAX])
{
	const double s = (double)us / 1e6;

	if (us < 1000000)
		(void)snprintf(ret, WHY_SPAN_MAX, "%" PRId64 " ms", us / 1000);
	else if (s < 60)
		(void)snprintf(ret, WHY_SPAN_MAX, "%.1f s", s);
	else if (s < 3600)
		(void)snprintf(ret, WHY_SPAN_MAX, "%.0f min", s / 60);
	else
		(void)snprintf(ret, WHY_SPAN_MAX, "%.1f h", s / 3600);
	return ret;
}

/* --- Causes -------------------------------------------------------------------------- */

/* Return a reachable peer whose cluster could admit this empty node, or NULL. */
static const struct member *host_of(const struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->heard && m->head.identity != IDENTITY_EMPTY && m->meant != MEANT_ELSEWHERE)
			return m;
	}
	return NULL;
}

static enum cause forming_cause(const struct cluster *c)
{
	if (c->identity.state != IDENTITY_EMPTY)
		return CAUSE_STARTING;
	return host_of(c) != NULL ? CAUSE_NOT_ADMITTED : CAUSE_NOT_FOUNDED;
}

static enum cause fenced_cause(const struct cluster *c, const struct raft_view *raft,
                               int64_t now_us)
{
	const bool minority = view_reachable(c, raft) < view_needed(c, raft);

	if (c->confirmed_end_us == 0)
		return CAUSE_NEVER_CONFIRMED;
	if (c->confirmed_end_us <= now_us)
		return minority ? CAUSE_MINORITY : CAUSE_NO_LEADER;
	if (!view_strict_enough(c, raft))
		return CAUSE_TOO_STRICT;
	if (c->confirmed_leader != raft->self_id)
		return CAUSE_LEADER_LOST;
	return c->confirmed_term == c->released_term ? CAUSE_LEASE_GIVEN_UP : CAUSE_LEADS_NO_MORE;
}

/* Return true if m's disk is stalled. An unreachable member is no longer reported as stalled. */
static bool stores_nothing(const struct cluster *c, const struct member *m, int64_t now_us)
{
	return (is_self(c, m) || view_in_sight(c, m)) && !storing_is(m, now_us);
}

static bool all_store(const struct cluster *c, int64_t now_us)
{
	for (size_t i = 0; i < c->n_members; i++) {
		if (stores_nothing(c, &c->members[i], now_us))
			return false;
	}
	return true;
}

/* Return true if too few voters can write for a new leader to commit the first entry of its term
 * and start serving. */
static bool too_few_store(const struct cluster *c, const struct raft_view *raft, int64_t now_us)
{
	return !all_store(c, now_us) && storing_voters(c, raft, now_us) <= raft->n_voters / 2;
}

static enum cause syncing_cause(const struct cluster *c, const struct raft_view *raft,
                                int64_t now_us)
{
	if (c->confirmed_end_us <= now_us)
		return CAUSE_NOT_CONFIRMED;
	return too_few_store(c, raft, now_us) ? CAUSE_TOO_FEW_STORE : CAUSE_CATCHING_UP;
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
		if (!all_store(c, now_us))
			return CAUSE_NOT_STORING;
		if (links_all_up(c, raft))
			return CAUSE_LINK_CUT;
		return state == CLUSTER_SERVING ? CAUSE_ALL_HERE : CAUSE_SOME_AWAY;
	case CLUSTER_FENCED:
		if (fenced_cause(c, raft, now_us) == CAUSE_NO_LEADER &&
		    too_few_store(c, raft, now_us))
			return CAUSE_TOO_FEW_STORE;
		return fenced_cause(c, raft, now_us);
	default:
		return CAUSE_STOPPED;
	}
}

/* Return true if this node's hung disk keeps it from serving although a quorum is reachable. An
 * election would not help. */
static bool waits_for_disk(const struct cluster *c, const struct raft_view *raft,
                           enum cluster_state state)
{
	return raft->disk_hangs && (state == CLUSTER_FENCED || state == CLUSTER_SYNCING) &&
	       !cluster_in_minority(c, raft);
}

enum cause why_cause(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                     enum cluster_state state)
{
	const bool serves = state == CLUSTER_SERVING || state == CLUSTER_DEGRADED;
	const enum node_refusal refusal =
	    serves || state == CLUSTER_STOPPED ? REFUSAL_NONE : refused_majority(c, raft, now_us);

	if (waits_for_disk(c, raft, state))
		return CAUSE_DISK_HANGS;
	if (refusal == REFUSAL_COOKIE)
		return CAUSE_WRONG_COOKIE;
	return refusal == REFUSAL_NAME ? CAUSE_DUPLICATE_NAME : state_cause(c, raft, now_us, state);
}

/* --- Message formatting ---------------------------------------------------------------------- */

static const char *name_of(const struct why *w, uint64_t raft_id)
{
	const struct raft_voter *voter = config_by_id(w->raft, raft_id);
	const struct cluster *c = w->c;

	if (voter != NULL)
		return voter->name;
	/* During shutdown the Raft configuration is unavailable, so fall back to the member
	 * table. */
	for (size_t i = 0; i < c->n_members; i++) {
		if (raft_id != 0 && c->members[i].known && c->members[i].head.raft_id == raft_id)
			return c->members[i].name;
	}
	return "(removed)";
}

/* Return true if peers can still reach m. Nodes detect a failure at different times, so their
 * reports count only after two detection timeouts. */
static bool is_surely_up(const struct cluster *c, const struct member *m, int64_t silent_us)
{
	return silent_us >= 2 * c->config.detection_us && links_heard_elsewhere(c, m);
}

/* Append why connections with m are rejected, or return false if they are not. A rejection proves
 * that m is running, which overrides earlier information. */
static bool add_refusal(struct why *w, const struct member *m)
{
	const bool alone = refused_majority(w->c, w->raft, w->now_us) != REFUSAL_NONE;

	switch (refused_is(m, w->now_us)) {
	case REFUSAL_COOKIE:
		add(w, alone ? "refuses this node: wrong cookie" : "runs, but has another cookie");
		return true;
	case REFUSAL_NAME:
		add(w, "refuses this node: another one has its name");
		return true;
	default:
		return false;
	}
}

/* Append the status of each member that is unreachable, late or not yet admitted. */
static void add_trouble(struct why *w)
{
	const struct cluster *c = w->c;
	const char *before = "; ";
	char span[WHY_SPAN_MAX];
	bool paused = false;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];
		int64_t silent_us = w->now_us - m->heard_us;
		bool late = silent_us > LATE_HEARTBEATS * c->config.heartbeat_interval_us;

		if (i == c->self || !view_wanted(w->raft, m) ||
		    (view_in_sight(c, m) && !late && view_is_member(w->raft, m)))
			continue;
		if (late && view_slept_through(c, m, w->now_us)) {
			paused = true;
			continue;
		}
		add(w, "%s%.60s ", before, m->name);
		before = ", ";
		if (m->foreign)
			add(w, "is of another cluster");
		else if (add_refusal(w, m))
			continue;
		else if (m->heard_us < 0)
			add(w, "was never heard");
		else if (death_known(c, m))
			add(w, "is dead");
		else if (late && m->heard)
			add(w, "was last heard %s ago", why_span(silent_us, span));
		else if (late)
			add(w, "has been silent for %s%s", why_span(silent_us, span),
			    is_surely_up(c, m, silent_us) ? ", and others hear it" : "");
		else if (!view_in_sight(c, m))
			add(w, "does not hear this node");
		else
			add(w, "is not admitted yet");
	}
	if (paused)
		add(w, "%sthis node was paused for %s", before, why_span(c->paused_us, span));
}

static void add_sight(struct why *w)
{
	add(w, "%u in sight, %u needed", view_reachable(w->c, w->raft), view_needed(w->c, w->raft));
	add_trouble(w);
}

static void forming(struct why *w)
{
	const struct cluster *c = w->c;

	if (w->cause == CAUSE_STARTING) {
		add(w, "cluster %016" PRIx64 ": consensus is starting", c->identity.cluster_id);
	} else if (w->cause == CAUSE_NOT_ADMITTED) {
		add(w,
		    "%.60s belongs to a cluster; waiting to be admitted by its leader (a "
		    "new node: `erlmcp-admin cluster join %.60s`)",
		    host_of(c)->name, c->config.self);
	} else {
		add(w, "waiting for all %zu expected members to found a cluster",
		    c->config.n_expected);
		add_trouble(w);
	}
}

/* Append the members with stalled disks and the effect on the write quorum. */
static void add_unstored(struct why *w)
{
	const struct cluster *c = w->c;
	const unsigned storing = storing_voters(c, w->raft, w->now_us);
	const unsigned majority = (unsigned)w->raft->n_voters / 2 + 1;

	for (size_t i = 0; i < c->n_members; i++) {
		if (stores_nothing(c, &c->members[i], w->now_us))
			add(w, "; %.60s stores nothing", c->members[i].name);
	}
	if (storing < majority)
		add(w, ": writes wait, %u can store and %u are needed", storing, majority);
	else if (storing == majority)
		add(w, ": one more failure stops writes");
}

static void syncing(struct why *w)
{
	const struct cluster *c = w->c;

	if (w->cause == CAUSE_CATCHING_UP)
		add(w, "leader %.60s in term %" PRIu64 " is confirmed; catching up from %" PRIu64,
		    name_of(w, c->confirmed_leader), c->confirmed_term, w->raft->last_applied);
	else if (w->cause == CAUSE_TOO_FEW_STORE)
		add(w, "leader %.60s in term %" PRIu64 " cannot begin",
		    name_of(w, c->confirmed_leader), c->confirmed_term);
	else
		add(w, "%s cluster %016" PRIx64 "; waiting for a majority to confirm a leader",
		    c->restarted ? "back in" : "member of", c->identity.cluster_id);
	if (w->cause == CAUSE_TOO_FEW_STORE)
		add_unstored(w);
	else if (refused_majority(c, w->raft, w->now_us) != REFUSAL_NONE)
		add_trouble(w);
}

static void serving(struct why *w)
{
	add(w, "leader %.60s in term %" PRIu64 " is confirmed; ",
	    name_of(w, w->c->confirmed_leader), w->c->confirmed_term);
	add_sight(w);
	if (w->cause == CAUSE_NOT_STORING)
		add_unstored(w);
}

static void fenced(struct why *w)
{
	const struct cluster *c = w->c;
	const char *leader = name_of(w, c->confirmed_leader);
	char span[WHY_SPAN_MAX];

	if (w->cause == CAUSE_NEVER_CONFIRMED)
		add(w, "no majority confirmed a leader since the start %s ago; ",
		    why_span(w->now_us - c->started_us, span));
	else if (w->cause == CAUSE_MINORITY || w->cause == CAUSE_NO_LEADER ||
	         w->cause == CAUSE_TOO_FEW_STORE)
		add(w, "lease of leader %.60s in term %" PRIu64 " ended %s ago; ", leader,
		    c->confirmed_term, why_span(w->now_us - c->confirmed_end_us, span));
	else if (w->cause == CAUSE_TOO_STRICT)
		add(w, "ERLMCP_QUORUM_SIZE=%u asks for more members than are in sight; ",
		    c->config.quorum_size);
	else if (w->cause == CAUSE_LEADER_LOST)
		add(w, "leader %.60s in term %" PRIu64 " is lost or gave its lease up; ", leader,
		    c->confirmed_term);
	else if (w->cause == CAUSE_LEASE_GIVEN_UP)
		add(w, "this node gave its lease of term %" PRIu64 " up; ", c->confirmed_term);
	else
		add(w, "this node leads term %" PRIu64 " no more; ", c->confirmed_term);
	add_sight(w);
	if (w->cause == CAUSE_TOO_FEW_STORE)
		add_unstored(w);
}

static void stopped(struct why *w)
{
	add(w, "stopped; this process serves no more");
}

static void (*const sentences[CLUSTER_STATES])(struct why *w) = {
    [CLUSTER_FORMING] = forming,  [CLUSTER_SYNCING] = syncing, [CLUSTER_SERVING] = serving,
    [CLUSTER_DEGRADED] = serving, [CLUSTER_FENCED] = fenced,   [CLUSTER_STOPPED] = stopped,
};

void why_describe(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                  enum cluster_state state, char ret[STATUS_WHY_MAX])
{
	struct why w = {.c = c,
	                .raft = raft,
	                .now_us = now_us,
	                .cause = state_cause(c, raft, now_us, state),
	                .text = ret};

	ret[0] = '\0';
	if (waits_for_disk(c, raft, state))
		add(&w, "this node's disk hangs; ");
	sentences[state](&w);
}
