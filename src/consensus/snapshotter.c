/* Takes snapshots of the local store: writes the chunks to chunk storage, then the manifest through
 * libraft's disk backend. Failures are never reported to libraft, which would abort. Writes to a
 * full disk are retried until they succeed; an I/O error stops the node. */
#include "consensus/snapshotter.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/internal.h"

struct chunk_name chunk_name_of(const struct manifest *m, unsigned chunk)
{
	const struct chunk_info *info = &m->chunks[chunk];
	const struct chunk_name name = {chunk, info->changed, info->checksum};

	return name;
}

/* The cost of a snapshot grows with the store, so defer it until the log has grown by a quarter of
 * the store size, and while a peer is fetching the current one. The deferral is bounded because it
 * delays log compaction. */
static bool worth_it(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	raft_index since = c->raft.commit_index - c->raft.trail.snapshot.index;
	int64_t now_ms = inside_now_ms(c);

	if (p->damaged || since / SNAPSHOTTER_PATIENCE >= c->config.snapshot_threshold)
		return true;
	if (p->wanted_ms != 0 && now_ms - p->wanted_ms < SNAPSHOTTER_FETCHED_MS)
		return false;
	return p->applied_bytes >= store_bytes(c->store) / 4;
}

/* Return the number of log entries to retain after a snapshot: about a quarter of snapshot_bytes at
 * the average entry size, and at most snapshot_trailing. */
static unsigned trailing_of(const struct consensus *c)
{
	const raft_index since = c->raft.commit_index - c->raft.trail.snapshot.index;
	const uint64_t average = c->snapshotter.applied_bytes / (since > 0 ? since : 1) + 1;
	const uint64_t fit = c->config.snapshot_bytes / 4 / average + 1;

	if (c->config.snapshot_bytes == 0 || fit >= c->config.snapshot_trailing)
		return c->config.snapshot_trailing;
	return (unsigned)fit;
}

void snapshotter_note_applied(struct consensus *c, size_t bytes)
{
	struct snapshotter *p = &c->snapshotter;
	const uint64_t before = p->applied_bytes;

	p->applied_bytes += bytes;
	p->all_bytes += bytes;
	if (before < c->config.snapshot_bytes && p->applied_bytes >= c->config.snapshot_bytes)
		raft_set_snapshot_threshold(&c->raft, 1);
}

int snapshotter_begin(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;

	if (p->state != SNAPSHOTTER_IDLE || c->fetch.active || !worth_it(c))
		return RAFT_BUSY;
	if (image_begin(c->store, &p->image) != ST_OK)
		return RAFT_NOMEM;
	if (p->last != NULL && !p->damaged)
		image_reuse(p->image, p->last);
	raft_set_snapshot_threshold(&c->raft, c->config.snapshot_threshold);
	raft_set_snapshot_trailing(&c->raft, trailing_of(c));
	p->state = SNAPSHOTTER_BEGUN;
	p->begun_us = c->ops.now_us(c->ops.arg);
	memset(&p->taking, 0, sizeof p->taking);
	p->encoded = false;
	p->pace_us = p->begun_us;
	p->reached = 0;
	p->applied_bytes = 0;
	return 0;
}

/* libraft takes snapshots only after a commit, so a leader appends a barrier to trigger one. */
void snapshotter_renew(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;

	if (p->damaged)
		return;
	p->damaged = true;
	raft_set_snapshot_threshold(&c->raft, 1);
	if (c->raft.state != RAFT_LEADER || raft_transferee(&c->raft) != 0)
		return;
	inside_enter(c);
	if (raft_barrier(&c->raft, &p->nudge, NULL) != 0)
		inside_trace(c, 2, "no entry for a new snapshot: %s", raft_errmsg(&c->raft));
	inside_leave(c);
}

bool snapshotter_is_begun(const struct consensus *c)
{
	return c->snapshotter.state == SNAPSHOTTER_BEGUN;
}

int snapshotter_put(struct consensus *c, unsigned trailing, struct raft_io_snapshot_put *request,
                    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct snapshotter *p = &c->snapshotter;

	assert(p->state == SNAPSHOTTER_BEGUN);
	p->state = SNAPSHOTTER_TAKING;
	p->trailing = trailing;
	p->asked = request;
	p->snapshot = snapshot;
	p->cb = cb;
	return 0;
}

/* Queue a chunk for a later write attempt. In-flight and queued chunks together never exceed
 * SNAPSHOTTER_WRITES_MAX. */
static void set_aside(struct consensus *c, unsigned chunk, uint8_t *bytes, size_t len)
{
	struct snapshotter *p = &c->snapshotter;
	const struct stuck_chunk stuck = {chunk, bytes, len};

	assert(p->n_stuck < SNAPSHOTTER_STORES_MAX);
	p->stuck[p->n_stuck++] = stuck;
	p->retry_ms = inside_now_ms(c) + SNAPSHOTTER_RETRY_MS;
}

static void store_chunk(struct consensus *c, unsigned chunk, uint8_t *bytes, size_t len)
{
	struct snapshotter *p = &c->snapshotter;
	const struct chunk_name name = chunk_name_of(image_manifest(p->image), chunk);
	uint64_t tag = (uint64_t)chunk << ASKER_BITS | ASKER_SNAPSHOTTER;

	/* Reuse an existing file, unless corruption has been detected. */
	if (!p->damaged && c->chunks->has(c->chunks, &name)) {
		free(bytes);
		return;
	}
	if (c->chunks->store(c->chunks, &name, bytes, len, tag) == ST_OK) {
		p->storing++;
		return;
	}
	set_aside(c, chunk, bytes, len);
}

/* Return true if the snapshot should bypass the rate limit: it repairs corruption, a fetched
 * snapshot is waiting for it, copy-on-write uses too much memory, or the log grows faster than the
 * snapshot progresses. */
static bool in_a_hurry(const struct consensus *c)
{
	const struct snapshotter *p = &c->snapshotter;
	const uint64_t log_bytes = p->applied_bytes;

	if (p->damaged || c->fetch.active ||
	    image_kept_bytes(p->image) > store_bytes(c->store) / SNAPSHOTTER_KEPT_SHARE)
		return true;
	return c->config.snapshot_bytes > 0 &&
	       log_bytes * IMAGE_CHUNKS > c->config.snapshot_bytes * p->reached;
}

static bool is_paused(const struct consensus *c)
{
	return c->last_ms * 1000 < c->snapshotter.pace_us && !in_a_hurry(c);
}

/* Charge a chunk of len bytes against the rate limit, delaying the next chunk accordingly. */
static void keep_pace(struct consensus *c, size_t len)
{
	struct snapshotter *p = &c->snapshotter;
	const int64_t earliest_us = (inside_now_ms(c) - SNAPSHOTTER_LAG_MS) * 1000;
	const int64_t cost_us =
	    (int64_t)(len + SNAPSHOTTER_FILE_BYTES) * 1000 / SNAPSHOTTER_BYTES_A_MS;

	p->pace_us = (p->pace_us > earliest_us ? p->pace_us : earliest_us) + cost_us;
}

/* Encode the next chunk, or part of a large one, and write it once complete. Returns the bytes to
 * charge against the step budget. */
static size_t next_chunk(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	struct buf b = p->chunk;
	unsigned chunk;
	enum status st;

	if (b.base == NULL)
		buf_init(&b, CHUNK_BYTES_MAX);
	st = image_step(p->image, &b, &chunk);
	if (st == ST_BUSY) {
		p->chunk = b;
		return SNAPSHOTTER_STEP_BYTES;
	}
	memset(&p->chunk, 0, sizeof p->chunk);
	if (st == ST_OK) {
		p->taking.chunks_new++;
		p->taking.bytes_new += b.len;
		p->reached = chunk + 1;
		keep_pace(c, b.len);
		store_chunk(c, chunk, b.base, b.len);
		return b.len;
	}
	buf_close(&b);
	if (st == ST_NOT_FOUND)
		p->encoded = true;
	else if (st == ST_UNKNOWN || st == ST_CLOSED)
		inside_fatal(c,
		             "memory was too short to keep the state while a snapshot was taken");
	else
		p->retry_ms = inside_now_ms(c) + SNAPSHOTTER_RETRY_MS;
	return 0;
}

static void begin_sync(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;

	if (c->chunks->sync(c->chunks, ASKER_SNAPSHOTTER) == ST_OK)
		p->state = SNAPSHOTTER_SYNCING;
	else
		p->retry_ms = inside_now_ms(c) + SNAPSHOTTER_RETRY_MS;
}

static void store_more(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	size_t bytes = 0;

	while (p->n_stuck > 0 && p->storing < SNAPSHOTTER_STORES_MAX && p->retry_ms == 0) {
		const struct stuck_chunk stuck = p->stuck[--p->n_stuck];

		store_chunk(c, stuck.chunk, stuck.bytes, stuck.len);
	}
	if (image_kept_bytes(p->image) > p->taking.kept_max)
		p->taking.kept_max = image_kept_bytes(p->image);
	while (!p->encoded && !c->failed && p->n_stuck == 0 &&
	       p->storing < SNAPSHOTTER_STORES_MAX && p->retry_ms == 0 &&
	       bytes < SNAPSHOTTER_STEP_BYTES && !is_paused(c))
		bytes += next_chunk(c);
}

/* One encoding step is the longest that a snapshot blocks the event loop. */
void snapshotter_step(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	int64_t begun_us;
	int64_t took_us;

	if (p->state != SNAPSHOTTER_TAKING || inside_now_ms(c) < p->retry_ms || c->failed)
		return;
	p->retry_ms = 0;
	begun_us = c->ops.now_us(c->ops.arg);
	store_more(c);
	took_us = c->ops.now_us(c->ops.arg) - begun_us;
	if (took_us > p->taking.step_max_us)
		p->taking.step_max_us = took_us;
	if (p->encoded && p->storing == 0 && p->n_stuck == 0)
		begin_sync(c);
}

int64_t snapshotter_due_ms(const struct consensus *c)
{
	const struct snapshotter *p = &c->snapshotter;
	const int64_t pace_ms = (p->pace_us + 999) / 1000;

	if (p->state != SNAPSHOTTER_TAKING)
		return INT64_MAX;
	if (p->n_stuck > 0 || (p->encoded && p->storing == 0))
		return p->retry_ms;
	if (p->encoded || p->storing == SNAPSHOTTER_STORES_MAX)
		return INT64_MAX;
	return p->retry_ms < pace_ms && !in_a_hurry(c) ? pace_ms : p->retry_ms;
}

void snapshotter_stored(struct consensus *c, uint64_t tag, enum status st, uint8_t *bytes,
                        size_t len)
{
	struct snapshotter *p = &c->snapshotter;

	assert(p->storing > 0);
	p->storing--;
	if (st == ST_NO_SPACE || st == ST_NOMEM || st == ST_NO_FILES) {
		set_aside(c, (unsigned)tag, bytes, len);
		return;
	}
	free(bytes);
	if (st != ST_OK)
		inside_fatal(c, "cannot store a chunk of the state");
}

static void note_taken(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	struct consensus_snapshotter *t = &p->taking;
	unsigned i;

	for (i = 0; i < IMAGE_CHUNKS; i++) {
		t->chunks += p->last->chunks[i].len > 0;
		t->bytes += p->last->chunks[i].len;
	}
	t->index = p->last->index;
	t->elapsed_ms = (c->ops.now_us(c->ops.arg) - p->begun_us) / 1000;
	t->nth = p->taken.nth + 1;
	p->taken = *t;
}

const struct consensus_snapshotter *consensus_snapshotter(const struct consensus *c)
{
	return &c->snapshotter.taken;
}

static void put_done(struct raft_io_snapshot_put *request, int status)
{
	struct consensus *c = request->data;
	struct snapshotter *p = &c->snapshotter;

	if (status != 0 && !c->closing) {
		char why[sizeof c->why];

		snprintf(why, sizeof why, "cannot store a snapshot: %s", c->disk->errmsg);
		p->state = SNAPSHOTTER_FAILED;
		free(request);
		inside_fatal(c, why);
		return;
	}
	free(p->buf.base);
	p->buf.base = NULL;
	p->state = SNAPSHOTTER_IDLE;
	inside_enter(c);
	p->cb(p->asked, c->closing ? RAFT_CANCELED : status);
	free(request);
	if (!c->closing) {
		note_taken(c);
		snapshotter_keep(c);
	}
	inside_leave(c);
}

/* Write the manifest. All chunks must already be durable. */
static enum status put_manifest(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	struct raft_io_snapshot_put *request = calloc(1, sizeof *request);
	struct manifest *m = malloc(sizeof *m);
	struct buf b;
	int rv;

	buf_init(&b, MANIFEST_MAX);
	if (request == NULL || m == NULL)
		goto err;
	*m = *image_manifest(p->image);
	manifest_encode(m, &b);
	if (buf_status(&b) != ST_OK)
		goto err;
	p->buf.base = b.base;
	p->buf.len = b.len;
	p->put = *p->snapshot;
	p->put.bufs = &p->buf;
	p->put.n_bufs = 1;
	request->data = c;
	image_end(p->image);
	p->image = NULL;
	snapshotter_adopt(c, m);
	p->damaged = false;
	p->state = SNAPSHOTTER_PUTTING;
	rv = c->disk->snapshot_put(c->disk, p->trailing, request, &p->put, put_done);
	if (rv != 0) {
		p->state = SNAPSHOTTER_FAILED;
		free(request);
		inside_fatal(c, "cannot store a snapshot");
	}
	return ST_OK;
err:
	buf_close(&b);
	free(m);
	free(request);
	return ST_NOMEM;
}

void snapshotter_synced(struct consensus *c, enum status st)
{
	struct snapshotter *p = &c->snapshotter;

	assert(p->state == SNAPSHOTTER_SYNCING);
	if (st != ST_OK) {
		inside_fatal(c, "cannot make the chunks of the state durable");
		return;
	}
	if (put_manifest(c) == ST_OK)
		return;
	/* Out of memory; retry later. */
	p->state = SNAPSHOTTER_TAKING;
	p->retry_ms = inside_now_ms(c) + SNAPSHOTTER_RETRY_MS;
}

void snapshotter_adopt(struct consensus *c, struct manifest *m)
{
	struct snapshotter *p = &c->snapshotter;

	free(p->before);
	p->before = p->last;
	p->last = m;
}

static bool in_manifest(const struct manifest *m, const struct chunk_name *name)
{
	return m != NULL && m->chunks[name->chunk].changed == name->changed &&
	       m->chunks[name->chunk].checksum == name->checksum;
}

static bool wanted(void *arg, const struct chunk_name *name)
{
	const struct consensus *c = arg;

	return in_manifest(c->snapshotter.last, name) || in_manifest(c->snapshotter.before, name) ||
	       in_manifest(c->fetch.manifest, name);
}

void snapshotter_keep(struct consensus *c)
{
	c->chunks->keep(c->chunks, wanted, c);
}

/* Read one chunk from disk and pass it to the loader. b is a scratch buffer reused for all
 * chunks. */
static enum status load_chunk(struct consensus *c, struct image_loader *l, const struct manifest *m,
                              unsigned chunk, struct buf *b)
{
	const struct chunk_name name = chunk_name_of(m, chunk);
	struct fault fault = {ST_OK, 0, "it is missing"};
	char text[CHUNK_TEXT];
	enum status st;

	buf_reset(b);
	st = c->chunks->load(c->chunks, &name, b);
	if (st == ST_OK)
		st = image_load_chunk(l, chunk, b->base, b->len, &fault);
	if (st == ST_OK)
		return ST_OK;
	if (st == ST_NO_FILES)
		fault.what = status_text(st);
	chunk_name_text(&name, text);
	snprintf(c->why, sizeof c->why, "%s: %s (offset %zu)", text, fault.what, fault.at);
	return st == ST_NOMEM || st == ST_NO_FILES ? st : ST_CORRUPT;
}

static enum status load_chunks(struct consensus *c, struct image_loader *l,
                               const struct manifest *m, struct buf *b)
{
	enum status st = ST_OK;
	uint64_t done = 0;
	uint64_t all = 0;
	unsigned i;

	for (i = 0; i < IMAGE_CHUNKS; i++)
		all += m->chunks[i].len;
	for (i = 0; st == ST_OK && i < IMAGE_CHUNKS; i++) {
		if (c->ops.loading != NULL)
			c->ops.loading(c->ops.arg, done, all);
		if (m->chunks[i].len > 0)
			st = load_chunk(c, l, m, i, b);
		done += m->chunks[i].len;
	}
	return st;
}

enum status snapshotter_load(struct consensus *c, const uint8_t *bytes, size_t len)
{
	struct manifest *m = malloc(sizeof *m);
	struct image_loader *loader;
	struct fault fault;
	enum status st = ST_NOMEM;
	struct buf b;

	if (m == NULL)
		return ST_NOMEM;
	st = manifest_decode(bytes, len, m, &fault);
	if (st != ST_OK) {
		snprintf(c->why, sizeof c->why, "snapshot-%llu-%llu: %s (offset %zu)",
		         c->loaded_term, c->loaded_index, fault.what, fault.at);
		goto err_manifest;
	}
	st = image_load(m, store_newest(c->store), &loader);
	if (st != ST_OK)
		goto err_manifest;
	buf_init(&b, CHUNK_BYTES_MAX);
	st = load_chunks(c, loader, m, &b);
	buf_close(&b);
	if (st != ST_OK)
		goto err_loader;
	st = image_load_finish(loader, c->store, &fault);
	if (st != ST_OK) {
		snprintf(c->why, sizeof c->why, "the chunks of snapshot-%llu-%llu: %s",
		         c->loaded_term, c->loaded_index, fault.what);
		goto err_manifest;
	}
	snapshotter_adopt(c, m);
	return ST_OK;
err_loader:
	image_load_abort(loader);
err_manifest:
	free(m);
	return st;
}

/* Cancel libraft's request, unless the manifest write is in flight: the disk backend completes that
 * one. */
void snapshotter_close(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;

	if (p->state == SNAPSHOTTER_TAKING || p->state == SNAPSHOTTER_SYNCING ||
	    p->state == SNAPSHOTTER_FAILED)
		p->cb(p->asked, RAFT_CANCELED);
	if (p->state != SNAPSHOTTER_PUTTING) {
		p->state = SNAPSHOTTER_IDLE;
		free(p->buf.base);
		p->buf.base = NULL;
	}
	if (p->image != NULL)
		image_end(p->image);
	p->image = NULL;
	buf_close(&p->chunk);
	while (p->n_stuck > 0)
		free(p->stuck[--p->n_stuck].bytes);
	free(p->last);
	free(p->before);
	p->last = NULL;
	p->before = NULL;
}
