#include "lib/os/loop.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/timerfd.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/os/worker_pool.h"

enum { TIMER_RESOLUTION_US = 1000 }; /* libuv timers round up to whole milliseconds */

struct loop {
	uv_loop_t uv;
	struct loop_ops ops;
	uv_prepare_t prepare;      /* calls ops.on_iteration */
	uv_timer_t deadline_timer; /* wakes the loop at the owner's deadline */
	uv_poll_t hrtimer;         /* polls hrtimer_fd */
	int hrtimer_fd;            /* timerfd for deadlines less than 1 ms away */
	int64_t deadline_us;       /* the owner's deadline in the previous iteration */
	uv_timer_t timer;          /* for loop_set_timer() */
	uv_signal_t sigterm;
	uv_signal_t sigint;
	struct worker_pool workers; /* for loop_queue_work() */
	void (*timer_cb)(void *arg);
	void *timer_arg;
	bool closed;
};

enum status loop_new(const struct loop_ops *ops, struct loop **ret)
{
	struct loop *l = xcalloc(1, sizeof *l);

	l->ops = *ops;
	l->hrtimer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
	if (l->hrtimer_fd < 0)
		goto err_loop;
	if (uv_loop_init(&l->uv) != 0)
		goto err_hrtimer;
	/* These calls fail only on invalid arguments. */
	(void)uv_prepare_init(&l->uv, &l->prepare);
	(void)uv_timer_init(&l->uv, &l->deadline_timer);
	(void)uv_timer_init(&l->uv, &l->timer);
	(void)uv_poll_init(&l->uv, &l->hrtimer, l->hrtimer_fd);
	(void)uv_signal_init(&l->uv, &l->sigterm);
	(void)uv_signal_init(&l->uv, &l->sigint);
	worker_pool_init(&l->workers, &l->uv);
	l->prepare.data = l;
	l->timer.data = l;
	l->sigterm.data = l;
	l->sigint.data = l;
	l->hrtimer.data = l;
	*ret = l;
	return ST_OK;
err_hrtimer:
	(void)close(l->hrtimer_fd);
err_loop:
	free(l);
	return ST_IO;
}

struct uv_loop_s *loop_uv(struct loop *l)
{
	return &l->uv;
}

static void on_deadline(uv_timer_t *timer)
{
	(void)timer; /* waking the loop is enough; on_prepare() does the work */
}

static void on_hrtimer(uv_poll_t *handle, int status, int events)
{
	const struct loop *l = handle->data;
	uint64_t expirations;

	(void)status;
	(void)events;
	/* The read fails harmlessly if the timer has been rearmed in the meantime. */
	(void)!read(l->hrtimer_fd, &expirations, sizeof expirations);
}

/* Arm the timerfd for a sub-millisecond wait. An obsolete deadline causes one spurious wakeup. */
static void arm_hrtimer(struct loop *l, int64_t wait_us)
{
	const struct itimerspec at = {.it_value.tv_nsec = wait_us * 1000};

	(void)timerfd_settime(l->hrtimer_fd, 0, &at, NULL);
}

static void on_prepare(uv_prepare_t *prepare)
{
	struct loop *l = prepare->data;
	int64_t deadline_us;
	int64_t wait_us;

	l->ops.on_iteration(l->ops.arg);
	if (l->closed)
		return;
	deadline_us = l->ops.deadline_us(l->ops.arg);
	wait_us = deadline_us - l->ops.now_us(l->ops.arg);
	if (wait_us < 0)
		wait_us = 0;
	/* A deadline that was already known either has armed the timerfd, or was too distant to
	 * need it. */
	if (wait_us > 0 && wait_us < TIMER_RESOLUTION_US && deadline_us != l->deadline_us)
		arm_hrtimer(l, wait_us);
	l->deadline_us = deadline_us;
	/* libuv timers are relative to the cached loop time, so refresh it. Round up so that the
	 * timer does not fire before the deadline. */
	uv_update_time(&l->uv);
	(void)uv_timer_start(&l->deadline_timer, on_deadline, ((uint64_t)wait_us + 999) / 1000, 0);
}

static void on_signal(uv_signal_t *handle, int signum)
{
	struct loop *l = handle->data;

	l->ops.on_signal(l->ops.arg, signum);
}

enum status loop_start(struct loop *l)
{
	if (uv_signal_start(&l->sigterm, on_signal, SIGTERM) != 0 ||
	    uv_signal_start(&l->sigint, on_signal, SIGINT) != 0 ||
	    uv_poll_start(&l->hrtimer, UV_READABLE, on_hrtimer) != 0 ||
	    uv_prepare_start(&l->prepare, on_prepare) != 0)
		return ST_IO;
	return ST_OK;
}

void loop_run(struct loop *l)
{
	(void)uv_run(&l->uv, UV_RUN_DEFAULT);
}

static void on_timer(uv_timer_t *timer)
{
	struct loop *l = timer->data;

	l->timer_cb(l->timer_arg);
}

void loop_set_timer(struct loop *l, uint64_t delay_ms, void (*cb)(void *arg), void *arg)
{
	if (l->closed)
		return;
	l->timer_cb = cb;
	l->timer_arg = arg;
	(void)uv_timer_start(&l->timer, on_timer, delay_ms, 0);
}

enum status loop_reserve_workers(struct loop *l, unsigned n)
{
	return worker_pool_reserve(&l->workers, n);
}

enum status loop_queue_work(struct loop *l, void (*work)(void *arg), void (*done)(void *arg),
                            void *arg)
{
	return worker_pool_run(&l->workers, work, done, arg);
}

void loop_close(struct loop *l)
{
	if (l->closed)
		return;
	l->closed = true;
	worker_pool_close(&l->workers);
	uv_close((uv_handle_t *)&l->prepare, NULL);
	uv_close((uv_handle_t *)&l->deadline_timer, NULL);
	uv_close((uv_handle_t *)&l->timer, NULL);
	uv_close((uv_handle_t *)&l->hrtimer, NULL);
	uv_close((uv_handle_t *)&l->sigterm, NULL);
	uv_close((uv_handle_t *)&l->sigint, NULL);
}

void loop_free(struct loop *l)
{
	if (l == NULL)
		return;
	/* This fails only if a module has leaked a handle, which is a bug. */
	if (uv_loop_close(&l->uv) != 0)
		abort();
	(void)close(l->hrtimer_fd);
	free(l);
}
