/* Tests for the log clock (the time carried in the Raft log) across leader changes. */
#include "replication/replica/log_clock.h"

#include "testing.h"

enum { MS = 1000, SECOND = 1000 * MS };

/* Act as leader for duration_us, reading the clock at every 25 ms heartbeat. Advances *now_us and
 * returns the final log time in milliseconds. */
static int64_t run_as_leader(struct log_clock *k, int64_t state_ms, int64_t *now_us,
                             int64_t duration_us)
{
	int64_t time_ms = 0;
	int64_t end_us = *now_us + duration_us;

	for (; *now_us <= end_us; *now_us += 25 * MS)
		time_ms = log_clock_read(k, true, state_ms, *now_us);
	*now_us = end_us;
	return time_ms;
}

TEST(new_leader_continues_from_store_time)
{
	struct log_clock k = {0};
	int64_t now_us = 777 * (int64_t)SECOND;

	assert_true(log_clock_read(&k, false, 5000, now_us) == 5000);
	now_us += 3600 * (int64_t)SECOND;
	assert_true(log_clock_read(&k, false, 5000, now_us) == 5000);
	assert_true(run_as_leader(&k, 5000, &now_us, 10 * SECOND) == 15000);
	/* Other leaders have since advanced the log time beyond this node's last reading. */
	assert_true(log_clock_read(&k, false, 60000, now_us) == 60000);
	assert_true(run_as_leader(&k, 60000, &now_us, SECOND) == 61000);
}

TEST(clock_catches_up_with_late_applied_entries)
{
	struct log_clock k = {0};
	int64_t now_us = SECOND;

	(void)log_clock_read(&k, false, 1000, now_us);
	assert_true(run_as_leader(&k, 1000, &now_us, SECOND) == 2000);
	assert_true(log_clock_read(&k, true, 9000, now_us) == 9000);
	assert_true(run_as_leader(&k, 9000, &now_us, SECOND) == 10000);
}

TEST(deposed_leader_discards_uncommitted_time)
{
	struct log_clock k = {0};
	int64_t now_us = SECOND;

	assert_true(run_as_leader(&k, 1000, &now_us, 10 * SECOND) == 11000);
	assert_true(log_clock_read(&k, false, 1000, now_us) == 1000);
	assert_true(run_as_leader(&k, 1000, &now_us, SECOND) == 2000);
}

TEST(suspended_time_is_not_counted)
{
	struct log_clock k = {0};
	int64_t now_us = SECOND;

	assert_true(run_as_leader(&k, 1000, &now_us, SECOND) == 2000);
	now_us += 8 * 3600 * (int64_t)SECOND; /* the machine was suspended */
	assert_true(log_clock_read(&k, true, 2000, now_us) == 2000 + LOG_CLOCK_MAX_STEP_US / MS);
	now_us -= SECOND; /* a backward clock step is ignored */
	assert_true(log_clock_read(&k, true, 2000, now_us) == 2000 + LOG_CLOCK_MAX_STEP_US / MS);
}

/* If the disks of a majority are full or stalled, the leader stays in office but cannot commit
 * session activity, so the clock must pause. */
TEST(clock_pauses_while_nothing_commits)
{
	struct log_clock k = {0};
	int64_t now_us = SECOND;

	assert_true(run_as_leader(&k, 1000, &now_us, 1800 * (int64_t)SECOND) ==
	            1000 + LOG_CLOCK_MAX_AHEAD_MS);
	assert_true(log_clock_read(&k, true, 12000, now_us) == 12000);
	assert_true(run_as_leader(&k, 12000, &now_us, SECOND) == 13000);
}
