/* Snapshot loading. Builds a separate store from the chunks of a snapshot and replaces the live
 * store only when the result has been verified. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "store/chunk.h"

struct image_loader {
	struct manifest manifest; /* describes the snapshot being loaded */
	struct store *store;      /* store under construction; owned */
	bool there[IMAGE_CHUNKS]; /* true for chunks that are loaded or empty */
	unsigned missing;         /* number of chunks still to load */
	size_t summed;            /* bytes of the current chunk checksummed so far */
	XXH3_state_t *sum;        /* running checksum of the current chunk; owned */
	struct reading reading;   /* deferred blob copies of the current chunk */
};

enum status image_load(const struct manifest *m, uint32_t newest, struct image_loader **ret)
{
	struct image_loader *l;
	enum status st;
	unsigned i;

	if (m->state_version > newest)
		return ST_UNSUPPORTED;
	l = calloc(1, sizeof *l);
	if (l == NULL)
		return ST_NOMEM;
	st = ST_NOMEM;
	l->sum = XXH3_createState();
	if (l->sum == NULL)
		goto err_loader;
	st = store_new(&l->store);
	if (st != ST_OK)
		goto err_sum;
	l->manifest = *m;
	for (i = 0; i < IMAGE_CHUNKS; i++) {
		l->there[i] = m->chunks[i].len == 0;
		l->missing += !l->there[i];
	}
	l->store->index = m->index;
	*ret = l;
	return ST_OK;
err_sum:
	(void)XXH3_freeState(l->sum);
err_loader:
	free(l);
	return st;
}

static enum status load_fault(struct fault *fault, enum status st, size_t at, const char *what)
{
	fault->st = st;
	fault->at = at;
	fault->what = what;
	return st;
}

static uint64_t chunk_digest(const struct store *s, unsigned chunk)
{
	return chunk == 0 ? store_rest_digest(s) : s->buckets[chunk - 1].digest;
}

/* Checksum up to SNAPSHOT_CHECKSUM_BYTES more of the chunk. Returns true once the whole chunk is
 * covered. */
static bool count_sum(struct image_loader *l, const uint8_t *bytes, size_t len)
{
	const size_t left = len - l->summed;
	const size_t n = left < IMAGE_SUM_BYTES ? left : IMAGE_SUM_BYTES;

	if (l->summed == 0)
		(void)XXH3_64bits_reset(l->sum);
	(void)XXH3_64bits_update(l->sum, bytes + l->summed, n);
	l->summed += n;
	return l->summed == len;
}

/* Verify a chunk's checksum, decode it and verify its digest. Blob contents are copied later. */
static enum status read_chunk(struct image_loader *l, unsigned chunk, const uint8_t *bytes,
                              size_t len, struct fault *fault)
{
	const struct chunk_info *info = &l->manifest.chunks[chunk];
	struct cursor c = cursor_of(bytes, len);
	enum status st;

	if (XXH3_64bits_digest(l->sum) != info->checksum)
		return load_fault(fault, ST_MALFORMED, 0, "wrong checksum");
	st = chunk_decode(l->store, chunk, &c, &l->reading);
	if (st != ST_OK)
		return load_fault(fault, st, len - c.left,
		                  st == ST_NOMEM ? "out of memory" : "impossible content");
	if (chunk_digest(l->store, chunk) != info->digest)
		return load_fault(fault, ST_MALFORMED, 0, "wrong digest");
	return ST_OK;
}

static enum status load_step(struct image_loader *l, unsigned chunk, const uint8_t *bytes,
                             size_t len, struct fault *fault)
{
	enum status st = ST_OK;

	if (l->summed < len) {
		if (!count_sum(l, bytes, len))
			return ST_BUSY;
		st = read_chunk(l, chunk, bytes, len, fault);
	}
	if (st != ST_OK)
		return st;
	st = reading_step(&l->reading, IMAGE_STEP_BYTES);
	return st == ST_MALFORMED ? load_fault(fault, st, 0, "wrong sum of a large text") : st;
}

enum status image_load_step(struct image_loader *l, unsigned chunk, const uint8_t *bytes,
                            size_t len, struct fault *fault)
{
	const struct chunk_info *info;
	enum status st;

	if (chunk >= IMAGE_CHUNKS || l->there[chunk])
		return load_fault(fault, ST_MALFORMED, 0, "no such chunk is missing");
	info = &l->manifest.chunks[chunk];
	if (len != info->len)
		return load_fault(fault, ST_MALFORMED, len < info->len ? len : info->len,
		                  "not as long as the manifest says");
	st = load_step(l, chunk, bytes, len, fault);
	if (st == ST_BUSY)
		return st;
	reading_close(&l->reading);
	l->summed = 0;
	if (st != ST_OK) {
		chunk_forget(l->store, chunk);
		return st;
	}
	l->there[chunk] = true;
	l->missing--;
	return ST_OK;
}

enum status image_load_chunk(struct image_loader *l, unsigned chunk, const uint8_t *bytes,
                             size_t len, struct fault *fault)
{
	enum status st;

	do {
		st = image_load_step(l, chunk, bytes, len, fault);
	} while (st == ST_BUSY);
	return st;
}

static enum status load_check(const struct image_loader *l, struct fault *fault)
{
	if (l->missing > 0)
		return load_fault(fault, ST_MALFORMED, 0, "chunks are missing");
	if (l->store->version != l->manifest.state_version)
		return load_fault(fault, ST_MALFORMED, 0, "another state version");
	if (store_digest(l->store) != l->manifest.digest)
		return load_fault(fault, ST_MALFORMED, 0, "wrong digest of the whole");
	return ST_OK;
}

enum status image_load_finish(struct image_loader *l, struct store *s, struct fault *fault)
{
	enum status st = load_check(l, fault);
	unsigned i;

	if (st != ST_OK) {
		image_load_abort(l);
		return st;
	}
	l->store->rest_changed = l->manifest.chunks[0].changed;
	for (i = 0; i < STORE_BUCKETS; i++)
		l->store->buckets[i].changed = l->manifest.chunks[1 + i].changed;
	store_become(s, l->store);
	(void)XXH3_freeState(l->sum);
	free(l);
	return ST_OK;
}

void image_load_abort(struct image_loader *l)
{
	if (l == NULL)
		return;
	reading_close(&l->reading);
	(void)XXH3_freeState(l->sum);
	store_free(l->store);
	free(l);
}
