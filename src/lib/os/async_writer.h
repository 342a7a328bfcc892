/* Background writer for the log, the flight recorder and information about other members. A
 * dedicated thread performs the writes in order, so a slow or frozen file system cannot delay
 * heartbeats.
 *
 * If no earlier write is pending, the caller waits briefly for its write to complete. With a
 * healthy disk, the last messages of a killed process therefore reach the file. */
#ifndef LIB_OS_ASYNC_WRITER_H
#define LIB_OS_ASYNC_WRITER_H

#include <stddef.h>

#include "lib/base/status.h"

enum {
	ASYNC_WRITER_WAIT_MS = 2,         /* longest wait for a write: 1/10 heartbeat interval */
	ASYNC_WRITER_BYTES_MAX = 1 << 20, /* queue limit: about 5,000 lines */
};

struct async_writer;

/* Callback that writes one queued item on the writer thread. data is aligned for any type and is
 * valid only during the call. */
typedef void async_writer_cb(void *arg, const void *data, size_t len);

/* Create a writer whose background thread calls cb for each queued item, in order. Returns ST_NOMEM
 * if thread creation fails. */
CHECKED enum status async_writer_new(async_writer_cb *cb, void *arg, struct async_writer **ret);
/* Wait for all queued items to be written, then stop the thread and free the writer. w may be
 * NULL. */
void async_writer_free(struct async_writer *w);

/* Queue a copy of data for writing. If the queue was empty, wait up to ASYNC_WRITER_WAIT_MS for the
 * write. Returns ST_LIMIT if the queue is full, or ST_NOMEM; in both cases the data is dropped. */
CHECKED enum status async_writer_enqueue(struct async_writer *w, const void *data, size_t len);
/* Block until all queued items have been written. There is no timeout. */
void async_writer_flush(struct async_writer *w);

#endif
