/* Notices when an event loop stops making progress, whichever thread it runs on. */
#ifndef LIB_OS_HANG_WATCH_H
#define LIB_OS_HANG_WATCH_H

#include <stddef.h>
#include <sys/types.h>

/* Receives the IDs of all n watched threads, of which the first hangs. */
typedef void hang_cb(const pid_t *threads, size_t n);

/* Start a thread that calls on_hang once whenever a watched thread has made no progress for five
 * seconds. A pause of the whole process does not count. The thread runs until the process exits.
 * Returns false if it cannot be started. */
bool hang_watch_start(hang_cb *on_hang);

/* Record that the calling thread makes progress. It is watched from the first call on. */
void hang_watch_progress(void);

/* Stop watching the calling thread. */
void hang_watch_leave(void);

#endif
