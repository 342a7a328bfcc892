#include <string.h>

#include "replication/cluster/limits.h"
#include "sim_cluster.h"
#include "testing.h"

enum { LONG_MS = 5000 };

static bool slow_disk_alarm_raised(struct sim *s)
{
	return strstr(sim_trace(s), "slow disk: a majority stored entries") != NULL;
}

/* Simulate one disk write that takes slow_ms, followed by pause_ms with no pending writes. */
static void write_slowly(struct sim *s, char node, int64_t slow_ms, int64_t pause_ms)
{
	sim_node(s, node)->raft.unstored = 1;
	sim_run_ms(s, slow_ms);
	sim_node(s, node)->raft.unstored = 0;
	sim_run_ms(s, pause_ms);
}

TEST(leader_with_slow_disk_transfers_leadership_and_raises_alarm)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char slow = sim_leader(s);

	sim_node(s, slow)->raft.unstored = 1;
	sim_run_ms(s, SLOW_DISK_GRACE_US / 1000 - 100);
	assert_int_equal(sim_leader(s), slow);
	sim_run_ms(s, LONG_MS);
	assert_int_not_equal(sim_leader(s), slow);
	assert_true(slow_disk_alarm_raised(s));
	sim_await(s, "abc", CLUSTER_SERVING, 500);
	sim_free(s);
}

TEST(a_follower_with_a_slow_disk_changes_nothing)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char leader = sim_leader(s);

	sim_node(s, leader == 'a' ? 'b' : 'a')->raft.unstored = 1;
	sim_run_ms(s, LONG_MS);
	assert_int_equal(sim_leader(s), leader);
	assert_trace(s, "");
	sim_free(s);
}

TEST(isolated_slow_writes_raise_no_alarm)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char leader = sim_leader(s);

	for (unsigned i = 0; i < 5; i++) {
		write_slowly(s, leader, 1000, 200);
		write_slowly(s, leader, 110, 200); /* a write below the slow threshold */
	}
	assert_int_equal(sim_leader(s), leader);
	assert_trace(s, "");
	sim_free(s);
}

TEST(slow_write_followed_by_idle_raises_no_alarm)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char leader = sim_leader(s);

	for (unsigned i = 0; i < 2; i++)
		write_slowly(s, leader, 2 * SLOW_DISK_US / 1000, LONG_MS);
	assert_int_equal(sim_leader(s), leader);
	assert_trace(s, "");
	sim_free(s);
}

TEST(consecutive_slow_writes_raise_alarm_despite_pauses)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char slow = sim_leader(s);

	for (unsigned i = 0; i < LONG_MS / 1000 && sim_leader(s) == slow; i++)
		write_slowly(s, slow, 2 * SLOW_DISK_US / 1000, 600);
	assert_int_not_equal(sim_leader(s), slow);
	assert_true(slow_disk_alarm_raised(s));
	sim_free(s);
}

TEST(sole_voter_keeps_alarm_active_while_disk_is_slow)
{
	struct sim *s = sim_new_serving(1, NULL);

	write_slowly(s, 'a', LONG_MS, 0);
	assert_true(slow_disk_alarm_raised(s));
	sim_run_ms(s, SLOW_DISK_ALARM_US / 1000 + 1000);
	assert_non_null(strstr(sim_trace(s), "alarm cleared: slow disk"));
	sim_free(s);
}
