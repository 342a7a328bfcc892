/* Ends programs that this process started when it cannot do that itself: it was killed, or stands
 * still, and they must not go on alone.
 *
 * The guard is a process of its own that does nothing but wait for our end. Each program is a
 * process group, and it ends all of them. */
#ifndef OS_SUBPROCESS_WATCHDOG_H
#define OS_SUBPROCESS_WATCHDOG_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/status.h"

struct child_guard;

enum {
	CHILD_GUARD_MAX = 16384,        /* groups; those beyond it are not watched */
	CHILD_GUARD_PATIENCE_MS = 1000, /* with a process that stands still */
};

/* The guard keeps the memory that this process has now: start it early. On failure, returns
 * ST_NOMEM with the cause in errno. */
CHECKED enum status child_guard_open(struct child_guard **ret);
/* End the guard, and what is still watched. Works on NULL, as the others do. */
void child_guard_close(struct child_guard *g);

/* only_with_us: it is ended, too, when child_guard_live() was not called for
 * CHILD_GUARD_PATIENCE_MS. */
void child_guard_watch(struct child_guard *g, pid_t group, bool only_with_us);
void child_guard_live(struct child_guard *g);
/* Before the group's number may be another's. */
void child_guard_release(struct child_guard *g, pid_t group);

#endif
