#include "cluster/clocks.h"

#include <stdlib.h>

#include "cluster/alarm.h"
#include "cluster/internal.h"
#include "cluster/view.h"

static int64_t size_of(int64_t v)
{
	return v < 0 ? -v : v;
}

/* Detect a jump of the local wall clock relative to the monotonic clock. */
static void watch_own(struct cluster *c)
{
	const int64_t offset_us = c->wall_us - c->now_us;

	if (c->wall_offset_us != 0 && size_of(offset_us - c->wall_offset_us) > CLOCK_APART_US) {
		c->wall_jump_us = offset_us - c->wall_offset_us;
		c->wall_jumped_us = c->now_us;
	}
	c->wall_offset_us = offset_us;
}

struct clock_offset clocks_ahead(const struct cluster *c, const struct member *m, int64_t now_us)
{
	struct clock_offset clock = cluster_clock(c, m->name, now_us);

	if (is_self(c, m))
		return (struct clock_offset){0, 0};
	if (!view_in_sight(c, m) || m->said.wall_offset_us == 0 || clock.error_us < 0)
		return (struct clock_offset){0, -1};
	clock.us += m->said.wall_offset_us - c->wall_offset_us;
	return clock;
}

/* Store in *ret how far the wall clock of m is ahead of ours, in microseconds. Returns false if the
 * measurement is missing or too imprecise. */
static bool ahead_of_us(const struct cluster *c, const struct member *m, int64_t *ret)
{
	const struct clock_offset ahead = clocks_ahead(c, m, c->now_us);

	*ret = ahead.us;
	return ahead.error_us >= 0 && ahead.error_us <= CLOCK_APART_US / 4;
}

static int compare(const void *a, const void *b)
{
	const int64_t x = *(const int64_t *)a;
	const int64_t y = *(const int64_t *)b;

	return (x > y) - (x < y);
}

/* Store the median wall clock offset in *ret. Returns false if the clocks are evenly split, so that
 * there is no majority to compare against. */
static bool median(const struct cluster *c, int64_t *ret)
{
	int64_t all[MEMBERS_MAX];
	size_t n = 0;

	for (size_t i = 0; i < c->n_members; i++)
		n += ahead_of_us(c, &c->members[i], &all[n]);
	qsort(all, n, sizeof all[0], compare);
	*ret = all[(n - 1) / 2];
	return all[n / 2] - *ret <= CLOCK_APART_US;
}

/* With evenly split clocks, raise alarms for the members that differ from this node. If a clock
 * alarm is already active, leave the alarms unchanged. */
static void judge_halves(struct cluster *c)
{
	int64_t ahead_us;

	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].alarms & 1U << ALARM_CLOCK)
			return;
	}
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (ahead_of_us(c, m, &ahead_us) && size_of(ahead_us) > CLOCK_APART_US)
			alarm_raise(
			    c, m, ALARM_CLOCK,
			    "that of %.100s is %.1f s %s this node's, and too few others are "
			    "here to tell which is wrong; look at both (NTP). No session ends by "
			    "it",
			    m->name, (double)size_of(ahead_us) / 1e6,
			    ahead_us > 0 ? "ahead of" : "behind");
	}
}

static bool has_jumped(const struct cluster *c, const struct member *m)
{
	return is_self(c, m) && c->wall_jumped_us != 0 &&
	       c->now_us - c->wall_jumped_us < CLOCK_JUMP_TOLD_US;
}

static void judge(struct cluster *c, struct member *m, int64_t others_us)
{
	int64_t ahead_us;

	if (!ahead_of_us(c, m, &ahead_us))
		return; /* leave the alarm unchanged */
	ahead_us -= others_us;
	if (size_of(ahead_us) > CLOCK_APART_US)
		alarm_raise(
		    c, m, ALARM_CLOCK,
		    "that of %.100s is %.1f s %s the others'; set it right (NTP). No session "
		    "ends by it",
		    m->name, (double)size_of(ahead_us) / 1e6, ahead_us > 0 ? "ahead of" : "behind");
	else if (has_jumped(c, m))
		alarm_raise(
		    c, m, ALARM_CLOCK,
		    "that of %.100s jumped by %.1f s; look who sets it. No session ends by it",
		    m->name, (double)c->wall_jump_us / 1e6);
	else
		alarm_clear(c, m, ALARM_CLOCK);
}

void clocks_advance(struct cluster *c)
{
	int64_t others_us;

	if (c->wall_us == 0)
		return;
	watch_own(c);
	if (!median(c, &others_us)) {
		judge_halves(c);
		return;
	}
	for (size_t i = 0; i < c->n_members; i++)
		judge(c, &c->members[i], others_us);
}
