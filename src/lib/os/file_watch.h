/* Detects changes to a file by polling, without blocking on disk I/O. It also detects a file that
 * is replaced by another, as Kubernetes and editors do. */
#ifndef LIB_OS_FILE_WATCH_H
#define LIB_OS_FILE_WATCH_H

#include "lib/base/status.h"

struct file_watch;
struct uv_loop_s;

/* Create a watcher for path, which is copied and need not exist. Check for changes with
 * file_watch_poll(). */
struct file_watch *file_watch_open(struct uv_loop_s *loop, const char *path);
/* Start an asynchronous stat of the file and evaluate the earlier results. Returns true once for
 * the initial state and once per change, but only after two consecutive results match, to avoid
 * reporting a file that is still being written. */
bool file_watch_poll(struct file_watch *w);

/* Close the watcher. If it was polled, the loop must run afterward to release its thread. It is
 * freed once any pending stat has completed. w may be NULL. */
void file_watch_close(struct file_watch *w);

#endif
