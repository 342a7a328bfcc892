/* Serializes writes between libraft and its disk backend.
 *
 * Recovery from power loss (log_verify.h) relies on this invariant: each write holds one batch
 * under one checksum and starts only after the previous write is durable. Any block of the final
 * write may be lost, but an intact batch can never follow a torn one.
 *
 * The backend does not guarantee this, because it combines all pending appends into one write with
 * several batches. It is therefore given one append at a time. Other operations are queued here in
 * order, and consecutive appends are merged into one batch (group commit).
 *
 * This also keeps event loop iterations short when a full disk recovers: the backend copies its
 * whole buffer again for every append that it adds. */
#ifndef REPLICATION_CONSENSUS_LOG_WRITER_H
#define REPLICATION_CONSENSUS_LOG_WRITER_H

#include <stdatomic.h>

#include <raft.h>

#include "lib/base/queue.h"

struct log_write;

/* Wrapper around libraft's disk backend that queues operations and keeps at most one log write in
 * flight. */
struct log_writer {
	struct raft_io io;       /* the backend's interface, with some methods overridden */
	struct raft_io backend;  /* the original methods; call them with &io */
	struct queue pending;    /* struct log_op, not yet submitted to the backend */
	struct log_write *write; /* write in flight, or NULL; owned */
	raft_index next_index;   /* index of the next entry once the queue has drained */
	bool defer_writes;       /* defer writes until log_writer_submit() */
	bool closing;            /* io.close() was called; queued requests are canceled */
	atomic_bool failed;      /* set by any thread on an I/O error; stops all writes */
	/* Optional callback, invoked when a write starts (durable is false) and when it becomes
	 * durable. */
	void (*write_cb)(void *arg, bool durable);
	void *arg;
};

/* Initialize the writer and override the log methods of w->io, which the disk backend must already
 * have filled in. */
void log_writer_init(struct log_writer *w);

/* Submit queued Raft log operations to the disk backend, unless a write is in flight. Errors are
 * reported through the operations' callbacks. */
void log_writer_submit(struct log_writer *w);

/* Return true, and set w->io.errmsg, if an earlier operation on the Raft log's files failed. The
 * writer then performs no further writes. */
bool log_writer_has_failed(struct log_writer *w);

/* Free all remaining Raft log operations without invoking their callbacks. Close the disk backend
 * first. */
void log_writer_close(struct log_writer *w);

#endif
