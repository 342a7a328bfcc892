#include "cluster/refused.h"

#include <string.h>

#include "cluster/alarm.h"
#include "cluster/internal.h"
#include "cluster/view.h"

#define COOKIE_REMEDY                                                                              \
	"It does not heal by itself: give it the others' (ERLANG_COOKIE or ~/.erlang.cookie) and " \
	"restart it"

void refused_note(struct cluster *c, struct member *m, enum node_refusal why)
{
	if (refused_is(m, c->now_us) != why)
		m->refused_since_us = c->now_us;
	m->refusal = why;
	m->refused_us = c->now_us;
}

enum node_refusal refused_is(const struct member *m, int64_t now_us)
{
	return m->linked || now_us - m->refused_us >= REFUSED_TOLD_US ? REFUSAL_NONE : m->refusal;
}

/* Fast check for any recorded rejection or related alarm. It runs on every step and is almost
 * always false. */
static bool is_any_refused(const struct cluster *c)
{
	const unsigned alarms = 1U << ALARM_COOKIE | 1U << ALARM_NAME;

	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].refusal != REFUSAL_NONE || (c->members[i].alarms & alarms) != 0)
			return true;
	}
	return false;
}

/* Return true if m is a voter or, before bootstrap, an expected member. Matches by name because a
 * rejected peer never sends its Raft ID. */
static bool has_a_say(const struct raft_view *raft, const struct member *m)
{
	const struct raft_voter *configured = config_by_name(raft, m->name);

	return configured != NULL ? configured->voter : raft->n_members == 0 && m->expected;
}

enum node_refusal refused_majority(const struct cluster *c, const struct raft_view *raft,
                                   int64_t now_us)
{
	unsigned refused[REFUSALS] = {0};
	unsigned reachable;
	unsigned needed;

	if (!is_any_refused(c))
		return REFUSAL_NONE;
	needed = view_needed(c, raft);
	reachable = view_reachable(c, raft);
	for (size_t i = 0; i < c->n_members; i++) {
		if (has_a_say(raft, &c->members[i]))
			refused[refused_is(&c->members[i], now_us)]++;
	}
	for (enum node_refusal r = REFUSAL_NONE + 1; r < REFUSALS; r++) {
		if (refused[r] > 0 && reachable < needed && reachable + refused[r] >= needed)
			return r;
	}
	return REFUSAL_NONE;
}

/* Return true if m has been rejected for this reason long enough that all other members have been
 * tried too. */
static bool is_sure(const struct cluster *c, const struct member *m, enum node_refusal why)
{
	return view_wanted(c->raft, m) && refused_is(m, c->now_us) == why &&
	       c->now_us - m->refused_since_us >= REFUSED_SURE_US;
}

/* The number of nodes that share this node's cookie, and the number that do not. */
struct parties {
	unsigned ours;
	unsigned others;
	/* at least one mismatch is persistent; the rest count from their first rejection */
	bool sure;
};

static struct parties count(const struct cluster *c)
{
	struct parties p = {.ours = 1};

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		p.ours += !is_self(c, m) && m->linked && view_wanted(c->raft, m);
		p.others += view_wanted(c->raft, m) && refused_is(m, c->now_us) == REFUSAL_COOKIE;
		p.sure |= is_sure(c, m, REFUSAL_COOKIE);
	}
	return p;
}

static void raise_cookie(struct cluster *c, struct member *m)
{
	alarm_raise(c, m, ALARM_COOKIE,
	            "%.100s runs, but has another one than the other members: they refuse each "
	            "other. " COOKIE_REMEDY,
	            m->name);
}

/* Raise the cookie alarm when neither group is larger. The names are sorted so that both sides
 * report the same text. */
static void raise_tie(struct cluster *c, struct member *m)
{
	const char *self = c->config.self;
	const bool first = strcmp(self, m->name) < 0;

	alarm_raise(c, m, ALARM_COOKIE,
	            "%.100s and %.100s run, and refuse each other: they have different ones. It "
	            "does not heal by itself: give both the same (ERLANG_COOKIE or "
	            "~/.erlang.cookie) and restart who had another",
	            first ? self : m->name, first ? m->name : self);
}

static void judge_cookies(struct cluster *c)
{
	const struct parties p = count(c);
	struct member *self = cluster_self(c);

	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (m == self)
			continue;
		if (!is_sure(c, m, REFUSAL_COOKIE) || p.others > p.ours)
			alarm_clear(c, m, ALARM_COOKIE);
		else if (p.others == p.ours)
			raise_tie(c, m);
		else
			raise_cookie(c, m);
	}
	if (p.sure && p.others > p.ours)
		raise_cookie(c, self);
	else
		alarm_clear(c, self, ALARM_COOKIE);
}

/* Raise the duplicate-name alarm if a peer is connected to another node with this node's name;
 * otherwise clear it. */
static void judge_name(struct cluster *c)
{
	struct member *self = cluster_self(c);
	const struct member *by = NULL;

	for (size_t i = 0; i < c->n_members; i++) {
		if (is_sure(c, &c->members[i], REFUSAL_NAME))
			by = &c->members[i];
	}
	if (by == NULL)
		alarm_clear(c, self, ALARM_NAME);
	else
		alarm_raise(c, self, ALARM_NAME,
		            "%.100s refuses this node, because it is connected to another one that "
		            "calls itself %.100s and lives. Give this node a name of its own "
		            "(ERLMCP_NODE_NAME), or stop the other one",
		            by->name, self->name);
}

void refused_advance(struct cluster *c)
{
	if (!is_any_refused(c))
		return;
	judge_cookies(c);
	judge_name(c);
}
