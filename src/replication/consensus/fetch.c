/* Fetches a snapshot from the leader. Chunks that exist locally are read from disk; the rest are
 * requested a few at a time. After a link failure, only data in flight is fetched again; after a
 * new leader or manifest, only changed chunks are. Every chunk's checksum is verified, and the
 * store is replaced only after libraft has accepted the manifest. */
#include "replication/consensus/internal.h"

#include <stdlib.h>
#include <string.h>

static uint64_t part_tag(const struct fetch *f, const struct fetch_part *part)
{
	uint64_t slot = (uint64_t)(part - f->parts);

	return (f->generation << REQUESTER_BITS | slot) << REQUESTER_BITS | REQUESTER_FETCH;
}

/* Return the part that a disk completion refers to, or NULL if it belongs to an earlier fetch. */
static struct fetch_part *part_from_tag(struct fetch *f, uint64_t tag)
{
	if (!f->active || tag >> REQUESTER_BITS != f->generation)
		return NULL;
	return &f->parts[tag & ((1U << REQUESTER_BITS) - 1)];
}

static void part_free(struct fetch_part *part)
{
	free(part->bytes);
	memset(part, 0, sizeof *part);
}

void fetch_end(struct consensus *c)
{
	struct fetch *f = &c->fetch;
	uint64_t generation = f->generation + 1;
	unsigned i;

	for (i = 0; i < FETCH_PARTS; i++)
		part_free(&f->parts[i]);
	if (f->loader != NULL)
		snapshot_load_abort(f->loader);
	free(f->manifest);
	free(f->message);
	memset(f, 0, sizeof *f);
	f->generation = generation;
}

static void abort_fetch(struct consensus *c, const char *reason)
{
	consensus_trace(c, 2, "aborted snapshot fetch from %s at index %llu: %s", c->fetch.name,
	                (unsigned long long)c->fetch.manifest->index, reason);
	fetch_end(c);
}

static bool has_entries(const struct consensus *c, raft_index index, raft_term term)
{
	const struct raft_trail *t = &c->raft.trail;

	return t->snapshot.index >= index || trail_term(t, index) == term;
}

/* Return true if libraft does not need the snapshot: it has a newer term or already has the
 * entries. */
static bool snapshot_is_unneeded(const struct consensus *c, const struct wire_raft_message *w)
{
	const struct raft_install_snapshot *m = &w->message.install_snapshot;

	return m->term < c->raft.current_term || has_entries(c, m->last_index, m->last_term);
}

/* Return true if the sender's term has ended and the log already has the entries. While the sender
 * is still leader, the fetch continues, because it awaits a reply to InstallSnapshot. */
static bool fetch_is_obsolete(const struct consensus *c)
{
	const struct fetch *f = &c->fetch;

	return f->term < c->raft.current_term && has_entries(c, f->manifest->index, f->last_term);
}

static enum status copy_message(struct fetch *f, const uint8_t *bytes, size_t len)
{
	uint8_t *copy = malloc(len);

	if (copy == NULL)
		return ST_NOMEM;
	memcpy(copy, bytes, len);
	free(f->message);
	f->message = copy;
	f->message_len = len;
	return ST_OK;
}

/* Empty buckets have no chunk. */
static void skip_empty_chunks(struct fetch *f)
{
	while (f->next < SNAPSHOT_CHUNKS && f->manifest->chunks[f->next].len == 0) {
		f->next++;
		f->done++;
	}
}

static enum status start_new_fetch(struct consensus *c, struct manifest *m, const uint8_t *bytes,
                                   size_t len)
{
	struct fetch *f = &c->fetch;
	enum status st;
	unsigned i;

	fetch_end(c);
	st = copy_message(f, bytes, len);
	if (st == ST_OK)
		st = snapshot_load_begin(m, store_max_version(c->store), &f->loader);
	if (st != ST_OK) {
		fetch_end(c);
		free(m);
		return st;
	}
	f->manifest = m;
	f->active = true;
	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		f->bytes_total += m->chunks[i].len;
	skip_empty_chunks(f);
	f->start_ms = consensus_now_ms(c);
	f->retry_timeout_ms = FETCH_RETRY_MS;
	f->progress_ms = f->start_ms;
	return ST_OK;
}

static bool same_manifest(const struct manifest *a, const struct manifest *b)
{
	return a->index == b->index && a->digest == b->digest &&
	       a->state_version == b->state_version &&
	       memcmp(a->chunks, b->chunks, sizeof a->chunks) == 0;
}

enum status fetch_begin(struct consensus *c, raft_id from, const char *from_name,
                        const uint8_t *bytes, size_t len, const struct wire_raft_message *w)
{
	struct fetch *f = &c->fetch;
	struct manifest *m;
	struct parse_error fault;
	enum status st;

	if (snapshot_is_unneeded(c, w) || f->installing)
		return ST_NOT_FOUND;
	m = malloc(sizeof *m);
	if (m == NULL)
		return ST_NOMEM;
	st = manifest_decode(w->data, w->data_len, m, &fault);
	if (st == ST_OK)
		store_observe_version(c->store, m->state_version);
	else if (st == ST_UNSUPPORTED)
		store_observe_version(c->store, manifest_state_version(w->data, w->data_len));
	if (st == ST_OK && store_unsupported_version(c->store) != 0)
		st = ST_UNSUPPORTED;
	if (st != ST_OK) {
		if (store_unsupported_version(c->store) != 0)
			fsm_fail_unsupported_version(c);
		free(m);
		return st;
	}
	if (f->active && same_manifest(m, f->manifest)) {
		free(m);
		st = copy_message(f, bytes, len);
	} else {
		st = start_new_fetch(c, m, bytes, len);
	}
	if (st != ST_OK)
		return st;
	f->from = from;
	f->term = w->message.install_snapshot.term;
	f->last_term = w->message.install_snapshot.last_term;
	memcpy(f->name, from_name, strlen(from_name) + 1);
	return ST_OK;
}

static void request_block(struct consensus *c, struct fetch_part *part)
{
	const struct manifest *m = c->fetch.manifest;
	struct chunk_request request = {.name = manifest_chunk_name(m, part->chunk),
	                                .offset = part->received};
	uint64_t left = m->chunks[part->chunk].len - part->received;
	const uint32_t configured = c->config.block_bytes;
	const uint32_t block = configured > 0 && configured < BLOCK_MAX ? configured : BLOCK_MAX;

	request.len = left < block ? (uint32_t)left : block;
	part->last_attempt_ms = consensus_now_ms(c);
	buf_reset(&c->out);
	wire_encode_chunk_request(&c->out, &request);
	if (buf_status(&c->out) == ST_OK)
		c->ops.send(c->ops.arg, c->fetch.from, c->fetch.name, c->out.base, c->out.len,
		            TRAFFIC_NORMAL);
}

/* Allocate a buffer for a chunk and request its first block. */
static void start_download(struct consensus *c, struct fetch_part *part)
{
	part->state = PART_REQUESTING;
	part->received = 0;
	free(part->bytes);
	part->bytes = malloc(c->fetch.manifest->chunks[part->chunk].len);
	if (part->bytes == NULL) {
		abort_fetch(c, "out of memory");
		return;
	}
	request_block(c, part);
}

static void begin_part(struct consensus *c, struct fetch_part *part)
{
	struct fetch *f = &c->fetch;
	struct chunk_name name;

	part->chunk = f->next++;
	skip_empty_chunks(f);
	name = manifest_chunk_name(f->manifest, part->chunk);
	part->state = PART_READING;
	if (!c->chunks->has(c->chunks, &name) ||
	    c->chunks->read(c->chunks, &name, 0, SIZE_MAX, part_tag(f, part)) != ST_OK)
		start_download(c, part);
}

static void part_done(struct consensus *c, struct fetch_part *part)
{
	struct fetch *f = &c->fetch;

	f->done++;
	f->bytes_done += f->manifest->chunks[part->chunk].len;
	f->progress_ms = consensus_now_ms(c);
	part_free(part);
}

static void store_part(struct consensus *c, struct fetch_part *part)
{
	struct fetch *f = &c->fetch;
	const struct chunk_name name = manifest_chunk_name(f->manifest, part->chunk);
	uint8_t *bytes = part->bytes;

	part->bytes = NULL;
	part->state = PART_STORING;
	if (c->chunks->store(c->chunks, &name, bytes, f->manifest->chunks[part->chunk].len,
	                     part_tag(f, part)) == ST_OK)
		return;
	part->state = PART_RETRY_WAIT;
	part->bytes = bytes;
	part->last_attempt_ms = consensus_now_ms(c);
}

static void install_snapshot(struct consensus *c)
{
	struct fetch *f = &c->fetch;
	bool accepted;

	/* libraft rejects InstallSnapshot while it is taking its own snapshot. */
	if (c->raft.legacy.snapshot_taking)
		return;
	f->installing = true;
	libraft_enter(c);
	deliver_install_snapshot(c, f->from, f->name, f->message, f->message_len);
	accepted = c->raft.snapshot.installing || c->raft.legacy.snapshot_install;
	if (!accepted && f->active)
		fetch_end(c);
	libraft_leave(c);
}

/* Return the time at which a block request is considered lost. Any progress extends it, because on
 * a slow link the block may just be queued behind others. */
static int64_t retry_deadline_ms(const struct fetch *f, const struct fetch_part *part)
{
	const int64_t since_ms =
	    part->last_attempt_ms > f->progress_ms ? part->last_attempt_ms : f->progress_ms;

	return since_ms + f->retry_timeout_ms;
}

/* Double the retry timeout. A duplicate block shows that a request was retried too early. */
static void increase_retry_timeout(struct fetch *f)
{
	f->retry_timeout_ms *= f->retry_timeout_ms < FETCH_RETRY_MAX_MS ? 2 : 1;
}

static void step_parts(struct consensus *c)
{
	struct fetch *f = &c->fetch;
	int64_t now_ms = consensus_now_ms(c);
	unsigned i;

	for (i = 0; i < FETCH_PARTS && f->active; i++) {
		struct fetch_part *part = &f->parts[i];

		if (part->state == PART_FREE && f->next < SNAPSHOT_CHUNKS)
			begin_part(c, part);
		else if (part->state == PART_REQUESTING && now_ms >= retry_deadline_ms(f, part))
			request_block(c, part);
		else if (part->state == PART_RETRY_WAIT &&
		         now_ms - part->last_attempt_ms >= SNAPSHOTTER_RETRY_MS)
			store_part(c, part);
	}
}

/* Ask the sender to verify its copy, so that it does not serve a corrupt chunk indefinitely. */
static void report_corrupt_chunk(struct consensus *c, const struct fetch_part *part)
{
	const struct chunk_name name = manifest_chunk_name(c->fetch.manifest, part->chunk);

	buf_reset(&c->out);
	wire_encode_chunk_corrupt(&c->out, &name);
	if (buf_status(&c->out) == ST_OK)
		c->ops.send(c->ops.arg, c->fetch.from, c->fetch.name, c->out.base, c->out.len,
		            TRAFFIC_NORMAL);
}

static void on_part_loaded(struct consensus *c, struct fetch_part *part)
{
	if (part->stored)
		part_done(c, part);
	else
		store_part(c, part);
}

/* Download a chunk whose local copy is corrupt. If a downloaded chunk is corrupt, abort the
 * fetch. */
static void on_part_corrupt(struct consensus *c, struct fetch_part *part,
                            const struct parse_error *fault)
{
	if (part->stored) {
		start_download(c, part);
		return;
	}
	consensus_trace(c, 1, "invalid snapshot chunk %u from %s: %s (offset %zu)", part->chunk,
	                c->fetch.name, fault->reason, fault->offset);
	report_corrupt_chunk(c, part);
	abort_fetch(c, "corrupt chunk");
}

/* Load part of a complete chunk into the new store. A large chunk takes several steps. */
static void load_chunk_step(struct consensus *c)
{
	struct fetch *f = &c->fetch;
	struct fetch_part *part = f->loading;
	struct parse_error fault;
	enum status st;
	unsigned i;

	for (i = 0; i < FETCH_PARTS && part == NULL; i++)
		part = f->parts[i].state == PART_RECEIVED ? &f->parts[i] : NULL;
	if (part == NULL)
		return;
	st = snapshot_load_step(f->loader, part->chunk, part->bytes,
	                        f->manifest->chunks[part->chunk].len, &fault);
	f->loading = st == ST_BUSY ? part : NULL;
	f->progress_ms = consensus_now_ms(c);
	if (st == ST_OK)
		on_part_loaded(c, part);
	else if (st != ST_BUSY)
		on_part_corrupt(c, part, &fault);
}

static void on_part_received(struct consensus *c, struct fetch_part *part, bool stored)
{
	part->state = PART_RECEIVED;
	part->stored = stored;
	load_chunk_step(c);
}

void fetch_step(struct consensus *c)
{
	struct fetch *f = &c->fetch;

	/* A stalled disk would accumulate the chunks of every fetch that times out or is
	 * replaced. */
	if (!f->active || f->installing || c->failed || c->disk_stalled)
		return;
	if (f->durable) {
		install_snapshot(c);
		return;
	}
	if (f->done < SNAPSHOT_CHUNKS) {
		if (consensus_now_ms(c) - f->progress_ms >= FETCH_IDLE_TIMEOUT_MS)
			abort_fetch(c, "no progress");
		else if (fetch_is_obsolete(c))
			abort_fetch(c, "the new leader already sent the entries");
		else
			step_parts(c);
		if (f->active)
			load_chunk_step(c);
	} else if (!f->syncing) {
		uint64_t tag = f->generation << (2 * REQUESTER_BITS) | REQUESTER_FETCH;

		f->syncing = c->chunks->sync(c->chunks, tag) == ST_OK;
	}
}

int64_t fetch_deadline_ms(const struct consensus *c)
{
	const struct fetch *f = &c->fetch;
	int64_t due_ms = INT64_MAX;
	unsigned i;

	if (!f->active || f->installing || f->syncing || c->disk_stalled)
		return INT64_MAX;
	if (f->durable)
		return c->last_ms + FETCH_INSTALL_POLL_MS;
	if (f->done == SNAPSHOT_CHUNKS)
		return 0;
	for (i = 0; i < FETCH_PARTS; i++) {
		const struct fetch_part *part = &f->parts[i];
		int64_t at_ms = INT64_MAX;

		if ((part->state == PART_FREE && f->next < SNAPSHOT_CHUNKS) ||
		    part->state == PART_RECEIVED)
			at_ms = 0;
		else if (part->state == PART_REQUESTING)
			at_ms = retry_deadline_ms(f, part);
		else if (part->state == PART_RETRY_WAIT)
			at_ms = part->last_attempt_ms + SNAPSHOTTER_RETRY_MS;
		if (at_ms < due_ms)
			due_ms = at_ms;
	}
	return due_ms;
}

void fetch_on_stored(struct consensus *c, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	struct fetch_part *part = part_from_tag(&c->fetch, tag);

	(void)len;
	if (st == ST_IO) {
		free(bytes);
		consensus_fatal(c, "cannot write a snapshot chunk");
		return;
	}
	if (part == NULL || st == ST_OK) {
		free(bytes);
		if (part != NULL)
			part_done(c, part);
		return;
	}
	part->state = PART_RETRY_WAIT;
	part->bytes = bytes;
	part->last_attempt_ms = consensus_now_ms(c);
}

void fetch_on_synced(struct consensus *c, uint64_t tag, enum status st)
{
	struct fetch *f = &c->fetch;

	if (st != ST_OK) {
		consensus_fatal(c, "cannot sync snapshot chunks to disk");
		return;
	}
	if (!f->active || tag >> REQUESTER_BITS != f->generation)
		return;
	f->syncing = false;
	f->durable = true;
}

void fetch_on_read(struct consensus *c, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	struct fetch *f = &c->fetch;
	struct fetch_part *part = part_from_tag(f, tag);

	if (part == NULL || st != ST_OK || len != f->manifest->chunks[part->chunk].len) {
		free(bytes);
		if (part != NULL)
			start_download(c, part);
		return;
	}
	part->bytes = bytes;
	on_part_received(c, part, true);
}

static struct fetch_part *find_downloading_part(struct fetch *f, const struct chunk_name *name)
{
	unsigned i;

	for (i = 0; i < FETCH_PARTS; i++) {
		struct fetch_part *part = &f->parts[i];
		struct chunk_name expected;

		if (part->state != PART_REQUESTING || part->chunk != name->chunk)
			continue;
		expected = manifest_chunk_name(f->manifest, part->chunk);
		if (expected.modified_index == name->modified_index &&
		    expected.checksum == name->checksum)
			return part;
	}
	return NULL;
}

enum status fetch_on_block(struct consensus *c, raft_id from, const struct chunk_block *block)
{
	struct fetch *f = &c->fetch;
	struct fetch_part *part;
	uint64_t total;

	if (!f->active || from != f->from)
		return ST_NOT_FOUND;
	part = find_downloading_part(f, &block->name);
	if (part == NULL) {
		increase_retry_timeout(f);
		return ST_NOT_FOUND;
	}
	if (block->total == 0) {
		abort_fetch(c, "the sender no longer has a chunk");
		return ST_OK;
	}
	total = f->manifest->chunks[part->chunk].len;
	if (block->total != total)
		return ST_INVALID;
	if (block->offset != part->received) {
		increase_retry_timeout(f);
		return ST_NOT_FOUND;
	}
	memcpy(part->bytes + part->received, block->bytes, block->len);
	part->received += block->len;
	f->progress_ms = consensus_now_ms(c);
	if (part->received == total)
		on_part_received(c, part, false);
	else
		request_block(c, part);
	return ST_OK;
}

enum status fetch_restore(struct consensus *c, const uint8_t *bytes, size_t len)
{
	struct fetch *f = &c->fetch;
	struct manifest *m = malloc(sizeof *m);
	struct snapshot_loader *loader = f->loader;
	struct parse_error fault;
	enum status st = ST_NOMEM;

	if (m == NULL)
		return ST_NOMEM;
	st = manifest_decode(bytes, len, m, &fault);
	if (st == ST_OK && (!f->active || !same_manifest(m, f->manifest)))
		st = ST_CORRUPT;
	if (st != ST_OK) {
		free(m);
		return st;
	}
	f->loader = NULL;
	st = snapshot_load_finish(loader, c->store, &fault);
	if (st != ST_OK) {
		free(m);
		return st;
	}
	snapshotter_set_latest(c, m);
	c->snapshotter.applied_bytes = 0;
	fetch_end(c);
	snapshotter_prune_chunks(c);
	return ST_OK;
}

void consensus_get_sync_progress(const struct consensus *c, struct consensus_sync_progress *ret)
{
	const struct fetch *f = &c->fetch;

	memset(ret, 0, sizeof *ret);
	ret->applied_bytes = c->snapshotter.total_bytes;
	if (!c->started || c->closing || !f->active)
		return;
	ret->fetching = true;
	memcpy(ret->from, f->name, sizeof ret->from);
	ret->index = f->manifest->index;
	ret->bytes_total = f->bytes_total;
	ret->bytes_done = f->bytes_done;
	ret->elapsed_ms = c->ops.now_us(c->ops.arg) / 1000 - f->start_ms;
	if (ret->elapsed_ms < 0)
		ret->elapsed_ms = 0;
}
