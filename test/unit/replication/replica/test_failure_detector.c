#include "replication/replica/failure_detector.h"
#include "testing.h"

enum {
	MS = 1000,
	MIN_TIMEOUT_US = 250 * MS,
	MAX_TIMEOUT_US = 1000 * MS,
	PARTITION_GAP_US = 500 * MS
};

static int64_t feed_heartbeats(struct failure_detector *p, int64_t from_us, unsigned n,
                               int64_t gap_us)
{
	while (n-- > 0) {
		from_us += gap_us;
		failure_detector_on_heartbeat(p, "erlmcp@b", 1, true, from_us);
	}
	return from_us;
}

static int64_t feed_while_fenced(struct failure_detector *p, int64_t from_us, unsigned n,
                                 int64_t gap_us)
{
	while (n-- > 0) {
		from_us += gap_us;
		failure_detector_on_heartbeat(p, "erlmcp@b", 1, false, from_us);
	}
	return from_us;
}

TEST(stable_network_gets_minimum_timeout)
{
	struct failure_detector p;

	failure_detector_init(&p, MIN_TIMEOUT_US, MAX_TIMEOUT_US, PARTITION_GAP_US);
	(void)feed_heartbeats(&p, 0, 1000, 25 * MS);
	assert_true(failure_detector_election_us(&p) == MIN_TIMEOUT_US);
}

TEST(late_heartbeats_raise_timeout_temporarily)
{
	struct failure_detector p;
	int64_t now_us;

	failure_detector_init(&p, MIN_TIMEOUT_US, MAX_TIMEOUT_US, PARTITION_GAP_US);
	now_us = feed_heartbeats(&p, 0, 100, 25 * MS);
	now_us = feed_heartbeats(&p, now_us, 1, 100 * MS);
	assert_true(failure_detector_election_us(&p) ==
	            MIN_TIMEOUT_US); /* one outlier is ignored */
	now_us = feed_heartbeats(&p, now_us, 1, 100 * MS);
	assert_true(failure_detector_election_us(&p) >= 300 * MS);
	(void)feed_heartbeats(&p, now_us, 2 * FAILURE_DETECTOR_WINDOW_US / (25 * MS) + 2, 25 * MS);
	assert_true(failure_detector_election_us(&p) == MIN_TIMEOUT_US);
}

TEST(timeout_never_exceeds_maximum)
{
	struct failure_detector p;

	failure_detector_init(&p, MIN_TIMEOUT_US, MAX_TIMEOUT_US, PARTITION_GAP_US);
	(void)feed_heartbeats(&p, 0, 100, 400 * MS);
	assert_true(failure_detector_election_us(&p) == MAX_TIMEOUT_US);
}

TEST(partition_does_not_raise_timeout)
{
	struct failure_detector p;
	int64_t now_us;

	failure_detector_init(&p, MIN_TIMEOUT_US, MAX_TIMEOUT_US, PARTITION_GAP_US);
	now_us = feed_heartbeats(&p, 0, 100, 25 * MS);
	now_us = feed_heartbeats(&p, now_us, 1, 5000 * MS);
	now_us = feed_heartbeats(&p, now_us, 3, 200 * MS); /* TCP catching up */
	assert_true(failure_detector_election_us(&p) == MIN_TIMEOUT_US);
	failure_detector_on_heartbeat(&p, "erlmcp@b", 2, true,
	                              now_us + 300 * MS); /* first heartbeat on a new link */
	assert_true(failure_detector_election_us(&p) == MIN_TIMEOUT_US);
}

/* A follower in the majority is fenced until the election ends, but its other peers' heartbeats
 * keep arriving on time. */
TEST(failovers_do_not_raise_timeout)
{
	struct failure_detector p;
	int64_t now_us = 0;

	failure_detector_init(&p, MIN_TIMEOUT_US, MAX_TIMEOUT_US, PARTITION_GAP_US);
	for (unsigned i = 0; i < 3; i++) {
		now_us = feed_heartbeats(&p, now_us, 100, 25 * MS);
		now_us = feed_while_fenced(&p, now_us, 8, 25 * MS);
		now_us = feed_heartbeats(&p, now_us, 1, 25 * MS);
		assert_true(failure_detector_election_us(&p) == MIN_TIMEOUT_US);
	}
}

TEST(gaps_that_fence_node_raise_timeout)
{
	struct failure_detector p;
	int64_t now_us = 0;

	failure_detector_init(&p, MIN_TIMEOUT_US, MAX_TIMEOUT_US, PARTITION_GAP_US);
	for (unsigned i = 0; i < 2; i++) {
		now_us = feed_heartbeats(&p, now_us, 100, 25 * MS);
		now_us = feed_while_fenced(&p, now_us, 1, 300 * MS);
	}
	(void)feed_heartbeats(&p, now_us, 100, 25 * MS);
	assert_true(failure_detector_election_us(&p) == 900 * MS);
}

TEST(gaps_during_startup_and_catch_up_are_ignored)
{
	struct failure_detector p;
	int64_t now_us;

	failure_detector_init(&p, MIN_TIMEOUT_US, MAX_TIMEOUT_US, PARTITION_GAP_US);
	now_us = feed_while_fenced(&p, 0, 10, 200 * MS);
	now_us = feed_heartbeats(&p, now_us, 4, 200 * MS); /* first second of serving */
	now_us = feed_heartbeats(&p, now_us, 100, 25 * MS);
	now_us = feed_while_fenced(&p, now_us, 1, 25 * MS);
	now_us = feed_while_fenced(&p, now_us, 10, 200 * MS);
	(void)feed_heartbeats(&p, now_us, 1, 200 * MS);
	assert_true(failure_detector_election_us(&p) == MIN_TIMEOUT_US);
}
