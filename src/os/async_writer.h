/* Background writer for the log, the flight recorder and information about other members. A
 * dedicated thread performs the writes in order, so a slow or frozen file system cannot delay
 * heartbeats.
 *
 * If no earlier write is pending, the caller waits briefly for its write to complete. With a
 * healthy disk, the last messages of a killed process therefore reach the file. */
#ifndef OS_ASYNC_WRITER_H
#define OS_ASYNC_WRITER_H

#include <stddef.h>

#include "base/status.h"

enum {
	WRITE_BEHIND_WAIT_MS = 2,         /* longest wait for a write: 1/10 heartbeat interval */
	WRITE_BEHIND_BYTES_MAX = 1 << 20, /* queue limit: about 5,000 lines */
};

struct write_behind;

/* Callback that writes one queued item on the writer thread. data is aligned for any type and is
 * valid only during the call. */
typedef void write_behind_cb(void *arg, const void *piece, size_t len);

/* Create a writer whose background thread calls cb for each queued item, in order. Returns ST_NOMEM
 * if allocation or thread creation fails. */
CHECKED enum status write_behind_new(write_behind_cb *cb, void *arg, struct write_behind **ret);
/* Wait for all queued items to be written, then stop the thread and free the writer. w may be
 * NULL. */
void write_behind_free(struct write_behind *w);

/* Queue a copy of data for writing. If the queue was empty, wait up to ASYNC_WRITER_WAIT_MS for the
 * write. Returns ST_LIMIT if the queue is full, or ST_NOMEM; in both cases the data is dropped. */
CHECKED enum status write_behind_put(struct write_behind *w, const void *piece, size_t len);
/* Block until all queued items have been written. There is no timeout. */
void write_behind_flush(struct write_behind *w);

#endif
