#include "sim/environment/disk.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/environment/disk_image.h"
#include "sim/environment/disk_shadow.h"

enum operation_type { OP_APPEND, OP_TRUNCATE, OP_PUT };

/* A pending asynchronous disk operation. */
struct operation {
	enum operation_type type;
	struct queue link;
	int64_t due_us;
	bool lost;         /* submitted after the process crashed */
	unsigned write_id; /* OP_APPEND: appends with the same ID are written together */
	raft_index first;  /* OP_TRUNCATE: first index to remove */
	struct raft_io_append *append;
	raft_io_append_cb append_cb;
	const struct raft_entry *entries;
	unsigned n;
	struct raft_io_snapshot_put *put;
	raft_io_snapshot_put_cb put_cb;
	const struct raft_snapshot *snapshot;
	unsigned trailing;
	struct log_prefix prefix; /* OP_PUT: fingerprint of the log up to the snapshot */
};

static struct disk *disk_from_io(struct raft_io *io)
{
	return CONTAINER_OF(io, struct disk, log.io);
}

/* --- Error injection ------------------------------------------------------------------------- */

/* If the given failure is armed, disarm it, set an error message that names file and return
 * true. */
static bool consume_failure(struct disk *d, enum disk_failure failure, const char *file)
{
	if (!(d->failures & failure))
		return false;
	d->failures &= ~(unsigned)failure;
	(void)snprintf(d->log.io.errmsg, sizeof d->log.io.errmsg, "%s: input/output error", file);
	return true;
}

/* --- raft_io ------------------------------------------------------------------------- */

static int io_init(struct raft_io *io, raft_id id, const char *address)
{
	(void)io;
	(void)id;
	(void)address;
	return 0;
}

static void load_entry(const struct disk_entry *from, struct raft_entry *to)
{
	memset(to, 0, sizeof *to);
	to->term = from->prefix.term;
	to->type = (unsigned short)from->type;
	to->buf.len = from->len;
	to->buf.base = disk_image_dup_bytes(from->bytes, from->len);
	to->batch = to->buf.base;
}

/* libraft dictates the signature. NOLINTNEXTLINE(readability-function-size) */
static int io_load(struct raft_io *io, raft_term *term, raft_id *vote,
                   struct raft_snapshot **snapshot, raft_index *start, struct raft_entry *entries[],
                   size_t *n)
{
	struct disk *d = disk_from_io(io);
	struct disk_image *m = &d->image;

	if (consume_failure(d, DISK_FAIL_LOAD, "metadata1"))
		return RAFT_IOERR;
	if (!disk_image_verify(m, io->errmsg, sizeof io->errmsg))
		return RAFT_CORRUPT;
	*term = m->term;
	*vote = m->vote;
	*snapshot = NULL;
	*start = m->start;
	*entries = NULL;
	*n = m->n;
	if (m->has_snapshot) {
		*snapshot = raft_malloc(sizeof **snapshot);
		assert(*snapshot != NULL);
		disk_image_copy_snapshot(&m->snapshot, *snapshot);
	}
	if (m->n > 0) {
		*entries = raft_malloc(m->n * sizeof **entries);
		assert(*entries != NULL);
	}
	for (size_t i = 0; i < m->n; i++)
		load_entry(&m->entries[i], &(*entries)[i]);
	m->open_from = m->start + m->n;
	shadow_load(d);
	return 0;
}

static int io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick_cb,
                    raft_io_recv_cb recv_cb)
{
	(void)io;
	(void)msecs;
	(void)tick_cb;
	(void)recv_cb;
	return 0;
}

static int io_bootstrap(struct raft_io *io, const struct raft_configuration *conf)
{
	struct disk *d = disk_from_io(io);
	const struct log_prefix empty = {0, 0, 0};
	struct disk_entry entry = {.type = RAFT_CHANGE};
	struct raft_entry first = {.term = 1, .type = RAFT_CHANGE};
	struct raft_buffer buf;

	if (d->image.term != 0 || d->image.n > 0 || d->image.has_snapshot)
		return RAFT_CANTBOOTSTRAP;
	if (!disk_before_effect(d))
		return 0;
	if (raft_configuration_encode(conf, &buf) != 0)
		return RAFT_NOMEM;
	d->image.term = 1;
	entry.bytes = buf.base;
	entry.len = buf.len;
	first.buf = buf;
	entry.prefix = log_prefix_extend(&empty, &first);
	disk_image_append(&d->image, &entry);
	raft_free(buf.base);
	return 0;
}

static int io_set_term(struct raft_io *io, raft_term term)
{
	struct disk *d = disk_from_io(io);

	if (consume_failure(d, DISK_FAIL_META, "metadata"))
		return RAFT_IOERR;
	if (!disk_before_effect(d))
		return 0;
	d->image.term = term;
	d->image.vote = 0;
	d->image.meta_corrupt -= d->image.meta_corrupt > 0;
	return 0;
}

static int io_set_vote(struct raft_io *io, raft_id id)
{
	struct disk *d = disk_from_io(io);

	if (consume_failure(d, DISK_FAIL_META, "metadata"))
		return RAFT_IOERR;
	if (!disk_before_effect(d))
		return 0;
	d->image.vote = id;
	d->image.meta_corrupt -= d->image.meta_corrupt > 0;
	if (d->ops.on_vote != NULL)
		d->ops.on_vote(d->ops.arg, d->image.term, id);
	return 0;
}

static struct operation *submit_operation(struct disk *d, enum operation_type type)
{
	struct operation *op = calloc(1, sizeof *op);

	assert(op != NULL);
	op->type = type;
	op->lost = d->dead;
	op->due_us =
	    *d->now_us + d->slow_us + prng_range(d->random, d->latency_min_us, d->latency_max_us);
	if (op->due_us < d->last_due_us)
		op->due_us = d->last_due_us;
	d->last_due_us = op->due_us;
	queue_push(&d->pending, &op->link);
	if (d->ops.schedule != NULL)
		d->ops.schedule(d->ops.arg, op->due_us);
	return op;
}

/* Return the write ID for a new append. All appends queued behind an operation in progress are
 * merged into one write. */
static unsigned assign_write_id(struct disk *d)
{
	const struct operation *first;
	const struct operation *last;

	if (queue_empty(&d->pending))
		return ++d->writes;
	first = CONTAINER_OF(d->pending.next, struct operation, link);
	last = CONTAINER_OF(d->pending.prev, struct operation, link);
	return last->type == OP_APPEND && last->write_id != first->write_id ? last->write_id
	                                                                    : ++d->writes;
}

static int io_append(struct raft_io *io, struct raft_io_append *request,
                     const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	struct disk *d = disk_from_io(io);
	struct operation *op;
	unsigned write;

	if (consume_failure(d, DISK_FAIL_APPEND, "open-1"))
		return RAFT_IOERR;
	write = assign_write_id(d);
	op = submit_operation(d, OP_APPEND);
	op->write_id = write;
	op->append = request;
	op->append_cb = cb;
	op->entries = entries;
	op->n = n;
	return 0;
}

static int io_truncate(struct raft_io *io, raft_index index)
{
	submit_operation(disk_from_io(io), OP_TRUNCATE)->first = index;
	return 0;
}

static int io_snapshot_put(struct raft_io *io, unsigned trailing,
                           struct raft_io_snapshot_put *request,
                           const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct disk *d = disk_from_io(io);
	struct operation *op = submit_operation(d, OP_PUT);

	op->put = request;
	op->put_cb = cb;
	op->snapshot = snapshot;
	op->trailing = trailing;
	op->prefix = shadow_snapshot_prefix(d, snapshot);
	return 0;
}

/* --- Completion ------------------------------------------------------------------------------ */

/* Write the first n entries of an append. */
static void write_entries(struct disk *d, const struct operation *op, unsigned n)
{
	struct log_prefix prefix = disk_image_last_prefix(&d->image);

	d->image.batches++;
	for (unsigned i = 0; i < n; i++) {
		const struct raft_entry *e = &op->entries[i];
		struct disk_entry entry = {
		    .batch = d->image.batches, .type = e->type, .len = e->buf.len};

		prefix = log_prefix_extend(&prefix, e);
		entry.prefix = prefix;
		entry.bytes = e->buf.base;
		disk_image_append(&d->image, &entry);
	}
}

/* Perform an append. A failed write may leave some of its entries on disk, as a power failure
 * does. */
static int perform_append(struct disk *d, const struct operation *op)
{
	if (d->broken) {
		strcpy(d->log.io.errmsg, "an earlier file operation failed");
		return RAFT_IOERR;
	}
	if (consume_failure(d, DISK_FAIL_WRITE, "open-1")) {
		write_entries(d, op, (unsigned)prng_range(d->random, 0, op->n));
		d->broken = true;
		return RAFT_IOERR;
	}
	write_entries(d, op, op->n);
	return 0;
}

static void perform_truncate(struct disk *d, const struct operation *op)
{
	if (d->broken || consume_failure(d, DISK_FAIL_TRUNCATE, "truncate segment"))
		d->broken = true;
	else
		disk_image_truncate(&d->image, op->first);
}

static void keep_trailing(struct disk *d, raft_index index, unsigned trailing)
{
	struct disk_image *m = &d->image;
	size_t n = 0;

	if (index <= trailing)
		return;
	while (n < m->n && m->start + n <= index - trailing)
		free(m->entries[n++].bytes);
	memmove(m->entries, m->entries + n, (m->n - n) * sizeof *m->entries);
	m->n -= n;
	m->start += n;
}

static void write_snapshot(struct disk *d, const struct operation *op)
{
	struct disk_image *m = &d->image;

	disk_image_drop_snapshot(m);
	disk_image_copy_snapshot(op->snapshot, &m->snapshot);
	m->has_snapshot = true;
	m->snapshot_corrupt = false;
	m->snapshot_prefix = op->prefix;
	if (op->trailing == 0) {
		disk_image_truncate(m, 0);
		m->start = op->snapshot->index + 1;
	} else {
		keep_trailing(d, op->snapshot->index, op->trailing);
	}
}

static int perform_snapshot_put(struct disk *d, const struct operation *op)
{
	if (d->broken || consume_failure(d, DISK_FAIL_PUT, "snapshot"))
		return RAFT_IOERR;
	write_snapshot(d, op);
	return 0;
}

/* Complete and free an operation. A write is performed if store is true, and canceled otherwise. */
static void finish_operation(struct disk *d, struct operation *op, bool store)
{
	queue_remove(&op->link);
	switch (op->type) {
	case OP_APPEND:
		op->append_cb(op->append, store ? perform_append(d, op) : RAFT_CANCELED);
		break;
	case OP_TRUNCATE:
		if (store)
			perform_truncate(d, op);
		break;
	case OP_PUT:
		op->put_cb(op->put, store ? perform_snapshot_put(d, op) : RAFT_CANCELED);
		break;
	}
	free(op);
}

static void io_close(struct raft_io *io, raft_io_close_cb cb)
{
	struct disk *d = disk_from_io(io);
	struct queue *front;

	/* Cancel whatever is still pending. After a crash, disk_crash() has already applied the
	 * writes that survive. */
	while ((front = queue_front(&d->pending)) != NULL)
		finish_operation(d, CONTAINER_OF(front, struct operation, link), false);
	log_writer_close(&d->log);
	cb(io);
}

int64_t disk_due_us(const struct disk *d)
{
	struct queue *front = queue_front(&d->pending);
	int64_t chunks_us = sim_chunks_due_us(&d->chunks);
	int64_t due_us;

	if (d->hung)
		return INT64_MAX;
	due_us = front == NULL ? INT64_MAX : CONTAINER_OF(front, struct operation, link)->due_us;
	return due_us < chunks_us ? due_us : chunks_us;
}

void disk_run(struct disk *d)
{
	struct queue *front;

	d->log.io.capacity = d->full ? 64 : 60000;
	d->chunks.full = d->full;
	if (d->hung)
		return;
	while ((front = queue_front(&d->pending)) != NULL &&
	       CONTAINER_OF(front, struct operation, link)->due_us <= *d->now_us)
		finish_operation(d, CONTAINER_OF(front, struct operation, link), true);
	sim_chunks_run(&d->chunks);
}

/* Return true if another batch follows op in the same merged write. */
static bool has_next_batch(const struct disk *d, const struct operation *op)
{
	return op->link.next != &d->pending &&
	       CONTAINER_OF(op->link.next, struct operation, link)->write_id == op->write_id;
}

/* With torn set, a random prefix of the pending operations reaches the disk. No callbacks are
 * invoked. */
void disk_crash(struct disk *d, bool torn)
{
	sim_chunks_crash(&d->chunks, torn);
	QUEUE_EACH (struct operation, op, &d->pending, link) {
		if (!torn || d->broken || op->lost || !(prng_next(d->random) & 1))
			return;
		if (op->type == OP_APPEND) {
			unsigned n = (unsigned)prng_range(d->random, 0, op->n);

			write_entries(d, op, n);
			if (n < op->n) {
				d->image.has_gap =
				    has_next_batch(d, op) && prng_next(d->random) & 1;
				return;
			}
		} else if (op->type == OP_TRUNCATE) {
			disk_image_truncate(&d->image, op->first);
		} else if (op->type == OP_PUT) {
			write_snapshot(d, op);
		}
	}
}

enum status disk_write_identity(struct disk *d, const struct identity *id)
{
	if (d->full)
		return ST_NO_SPACE;
	if (consume_failure(d, DISK_FAIL_IDENTITY, "identity"))
		return ST_IO;
	d->image.identity = *id;
	d->image.has_identity = true;
	d->image.identity_corrupt = false;
	return ST_OK;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void disk_init(struct disk *d)
{
	memset(d, 0, sizeof *d);
	d->image.start = 1;
	d->image.open_from = 1;
	d->latency_min_us = 500;
	d->latency_max_us = 500;
	queue_init(&d->pending);
	sim_chunks_init(&d->chunks);
}

void disk_close(struct disk *d)
{
	assert(queue_empty(&d->pending));
	sim_chunks_wipe(&d->chunks);
	disk_image_clear(&d->image);
	free(d->shadow.prefixes);
	memset(&d->shadow, 0, sizeof d->shadow);
}

void disk_open(struct disk *d, const struct disk_ops *ops, const int64_t *now_us,
               struct prng *random)
{
	assert(queue_empty(&d->pending));
	memset(&d->log, 0, sizeof d->log);
	d->ops = *ops;
	d->now_us = now_us;
	d->random = random;
	sim_chunks_open(&d->chunks, now_us, random);
	d->chunks.latency_min_us = d->latency_min_us;
	d->chunks.latency_max_us = d->latency_max_us;
	d->chunks.schedule = ops->schedule;
	d->chunks.before_effect = ops->before_effect;
	d->chunks.on_submit = ops->on_chunk_submit;
	d->chunks.arg = ops->arg;
	d->last_due_us = 0;
	d->broken = false;
	d->dead = false;
	d->log.io.version = 2;
	d->log.io.capacity = 60000;
	d->log.io.init = io_init;
	d->log.io.close = io_close;
	d->log.io.load = io_load;
	d->log.io.start = io_start;
	d->log.io.bootstrap = io_bootstrap;
	d->log.io.set_term = io_set_term;
	d->log.io.set_vote = io_set_vote;
	d->log.io.append = io_append;
	d->log.io.truncate = io_truncate;
	d->log.io.snapshot_put = io_snapshot_put;
	log_writer_init(&d->log);
	d->log.next_index = d->image.start + d->image.n;
	shadow_load(d);
	shadow_install_hooks(d);
}

void disk_close_segment(struct disk *d)
{
	d->image.open_from = d->image.start + d->image.n;
}

const char *disk_corrupt(struct disk *d, enum disk_part part, uint64_t selector)
{
	if (part == DISK_CHUNK)
		return sim_chunks_corrupt(&d->chunks, selector);
	return disk_image_corrupt(&d->image, part, selector);
}

bool disk_is_corrupt(const struct disk *d)
{
	return disk_image_is_corrupt(&d->image) || sim_chunks_damaged(&d->chunks);
}

/* Return how many of the n entries before index end can be lost without libraft noticing. */
static raft_index count_losable(const struct disk_image *m, raft_index end, raft_index n)
{
	const raft_index first = m->has_snapshot ? m->snapshot.index + 1 : 2;

	if (end <= first)
		return 0;
	return n < end - first ? n : end - first;
}

void disk_lose_log_end(struct disk *d, raft_index n)
{
	struct disk_image *m = &d->image;
	const raft_index lost = count_losable(m, m->start + m->n, n);

	disk_image_truncate(m, m->start + m->n - lost);
	m->provable_loss = lost > 0 && d->chunks.checkpoint.index >= m->start + m->n;
	shadow_load(d);
}

void disk_lose_closed_segment(struct disk *d, raft_index n)
{
	struct disk_image *m = &d->image;
	size_t open = m->n == 0 ? 0 : m->n - 1;

	while (open > 0 && m->entries[open].type != RAFT_COMMAND)
		open--;
	n = count_losable(m, m->start + open, n);
	if (n == 0)
		return;
	for (size_t i = open - n; i < open; i++)
		free(m->entries[i].bytes);
	memmove(m->entries + open - n, m->entries + open, (m->n - open) * sizeof *m->entries);
	m->n -= n;
	m->open_from = m->start + open - n;
	m->provable_loss = true;
	d->chunks.checkpoint = d->chunks.prev_checkpoint = (struct commit_checkpoint){0};
	shadow_load(d);
}

void disk_wipe(struct disk *d)
{
	sim_chunks_wipe(&d->chunks);
	disk_image_clear(&d->image);
	shadow_load(d);
}

void disk_copy(const struct disk *from, struct disk *to)
{
	disk_image_copy(&from->image, &to->image);
	sim_chunks_copy(&from->chunks, &to->chunks);
	shadow_load(to);
}
