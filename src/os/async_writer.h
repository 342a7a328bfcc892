/* Writes that nobody has to wait for: lines of the log, of the flight recorder, what is known of
 * other members. A thread makes them, in order, so that a file system that is slow or frozen holds
 * up no heartbeat.
 *
 * Who hands a piece over waits for it a moment, unless older ones are still under way: on a sound
 * disk the last words of a process that is killed are in their file. */
#ifndef OS_ASYNC_WRITER_H
#define OS_ASYNC_WRITER_H

#include <stddef.h>

#include "base/status.h"

enum {
	WRITE_BEHIND_WAIT_MS = 2,         /* that moment: a tenth of a heartbeat interval */
	WRITE_BEHIND_BYTES_MAX = 1 << 20, /* that wait: some 5,000 lines */
};

struct write_behind;

/* Writes one piece, in the thread; borrows it. It is aligned for any type. */
typedef void write_behind_cb(void *arg, const void *piece, size_t len);

/* ST_NOMEM: there is no memory, or no thread. */
CHECKED enum status write_behind_new(write_behind_cb *cb, void *arg, struct write_behind **ret);
/* Waits until all is written. NULL: none. */
void write_behind_free(struct write_behind *w);

/* Copies the piece. It is lost with ST_LIMIT (too much waits) and ST_NOMEM. */
CHECKED enum status write_behind_put(struct write_behind *w, const void *piece, size_t len);
/* Waits until all is written, however long that takes. */
void write_behind_flush(struct write_behind *w);

#endif
