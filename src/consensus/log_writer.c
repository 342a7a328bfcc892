#include "consensus/log_writer.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* One write: more than a sync's time is worth, less than half a segment. */
enum { WRITE_BYTES_MAX = 2 * 1024 * 1024 };

enum step_type { STEP_APPEND, STEP_CUT, STEP_SNAPSHOT };

/* Something that libraft asked for. What it points to is libraft's, valid until its callback. */
struct log_step {
	struct queue link;
	enum step_type type;
	union {
		struct {
			struct raft_io_append *asked;
			const struct raft_entry *entries;
			unsigned n;
			size_t size; /* bytes of the entries */
			raft_io_append_cb cb;
		} append;
		raft_index cut; /* this entry and all behind it go */
		struct {
			struct raft_io_snapshot_put *asked;
			const struct raft_snapshot *snapshot;
			unsigned trailing;
			raft_io_snapshot_put_cb cb;
		} put;
	} u;
};

/* Appends that are written as one batch. */
struct log_write {
	struct raft_io_append request; /* the backend's */
	struct log_writer *w;
	struct queue members; /* struct log_step */
	struct raft_entry entries[];
};

static struct log_writer *of(struct raft_io *io)
{
	return CONTAINER_OF(io, struct log_writer, io);
}

static struct log_step *step_of(struct queue *link)
{
	return CONTAINER_OF(link, struct log_step, link);
}

bool log_writer_is_broken(struct log_writer *w)
{
	if (!atomic_load(&w->failed))
		return false;
	(void)snprintf(w->io.errmsg, sizeof w->io.errmsg, "an earlier file operation failed");
	return true;
}

/* Tell all of them; they are free to ask again. */
static void answer(struct queue *steps, int status)
{
	struct queue *front;

	while ((front = queue_front(steps)) != NULL) {
		struct log_step *s = step_of(front);

		queue_remove(&s->link);
		if (s->type == STEP_APPEND)
			s->u.append.cb(s->u.append.asked, status);
		else if (s->type == STEP_SNAPSHOT)
			s->u.put.cb(s->u.put.asked, status);
		free(s);
	}
}

/* Nobody is told: whoever asked has been told already. */
static void forget(struct queue *steps)
{
	struct queue *front;

	while ((front = queue_front(steps)) != NULL) {
		queue_remove(front);
		free(step_of(front));
	}
}

/* How many of the appends that wait make the next write, and their entries. */
static unsigned choose(const struct log_writer *w, unsigned *ret_entries)
{
	struct queue *pos;
	unsigned entries = 0;
	unsigned steps = 0;
	size_t size = 0;

	for (pos = w->waiting.next; pos != &w->waiting; pos = pos->next) {
		const struct log_step *s = CONTAINER_OF(pos, struct log_step, link);

		if (s->type != STEP_APPEND ||
		    (steps > 0 && size + s->u.append.size > WRITE_BYTES_MAX))
			break;
		size += s->u.append.size;
		entries += s->u.append.n;
		steps++;
	}
	*ret_entries = entries;
	return steps;
}

static void write_done(struct raft_io_append *request, int status);

/* The backend refused them at once. It may still answer when it closes: to nobody. */
static void take_back(struct log_writer *w, struct log_write *write)
{
	while (!queue_empty(&write->members)) {
		struct queue *last = write->members.prev;

		queue_remove(last);
		queue_push(w->waiting.next, last);
	}
}

/* Write the oldest appends that wait. */
static int write_next(struct log_writer *w)
{
	struct log_write *write;
	unsigned entries;
	unsigned steps;
	unsigned n = 0;
	int rv;

	steps = choose(w, &entries);
	write = calloc(1, sizeof *write + entries * sizeof write->entries[0]);
	if (write == NULL)
		return RAFT_NOMEM;
	write->w = w;
	queue_init(&write->members);
	for (; steps > 0; steps--) {
		struct log_step *s = step_of(queue_front(&w->waiting));

		memcpy(&write->entries[n], s->u.append.entries,
		       s->u.append.n * sizeof write->entries[0]);
		n += s->u.append.n;
		queue_remove(&s->link);
		queue_push(&write->members, &s->link);
	}
	w->write = write;
	if (w->write_cb != NULL)
		w->write_cb(w->arg, false);
	rv = w->backend.append(&w->io, &write->request, write->entries, n, write_done);
	if (rv != 0)
		take_back(w, write);
	return rv;
}

/* Anything but an append: the backend is told, and orders what follows behind it. */
static int pass_on(struct log_writer *w, struct log_step *s)
{
	int rv;

	if (s->type == STEP_CUT)
		rv = w->backend.truncate(&w->io, s->u.cut);
	else
		rv = w->backend.snapshot_put(&w->io, s->u.put.trailing, s->u.put.asked,
		                             s->u.put.snapshot, s->u.put.cb);
	if (rv != 0)
		return rv;
	queue_remove(&s->link);
	free(s);
	return 0;
}

/* Hand over what waits, up to the next write. A failure is for all that still waits. */
static int advance(struct log_writer *w)
{
	struct queue *front;
	int rv = 0;

	while (rv == 0 && w->write == NULL && (front = queue_front(&w->waiting)) != NULL) {
		if (w->closing)
			return RAFT_CANCELED;
		if (log_writer_is_broken(w))
			rv = RAFT_IOERR;
		else if (step_of(front)->type == STEP_APPEND)
			rv = write_next(w);
		else
			rv = pass_on(w, step_of(front));
	}
	if (rv != 0)
		atomic_store(&w->failed, true);
	return rv;
}

void log_writer_submit(struct log_writer *w)
{
	const int rv = advance(w);

	if (rv != 0)
		answer(&w->waiting, rv);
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
	/* First to the disk with what waits: telling takes time. */
	if (status == 0)
		rv = advance(w);
	answer(&write->members, status);
	free(write);
	if (rv != 0)
		answer(&w->waiting, rv);
}

/* --- What libraft calls -------------------------------------------------------------- */

static int ask(struct log_writer *w, const struct log_step *step)
{
	struct log_step *s;

	if (log_writer_is_broken(w))
		return RAFT_IOERR;
	s = malloc(sizeof *s);
	if (s == NULL)
		return RAFT_NOMEM;
	*s = *step;
	queue_push(&w->waiting, &s->link);
	if (!w->hold)
		log_writer_submit(w);
	return 0;
}

static int append(struct raft_io *io, struct raft_io_append *request,
                  const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	struct log_step step = {.type = STEP_APPEND, .u.append = {request, entries, n, 0, cb}};
	struct log_writer *w = of(io);
	int rv;

	for (unsigned i = 0; i < n; i++)
		step.u.append.size += entries[i].buf.len;
	w->next += n;
	rv = ask(w, &step);
	if (rv != 0)
		w->next -= n;
	return rv;
}

/* libraft asks before each append, mostly when there is nothing to cut off. */
static int cut_log(struct raft_io *io, raft_index index)
{
	const struct log_step step = {.type = STEP_CUT, .u.cut = index};
	struct log_writer *w = of(io);

	if (index >= w->next)
		return 0;
	w->next = index;
	return ask(w, &step);
}

static int snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                        const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	const struct log_step step = {.type = STEP_SNAPSHOT,
	                              .u.put = {request, snapshot, trailing, cb}};
	struct log_writer *w = of(io);

	/* The leader's, which takes the whole log's place. */
	if (trailing == 0)
		w->next = snapshot->index + 1;
	return ask(w, &step);
}

/* The parameters are libraft's. NOLINTNEXTLINE(readability-function-size) */
static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
                raft_index *start, struct raft_entry *entries[], size_t *n)
{
	struct log_writer *w = of(io);
	int rv = w->backend.load(io, term, vote, snapshot, start, entries, n);

	if (rv == 0)
		w->next = *start + *n;
	return rv;
}

/* The backend completes the write in flight but must not receive further requests: an append
 * would make it close the current segment twice. advance() cancels them instead. */
static void close_backend(struct raft_io *io, raft_io_close_cb cb)
{
	struct log_writer *w = of(io);

	w->closing = true;
	w->backend.close(io, cb);
}

void log_writer_init(struct log_writer *w)
{
	queue_init(&w->waiting);
	w->backend = w->io;
	w->closing = false;
	w->io.close = close_backend;
	w->io.load = load;
	w->io.append = append;
	w->io.truncate = cut_log;
	w->io.snapshot_put = snapshot_put;
}

void log_writer_close(struct log_writer *w)
{
	forget(&w->waiting);
	if (w->write != NULL)
		forget(&w->write->members);
	free(w->write);
	w->write = NULL;
}
