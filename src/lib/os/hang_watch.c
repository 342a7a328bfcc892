#include "lib/os/hang_watch.h"

#include <stdatomic.h>
#include <unistd.h>

#include "lib/os/clock.h"
#include "lib/os/thread.h"

enum { WATCHED_MAX = 4, CHECK_INTERVAL_MS = 1000, HANG_CHECKS = 5 };

static struct watched_thread {
	_Atomic pid_t id;        /* 0 if the slot is free */
	atomic_uint idle_checks; /* checks since its last progress */
} watched[WATCHED_MAX];
static thread_local struct watched_thread *own_slot;
static hang_cb *hang_handler;

static void report_hang(size_t slot)
{
	pid_t threads[WATCHED_MAX];
	size_t n = 0;

	for (size_t i = 0; i < WATCHED_MAX; i++) {
		threads[n] = watched[(slot + i) % WATCHED_MAX].id;
		n += threads[n] != 0;
	}
	hang_handler(threads, n);
}

static void *hang_watch_main(void *arg)
{
	for (;;) {
		sleep_ms(CHECK_INTERVAL_MS);
		for (size_t i = 0; i < WATCHED_MAX; i++) {
			if (watched[i].id != 0 && ++watched[i].idle_checks == HANG_CHECKS)
				report_hang(i);
		}
	}
	return arg;
}

bool hang_watch_start(hang_cb *on_hang)
{
	pthread_t thread;

	hang_handler = on_hang;
	if (thread_start(&thread, hang_watch_main, NULL) != 0)
		return false;
	(void)pthread_setname_np(thread, "erlmcp-hangs");
	(void)pthread_detach(thread);
	return true;
}

void hang_watch_progress(void)
{
	for (size_t i = 0; own_slot == NULL && i < WATCHED_MAX; i++) {
		pid_t unused = 0;

		if (atomic_compare_exchange_strong(&watched[i].id, &unused, gettid()))
			own_slot = &watched[i];
	}
	if (own_slot != NULL)
		atomic_store_explicit(&own_slot->idle_checks, 0, memory_order_relaxed);
}

void hang_watch_leave(void)
{
	if (own_slot != NULL)
		own_slot->id = 0;
	own_slot = NULL;
}
