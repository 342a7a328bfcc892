#include "replication/cluster/clocks.h"

#include <stdlib.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

enum { SPLIT_TOLERANCE_US = 30000000 }; /* for the first agreed time; half a refresh's grace */

static const int64_t shift_max_us = 3600 * 1000000LL; /* the lifetime of an access token */
static const int64_t shift_alarm_us = 86400 * 1000000LL;

static int64_t abs_i64(int64_t v)
{
	return v < 0 ? -v : v;
}

/* Detect a jump of the local wall clock relative to the monotonic clock. */
static void detect_local_jump(struct cluster *c)
{
	const int64_t offset_us = c->wall_us - c->now_us;

	if (c->wall_offset_us != 0 && abs_i64(offset_us - c->wall_offset_us) > CLOCK_SKEW_MAX_US) {
		c->wall_jump_us = offset_us - c->wall_offset_us;
		c->wall_jumped_us = c->now_us;
	}
	c->wall_offset_us = offset_us;
}

struct clock_offset clocks_wall_offset(const struct cluster *c, const struct member *m,
                                       int64_t now_us)
{
	struct clock_offset clock = cluster_clock_offset(c, m->name, now_us);

	if (is_self(c, m))
		return (struct clock_offset){0, 0};
	if (!view_mutually_reachable(c, m) || m->reported.wall_offset_us == 0 || clock.error_us < 0)
		return (struct clock_offset){0, -1};
	clock.us += m->reported.wall_offset_us - c->wall_offset_us;
	return clock;
}

/* Store in *ret how far the wall clock of m is ahead of ours, in microseconds. Returns false if the
 * measurement is missing or too imprecise. */
static bool get_precise_offset(const struct cluster *c, const struct member *m, int64_t *ret)
{
	const struct clock_offset ahead = clocks_wall_offset(c, m, c->now_us);

	*ret = ahead.us;
	return ahead.error_us >= 0 && ahead.error_us <= CLOCK_SKEW_MAX_US / 4;
}

static int compare_i64(const void *a, const void *b)
{
	const int64_t x = *(const int64_t *)a;
	const int64_t y = *(const int64_t *)b;

	return (x > y) - (x < y);
}

/* Store the lower median of the wall clock offsets in *ret, and its distance from the upper median
 * in *ret_split_us. Returns the number of clocks, which includes this node's. */
static size_t median_offset(const struct cluster *c, int64_t *ret, int64_t *ret_split_us)
{
	int64_t offsets[MEMBERS_MAX];
	size_t n = 0;

	for (size_t i = 0; i < c->n_members; i++)
		n += get_precise_offset(c, &c->members[i], &offsets[n]);
	qsort(offsets, n, sizeof offsets[0], compare_i64);
	*ret = offsets[(n - 1) / 2];
	*ret_split_us = offsets[n / 2] - *ret;
	return n;
}

/* With evenly split clocks, raise alarms for the members that differ from this node. If a clock
 * alarm is already active, leave the alarms unchanged. */
static void check_split_clocks(struct cluster *c)
{
	int64_t ahead_us;

	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].alarms & 1U << ALARM_CLOCK)
			return;
	}
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (get_precise_offset(c, m, &ahead_us) && abs_i64(ahead_us) > CLOCK_SKEW_MAX_US)
			alarm_raise(c, m, ALARM_CLOCK,
			            "the clock of %.100s is %.1f s %s this node's, and too few "
			            "members are reachable to determine which is wrong; check NTP "
			            "on both. Session expiry is not affected",
			            m->name, (double)abs_i64(ahead_us) / 1e6,
			            ahead_us > 0 ? "ahead of" : "behind");
	}
}

static bool jumped_recently(const struct cluster *c, const struct member *m)
{
	return is_self(c, m) && c->wall_jumped_us != 0 &&
	       c->now_us - c->wall_jumped_us < CLOCK_JUMP_ALARM_US;
}

static bool agreed_time_is_shifted(const struct cluster *c)
{
	return abs_i64(c->agreed_shift_us) > shift_max_us;
}

/* Jumps are added up, so that setting the clocks back ends the alarm. */
static void set_agreed_offset(struct cluster *c, int64_t offset_us)
{
	const int64_t jump_us = offset_us - c->agreed_wall_offset_us;
	const bool was_shifted = agreed_time_is_shifted(c);

	if (c->now_us - c->agreed_shifted_us > shift_alarm_us)
		c->agreed_shift_us = 0;
	if (c->agreed_wall_offset_us != 0 && abs_i64(jump_us) > CLOCK_SKEW_MAX_US) {
		c->agreed_shift_us += jump_us;
		if (!was_shifted || abs_i64(jump_us) > shift_max_us)
			c->agreed_shifted_us = c->now_us;
	}
	c->agreed_wall_offset_us = offset_us;
	if (was_shifted != agreed_time_is_shifted(c))
		alarm_clear(c, cluster_self(c), ALARM_CLOCK); /* its text is outdated */
}

static void check_member_clock(struct cluster *c, struct member *m, int64_t median_us)
{
	int64_t ahead_us;

	if (is_self(c, m) && agreed_time_is_shifted(c)) {
		alarm_raise(c, m, ALARM_CLOCK,
		            "the cluster's time jumped by %.1f hours. If it is now wrong, logins, "
		            "API keys and certificates expire at the wrong time; check NTP on all "
		            "hosts. Otherwise, this alarm ends after a day or a restart",
		            (double)c->agreed_shift_us / 3600e6);
		return;
	}
	if (!get_precise_offset(c, m, &ahead_us))
		return; /* leave the alarm unchanged */
	ahead_us -= median_us;
	if (abs_i64(ahead_us) > CLOCK_SKEW_MAX_US)
		alarm_raise(c, m, ALARM_CLOCK,
		            "the clock of %.100s is %.1f s %s the cluster median; check NTP. "
		            "Session expiry is not affected",
		            m->name, (double)abs_i64(ahead_us) / 1e6,
		            ahead_us > 0 ? "ahead of" : "behind");
	else if (jumped_recently(c, m))
		alarm_raise(c, m, ALARM_CLOCK,
		            "the clock of %.100s jumped by %.1f s; check what is setting the "
		            "system time. Session expiry is not affected",
		            m->name, (double)c->wall_jump_us / 1e6);
	else
		alarm_clear(c, m, ALARM_CLOCK);
}

void clocks_advance(struct cluster *c)
{
	const int64_t tolerance_us =
	    c->agreed_wall_offset_us == 0 ? SPLIT_TOLERANCE_US : CLOCK_SKEW_MAX_US;
	int64_t median_us;
	int64_t split_us;
	size_t n_clocks;

	if (c->wall_us == 0)
		return;
	detect_local_jump(c);
	n_clocks = median_offset(c, &median_us, &split_us);
	if (c->raft->n_voters > 0 && n_clocks > c->raft->n_voters / 2 && split_us <= tolerance_us)
		set_agreed_offset(c, c->wall_offset_us +
		                         (abs_i64(median_us) > CLOCK_SKEW_MAX_US ? median_us : 0));
	if (split_us > CLOCK_SKEW_MAX_US) {
		check_split_clocks(c);
		return;
	}
	for (size_t i = 0; i < c->n_members; i++)
		check_member_clock(c, &c->members[i], median_us);
}

int64_t clocks_agreed_wall_offset_us(const struct cluster *c)
{
	return c->agreed_wall_offset_us;
}
