/* Takes snapshots of the local store: writes the chunks to chunk storage, then the manifest through
 * libraft's disk backend. Failures are never reported to libraft, which would abort. Writes to a
 * full disk are retried until they succeed; an I/O error stops the node. */
#include "replication/consensus/snapshotter.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/consensus/internal.h"
#include "replication/consensus/snapshot_record.h"

struct chunk_name manifest_chunk_name(const struct manifest *m, unsigned chunk)
{
	const struct chunk_info *info = &m->chunks[chunk];
	const struct chunk_name name = {chunk, info->modified_index, info->checksum};

	return name;
}

/* Return the bytes that the log may use. It stays in memory, where it may use what the store leaves
 * of their common budget. */
static uint64_t log_room_bytes(const struct consensus *c)
{
	const uint64_t store = store_bytes(c->store);
	const struct log_budget *budget = &c->config.log_budget;
	const uint64_t left =
	    store < budget->with_store_bytes ? budget->with_store_bytes - store : 0;

	return left < budget->bytes ? left : budget->bytes;
}

/* Return the bytes of commands that justify writing the store again. Calls change most chunks, so
 * a snapshot adds (store size / this amount) to each byte of the log. */
static uint64_t deferral_bytes(const struct consensus *c)
{
	const uint64_t store = store_bytes(c->store);
	uint64_t bytes = store * SNAPSHOTTER_LOG_FACTOR;

	if (store < SNAPSHOTTER_SMALL_STORE_BYTES)
		return store / 4;
	if (bytes > log_room_bytes(c))
		bytes = log_room_bytes(c);
	return bytes > store / 4 ? bytes : store / 4;
}

/* A snapshot slows its member down, but only delays commits if a majority is taking one. Members
 * therefore take turns, without any messages: each run of snapshot_threshold log indexes is divided
 * among them, and a member begins only in the first half of its share. */
static bool is_own_turn(const struct consensus *c)
{
	const struct raft_configuration *members = &c->raft.configuration;
	const raft_index position = c->raft.commit_index % c->config.snapshot_threshold;
	const raft_index half = position * 2 * members->n / c->config.snapshot_threshold;

	return half % 2 == 0 && members->servers[half / 2].id == c->raft.id;
}

/* Return whether a snapshot that is due must wait for the member's turn. The log may grow by a
 * quarter meanwhile, within its budget. */
static bool awaits_turn(const struct consensus *c, uint64_t log_bytes)
{
	const uint64_t applied = c->snapshotter.applied_bytes;
	const bool is_too_large = c->config.snapshot_bytes > 0 &&
	                          applied >= c->config.snapshot_bytes &&
	                          applied >= deferral_bytes(c) + deferral_bytes(c) / 4;

	return !is_own_turn(c) && !is_too_large && log_bytes < log_room_bytes(c);
}

static bool takes_turns(const struct consensus *c)
{
	return c->raft.configuration.n > 1 &&
	       c->config.snapshot_threshold >= SNAPSHOTTER_TURNS_THRESHOLD_MIN;
}

/* Defer a snapshot until it is worth its cost, and while a member is catching up from the current
 * one. Compaction would make that member start over, and on a slow link it would never finish. The
 * deferral is bounded because the log keeps growing. */
static bool should_snapshot(struct consensus *c)
{
	const struct snapshotter *p = &c->snapshotter;
	const raft_index new_entries = c->raft.commit_index - c->raft.trail.snapshot.index;
	const uint64_t log_bytes = p->applied_bytes + new_entries * SNAPSHOTTER_ENTRY_COST_BYTES;
	const raft_index thresholds = new_entries / c->config.snapshot_threshold;
	const bool is_past_limit = thresholds >= SNAPSHOTTER_DEFER_FACTOR;
	const bool is_last_turn =
	    takes_turns(c) && is_own_turn(c) && thresholds + 1 == SNAPSHOTTER_DEFER_FACTOR;
	const bool is_overdue = is_past_limit || is_last_turn;
	const bool is_large = c->config.snapshot_bytes > 0 &&
	                      p->applied_bytes >= c->config.snapshot_bytes &&
	                      p->applied_bytes >= deferral_bytes(c);

	if (p->repair != REPAIR_NONE)
		return true;
	if (takes_turns(c) && !is_past_limit && awaits_turn(c, log_bytes))
		return false;
	if (p->catch_up_ms != 0 &&
	    consensus_now_ms(c) - p->catch_up_ms < SNAPSHOTTER_FETCH_GRACE_MS)
		return (is_overdue || is_large) && log_bytes >= log_room_bytes(c);
	return is_overdue || p->applied_bytes >= deferral_bytes(c);
}

/* Return the number of log entries to retain after a snapshot: about a quarter of snapshot_bytes at
 * the average entry size, and at most snapshot_trailing. */
static unsigned trailing_entries(const struct consensus *c)
{
	const raft_index new_entries = c->raft.commit_index - c->raft.trail.snapshot.index;
	const uint64_t average =
	    c->snapshotter.applied_bytes / (new_entries > 0 ? new_entries : 1) + 1;
	const uint64_t fit = c->config.snapshot_bytes / 4 / average + 1;

	if (c->config.snapshot_bytes == 0 || fit >= c->config.snapshot_trailing)
		return c->config.snapshot_trailing;
	return (unsigned)fit;
}

void snapshotter_on_acknowledgment(struct consensus *c, raft_id from, raft_index index)
{
	const struct peer *peer = consensus_get_peer(c, from);
	raft_index match;

	if (peer == NULL || peer->snapshot_index == 0 ||
	    peer->snapshot_index != c->raft.trail.snapshot.index)
		return;
	if (raft_match_index(&c->raft, from, &match) == 0 && index > match &&
	    index + trailing_entries(c) < c->raft.commit_index)
		c->snapshotter.catch_up_ms = consensus_now_ms(c);
}

void snapshotter_on_applied(struct consensus *c, size_t bytes)
{
	struct snapshotter *p = &c->snapshotter;
	const uint64_t before = p->applied_bytes;

	p->applied_bytes += bytes;
	p->total_bytes += bytes;
	if (before < c->config.snapshot_bytes && p->applied_bytes >= c->config.snapshot_bytes)
		raft_set_snapshot_threshold(&c->raft, 1);
}

int snapshotter_begin(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;

	if (p->state != SNAPSHOTTER_IDLE || c->fetch.active || !should_snapshot(c))
		return RAFT_BUSY;
	if (snapshot_begin(c->store, &p->view) != ST_OK)
		return RAFT_NOMEM;
	if (p->repair == REPAIR_PENDING)
		p->repair = REPAIR_RUNNING;
	else if (p->latest != NULL)
		snapshot_set_base(p->view, p->latest);
	raft_set_snapshot_threshold(&c->raft, c->config.snapshot_threshold);
	raft_set_snapshot_trailing(&c->raft, trailing_entries(c));
	p->state = SNAPSHOTTER_STARTED;
	p->start_us = c->ops.now_us(c->ops.arg);
	memset(&p->stats, 0, sizeof p->stats);
	p->encoded = false;
	p->resume_us = p->start_us;
	p->next_chunk = 0;
	p->applied_bytes = 0;
	return 0;
}

void snapshotter_repair(struct consensus *c, const struct chunk_name *name, const char *problem)
{
	struct snapshotter *p = &c->snapshotter;
	char reason[sizeof c->start_error];
	char file[CHUNK_NAME_MAX];

	if (p->repair != REPAIR_NONE)
		return;
	chunk_name_format(name, file);
	if (consensus_now_ms(c) - p->repaired_ms >= SNAPSHOTTER_RELAPSE_MS)
		p->repairs_in_a_row = 0;
	if (p->repairs_in_a_row == SNAPSHOTTER_REPAIRS_MAX) {
		/* Make way for a leader whose disk works. */
		snprintf(reason, sizeof reason,
		         "cannot send the snapshot: %s %s after %u rewrites; replace the disk",
		         file, problem, p->repairs_in_a_row);
		consensus_fatal(c, reason);
		return;
	}
	p->repair = REPAIR_PENDING;
	p->damage.count++;
	snprintf(p->damage.text, sizeof p->damage.text, "%s %s", file, problem);
	/* Do not wait for a new entry: its commit may need the member that awaits the snapshot. */
	raft_set_snapshot_threshold(&c->raft, 0);
}

/* The new snapshot may have the index of the damaged one, so forget that it was sent. */
static void finish_repair(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;

	p->repair = REPAIR_NONE;
	p->repairs_in_a_row++;
	p->repaired_ms = consensus_now_ms(c);
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		c->peers[i].snapshot_index = 0;
}

const struct consensus_snapshot_damage *consensus_get_snapshot_damage(const struct consensus *c)
{
	return &c->snapshotter.damage;
}

void snapshotter_set_record(struct consensus *c, const struct raft_snapshot *record)
{
	struct snapshotter *p = &c->snapshotter;

	/* libraft would abort if it were given the outdated record. */
	snapshot_record_free(p->record);
	p->record = NULL;
	if (snapshot_record_copy(record, &p->record) != ST_OK)
		consensus_fatal(c, "out of memory while storing a snapshot");
}

bool snapshotter_awaits_put(const struct consensus *c)
{
	return c->snapshotter.state == SNAPSHOTTER_STARTED;
}

int snapshotter_put(struct consensus *c, unsigned trailing, struct raft_io_snapshot_put *request,
                    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct snapshotter *p = &c->snapshotter;

	assert(p->state == SNAPSHOTTER_STARTED);
	p->state = SNAPSHOTTER_WRITING;
	p->trailing = trailing;
	p->request = request;
	p->snapshot = snapshot;
	p->cb = cb;
	return 0;
}

/* Queue a chunk for a later write attempt. In-flight and queued chunks together never exceed
 * SNAPSHOTTER_WRITES_MAX. */
static void queue_retry(struct consensus *c, unsigned chunk, uint8_t *bytes, size_t len)
{
	struct snapshotter *p = &c->snapshotter;
	const struct retry_chunk retry = {chunk, bytes, len};

	assert(p->n_retries < SNAPSHOTTER_WRITES_MAX);
	p->retries[p->n_retries++] = retry;
	p->retry_ms = consensus_now_ms(c) + SNAPSHOTTER_RETRY_MS;
}

static void store_chunk(struct consensus *c, unsigned chunk, uint8_t *bytes, size_t len)
{
	struct snapshotter *p = &c->snapshotter;
	const struct chunk_name name = manifest_chunk_name(snapshot_manifest(p->view), chunk);
	uint64_t tag = (uint64_t)chunk << REQUESTER_BITS | REQUESTER_SNAPSHOTTER;

	/* Reuse an existing file, unless corruption has been detected. */
	if (p->repair != REPAIR_RUNNING && c->chunks->has(c->chunks, &name)) {
		free(bytes);
		return;
	}
	if (c->chunks->stage(c->chunks, &name, bytes, len, tag) == ST_OK) {
		p->n_writes++;
		return;
	}
	queue_retry(c, chunk, bytes, len);
}

/* Return true if the snapshot should bypass the rate limit: it repairs corruption, a fetched
 * snapshot is waiting for it, copy-on-write uses too much memory, or the log grows faster than the
 * snapshot progresses. */
static bool is_urgent(const struct consensus *c)
{
	const struct snapshotter *p = &c->snapshotter;
	const uint64_t log_bytes = p->applied_bytes;

	if (p->repair != REPAIR_NONE || c->fetch.active ||
	    snapshot_cow_bytes(p->view) > store_bytes(c->store) / SNAPSHOTTER_COW_DIVISOR)
		return true;
	return c->config.snapshot_bytes > 0 &&
	       log_bytes * SNAPSHOT_CHUNKS > c->config.snapshot_bytes * p->next_chunk;
}

static bool is_throttled(const struct consensus *c)
{
	return c->last_ms * 1000 < c->snapshotter.resume_us && !is_urgent(c);
}

/* Charge a chunk of len bytes against the rate limit, delaying the next chunk accordingly. */
static void charge_rate_limit(struct consensus *c, size_t len)
{
	struct snapshotter *p = &c->snapshotter;
	const int64_t earliest_us = (consensus_now_ms(c) - SNAPSHOTTER_CATCH_UP_MS) * 1000;
	const int64_t cost_us =
	    (int64_t)(len + SNAPSHOTTER_SYNC_COST_BYTES) * 1000 / SNAPSHOTTER_BYTES_PER_MS;

	p->resume_us = (p->resume_us > earliest_us ? p->resume_us : earliest_us) + cost_us;
}

/* Encode the next chunk, or part of a large one, and write it once complete. Returns the bytes to
 * charge against the step budget. */
static size_t encode_next_chunk(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	struct buf b = p->chunk;
	unsigned chunk;
	enum status st;

	if (b.base == NULL)
		buf_init(&b, CHUNK_BYTES_MAX);
	st = snapshot_step(p->view, &b, &chunk);
	if (st == ST_BUSY) {
		p->chunk = b;
		return SNAPSHOTTER_STEP_BYTES;
	}
	memset(&p->chunk, 0, sizeof p->chunk);
	if (st == ST_OK) {
		p->stats.chunks_written++;
		p->stats.bytes_written += b.len;
		p->next_chunk = chunk + 1;
		charge_rate_limit(c, b.len);
		store_chunk(c, chunk, b.base, b.len);
		return b.len;
	}
	buf_close(&b);
	if (st == ST_NOT_FOUND)
		p->encoded = true;
	else if (st == ST_UNKNOWN || st == ST_CLOSED)
		consensus_fatal(c, "out of memory for copy-on-write data while taking a snapshot");
	else
		p->retry_ms = consensus_now_ms(c) + SNAPSHOTTER_RETRY_MS;
	return 0;
}

static void begin_sync(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;

	if (c->chunks->publish(c->chunks, REQUESTER_SNAPSHOTTER) == ST_OK)
		p->state = SNAPSHOTTER_SYNCING;
	else
		p->retry_ms = consensus_now_ms(c) + SNAPSHOTTER_RETRY_MS;
}

static void write_chunks(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	size_t bytes = 0;

	while (p->n_retries > 0 && p->n_writes < SNAPSHOTTER_WRITES_MAX && p->retry_ms == 0) {
		const struct retry_chunk retry = p->retries[--p->n_retries];

		store_chunk(c, retry.chunk, retry.bytes, retry.len);
	}
	if (snapshot_cow_bytes(p->view) > p->stats.retained_bytes_max)
		p->stats.retained_bytes_max = snapshot_cow_bytes(p->view);
	while (!p->encoded && !c->failed && p->n_retries == 0 &&
	       p->n_writes < SNAPSHOTTER_WRITES_MAX && p->retry_ms == 0 &&
	       bytes < SNAPSHOTTER_STEP_BYTES && !is_throttled(c))
		bytes += encode_next_chunk(c);
}

/* One encoding step is the longest that a snapshot blocks the event loop. */
void snapshotter_step(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	int64_t start_us;
	int64_t elapsed_us;

	if (p->state != SNAPSHOTTER_WRITING || consensus_now_ms(c) < p->retry_ms || c->failed)
		return;
	p->retry_ms = 0;
	start_us = c->ops.now_us(c->ops.arg);
	write_chunks(c);
	elapsed_us = c->ops.now_us(c->ops.arg) - start_us;
	if (elapsed_us > p->stats.step_max_us)
		p->stats.step_max_us = elapsed_us;
	if (p->encoded && p->n_writes == 0 && p->n_retries == 0)
		begin_sync(c);
}

int64_t snapshotter_deadline_ms(const struct consensus *c)
{
	const struct snapshotter *p = &c->snapshotter;
	const int64_t pace_ms = (p->resume_us + 999) / 1000;

	if (p->state != SNAPSHOTTER_WRITING)
		return INT64_MAX;
	if (p->n_retries > 0 || (p->encoded && p->n_writes == 0))
		return p->retry_ms;
	if (p->encoded || p->n_writes == SNAPSHOTTER_WRITES_MAX)
		return INT64_MAX;
	return p->retry_ms < pace_ms && !is_urgent(c) ? pace_ms : p->retry_ms;
}

void snapshotter_on_stored(struct consensus *c, uint64_t tag, enum status st, uint8_t *bytes,
                           size_t len)
{
	struct snapshotter *p = &c->snapshotter;

	assert(p->n_writes > 0);
	p->n_writes--;
	if (st == ST_NO_SPACE || st == ST_NOMEM || st == ST_NO_FILES) {
		queue_retry(c, (unsigned)tag, bytes, len);
		return;
	}
	free(bytes);
	if (st != ST_OK)
		consensus_fatal(c, "cannot write a snapshot chunk");
}

static void record_stats(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	struct consensus_snapshot_stats *t = &p->stats;
	unsigned i;

	for (i = 0; i < SNAPSHOT_CHUNKS; i++) {
		t->chunks += p->latest->chunks[i].len > 0;
		t->bytes += p->latest->chunks[i].len;
	}
	t->index = p->latest->index;
	t->elapsed_ms = (c->ops.now_us(c->ops.arg) - p->start_us) / 1000;
	t->count = p->last_stats.count + 1;
	p->last_stats = *t;
}

const struct consensus_snapshot_stats *consensus_get_snapshot_stats(const struct consensus *c)
{
	return &c->snapshotter.last_stats;
}

static void on_manifest_written(struct raft_io_snapshot_put *request, int status)
{
	struct consensus *c = request->data;
	struct snapshotter *p = &c->snapshotter;

	if (status != 0 && !c->closing) {
		char reason[sizeof c->start_error];

		snprintf(reason, sizeof reason, "cannot store a snapshot: %s", c->disk->errmsg);
		p->state = SNAPSHOTTER_FAILED;
		free(request);
		consensus_fatal(c, reason);
		return;
	}
	/* This precedes libraft's callback, which may begin the next snapshot. */
	if (!c->closing) {
		snapshotter_set_record(c, &p->put);
		record_stats(c);
	}
	if (p->repair == REPAIR_RUNNING)
		finish_repair(c);
	free(p->buf.base);
	p->buf.base = NULL;
	p->state = SNAPSHOTTER_IDLE;
	libraft_enter(c);
	p->cb(p->request, c->closing ? RAFT_CANCELED : status);
	free(request);
	if (!c->closing)
		snapshotter_prune_chunks(c);
	libraft_leave(c);
}

/* Write the manifest. All chunks must already be durable. */
static enum status write_manifest(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;
	struct raft_io_snapshot_put *request = calloc(1, sizeof *request);
	struct manifest *m = malloc(sizeof *m);
	struct buf b;
	int rv;

	buf_init(&b, MANIFEST_MAX);
	if (request == NULL || m == NULL)
		goto err;
	*m = *snapshot_manifest(p->view);
	manifest_encode(m, &b);
	if (buf_status(&b) != ST_OK)
		goto err;
	p->buf.base = b.base;
	p->buf.len = b.len;
	p->put = *p->snapshot;
	p->put.bufs = &p->buf;
	p->put.n_bufs = 1;
	request->data = c;
	snapshot_end(p->view);
	p->view = NULL;
	snapshotter_set_latest(c, m);
	p->state = SNAPSHOTTER_FINALIZING;
	rv = c->disk->snapshot_put(c->disk, p->trailing, request, &p->put, on_manifest_written);
	if (rv != 0) {
		p->state = SNAPSHOTTER_FAILED;
		free(request);
		consensus_fatal(c, "cannot store a snapshot");
	}
	return ST_OK;
err:
	buf_close(&b);
	free(m);
	free(request);
	return ST_NOMEM;
}

void snapshotter_on_synced(struct consensus *c, enum status st)
{
	struct snapshotter *p = &c->snapshotter;

	assert(p->state == SNAPSHOTTER_SYNCING);
	if (st != ST_OK && st != ST_NO_SPACE) {
		consensus_fatal(c, "cannot sync snapshot chunks to disk");
		return;
	}
	if (st == ST_OK && write_manifest(c) == ST_OK)
		return;
	/* Out of space or memory; retry later. */
	p->state = SNAPSHOTTER_WRITING;
	p->retry_ms = consensus_now_ms(c) + SNAPSHOTTER_RETRY_MS;
}

void snapshotter_set_latest(struct consensus *c, struct manifest *m)
{
	struct snapshotter *p = &c->snapshotter;

	free(p->previous);
	p->previous = p->latest;
	p->latest = m;
}

static bool in_manifest(const struct manifest *m, const struct chunk_name *name)
{
	return m != NULL && m->chunks[name->chunk].modified_index == name->modified_index &&
	       m->chunks[name->chunk].checksum == name->checksum;
}

static bool chunk_is_referenced(void *arg, const struct chunk_name *name)
{
	const struct consensus *c = arg;

	return in_manifest(c->snapshotter.latest, name) ||
	       in_manifest(c->snapshotter.previous, name) || in_manifest(c->fetch.manifest, name);
}

void snapshotter_prune_chunks(struct consensus *c)
{
	c->chunks->prune(c->chunks, chunk_is_referenced, c);
}

/* Read one chunk from disk and pass it to the loader. b is a scratch buffer reused for all
 * chunks. */
static enum status load_chunk(struct consensus *c, struct snapshot_loader *l,
                              const struct manifest *m, unsigned chunk, struct buf *b)
{
	const struct chunk_name name = manifest_chunk_name(m, chunk);
	struct parse_error fault = {ST_OK, 0, "it is missing"};
	char text[CHUNK_NAME_MAX];
	enum status st;

	buf_reset(b);
	st = c->chunks->load(c->chunks, &name, b);
	if (st == ST_OK)
		st = snapshot_load_chunk(l, chunk, b->base, b->len, &fault);
	if (st == ST_OK)
		return ST_OK;
	if (st == ST_NO_FILES)
		fault.reason = status_text(st);
	chunk_name_format(&name, text);
	snprintf(c->start_error, sizeof c->start_error, "%s: %s (offset %zu)", text, fault.reason,
	         fault.offset);
	return st == ST_NOMEM || st == ST_NO_FILES ? st : ST_CORRUPT;
}

static enum status load_chunks(struct consensus *c, struct snapshot_loader *l,
                               const struct manifest *m, struct buf *b)
{
	enum status st = ST_OK;
	uint64_t done = 0;
	uint64_t total = 0;
	unsigned i;

	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		total += m->chunks[i].len;
	for (i = 0; st == ST_OK && i < SNAPSHOT_CHUNKS; i++) {
		if (c->ops.on_load_progress != NULL)
			c->ops.on_load_progress(c->ops.arg, done, total);
		if (m->chunks[i].len > 0)
			st = load_chunk(c, l, m, i, b);
		done += m->chunks[i].len;
	}
	return st;
}

enum status snapshotter_load(struct consensus *c, const uint8_t *bytes, size_t len)
{
	struct manifest *m = malloc(sizeof *m);
	struct snapshot_loader *loader;
	struct parse_error fault;
	enum status st = ST_NOMEM;
	struct buf b;

	if (m == NULL)
		return ST_NOMEM;
	st = manifest_decode(bytes, len, m, &fault);
	if (st != ST_OK) {
		snprintf(c->start_error, sizeof c->start_error,
		         "snapshot-%llu-%llu: %s (offset %zu)", c->loaded_term, c->loaded_index,
		         fault.reason, fault.offset);
		goto err_manifest;
	}
	st = snapshot_load_begin(m, store_max_version(c->store), &loader);
	if (st != ST_OK)
		goto err_manifest;
	buf_init(&b, CHUNK_BYTES_MAX);
	st = load_chunks(c, loader, m, &b);
	buf_close(&b);
	if (st != ST_OK)
		goto err_loader;
	st = snapshot_load_finish(loader, c->store, &fault);
	if (st != ST_OK) {
		snprintf(c->start_error, sizeof c->start_error,
		         "the chunks of snapshot-%llu-%llu: %s", c->loaded_term, c->loaded_index,
		         fault.reason);
		goto err_manifest;
	}
	snapshotter_set_latest(c, m);
	return ST_OK;
err_loader:
	snapshot_load_abort(loader);
err_manifest:
	free(m);
	return st;
}

/* Cancel libraft's request, unless the manifest write is in flight: the disk backend completes that
 * one. */
void snapshotter_close(struct consensus *c)
{
	struct snapshotter *p = &c->snapshotter;

	if (p->state == SNAPSHOTTER_WRITING || p->state == SNAPSHOTTER_SYNCING ||
	    p->state == SNAPSHOTTER_FAILED)
		p->cb(p->request, RAFT_CANCELED);
	if (p->state != SNAPSHOTTER_FINALIZING) {
		p->state = SNAPSHOTTER_IDLE;
		free(p->buf.base);
		p->buf.base = NULL;
	}
	if (p->view != NULL)
		snapshot_end(p->view);
	p->view = NULL;
	buf_close(&p->chunk);
	while (p->n_retries > 0)
		free(p->retries[--p->n_retries].bytes);
	free(p->latest);
	free(p->previous);
	p->latest = NULL;
	p->previous = NULL;
}
