/* A temporary event loop on its own thread, used while the node's main loop is blocked at startup.
 *
 * It opens nothing if it is stopped within STARTUP_LOOP_DELAY_MS, which is the usual case.
 * Callbacks run on that thread and must synchronize access to any state they share with other
 * threads. */
#ifndef OS_STARTUP_LOOP_H
#define OS_STARTUP_LOOP_H

#include <stdbool.h>

#include "base/status.h"

struct uv_loop_s;
struct startup_loop;

enum {
	STARTUP_LOOP_DELAY_MS = 250, /* delay before open(); well under a second */
	STARTUP_LOOP_TICK_MS = 100,  /* interval between on_tick() calls */
	STARTUP_LOOP_DRAIN_MS = 50,  /* time for pending responses: a few round trips */
	STARTUP_LOOP_POLL_MS = 2,    /* interval between is_drained() calls */
};

/* Callbacks of the temporary startup event loop. Each runs on its thread and receives arg. */
struct startup_loop_ops {
	void *arg;
	/* Open handles on this loop. */
	void (*open)(void *arg, struct uv_loop_s *loop);
	void (*on_tick)(void *arg);
	/* Stop accepting connections at shutdown. is_drained() is then polled until it returns true
	 * or STARTUP_LOOP_DRAIN_MS has elapsed. */
	void (*stop_accepting)(void *arg);
	bool (*is_drained)(void *arg);
	/* Close all handles. */
	void (*close)(void *arg);
};

/* Start a thread that waits STARTUP_LOOP_DELAY_MS, then calls ops->open() and runs an event loop
 * until startup_loop_stop(). ops is copied. Returns ST_NOMEM if the thread cannot be created. */
CHECKED enum status startup_loop_start(const struct startup_loop_ops *ops,
                                       struct startup_loop **ret);

/* Drain and stop the startup loop, join its thread and free s. s may be NULL. */
void startup_loop_stop(struct startup_loop *s);

#endif
