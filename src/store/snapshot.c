/* Copy-on-write snapshots of the store.
 *
 * Each chunk is captured at once as a draft that references blobs without copying them, and is then
 * serialized in steps (draft.h).
 *
 * The store notifies its active snapshots before an object is added, modified or removed. A
 * snapshot that has not yet captured the object's bucket saves a preimage of the object, unless it
 * already has one. When the bucket is captured, preimages take precedence over live objects. A
 * command thus copies only the object that it changes, never a whole bucket. */
#include "store/snapshot.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "store/chunk.h"

/* An object as it was when the snapshot began. The draft is empty if the object did not exist. */
struct kept {
	struct object object; /* key in the bucket of preimages */
	struct draft draft;   /* the object in chunk format */
};

struct image {
	struct store *store;               /* borrowed; NULL once the snapshot is invalidated */
	enum status why;                   /* reason for the invalidation */
	/* lengths and checksums are filled in as chunks are encoded */
	struct manifest manifest;
	struct manifest older;             /* earlier manifest whose unchanged chunks are reused */
	bool reuses;
	bool done[IMAGE_CHUNKS];           /* the chunk is captured, reused or empty */
	unsigned next;                     /* all chunks below this number are done */
	struct draft rest;                 /* chunk 0, saved before its first change */
	struct draft draft;                /* chunk being serialized; empty between chunks */
	struct draft_place place;          /* read position in draft */
	unsigned chunk;                    /* number of the chunk in draft */
	XXH3_state_t *sum;                 /* running checksum of that chunk; owned */
	struct bucket kept[STORE_BUCKETS]; /* a struct preimage for each changed object */
	size_t kept_bytes;                 /* total size of preimages and global_preimage */
};

enum status image_begin(struct store *s, struct image **ret)
{
	struct image *im;
	unsigned i;

	if (s->n_images == IMAGES_MAX)
		return ST_LIMIT;
	im = calloc(1, sizeof *im);
	if (im == NULL)
		return ST_NOMEM;
	im->sum = XXH3_createState();
	if (im->sum == NULL) {
		free(im);
		return ST_NOMEM;
	}
	im->store = s;
	draft_init(&im->rest);
	draft_init(&im->draft);
	im->manifest.index = s->index;
	im->manifest.digest = store_digest(s);
	im->manifest.state_version = s->version;
	im->manifest.chunks[0].changed = s->rest_changed;
	im->manifest.chunks[0].digest = store_rest_digest(s);
	for (i = 0; i < STORE_BUCKETS; i++) {
		im->done[1 + i] = chunk_is_empty(s, 1 + i);
		if (im->done[1 + i])
			continue;
		im->manifest.chunks[1 + i].changed = s->buckets[i].changed;
		im->manifest.chunks[1 + i].digest = s->buckets[i].digest;
	}
	s->images[s->n_images++] = im;
	*ret = im;
	return ST_OK;
}

static void detach(struct image *im, enum status why)
{
	struct store *s = im->store;
	unsigned i;

	if (s == NULL)
		return;
	for (i = 0; s->images[i] != im; i++)
		assert(i + 1 < s->n_images);
	s->images[i] = s->images[--s->n_images];
	im->store = NULL;
	im->why = why;
}

static void kept_free(struct object *o)
{
	struct kept *kept = (struct kept *)o;

	draft_close(&kept->draft);
	free(kept);
}

void image_spoil_all(struct store *s)
{
	while (s->n_images > 0)
		detach(s->images[0], ST_CLOSED);
}

/* Return true if the chunk is unchanged since the base snapshot. */
static bool is_known(const struct image *im, unsigned chunk)
{
	const struct chunk_info *old = &im->older.chunks[chunk];
	const struct chunk_info *now = &im->manifest.chunks[chunk];

	return im->reuses && now->changed <= old->changed && now->digest == old->digest &&
	       im->manifest.state_version == im->older.state_version;
}

uint64_t chunk_checksum(const uint8_t *bytes, size_t len)
{
	return XXH3_64bits(bytes, len);
}

static enum status keep(struct image *im, const struct session_id *id, const struct object *o)
{
	struct bucket *bucket = &im->kept[store_bucket_of(id)];
	struct kept *kept;
	enum status st;

	if (bucket_find(bucket, id) != NULL)
		return ST_OK;
	kept = calloc(1, sizeof *kept);
	if (kept == NULL)
		return ST_NOMEM;
	draft_init(&kept->draft);
	if (o != NULL)
		object_encode(o, &kept->draft);
	kept->object.id = *id;
	st = buf_status(&kept->draft.text);
	if (st == ST_OK)
		st = bucket_add(bucket, &kept->object);
	if (st != ST_OK) {
		kept_free(&kept->object);
		return st;
	}
	im->kept_bytes += sizeof *kept + kept->draft.text.len;
	return ST_OK;
}

void image_keep(struct store *s, const struct session_id *id, const struct object *o)
{
	unsigned chunk = 1 + store_bucket_of(id);
	unsigned i = s->n_images;

	while (i-- > 0) {
		struct image *im = s->images[i];

		if (im->done[chunk] || is_known(im, chunk))
			continue;
		/* On failure, only the snapshot is invalidated; the command still proceeds. */
		if (keep(im, id, o) != ST_OK)
			detach(im, ST_UNKNOWN);
	}
}

void image_keep_rest(struct store *s)
{
	unsigned i = s->n_images;

	while (i-- > 0) {
		struct image *im = s->images[i];

		if (im->done[0] || im->rest.text.len > 0 || is_known(im, 0))
			continue;
		chunk_encode(s, 0, &im->rest);
		im->kept_bytes += im->rest.text.len;
		if (buf_status(&im->rest.text) != ST_OK)
			detach(im, ST_UNKNOWN);
	}
}

void image_reuse(struct image *im, const struct manifest *older)
{
	im->reuses = older != NULL;
	if (older != NULL)
		im->older = *older;
}

/* Return the next chunk to encode, or SNAPSHOT_CHUNKS if none remains. Reusable chunks are skipped,
 * and their descriptors copied from the base manifest. */
static unsigned next_todo(struct image *im)
{
	for (; im->next < IMAGE_CHUNKS; im->next++) {
		if (im->done[im->next])
			continue;
		if (!is_known(im, im->next))
			break;
		im->manifest.chunks[im->next] = im->older.chunks[im->next];
		im->done[im->next] = true;
	}
	return im->next;
}

/* Encode a sub-bucket in ID order, substituting preimages for live objects. Returns the number of
 * objects encoded. */
static uint32_t sub_bucket_encode(const struct sub_bucket *live, const struct sub_bucket *kept,
                                  struct draft *d)
{
	uint32_t count = 0;
	uint32_t at = 0;
	uint32_t i;

	for (i = 0; i < kept->n; i++) {
		const struct kept *old = (const struct kept *)kept->items[i].object;

		for (; at < live->n && sub_bucket_order(&live->items[at], &kept->items[i]) < 0;
		     at++) {
			object_encode(live->items[at].object, d);
			count++;
		}
		if (at < live->n && sub_bucket_order(&live->items[at], &kept->items[i]) == 0)
			at++;
		count += old->draft.text.len > 0;
		draft_append(d, &old->draft);
	}
	for (; at < live->n; at++) {
		object_encode(live->items[at].object, d);
		count++;
	}
	return count;
}

static void bucket_as_it_was(const struct image *im, unsigned bucket, struct draft *d)
{
	uint32_t n = 0;
	unsigned i;

	buf_u32(&d->text, 0);
	for (i = 0; i < SUB_BUCKETS; i++)
		n += sub_bucket_encode(&im->store->buckets[bucket].sub_buckets[i],
		                       &im->kept[bucket].sub_buckets[i], d);
	buf_u32_at(&d->text, 0, n);
}

static void chunk_as_it_was(struct image *im, unsigned chunk, struct draft *d)
{
	if (chunk > 0)
		bucket_as_it_was(im, chunk - 1, d);
	else if (im->rest.text.len > 0)
		buf_bytes(&d->text, im->rest.text.base, im->rest.text.len);
	else
		chunk_encode(im->store, 0, d);
}

static void kept_drop(struct image *im, unsigned chunk)
{
	struct bucket *kept;
	unsigned i;
	uint32_t k;

	if (chunk == 0) {
		im->kept_bytes -= im->rest.text.len;
		draft_close(&im->rest);
		return;
	}
	kept = &im->kept[chunk - 1];
	for (i = 0; i < SUB_BUCKETS; i++) {
		for (k = 0; k < kept->sub_buckets[i].n; k++)
			im->kept_bytes -=
			    sizeof(struct kept) +
			    ((const struct kept *)kept->sub_buckets[i].items[k].object)
			        ->draft.text.len;
	}
	bucket_close(kept, kept_free);
}

/* Capture the next chunk as a draft, which later changes to the store do not affect. */
static enum status begin_chunk(struct image *im)
{
	const unsigned chunk = next_todo(im);
	enum status st;

	if (chunk == IMAGE_CHUNKS)
		return ST_NOT_FOUND;
	chunk_as_it_was(im, chunk, &im->draft);
	st = buf_status(&im->draft.text);
	if (st != ST_OK) {
		draft_reset(&im->draft);
		return st;
	}
	im->chunk = chunk;
	im->done[chunk] = true;
	kept_drop(im, chunk);
	return ST_OK;
}

static void end_chunk(struct image *im)
{
	struct chunk_info *info = &im->manifest.chunks[im->chunk];

	info->len = im->place.done;
	info->checksum = XXH3_64bits_digest(im->sum);
	draft_reset(&im->draft);
	memset(&im->place, 0, sizeof im->place);
}

enum status image_step(struct image *im, struct buf *b, unsigned *ret_chunk)
{
	enum status st;
	uint8_t *at;
	size_t left;

	if (im->store == NULL)
		return im->why;
	if (draft_len(&im->draft) == 0) {
		st = begin_chunk(im);
		if (st != ST_OK)
			return st;
	}
	if (im->place.done == 0) {
		if (buf_extend(b, draft_len(&im->draft)) == NULL)
			return buf_status(b);
		(void)XXH3_64bits_reset(im->sum);
	}
	left = draft_len(&im->draft) - im->place.done;
	at = b->base + b->len - left;
	left -= draft_read(&im->draft, &im->place, at, IMAGE_STEP_BYTES);
	(void)XXH3_64bits_update(im->sum, at, (size_t)(b->base + b->len - left - at));
	if (left > 0)
		return ST_BUSY;
	*ret_chunk = im->chunk;
	end_chunk(im);
	return ST_OK;
}

enum status image_next(struct image *im, struct buf *b, unsigned *ret_chunk)
{
	enum status st;

	do {
		st = image_step(im, b, ret_chunk);
	} while (st == ST_BUSY);
	return st;
}

const struct manifest *image_manifest(const struct image *im)
{
	return &im->manifest;
}

size_t image_kept_bytes(const struct image *im)
{
	return im->kept_bytes;
}

void image_end(struct image *im)
{
	unsigned i;

	if (im == NULL)
		return;
	detach(im, ST_CLOSED);
	for (i = 0; i < IMAGE_CHUNKS; i++)
		kept_drop(im, i);
	draft_close(&im->draft);
	(void)XXH3_freeState(im->sum);
	free(im);
}
