#include <pthread.h>
#include <string.h>
#include <time.h>
#include <uv.h>

#include "os/startup_loop.h"
#include "testing.h"

enum { WAIT_MS = 10000 }; /* generous even on a loaded machine */

/* Counts of the callbacks made by the startup loop, protected by lock. */
struct fixture {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	unsigned opened;
	unsigned ticks;
	unsigned drains;
	unsigned closed;
	unsigned empty_after; /* number of polls until is_empty() returns true */
	unsigned polls;
	uv_timer_t handle; /* keeps the loop alive */
	struct uv_loop_s *loop;
};

static void count_callback(struct fixture *o, unsigned *counter)
{
	pthread_mutex_lock(&o->lock);
	(*counter)++;
	pthread_cond_signal(&o->changed);
	pthread_mutex_unlock(&o->lock);
}

static void on_timer_noop(uv_timer_t *timer)
{
	(void)timer;
}

static void on_open(void *arg, struct uv_loop_s *loop)
{
	struct fixture *o = arg;

	o->loop = loop;
	assert_int_equal(uv_timer_init(loop, &o->handle), 0);
	assert_int_equal(uv_timer_start(&o->handle, on_timer_noop, 1, 1), 0);
	count_callback(o, &o->opened);
}

static void on_tick(void *arg)
{
	struct fixture *o = arg;

	count_callback(o, &o->ticks);
}

static void on_drain(void *arg)
{
	struct fixture *o = arg;

	count_callback(o, &o->drains);
}

static bool is_empty(void *arg)
{
	struct fixture *o = arg;

	count_callback(o, &o->polls);
	return o->polls >= o->empty_after;
}

static void on_close(void *arg)
{
	struct fixture *o = arg;

	uv_close((uv_handle_t *)&o->handle, NULL);
	count_callback(o, &o->closed);
}

static struct startup_loop *fixture_start(struct fixture *o, unsigned empty_after)
{
	const struct startup_loop_ops ops = {o, on_open, on_tick, on_drain, is_empty, on_close};
	struct startup_loop *s;

	memset(o, 0, sizeof *o);
	o->empty_after = empty_after;
	assert_int_equal(pthread_mutex_init(&o->lock, NULL), 0);
	assert_int_equal(pthread_cond_init(&o->changed, NULL), 0);
	assert_int_equal(startup_loop_start(&ops, &s), ST_OK);
	return s;
}

static void fixture_stop(struct fixture *o, struct startup_loop *s)
{
	startup_loop_stop(s);
	pthread_cond_destroy(&o->changed);
	pthread_mutex_destroy(&o->lock);
}

static void await_ticks(struct fixture *o, unsigned wanted)
{
	struct timespec until;
	int rv = 0;

	assert_int_equal(clock_gettime(CLOCK_REALTIME, &until), 0);
	until.tv_sec += WAIT_MS / 1000;
	pthread_mutex_lock(&o->lock);
	while (o->ticks < wanted && rv == 0)
		rv = pthread_cond_timedwait(&o->changed, &o->lock, &until);
	pthread_mutex_unlock(&o->lock);
	assert_int_equal(rv, 0);
}

TEST(fast_startup_leaves_nothing_open)
{
	struct fixture o;

	fixture_stop(&o, fixture_start(&o, 0));
	assert_int_equal(o.opened, o.closed);
	assert_int_equal(o.opened, o.drains);
}

TEST(slow_startup_runs_the_loop_until_stopped)
{
	struct fixture o;
	struct startup_loop *s = fixture_start(&o, 0);

	await_ticks(&o, 2);
	fixture_stop(&o, s);
	assert_int_equal(o.opened, 1);
	assert_int_equal(o.drains, 1);
	assert_int_equal(o.closed, 1);
}

TEST(stop_waits_for_active_clients)
{
	struct fixture o;
	struct startup_loop *s = fixture_start(&o, 5);

	await_ticks(&o, 1);
	fixture_stop(&o, s);
	assert_int_equal(o.polls, 5);
	assert_int_equal(o.closed, 1);
}

TEST(wait_for_active_clients_is_bounded)
{
	struct fixture o;
	struct startup_loop *s = fixture_start(&o, 1U << 30);

	await_ticks(&o, 1);
	fixture_stop(&o, s);
	assert_int_equal(o.polls, STARTUP_LOOP_DRAIN_MS / STARTUP_LOOP_POLL_MS + 1);
	assert_int_equal(o.closed, 1);
}

TEST(stop_is_safe_while_the_loop_is_opening)
{
	const struct timespec delay = {.tv_nsec = (STARTUP_LOOP_DELAY_MS - 1) * 1000000L};

	for (unsigned i = 0; i < 4; i++) {
		struct fixture o;
		struct startup_loop *s = fixture_start(&o, 0);

		/* Race shutdown against the thread opening its loop. Either order must terminate
		 * cleanly. */
		(void)nanosleep(&delay, NULL);
		fixture_stop(&o, s);
		assert_int_equal(o.opened, o.closed);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(fast_startup_leaves_nothing_open),
	    cmocka_unit_test(slow_startup_runs_the_loop_until_stopped),
	    cmocka_unit_test(stop_waits_for_active_clients),
	    cmocka_unit_test(wait_for_active_clients_is_bounded),
	    cmocka_unit_test(stop_is_safe_while_the_loop_is_opening),
	};

	return RUN_TESTS(tests);
}
