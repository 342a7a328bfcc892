/* Tests for wall clock skew detection: all members must identify the same node. */
#include <string.h>

#include "sim_cluster.h"
#include "testing.h"

enum { HOUR_S = 3600, MINUTE_MS = 60000 };
static const int64_t epoch_us = 1700000000000000;

/* Start a cluster of n nodes that report synchronized wall clocks. */
static struct sim *start_with_wall_clocks(unsigned n)
{
	struct sim *s = sim_new_serving(n, NULL);

	for (unsigned i = 0; i < n; i++)
		sim_node(s, (char)('a' + i))->wall_us = epoch_us;
	sim_run_ms(s, 1000);
	assert_null(strstr(sim_trace(s), "wall clock"));
	return s;
}

static unsigned count_occurrences(const char *text, const char *part)
{
	unsigned n = 0;

	for (; (text = strstr(text, part)) != NULL; text++)
		n++;
	return n;
}

static void step_clock(struct sim *s, char name, int64_t seconds)
{
	sim_node(s, name)->wall_us += seconds * 1000000;
	sim_run_ms(s, 1000);
}

TEST(all_members_identify_skewed_clock)
{
	struct sim *s = start_with_wall_clocks(3);

	step_clock(s, 'b', HOUR_S);
	assert_int_equal(count_occurrences(sim_trace(s), "is 3600.0 s ahead of the cluster median"),
	                 3);
	assert_int_equal(count_occurrences(sim_trace(s), "wall clock: the clock of "), 3);
	step_clock(s, 'b', -HOUR_S);
	/* The peers clear their alarms; b keeps reporting its clock jump for a while. */
	assert_int_equal(count_occurrences(sim_trace(s), "alarm cleared: wall clock"), 2);
	sim_run_ms(s, MINUTE_MS);
	assert_int_equal(count_occurrences(sim_trace(s), "alarm cleared: wall clock"), 3);
	step_clock(s, 'c', -10);
	assert_int_equal(count_occurrences(sim_trace(s), "is 10.0 s behind the cluster median"), 3);
	sim_free(s);
}

/* With only two nodes left, the one with the correct clock must not be blamed. */
TEST(skew_between_two_nodes_blames_neither)
{
	struct sim *s = start_with_wall_clocks(3);

	step_clock(s, 'a', -HOUR_S);
	assert_int_equal(count_occurrences(sim_trace(s), "wall clock: the clock of "), 3);
	sim_kill(s, 'c');
	sim_run_ms(s, 5000);
	assert_int_equal(count_occurrences(sim_trace(s), "wall clock: the clock of "), 3);
	sim_free(s);
	s = start_with_wall_clocks(3);
	sim_kill(s, 'c');
	sim_run_ms(s, 5000);
	step_clock(s, 'a', -HOUR_S);
	assert_int_equal(
	    count_occurrences(sim_trace(s),
	                      "too few members are reachable to determine which is wrong"),
	    2);
	sim_free(s);
}

TEST(small_skew_raises_no_alarm)
{
	struct sim *s = start_with_wall_clocks(3);

	step_clock(s, 'a', 1);
	step_clock(s, 'b', -1);
	assert_null(strstr(sim_trace(s), "wall clock"));
	sim_free(s);
}

TEST(single_node_reports_clock_jump_temporarily)
{
	struct sim *s = start_with_wall_clocks(1);

	step_clock(s, 'a', HOUR_S);
	assert_int_equal(count_occurrences(sim_trace(s), "jumped by 3600.0 s"), 1);
	sim_run_ms(s, MINUTE_MS);
	assert_int_equal(count_occurrences(sim_trace(s), "alarm cleared: wall clock"), 1);
	sim_free(s);
}

static unsigned count_active_alarms(struct sim *s)
{
	return count_occurrences(sim_trace(s), "wall clock: the ") -
	       count_occurrences(sim_trace(s), "alarm cleared: wall clock");
}

TEST(jump_of_all_clocks_is_reported_until_undone)
{
	for (int64_t hours = -48; hours <= 48; hours += 96) {
		struct sim *s = start_with_wall_clocks(3);

		for (const char *name = "abc"; *name != '\0'; name++)
			step_clock(s, *name, hours * HOUR_S);
		sim_run_ms(s, 2 * MINUTE_MS);
		assert_int_equal(count_active_alarms(s), 3);
		assert_int_equal(count_occurrences(sim_trace(s), "48.0 hours"), 3);
		for (const char *name = "abc"; *name != '\0'; name++)
			step_clock(s, *name, -hours * HOUR_S);
		sim_run_ms(s, MINUTE_MS);
		assert_int_equal(count_active_alarms(s), 0);
		sim_free(s);
	}
}

TEST(jump_of_one_clock_does_not_shift_the_cluster)
{
	struct sim *s = start_with_wall_clocks(3);

	step_clock(s, 'a', (int64_t)48 * HOUR_S);
	assert_null(strstr(sim_trace(s), "the cluster's time"));
	sim_free(s);
}
