/* One write at a time: what stands between libraft and its disk backend.
 *
 * The rule that all repair after a loss of power rests on (audit.h):
 *
 *   A write holds one batch, under one checksum, and starts when the one before is durable.
 *
 * Of the last write any block may be missing, so its batch is whole or damaged, and nothing can
 * follow damage but damage. The backend does not keep that rule: all appends that it knows of when
 * it starts a write become batches of that write. So it never knows of more than one. Everything
 * else waits here, in the order in which libraft asked for it; appends that wait are written
 * together, as one batch (group commit).
 *
 * The same keeps turns of the loop short when a full disk gets space again: the backend copies all
 * that it gathered anew for each append that it adds. */
#ifndef CONSENSUS_LOG_WRITER_H
#define CONSENSUS_LOG_WRITER_H

#include <stdatomic.h>
#include <stdbool.h>

#include <raft.h>

#include "base/queue.h"

struct log_write;

struct log_writer {
	struct raft_io io;       /* the backend's, with some of its functions replaced by ours */
	struct raft_io backend;  /* those functions; they want &io */
	struct queue waiting;    /* struct log_step: asked for, and not yet handed to the backend */
	struct log_write *write; /* what the backend is writing; owned; NULL: nothing */
	raft_index next;         /* of the next append, when all that waits is done */
	bool hold;               /* appends wait for log_writer_submit() */
	bool closing;            /* io.close() was called: queued requests are canceled */
	atomic_bool failed; /* a file operation failed, in any thread: nothing more is written */
	/* A write begins, or is durable; may be NULL. */
	void (*write_cb)(void *arg, bool durable);
	void *arg;
};

/* Put our functions into w->io, which a backend has filled in. */
void log_writer_init(struct log_writer *w);

/* Hand what waits to the backend, unless it is writing. */
void log_writer_submit(struct log_writer *w);

/* True, with io.errmsg, after a failure. */
bool log_writer_is_broken(struct log_writer *w);

/* After the backend is closed. */
void log_writer_close(struct log_writer *w);

#endif
