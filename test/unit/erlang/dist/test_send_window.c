#include "erlang/dist/limits.h"
#include "erlang/dist/send_window.h"
#include "testing.h"

/* A simulated network path with limited bandwidth and an unbounded, lossless queue. */
struct path_model {
	struct link_window window;
	int64_t now_us;
	int64_t rtt_us;   /* round-trip time without queuing */
	int64_t byte_ns;  /* transmission time per byte */
	size_t in_flight; /* bytes in the network */
	size_t delivered;
	int64_t delay_us; /* queuing delay for a byte sent now */
};

static void model_init(struct path_model *l, int64_t rtt_us, int64_t byte_ns)
{
	*l = (struct path_model){.rtt_us = rtt_us, .byte_ns = byte_ns};
	link_window_init(&l->window);
}

/* Simulate one millisecond with a sender that always fills its window. */
static void model_step(struct path_model *l)
{
	const size_t drained = (size_t)(1000000 / l->byte_ns);
	struct link_tcp_stats path = {.min_rtt_us = (uint32_t)l->rtt_us};
	size_t left;

	l->now_us += 1000;
	l->delivered += drained < l->in_flight ? drained : l->in_flight;
	l->in_flight -= drained < l->in_flight ? drained : l->in_flight;
	l->delay_us = (int64_t)l->in_flight * l->byte_ns / 1000 - l->rtt_us;
	l->delay_us = l->delay_us > 0 ? l->delay_us : 0;
	path.rtt_us = (uint32_t)(l->rtt_us + l->delay_us);
	path.unacked_bytes = l->in_flight;
	if (link_window_available(&l->window) == 0)
		link_window_update(&l->window, &path, l->now_us);
	left = link_window_available(&l->window);
	link_window_consume(&l->window, left);
	l->in_flight += left;
	/* Like link_flush(), check the window again because more data is waiting. */
	path.unacked_bytes = l->in_flight;
	link_window_update(&l->window, &path, l->now_us);
}

static void model_run(struct path_model *l, int64_t ms)
{
	while (ms-- > 0)
		model_step(l);
}

TEST(slow_link_is_saturated_with_low_queuing_delay)
{
	struct path_model l;

	model_init(&l, 2000, 333); /* 24 Mbit/s */
	model_run(&l, 1000);
	l.delivered = 0;
	for (unsigned i = 0; i < 5000; i++) {
		model_step(&l);
		assert_true(l.delay_us <= 2 * LINK_TARGET_DELAY_US);
	}
	assert_true(l.delivered > 5000 * 3000 * 95 / 100);
}

TEST(fast_link_is_saturated)
{
	struct path_model l;

	model_init(&l, 200, 1); /* 8 Gbit/s */
	model_run(&l, 200);
	l.delivered = 0;
	model_run(&l, 1000);
	assert_true(l.delivered > (size_t)1000 * 1000 * 1000 * 9 / 10);
}

TEST(high_latency_link_is_saturated_after_ramp_up)
{
	struct path_model l;

	model_init(&l, 100000, 80); /* 100 Mbit/s, 100 ms: 1.25 MB in flight */
	model_run(&l, 2000);
	l.delivered = 0;
	model_run(&l, 2000);
	assert_true(l.delivered > 2000 * 12500 * 9 / 10);
	assert_true(l.delay_us <= 2 * LINK_TARGET_DELAY_US);
}

TEST(queue_drains_after_bandwidth_drops)
{
	struct path_model l;

	model_init(&l, 1000, 8); /* 1 Gbit/s */
	model_run(&l, 1000);
	l.byte_ns = 800;     /* 10 Mbit/s */
	model_run(&l, 8000); /* let the data already in flight drain */
	assert_true(l.delay_us <= 3 * LINK_TARGET_DELAY_US);
}

TEST(light_traffic_does_not_grow_the_window)
{
	const struct link_tcp_stats path = {.rtt_us = 200, .min_rtt_us = 200, .unacked_bytes = 500};
	struct link_window w;

	link_window_init(&w);
	for (int64_t now_us = 1000; now_us < 100000; now_us += 1000) {
		link_window_consume(&w, link_window_available(&w));
		link_window_update(&w, &path, now_us);
	}
	assert_int_equal(w.size, LINK_WINDOW_MIN);
}

TEST(window_does_not_grow_before_a_burst_is_acknowledged)
{
	struct link_tcp_stats path = {.rtt_us = 200, .min_rtt_us = 200};
	struct link_window w;

	link_window_init(&w);
	for (int64_t now_us = 1000; now_us < 20000; now_us += 1000) {
		path.unacked_bytes = w.size;
		link_window_consume(&w, link_window_available(&w));
		link_window_update(&w, &path, now_us);
	}
	assert_int_equal(w.size, LINK_WINDOW_MIN);
}

TEST(window_stays_minimal_without_rtt_samples)
{
	const struct link_tcp_stats path = {.unacked_bytes = 10};
	struct link_window r;

	link_window_init(&r);
	link_window_consume(&r, LINK_WINDOW_MIN);
	assert_int_equal(link_window_available(&r), 0);
	link_window_update(&r, &path, 1000);
	assert_int_equal(link_window_available(&r), LINK_WINDOW_MIN - 10);
}
