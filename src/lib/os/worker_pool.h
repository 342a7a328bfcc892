/* Runs blocking or long functions off an event loop, each on its own thread.
 *
 * libuv's thread pool has a fixed size, and Raft storage fills it when the data directory hangs.
 * Work queued behind that would wait until the disk recovers. Here, work never waits for other
 * work: the pool reuses an idle thread or starts a new one. Callers must therefore limit how many
 * functions they run at once. Call all functions on the loop's thread. */
#ifndef LIB_OS_WORKER_POOL_H
#define LIB_OS_WORKER_POOL_H

#include "lib/base/queue.h"
#include "lib/base/status.h"

struct uv_loop_s;

/* A set of threads that belongs to one event loop. The fields are private. */
struct worker_pool {
	struct uv_loop_s *loop; /* borrowed */
	struct queue idle;      /* threads waiting for work; they do not keep the loop running */
	bool closed;
};

/* Initialize an empty pool. It holds no resources until it starts a thread. */
void worker_pool_init(struct worker_pool *pool, struct uv_loop_s *loop);

/* Start n idle threads in advance. A thread cannot start once subprocesses have exhausted the task
 * limit. Returns ST_NOMEM if a thread cannot be started; the pool must still be closed. */
CHECKED enum status worker_pool_reserve(struct worker_pool *pool, unsigned n);

/* Run work(arg) on a worker thread, then done(arg) on the loop thread. The pool must stay allocated
 * until done() is called, and done() may free it. Returns ST_NOMEM, and calls neither function, if
 * a thread cannot be started. */
CHECKED enum status worker_pool_run(struct worker_pool *pool, void (*work)(void *arg),
                                    void (*done)(void *arg), void *arg);

/* Stop the idle threads now and every other thread when its work is done. If the pool was used, the
 * loop must run afterward to release their handles. */
void worker_pool_close(struct worker_pool *pool);

#endif
