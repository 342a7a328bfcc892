/* Tests for the alarm about queuing requests. */
#include "gateway/frontend/queue_watch.h"

#include "testing.h"

enum { TICK_US = 100000, SUSTAIN_TICKS = QUEUE_WATCH_SUSTAIN_US / TICK_US };

static bool sample_ticks(struct queue_watch *watch, unsigned ticks, int64_t delay_us)
{
	bool raised = false;

	while (ticks-- > 0)
		raised = queue_watch_sample(watch, watch->sampled_us + TICK_US, delay_us);
	return raised;
}

TEST(alarm_follows_sustained_queuing)
{
	struct queue_watch watch = {0};

	assert_false(sample_ticks(&watch, 1000, QUEUE_WATCH_DELAY_US - 1));
	assert_false(sample_ticks(&watch, SUSTAIN_TICKS - 1, QUEUE_WATCH_DELAY_US));
	assert_true(sample_ticks(&watch, 1, QUEUE_WATCH_DELAY_US));
	assert_true(sample_ticks(&watch, 1000, QUEUE_WATCH_DELAY_US));
	assert_true(sample_ticks(&watch, SUSTAIN_TICKS - 1, 0));
	assert_false(sample_ticks(&watch, 1, 0));
}

TEST(bursts_and_pauses_raise_no_alarm)
{
	const int64_t pause_us = 60000000;
	struct queue_watch watch = {0};

	for (unsigned i = 0; i < 100; i++) {
		assert_false(queue_watch_sample(&watch, watch.sampled_us + pause_us, pause_us));
		assert_false(sample_ticks(&watch, 20, pause_us));
		assert_false(sample_ticks(&watch, 25, 0));
	}
}

/* Return in how many of 100 ticks the node is busy, if the host is idle for idle_us of each. */
static unsigned count_busy_ticks(int64_t booted_idle_us, int64_t idle_us, bool has_requests)
{
	struct queue_watch watch = {0};
	unsigned busy = 0;

	for (int64_t tick = -10; tick < 100; tick++) {
		assert_false(sample_ticks(&watch, 1, 0));
		if (has_requests)
			watch.served_us = watch.sampled_us;
		if (queue_watch_needs_idle_time(&watch))
			queue_watch_sample_idle(&watch, booted_idle_us + tick * idle_us);
		busy += tick >= 0 && watch.sampled_us < watch.busy_until_us;
	}
	return busy;
}

TEST(other_work_yields_to_requests_on_saturated_processors)
{
	const int64_t booted_idle_us = 60000000;

	assert_int_equal(count_busy_ticks(booted_idle_us, 0, true), 80);
	assert_int_equal(count_busy_ticks(booted_idle_us, TICK_US / 5, true), 80);
	assert_int_equal(count_busy_ticks(booted_idle_us, TICK_US / 3, true), 0);
	assert_int_equal(count_busy_ticks(booted_idle_us, 0, false), 0);
	assert_int_equal(count_busy_ticks(0, 0, true), 0);
}
