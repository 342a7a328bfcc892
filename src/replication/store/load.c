/* Snapshot loading. Builds a separate store from the chunks of a snapshot and replaces the live
 * store only when the result has been verified. */
#include <stdlib.h>

#include <xxhash.h>

#include "replication/store/chunk.h"
#include "replication/store/expendable.h"

struct snapshot_loader {
	struct manifest manifest;     /* describes the snapshot being loaded */
	struct store *store;          /* store under construction; owned */
	bool loaded[SNAPSHOT_CHUNKS]; /* true for chunks that are loaded or empty */
	unsigned missing;             /* number of chunks still to load */
	size_t checksummed;           /* bytes of the current chunk checksummed so far */
	XXH3_state_t *checksum;       /* running checksum of the current chunk; owned */
	struct chunk_reader reader;   /* deferred blob copies of the current chunk */
};

enum status snapshot_load_begin(const struct manifest *m, uint32_t max_version,
                                struct snapshot_loader **ret)
{
	struct snapshot_loader *l;
	enum status st;
	unsigned i;

	if (m->state_version > max_version)
		return ST_UNSUPPORTED;
	l = calloc(1, sizeof *l);
	if (l == NULL)
		return ST_NOMEM;
	st = ST_NOMEM;
	l->checksum = XXH3_createState();
	if (l->checksum == NULL)
		goto err_loader;
	st = store_new(&l->store);
	if (st != ST_OK)
		goto err_sum;
	l->manifest = *m;
	for (i = 0; i < SNAPSHOT_CHUNKS; i++) {
		l->loaded[i] = m->chunks[i].len == 0;
		l->missing += !l->loaded[i];
	}
	l->store->index = m->index;
	*ret = l;
	return ST_OK;
err_sum:
	(void)XXH3_freeState(l->checksum);
err_loader:
	free(l);
	return st;
}

static uint64_t chunk_digest(const struct store *s, unsigned chunk)
{
	return chunk == 0 ? store_meta_digest(s) : s->buckets[chunk - 1].digest;
}

/* Checksum up to SNAPSHOT_CHECKSUM_BYTES more of the chunk. Returns true once the whole chunk is
 * covered. */
static bool checksum_step(struct snapshot_loader *l, const uint8_t *bytes, size_t len)
{
	const size_t left = len - l->checksummed;
	const size_t n = left < SNAPSHOT_CHECKSUM_BYTES ? left : SNAPSHOT_CHECKSUM_BYTES;

	if (l->checksummed == 0)
		(void)XXH3_64bits_reset(l->checksum);
	(void)XXH3_64bits_update(l->checksum, bytes + l->checksummed, n);
	l->checksummed += n;
	return l->checksummed == len;
}

/* Verify a chunk's checksum, decode it and verify its digest. Blob contents are copied later. */
static enum status decode_and_verify_chunk(struct snapshot_loader *l, unsigned chunk,
                                           const uint8_t *bytes, size_t len,
                                           struct parse_error *fault)
{
	const struct chunk_info *info = &l->manifest.chunks[chunk];
	struct cursor c = cursor_of(bytes, len);
	enum status st;

	if (XXH3_64bits_digest(l->checksum) != info->checksum)
		return parse_error_set(fault, ST_MALFORMED, 0, "wrong checksum");
	st = chunk_decode(l->store, chunk, &c, &l->reader);
	if (st != ST_OK)
		return parse_error_set(fault, st, len - c.left,
		                       st == ST_NOMEM ? "out of memory" : "invalid chunk content");
	if (chunk_digest(l->store, chunk) != info->digest)
		return parse_error_set(fault, ST_MALFORMED, 0, "wrong digest");
	return ST_OK;
}

static enum status load_step(struct snapshot_loader *l, unsigned chunk, const uint8_t *bytes,
                             size_t len, struct parse_error *fault)
{
	enum status st = ST_OK;

	if (l->checksummed < len) {
		if (!checksum_step(l, bytes, len))
			return ST_BUSY;
		st = decode_and_verify_chunk(l, chunk, bytes, len, fault);
	}
	if (st != ST_OK)
		return st;
	st = chunk_reader_step(&l->reader, SNAPSHOT_STEP_BYTES);
	return st == ST_MALFORMED ? parse_error_set(fault, st, 0, "blob checksum mismatch") : st;
}

enum status snapshot_load_step(struct snapshot_loader *l, unsigned chunk, const uint8_t *bytes,
                               size_t len, struct parse_error *fault)
{
	const struct chunk_info *info;
	enum status st;

	if (chunk >= SNAPSHOT_CHUNKS || l->loaded[chunk])
		return parse_error_set(fault, ST_MALFORMED, 0, "unexpected or duplicate chunk");
	info = &l->manifest.chunks[chunk];
	if (len != info->len)
		return parse_error_set(fault, ST_MALFORMED, len < info->len ? len : info->len,
		                       "chunk length differs from manifest");
	st = load_step(l, chunk, bytes, len, fault);
	if (st == ST_BUSY)
		return st;
	chunk_reader_close(&l->reader);
	l->checksummed = 0;
	if (st != ST_OK) {
		chunk_discard(l->store, chunk);
		return st;
	}
	l->loaded[chunk] = true;
	l->missing--;
	return ST_OK;
}

enum status snapshot_load_chunk(struct snapshot_loader *l, unsigned chunk, const uint8_t *bytes,
                                size_t len, struct parse_error *fault)
{
	enum status st;

	do {
		st = snapshot_load_step(l, chunk, bytes, len, fault);
	} while (st == ST_BUSY);
	return st;
}

static enum status verify_loaded_store(const struct snapshot_loader *l, struct parse_error *fault)
{
	if (l->missing > 0)
		return parse_error_set(fault, ST_MALFORMED, 0, "chunks are missing");
	if (l->store->version != l->manifest.state_version)
		return parse_error_set(fault, ST_MALFORMED, 0, "state version mismatch");
	if (store_digest(l->store) != l->manifest.digest)
		return parse_error_set(fault, ST_MALFORMED, 0, "store digest mismatch");
	return ST_OK;
}

enum status snapshot_load_finish(struct snapshot_loader *l, struct store *s,
                                 struct parse_error *fault)
{
	enum status st = verify_loaded_store(l, fault);
	unsigned i;

	if (st == ST_OK && expendable_rebuild(l->store) != ST_OK)
		st = parse_error_set(fault, ST_NOMEM, 0, "out of memory");
	if (st != ST_OK) {
		snapshot_load_abort(l);
		return st;
	}
	l->store->meta_changed_index = l->manifest.chunks[0].modified_index;
	for (i = 0; i < STORE_BUCKETS; i++)
		l->store->buckets[i].changed_index = l->manifest.chunks[1 + i].modified_index;
	store_replace(s, l->store);
	(void)XXH3_freeState(l->checksum);
	free(l);
	return ST_OK;
}

void snapshot_load_abort(struct snapshot_loader *l)
{
	if (l == NULL)
		return;
	chunk_reader_close(&l->reader);
	(void)XXH3_freeState(l->checksum);
	store_free(l->store);
	free(l);
}
