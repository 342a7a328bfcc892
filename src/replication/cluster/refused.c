#include "replication/cluster/refused.h"

#include <string.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

#define COOKIE_REMEDY \
	"Give it the cluster's cookie (ERLANG_COOKIE or ~/.erlang.cookie) and restart it"

void refused_record(struct cluster *c, struct member *m, enum node_refusal reason)
{
	if (refused_reason(m, c->now_us) != reason)
		m->rejected_since_us = c->now_us;
	m->rejection = reason;
	m->rejected_us = c->now_us;
}

enum node_refusal refused_reason(const struct member *m, int64_t now_us)
{
	return m->linked || now_us - m->rejected_us >= REJECTION_TTL_US ? REFUSAL_NONE
	                                                                : m->rejection;
}

/* Fast check for any recorded rejection or related alarm. It runs on every step and is almost
 * always false. */
static bool is_any_refused(const struct cluster *c)
{
	const unsigned alarms = 1U << ALARM_COOKIE | 1U << ALARM_NAME;

	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].rejection != REFUSAL_NONE || (c->members[i].alarms & alarms) != 0)
			return true;
	}
	return false;
}

/* Return true if m is a voter or, before bootstrap, an expected member. Matches by name because a
 * rejected peer never sends its Raft ID. */
static bool counts_for_quorum(const struct raft_view *raft, const struct member *m)
{
	const struct raft_member *configured = raft_view_find_name(raft, m->name);

	return configured != NULL ? configured->voter : raft->n_members == 0 && m->expected;
}

enum node_refusal refused_quorum_loss_reason(const struct cluster *c, const struct raft_view *raft,
                                             int64_t now_us)
{
	unsigned refused[REFUSAL_COUNT] = {0};
	unsigned reachable;
	unsigned needed;

	if (!is_any_refused(c))
		return REFUSAL_NONE;
	needed = view_current_quorum(c, raft);
	reachable = view_reachable_voters(c, raft);
	for (size_t i = 0; i < c->n_members; i++) {
		if (counts_for_quorum(raft, &c->members[i]))
			refused[refused_reason(&c->members[i], now_us)]++;
	}
	for (enum node_refusal r = REFUSAL_NONE + 1; r < REFUSAL_COUNT; r++) {
		if (refused[r] > 0 && reachable < needed && reachable + refused[r] >= needed)
			return r;
	}
	return REFUSAL_NONE;
}

/* Return true if m has been rejected for this reason long enough that all other members have been
 * tried too. */
static bool is_persistent(const struct cluster *c, const struct member *m, enum node_refusal reason)
{
	return view_is_configured(c->raft, m) && refused_reason(m, c->now_us) == reason &&
	       c->now_us - m->rejected_since_us >= REJECTION_CONFIRM_US;
}

/* The number of nodes that share this node's cookie, and the number that do not. */
struct cookie_tally {
	unsigned ours;
	unsigned others;
	/* at least one mismatch is persistent; the rest count from their first rejection */
	bool persistent;
};

static struct cookie_tally tally_cookies(const struct cluster *c)
{
	struct cookie_tally tally = {.ours = 1};

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		tally.ours += !is_self(c, m) && m->linked && view_is_configured(c->raft, m);
		tally.others += view_is_configured(c->raft, m) &&
		                refused_reason(m, c->now_us) == REFUSAL_WRONG_COOKIE;
		tally.persistent |= is_persistent(c, m, REFUSAL_WRONG_COOKIE);
	}
	return tally;
}

static void raise_cookie_alarm(struct cluster *c, struct member *m)
{
	alarm_raise(c, m, ALARM_COOKIE,
	            "%.100s is running but cannot connect: its cookie differs from that of the "
	            "other members. " COOKIE_REMEDY,
	            m->name);
}

/* Raise the cookie alarm when neither group is larger. The names are sorted so that both sides
 * report the same text. */
static void raise_cookie_tie_alarm(struct cluster *c, struct member *m)
{
	const char *self = c->config.self;
	const bool first = strcmp(self, m->name) < 0;

	alarm_raise(c, m, ALARM_COOKIE,
	            "%.100s and %.100s are running but reject each other because their cookies "
	            "differ. Give both the same cookie (ERLANG_COOKIE or ~/.erlang.cookie) and "
	            "restart the node you changed",
	            first ? self : m->name, first ? m->name : self);
}

static void update_cookie_alarms(struct cluster *c)
{
	const struct cookie_tally tally = tally_cookies(c);
	struct member *self = cluster_self(c);

	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (m == self)
			continue;
		if (!is_persistent(c, m, REFUSAL_WRONG_COOKIE) || tally.others > tally.ours)
			alarm_clear(c, m, ALARM_COOKIE);
		else if (tally.others == tally.ours)
			raise_cookie_tie_alarm(c, m);
		else
			raise_cookie_alarm(c, m);
	}
	if (tally.persistent && tally.others > tally.ours)
		raise_cookie_alarm(c, self);
	else
		alarm_clear(c, self, ALARM_COOKIE);
}

/* Raise the duplicate-name alarm if a peer is connected to another node with this node's name;
 * otherwise clear it. */
static void update_name_alarm(struct cluster *c)
{
	struct member *self = cluster_self(c);
	const struct member *rejected_by = NULL;

	for (size_t i = 0; i < c->n_members; i++) {
		if (is_persistent(c, &c->members[i], REFUSAL_DUPLICATE_NAME))
			rejected_by = &c->members[i];
	}
	if (rejected_by == NULL)
		alarm_clear(c, self, ALARM_NAME);
	else
		alarm_raise(
		    c, self, ALARM_NAME,
		    "%.100s rejects this node because it is connected to another running "
		    "node named %.100s. Stop whichever is the copy. To add it to the cluster, give "
		    "it a unique name (ERLMCP_NODE_NAME) and an empty data directory",
		    rejected_by->name, self->name);
}

void refused_update_alarms(struct cluster *c)
{
	if (!is_any_refused(c))
		return;
	update_cookie_alarms(c);
	update_name_alarm(c);
}
