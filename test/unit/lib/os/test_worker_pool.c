/* Tests for running functions on worker threads. */
#include "lib/os/worker_pool.h"

#include <pthread.h>
#include <uv.h>

#include "testing.h"

enum { BLOCKED_TASKS = 20 }; /* more than libuv's pool would run at once */

struct fixture {
	uv_loop_t loop;
	struct worker_pool pool;
	uv_sem_t gate;
	pthread_t thread; /* the thread that last ran record_thread() */
	unsigned done;
};

static void fixture_open(struct fixture *f)
{
	*f = (struct fixture){0};
	assert_int_equal(uv_loop_init(&f->loop), 0);
	assert_int_equal(uv_sem_init(&f->gate, 0), 0);
	worker_pool_init(&f->pool, &f->loop);
}

static void fixture_close(struct fixture *f)
{
	worker_pool_close(&f->pool);
	assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&f->loop), 0);
	uv_sem_destroy(&f->gate);
}

static void wait_at_gate(void *arg)
{
	uv_sem_wait(&((struct fixture *)arg)->gate);
}

static void record_thread(void *arg)
{
	((struct fixture *)arg)->thread = pthread_self();
}

static void count_done(void *arg)
{
	((struct fixture *)arg)->done++;
}

TEST(blocked_work_does_not_delay_other_work)
{
	struct fixture f;

	fixture_open(&f);
	for (unsigned i = 0; i < BLOCKED_TASKS; i++)
		assert_int_equal(worker_pool_run(&f.pool, wait_at_gate, count_done, &f), ST_OK);
	assert_int_equal(worker_pool_run(&f.pool, record_thread, count_done, &f), ST_OK);
	(void)uv_run(&f.loop, UV_RUN_ONCE);
	assert_int_equal(f.done, 1);
	for (unsigned i = 0; i < BLOCKED_TASKS; i++)
		uv_sem_post(&f.gate);
	assert_int_equal(uv_run(&f.loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(f.done, BLOCKED_TASKS + 1);
	fixture_close(&f);
}

TEST(idle_thread_is_reused)
{
	struct fixture f;
	pthread_t first;

	fixture_open(&f);
	assert_int_equal(worker_pool_run(&f.pool, record_thread, count_done, &f), ST_OK);
	assert_int_equal(uv_run(&f.loop, UV_RUN_DEFAULT), 0);
	first = f.thread;
	assert_false(pthread_equal(first, pthread_self()));
	f.thread = pthread_self();
	assert_int_equal(worker_pool_run(&f.pool, record_thread, count_done, &f), ST_OK);
	assert_int_equal(uv_run(&f.loop, UV_RUN_DEFAULT), 0);
	assert_true(pthread_equal(first, f.thread));
	fixture_close(&f);
}

static void count_handle(uv_handle_t *handle, void *arg)
{
	(void)handle;
	(*(unsigned *)arg)++;
}

TEST(reserved_threads_are_used_first_and_do_not_keep_the_loop_running)
{
	enum { RESERVED = 3 };
	struct fixture f;
	unsigned threads = 0; /* each has one handle */

	fixture_open(&f);
	assert_int_equal(worker_pool_reserve(&f.pool, RESERVED), ST_OK);
	assert_false(uv_loop_alive(&f.loop));
	for (unsigned i = 0; i < RESERVED - 1; i++)
		assert_int_equal(worker_pool_run(&f.pool, wait_at_gate, count_done, &f), ST_OK);
	uv_walk(&f.loop, count_handle, &threads);
	assert_int_equal(threads, RESERVED);
	for (unsigned i = 0; i < RESERVED - 1; i++)
		uv_sem_post(&f.gate);
	assert_int_equal(uv_run(&f.loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(f.done, RESERVED - 1);
	fixture_close(&f);
}

TEST(running_work_finishes_after_close)
{
	struct fixture f;

	fixture_open(&f);
	assert_int_equal(worker_pool_run(&f.pool, wait_at_gate, count_done, &f), ST_OK);
	worker_pool_close(&f.pool);
	uv_sem_post(&f.gate);
	assert_int_equal(uv_run(&f.loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(f.done, 1);
	assert_int_equal(uv_loop_close(&f.loop), 0);
	uv_sem_destroy(&f.gate);
}
