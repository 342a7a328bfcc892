/* Lock file that limits a data directory to one process and identifies that process.
 *
 * The kernel releases the lock when the process exits for any reason, so a file left behind by a
 * crash never prevents startup. */
#ifndef LIB_OS_LOCKFILE_H
#define LIB_OS_LOCKFILE_H

#include <stddef.h>
#include <sys/types.h>

#include "lib/base/status.h"

/* Create dir (mode 0700) and its parents (0750) and lock it. The lock file contains the PID
 * followed by the human-readable label. The lock is held until *ret_fd is closed.
 *
 * Returns ST_BUSY if another process holds the lock, or ST_IO if the directory cannot be created or
 * written, or if the lock file is a symbolic link. In both cases errmsg describes the error. */
CHECKED enum status lockfile_acquire(const char *dir, const char *label, int *ret_fd, char *errmsg,
                                     size_t errmsg_cap);

/* Store the PID of the process that holds dir's lock in *ret, or 0 if the PID is unreadable.
 * Returns ST_NOT_FOUND if the directory is not locked. */
CHECKED enum status lockfile_holder(const char *dir, pid_t *ret);

/* Block until dir is unlocked, or return ST_TIMEOUT after timeout_ms. For command-line tools; do
 * not call it on an event loop. */
CHECKED enum status lockfile_wait(const char *dir, int timeout_ms);

#endif
