#include "replication/cluster/path_rtt.h"
#include "testing.h"

enum { HEARTBEAT_US = 25000 };

static void add_samples(struct path_rtt *rtt, int64_t sample_us, int64_t from_us, int64_t to_us)
{
	for (int64_t now_us = from_us; now_us < to_us; now_us += HEARTBEAT_US)
		path_rtt_add(rtt, sample_us, now_us);
}

TEST(estimate_follows_the_path_but_not_a_stall)
{
	struct path_rtt rtt = {0};

	add_samples(&rtt, 300, 0, 2000000);
	add_samples(&rtt, 700000, 5000000, 5500000);
	assert_int_equal(rtt.us, 300);
	add_samples(&rtt, 250000, 5500000, 7500000);
	assert_int_equal(rtt.us, 250000);
	path_rtt_add(&rtt, 400, 7500000);
	assert_int_equal(rtt.us, 400);
}
