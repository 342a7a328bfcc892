/* The node's main event loop: a libuv wrapper with a per-iteration callback, a deadline, signal
 * handling, a one-shot timer and worker threads.
 *
 * Each iteration calls the owner's on_iteration() and then waits for I/O, at most until the owner's
 * deadline. The loop contains no policy. */
#ifndef LIB_OS_LOOP_H
#define LIB_OS_LOOP_H

#include <stdint.h>

#include "lib/base/status.h"

struct loop;
struct uv_loop_s;

/* Callbacks from the event loop to its owner. Each runs on the loop thread and receives arg. */
struct loop_ops {
	void *arg;
	/* Run any work that is due. Called once per iteration, before the loop waits for I/O. */
	void (*on_iteration)(void *arg);
	/* Return the time by which on_iteration() must run again. */
	int64_t (*deadline_us)(void *arg);
	/* Return the current, uncached time on the clock that deadline_us() uses. */
	int64_t (*now_us)(void *arg);
	/* Called when SIGTERM or SIGINT is received. */
	void (*on_signal)(void *arg, int signum);
};

/* Create an event loop. ops is copied, and its callbacks are not invoked before loop_start().
 * Returns ST_IO on failure. */
CHECKED enum status loop_new(const struct loop_ops *ops, struct loop **ret);

/* Return the underlying libuv loop, for modules that register their own handles. */
struct uv_loop_s *loop_uv(struct loop *l);

/* Enable the per-iteration callback and the SIGTERM and SIGINT handlers. Returns ST_IO on
 * failure. */
CHECKED enum status loop_start(struct loop *l);

/* Run the event loop until it has no active handles or requests. */
void loop_run(struct loop *l);

/* Schedule cb(arg) to run once on the loop after delay_ms. There is only one timer, so this
 * replaces any pending callback. Does nothing after loop_close(). */
void loop_set_timer(struct loop *l, uint64_t delay_ms, void (*cb)(void *arg), void *arg);

/* Start n threads for loop_queue_work() in advance; see worker_pool_reserve(). Returns ST_NOMEM if
 * a thread cannot be started. */
CHECKED enum status loop_reserve_workers(struct loop *l, unsigned n);

/* Run work(arg) on a worker thread, then done(arg) on the loop thread. The work starts immediately,
 * even if other work is blocked, so callers must limit how much they submit at once (see
 * worker_pool.h). Returns ST_NOMEM if no thread can be started. */
CHECKED enum status loop_queue_work(struct loop *l, void (*work)(void *arg),
                                    void (*done)(void *arg), void *arg);

/* Stop the per-iteration callback, the timer and signal handling. loop_run() returns once other
 * modules have closed their handles. */
void loop_close(struct loop *l);

/* Free the loop after loop_run() has returned. Aborts if a handle is still open. l may be NULL. */
void loop_free(struct loop *l);

#endif
