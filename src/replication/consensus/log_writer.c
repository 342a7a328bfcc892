#include "replication/consensus/log_writer.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Maximum size of a merged write: enough to amortize the sync, but under half a segment. */
enum { WRITE_BYTES_MAX = 2 * 1024 * 1024 };

enum log_op_type { LOG_OP_APPEND, LOG_OP_TRUNCATE, LOG_OP_SNAPSHOT };

/* A queued disk operation. libraft owns the referenced data, which is valid until the callback. */
struct log_op {
	struct queue link;
	enum log_op_type type;
	union {
		struct {
			struct raft_io_append *request;
			const struct raft_entry *entries;
			unsigned n;
			size_t size; /* total bytes in entries */
			raft_io_append_cb cb;
		} append;
		raft_index truncate_from; /* first index to delete */
		struct {
			struct raft_io_snapshot_put *request;
			const struct raft_snapshot *snapshot;
			unsigned trailing;
			raft_io_snapshot_put_cb cb;
		} put;
	} u;
};

/* Appends that are written as one batch. */
struct log_write {
	struct raft_io_append request; /* passed to the backend */
	struct log_writer *w;
	struct queue appends; /* struct log_op */
	struct raft_entry entries[];
};

static struct log_writer *writer_from_io(struct raft_io *io)
{
	return CONTAINER_OF(io, struct log_writer, io);
}

static struct log_op *op_from_link(struct queue *link)
{
	return CONTAINER_OF(link, struct log_op, link);
}

bool log_writer_has_failed(struct log_writer *w)
{
	if (!atomic_load(&w->failed))
		return false;
	(void)snprintf(w->io.errmsg, sizeof w->io.errmsg, "an earlier file operation failed");
	return true;
}

/* Invoke the callback of each operation and free it. Callbacks may queue new operations. */
static void complete_ops(struct queue *ops, int status)
{
	struct queue *front;

	while ((front = queue_front(ops)) != NULL) {
		struct log_op *queued = op_from_link(front);

		queue_remove(&queued->link);
		if (queued->type == LOG_OP_APPEND)
			queued->u.append.cb(queued->u.append.request, status);
		else if (queued->type == LOG_OP_SNAPSHOT)
			queued->u.put.cb(queued->u.put.request, status);
		free(queued);
	}
}

/* Free operations without invoking their callbacks; libraft has already been notified. */
static void free_ops(struct queue *ops)
{
	struct queue *front;

	while ((front = queue_front(ops)) != NULL) {
		queue_remove(front);
		free(op_from_link(front));
	}
}

/* Return how many queued appends fit in the next write, and their entry count in *ret_entries. */
static unsigned count_mergeable_appends(const struct log_writer *w, unsigned *ret_entries)
{
	unsigned entries = 0;
	unsigned ops = 0;
	size_t size = 0;

	QUEUE_EACH (const struct log_op, queued, &w->pending, link) {
		if (queued->type != LOG_OP_APPEND ||
		    (ops > 0 && size + queued->u.append.size > WRITE_BYTES_MAX))
			break;
		size += queued->u.append.size;
		entries += queued->u.append.n;
		ops++;
	}
	*ret_entries = entries;
	return ops;
}

static void write_done(struct raft_io_append *request, int status);

/* Requeue the appends of a write that the backend rejected synchronously. The backend may still
 * complete the write on close, by which time it is empty. */
static void requeue_appends(struct log_writer *w, struct log_write *write)
{
	while (!queue_empty(&write->appends)) {
		struct queue *last = write->appends.prev;

		queue_remove(last);
		queue_push(w->pending.next, last);
	}
}

/* Merge the oldest queued appends and start writing them. */
static int write_next(struct log_writer *w)
{
	struct log_write *write;
	unsigned entries;
	unsigned ops;
	unsigned n = 0;
	int rv;

	ops = count_mergeable_appends(w, &entries);
	write = calloc(1, sizeof *write + entries * sizeof write->entries[0]);
	if (write == NULL)
		return RAFT_NOMEM;
	write->w = w;
	queue_init(&write->appends);
	for (; ops > 0; ops--) {
		struct log_op *queued = op_from_link(queue_front(&w->pending));

		memcpy(&write->entries[n], queued->u.append.entries,
		       queued->u.append.n * sizeof write->entries[0]);
		n += queued->u.append.n;
		queue_remove(&queued->link);
		queue_push(&write->appends, &queued->link);
	}
	w->write = write;
	if (w->write_cb != NULL)
		w->write_cb(w->arg, false);
	rv = w->backend.append(&w->io, &write->request, write->entries, n, write_done);
	if (rv != 0)
		requeue_appends(w, write);
	return rv;
}

/* Submit a truncation or snapshot. The backend itself orders later operations after it. */
static int submit_op(struct log_writer *w, struct log_op *queued)
{
	int rv;

	if (queued->type == LOG_OP_TRUNCATE)
		rv = w->backend.truncate(&w->io, queued->u.truncate_from);
	else
		rv = w->backend.snapshot_put(&w->io, queued->u.put.trailing, queued->u.put.request,
		                             queued->u.put.snapshot, queued->u.put.cb);
	if (rv != 0)
		return rv;
	queue_remove(&queued->link);
	free(queued);
	return 0;
}

/* Submit queued operations until a write is in flight. An error applies to all that remain
 * queued. */
static int submit_pending(struct log_writer *w)
{
	struct queue *front;
	int rv = 0;

	while (rv == 0 && w->write == NULL && (front = queue_front(&w->pending)) != NULL) {
		if (w->closing)
			return RAFT_CANCELED;
		if (log_writer_has_failed(w))
			rv = RAFT_IOERR;
		else if (op_from_link(front)->type == LOG_OP_APPEND)
			rv = write_next(w);
		else
			rv = submit_op(w, op_from_link(front));
	}
	if (rv != 0)
		atomic_store(&w->failed, true);
	return rv;
}

void log_writer_submit(struct log_writer *w)
{
	const int rv = submit_pending(w);

	if (rv != 0)
		complete_ops(&w->pending, rv);
}

static void write_done(struct raft_io_append *request, int status)
{
	struct log_write *write = CONTAINER_OF(request, struct log_write, request);
	struct log_writer *w = write->w;
	int rv = status;

	assert(w->write == write);
	w->write = NULL;
	if (status == 0 && w->write_cb != NULL)
		w->write_cb(w->arg, true);
	/* Start the next write first, because the callbacks take time. */
	if (status == 0)
		rv = submit_pending(w);
	complete_ops(&write->appends, status);
	free(write);
	if (rv != 0)
		complete_ops(&w->pending, rv);
}

/* --- raft_io methods ------------------------------------------------------------------------- */

static int enqueue_op(struct log_writer *w, const struct log_op *op)
{
	struct log_op *queued;

	if (log_writer_has_failed(w))
		return RAFT_IOERR;
	queued = malloc(sizeof *queued);
	if (queued == NULL)
		return RAFT_NOMEM;
	*queued = *op;
	queue_push(&w->pending, &queued->link);
	if (!w->defer_writes)
		log_writer_submit(w);
	return 0;
}

static int writer_append(struct raft_io *io, struct raft_io_append *request,
                         const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	struct log_op op = {.type = LOG_OP_APPEND, .u.append = {request, entries, n, 0, cb}};
	struct log_writer *w = writer_from_io(io);
	int rv;

	for (unsigned i = 0; i < n; i++)
		op.u.append.size += entries[i].buf.len;
	w->next_index += n;
	rv = enqueue_op(w, &op);
	if (rv != 0)
		w->next_index -= n;
	return rv;
}

/* libraft calls this before every append, usually with nothing to truncate. */
static int writer_truncate(struct raft_io *io, raft_index index)
{
	const struct log_op op = {.type = LOG_OP_TRUNCATE, .u.truncate_from = index};
	struct log_writer *w = writer_from_io(io);

	if (index >= w->next_index)
		return 0;
	w->next_index = index;
	return enqueue_op(w, &op);
}

static int writer_snapshot_put(struct raft_io *io, unsigned trailing,
                               struct raft_io_snapshot_put *request,
                               const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	const struct log_op op = {.type = LOG_OP_SNAPSHOT,
	                          .u.put = {request, snapshot, trailing, cb}};
	struct log_writer *w = writer_from_io(io);

	/* A snapshot installed from the leader replaces the entire log. */
	if (trailing == 0)
		w->next_index = snapshot->index + 1;
	return enqueue_op(w, &op);
}

/* libraft dictates the signature. NOLINTNEXTLINE(readability-function-size) */
static int writer_load(struct raft_io *io, raft_term *term, raft_id *vote,
                       struct raft_snapshot **snapshot, raft_index *start,
                       struct raft_entry *entries[], size_t *n)
{
	struct log_writer *w = writer_from_io(io);
	int rv = w->backend.load(io, term, vote, snapshot, start, entries, n);

	if (rv != 0)
		return rv;
	w->next_index = *start + *n;
	/* Discarding a torn write leaves a message, and a failed snapshot does not replace it. */
	(void)snprintf(io->errmsg, sizeof io->errmsg, "%s", raft_strerror(RAFT_IOERR));
	return 0;
}

/* The backend completes the write in flight but must not receive further requests: an append
 * would make it close the current segment twice. submit_pending() cancels them instead. */
static void close_backend(struct raft_io *io, raft_io_close_cb cb)
{
	struct log_writer *w = writer_from_io(io);

	w->closing = true;
	w->backend.close(io, cb);
}

void log_writer_init(struct log_writer *w)
{
	queue_init(&w->pending);
	w->backend = w->io;
	w->closing = false;
	w->io.close = close_backend;
	w->io.load = writer_load;
	w->io.append = writer_append;
	w->io.truncate = writer_truncate;
	w->io.snapshot_put = writer_snapshot_put;
}

void log_writer_close(struct log_writer *w)
{
	free_ops(&w->pending);
	if (w->write != NULL)
		free_ops(&w->write->appends);
	free(w->write);
	w->write = NULL;
}
