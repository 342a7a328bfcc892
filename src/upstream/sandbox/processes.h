/* Supervises the system calls that name a process.
 *
 * No process can leave the supervisor's process group, so membership of that group identifies the
 * sandbox's processes, and one signal from the node or its guard ends them all. Programs that
 * create groups of their own get emulated ones.
 *
 * The functions are handlers as described in caller.h. They look only at registers. */
#ifndef UPSTREAM_SANDBOX_PROCESSES_H
#define UPSTREAM_SANDBOX_PROCESSES_H

#include "upstream/sandbox/caller.h"

/* Handle kill(). */
long processes_kill(const struct caller *caller);
/* Handle a call that sends a signal to the thread or process in its first argument. */
long processes_signal(const struct caller *caller);
/* Handle a call that would change the scheduling of the thread or process target. It has no
 * effect. */
long processes_schedule(pid_t target);
/* Handle setsid() and setpgid(). */
long processes_set_group(const struct caller *caller);
/* Handle getpgrp() and getpgid(). */
long processes_get_group(const struct caller *caller);

#endif
