#include "lib/os/thread.h"

#include <signal.h>
#include <stdlib.h>
#include <time.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/os/clock.h"

enum {
	/* The default depends on RLIMIT_STACK, which may be too small for the evaluator. */
	STACK_BYTES = 8 << 20,
	JOIN_POLL_MS = 5,
};

struct thread_entry {
	void *(*run)(void *arg);
	void *arg;
};

bool thread_set_signal_stack(void *memory)
{
	const stack_t stack = {.ss_sp = memory, .ss_size = THREAD_SIGNAL_STACK_BYTES};
	stack_t current;

	return sigaltstack(NULL, &current) == 0 && (current.ss_flags & SS_DISABLE) != 0 &&
	       sigaltstack(&stack, NULL) == 0;
}

static void *run_with_signal_stack(void *arg)
{
	const struct thread_entry entry = *(struct thread_entry *)arg;
	char signal_stack[THREAD_SIGNAL_STACK_BYTES];
	const bool installed = thread_set_signal_stack(signal_stack);
	void *result = entry.run(entry.arg);

	if (installed)
		(void)sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
	/* Not earlier: free() would give every idle thread a malloc arena. */
	free(arg);
	return result;
}

int thread_start(pthread_t *ret, void *(*run)(void *arg), void *arg)
{
	const int accepted[] = {THREAD_FATAL_SIGNALS, THREAD_STACK_SIGNAL};
	struct thread_entry *entry = xmalloc(sizeof *entry);
	pthread_attr_t attributes;
	sigset_t blocked;
	sigset_t saved;
	int error = pthread_attr_init(&attributes);

	if (error != 0) {
		free(entry);
		return error;
	}
	*entry = (struct thread_entry){run, arg};
	(void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
	(void)sigfillset(&blocked);
	for (size_t i = 0; i < ARRAY_LEN(accepted); i++)
		(void)sigdelset(&blocked, accepted[i]);
	(void)pthread_sigmask(SIG_SETMASK, &blocked, &saved);
	error = pthread_create(ret, &attributes, run_with_signal_stack, entry);
	if (error != 0)
		free(entry);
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
