#include "lib/os/thread.h"

#include <signal.h>
#include <time.h>

#include "lib/os/clock.h"

enum {
	/* The default depends on RLIMIT_STACK, which may be too small for the evaluator. */
	STACK_BYTES = 8 << 20,
	JOIN_POLL_MS = 5,
};

int thread_start(pthread_t *ret, void *(*run)(void *arg), void *arg)
{
	pthread_attr_t attributes;
	sigset_t all;
	sigset_t saved;
	int error = pthread_attr_init(&attributes);

	if (error != 0)
		return error;
	(void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
	(void)sigfillset(&all);
	(void)pthread_sigmask(SIG_SETMASK, &all, &saved);
	error = pthread_create(ret, &attributes, run, arg);
	(void)pthread_sigmask(SIG_SETMASK, &saved, NULL);
	(void)pthread_attr_destroy(&attributes);
	return error;
}

bool thread_join_within(pthread_t thread, unsigned timeout_ms)
{
	for (unsigned waited_ms = 0; waited_ms < timeout_ms; waited_ms += JOIN_POLL_MS) {
		struct timespec delay = {.tv_nsec = JOIN_POLL_MS * 1000000L};

		if (pthread_tryjoin_np(thread, NULL) == 0)
			return true;
		while (nanosleep(&delay, &delay) != 0)
			; /* interrupted by a signal */
	}
	return false;
}

int64_t thread_now_us(void)
{
	return clock_us(CLOCK_MONOTONIC);
}

bool thread_wait_until(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t deadline_us)
{
	const struct timespec deadline = {deadline_us / 1000000, deadline_us % 1000000 * 1000};

	return pthread_cond_clockwait(cond, lock, CLOCK_MONOTONIC, &deadline) == 0;
}
