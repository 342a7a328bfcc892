#include "os/startup_loop.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <time.h>
#include <uv.h>

struct startup_loop {
	struct startup_loop_ops ops;
	pthread_t thread;
	pthread_mutex_t lock;     /* protects stopping and running */
	pthread_cond_t stop_cond; /* signaled when stopping is set */
	bool stopping;
	bool running; /* the loop is running, so stop_async may be used */
	uv_loop_t loop;
	uv_async_t stop_async;
	uv_timer_t timer;     /* drives ticks, then drain polling */
	unsigned drain_polls; /* polls since the stop request */
};

static void on_drain_poll(uv_timer_t *timer)
{
	struct startup_loop *s = timer->data;

	if (!s->ops.is_drained(s->ops.arg) &&
	    s->drain_polls++ < STARTUP_LOOP_DRAIN_MS / STARTUP_LOOP_POLL_MS)
		return;
	s->ops.close(s->ops.arg);
	uv_close((uv_handle_t *)&s->stop_async, NULL);
	uv_close((uv_handle_t *)&s->timer, NULL);
}

static void on_stop(uv_async_t *handle)
{
	struct startup_loop *s = handle->data;

	s->ops.stop_accepting(s->ops.arg);
	(void)uv_timer_start(&s->timer, on_drain_poll, 0, STARTUP_LOOP_POLL_MS);
}

static void on_tick(uv_timer_t *timer)
{
	const struct startup_loop *s = timer->data;

	s->ops.on_tick(s->ops.arg);
}

/* Wait up to STARTUP_LOOP_DELAY_MS for a stop request. Returns true if there was one. */
static bool wait_for_early_stop(struct startup_loop *s)
{
	struct timespec deadline = {0, 0};
	bool stopping;
	int rv = 0;

	(void)clock_gettime(CLOCK_MONOTONIC, &deadline);
	deadline.tv_nsec += STARTUP_LOOP_DELAY_MS * 1000000L;
	deadline.tv_sec += deadline.tv_nsec / 1000000000L;
	deadline.tv_nsec %= 1000000000L;
	pthread_mutex_lock(&s->lock);
	while (!s->stopping && rv == 0)
		rv = pthread_cond_timedwait(&s->stop_cond, &s->lock, &deadline);
	stopping = s->stopping;
	pthread_mutex_unlock(&s->lock);
	return stopping;
}

/* Mark the loop as running. Returns false if a stop was requested before stop_async was usable. */
static bool mark_running(struct startup_loop *s)
{
	bool running;

	pthread_mutex_lock(&s->lock);
	s->running = !s->stopping;
	running = s->running;
	pthread_mutex_unlock(&s->lock);
	return running;
}

static void *thread_main(void *arg)
{
	struct startup_loop *s = arg;
	int rv;

	if (wait_for_early_stop(s) || uv_loop_init(&s->loop) != 0)
		return NULL;
	if (uv_async_init(&s->loop, &s->stop_async, on_stop) != 0)
		goto out_loop;
	(void)uv_timer_init(&s->loop, &s->timer);
	s->stop_async.data = s;
	s->timer.data = s;
	s->ops.open(s->ops.arg, &s->loop);
	(void)uv_timer_start(&s->timer, on_tick, 0, STARTUP_LOOP_TICK_MS);
	if (!mark_running(s))
		on_stop(&s->stop_async);
	(void)uv_run(&s->loop, UV_RUN_DEFAULT);
out_loop:
	rv = uv_loop_close(&s->loop);
	assert(rv == 0); /* the owner has closed all handles */
	return NULL;
}

enum status startup_loop_start(const struct startup_loop_ops *ops, struct startup_loop **ret)
{
	struct startup_loop *s = calloc(1, sizeof *s);
	pthread_condattr_t attributes;

	if (s == NULL)
		return ST_NOMEM;
	s->ops = *ops;
	/* These calls cannot fail with these arguments. */
	(void)pthread_mutex_init(&s->lock, NULL);
	(void)pthread_condattr_init(&attributes);
	(void)pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
	(void)pthread_cond_init(&s->stop_cond, &attributes);
	(void)pthread_condattr_destroy(&attributes);
	if (pthread_create(&s->thread, NULL, thread_main, s) != 0)
		goto err_lock;
	*ret = s;
	return ST_OK;
err_lock:
	(void)pthread_cond_destroy(&s->stop_cond);
	(void)pthread_mutex_destroy(&s->lock);
	free(s);
	return ST_NOMEM;
}

void startup_loop_stop(struct startup_loop *s)
{
	if (s == NULL)
		return;
	pthread_mutex_lock(&s->lock);
	s->stopping = true;
	if (s->running)
		(void)uv_async_send(&s->stop_async);
	pthread_cond_signal(&s->stop_cond);
	pthread_mutex_unlock(&s->lock);
	(void)pthread_join(s->thread, NULL);
	(void)pthread_cond_destroy(&s->stop_cond);
	(void)pthread_mutex_destroy(&s->lock);
	free(s);
}
