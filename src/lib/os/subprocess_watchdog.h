/* Watchdog that kills subprocesses when their parent cannot, because it was killed or has stalled.
 *
 * The watchdog is a separate process that waits for the parent to exit, then sends SIGKILL to every
 * registered process group. Each subprocess has its own group. All functions that take a watchdog
 * do nothing if it is NULL.
 *
 * PR_SET_PDEATHSIG would reach only direct children. */
#ifndef LIB_OS_SUBPROCESS_WATCHDOG_H
#define LIB_OS_SUBPROCESS_WATCHDOG_H

#include <sys/types.h>

#include "lib/base/status.h"

struct subprocess_watchdog;

enum {
	SUBPROCESS_WATCHDOG_GROUPS_MAX = 16384, /* further process groups are not tracked */
	SUBPROCESS_WATCHDOG_STALL_MS = 1000,    /* heartbeat timeout of the parent process */
};

/* Fork the watchdog process. Call this early, because the watchdog retains a copy of the caller's
 * memory. On failure, returns ST_NOMEM with the cause in errno. */
CHECKED enum status subprocess_watchdog_open(struct subprocess_watchdog **ret);
/* Kill all registered process groups, wait for the watchdog to exit and free it. Accepts NULL. */
void subprocess_watchdog_close(struct subprocess_watchdog *watchdog);

/* Register a process group to be killed when this process exits. If kill_on_stall is set, it is
 * also killed when subprocess_watchdog_heartbeat() is not called for
 * SUBPROCESS_WATCHDOG_STALL_MS. */
void subprocess_watchdog_add(struct subprocess_watchdog *watchdog, pid_t group, bool kill_on_stall);

/* Notify the watchdog that this process is making progress, which resets the stall timeout. */
void subprocess_watchdog_heartbeat(struct subprocess_watchdog *watchdog);
/* Unregister a process group without killing it. Call this before the kernel can reuse its ID. */
void subprocess_watchdog_remove(struct subprocess_watchdog *watchdog, pid_t group);

#endif
