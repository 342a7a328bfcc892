/* Copy-on-write snapshots of the store.
 *
 * Each chunk is captured at once as a draft that references blobs without copying them, and is then
 * serialized in steps (draft.h).
 *
 * The store notifies its active snapshots before an object is added, modified or removed. A
 * snapshot that has not yet captured the object's bucket saves a preimage of the object, unless it
 * already has one. When the bucket is captured, preimages take precedence over live objects. A
 * command thus copies only the object that it changes, never a whole bucket. */
#include "replication/store/snapshot.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "replication/store/chunk.h"

/* An object as it was when the snapshot began. The draft is empty if the object did not exist. */
struct preimage {
	struct object object;    /* key in the bucket of preimages */
	struct gather_buf draft; /* the object in chunk format */
};

struct store_snapshot {
	struct store *store; /* borrowed; NULL once the snapshot is invalidated */
	enum status error;   /* reason for the invalidation */
	/* lengths and checksums are filled in as chunks are encoded */
	struct manifest manifest;
	struct manifest base; /* earlier manifest whose unchanged chunks are reused */
	bool has_base;
	bool done[SNAPSHOT_CHUNKS];             /* the chunk is captured, reused or empty */
	unsigned next;                          /* all chunks below this number are done */
	struct gather_buf global_preimage;      /* chunk 0, saved before its first change */
	struct gather_buf draft;                /* chunk being serialized; empty between chunks */
	struct gather_buf_pos pos;              /* read position in draft */
	unsigned chunk;                         /* number of the chunk in draft */
	XXH3_state_t *checksum;                 /* running checksum of that chunk; owned */
	struct bucket preimages[STORE_BUCKETS]; /* a struct preimage for each changed object */
	size_t cow_bytes;                       /* total size of preimages and global_preimage */
};

enum status snapshot_begin(struct store *s, struct store_snapshot **ret)
{
	struct store_snapshot *snap;
	unsigned i;

	if (s->n_snapshots == ACTIVE_SNAPSHOTS_MAX)
		return ST_LIMIT;
	snap = calloc(1, sizeof *snap);
	if (snap == NULL)
		return ST_NOMEM;
	snap->checksum = XXH3_createState();
	if (snap->checksum == NULL) {
		free(snap);
		return ST_NOMEM;
	}
	snap->store = s;
	gather_buf_init(&snap->global_preimage);
	gather_buf_init(&snap->draft);
	snap->manifest.index = s->index;
	snap->manifest.digest = store_digest(s);
	snap->manifest.state_version = s->version;
	snap->manifest.chunks[0].modified_index = s->meta_changed_index;
	snap->manifest.chunks[0].digest = store_meta_digest(s);
	for (i = 0; i < STORE_BUCKETS; i++) {
		snap->done[1 + i] = chunk_is_empty(s, 1 + i);
		if (snap->done[1 + i])
			continue;
		snap->manifest.chunks[1 + i].modified_index = s->buckets[i].changed_index;
		snap->manifest.chunks[1 + i].digest = s->buckets[i].digest;
	}
	s->snapshots[s->n_snapshots++] = snap;
	*ret = snap;
	return ST_OK;
}

static void detach_from_store(struct store_snapshot *snap, enum status reason)
{
	struct store *s = snap->store;
	unsigned i;

	if (s == NULL)
		return;
	for (i = 0; s->snapshots[i] != snap; i++)
		assert(i + 1 < s->n_snapshots);
	s->snapshots[i] = s->snapshots[--s->n_snapshots];
	snap->store = NULL;
	snap->error = reason;
}

static void preimage_free(struct object *o)
{
	struct preimage *saved = (struct preimage *)o;

	gather_buf_close(&saved->draft);
	free(saved);
}

void snapshot_abort_all(struct store *s)
{
	while (s->n_snapshots > 0)
		detach_from_store(s->snapshots[0], ST_CLOSED);
}

/* Return true if the chunk is unchanged since the base snapshot. */
static bool can_reuse_chunk(const struct store_snapshot *snap, unsigned chunk)
{
	const struct chunk_info *old = &snap->base.chunks[chunk];
	const struct chunk_info *now = &snap->manifest.chunks[chunk];

	return snap->has_base && now->modified_index <= old->modified_index &&
	       now->digest == old->digest &&
	       snap->manifest.state_version == snap->base.state_version;
}

uint64_t chunk_checksum(const uint8_t *bytes, size_t len)
{
	return XXH3_64bits(bytes, len);
}

static enum status save_preimage(struct store_snapshot *snap, const struct session_id *id,
                                 const struct object *o)
{
	struct bucket *bucket = &snap->preimages[store_bucket_of(id)];
	struct preimage *saved;
	enum status st;

	if (bucket_find(bucket, id) != NULL)
		return ST_OK;
	saved = calloc(1, sizeof *saved);
	if (saved == NULL)
		return ST_NOMEM;
	gather_buf_init(&saved->draft);
	if (o != NULL)
		object_encode(o, &saved->draft);
	saved->object.id = *id;
	st = buf_status(&saved->draft.buf);
	if (st == ST_OK)
		st = bucket_add(bucket, &saved->object);
	if (st != ST_OK) {
		preimage_free(&saved->object);
		return st;
	}
	snap->cow_bytes += sizeof *saved + saved->draft.buf.len;
	return ST_OK;
}

void snapshot_preserve_object(struct store *s, const struct session_id *id, const struct object *o)
{
	unsigned chunk = 1 + store_bucket_of(id);
	unsigned i = s->n_snapshots;

	while (i-- > 0) {
		struct store_snapshot *snap = s->snapshots[i];

		if (snap->done[chunk] || can_reuse_chunk(snap, chunk))
			continue;
		/* On failure, only the snapshot is invalidated; the command still proceeds. */
		if (save_preimage(snap, id, o) != ST_OK)
			detach_from_store(snap, ST_UNKNOWN);
	}
}

void snapshot_preserve_meta(struct store *s)
{
	unsigned i = s->n_snapshots;

	while (i-- > 0) {
		struct store_snapshot *snap = s->snapshots[i];

		if (snap->done[0] || snap->global_preimage.buf.len > 0 || can_reuse_chunk(snap, 0))
			continue;
		chunk_encode(s, 0, &snap->global_preimage);
		snap->cow_bytes += snap->global_preimage.buf.len;
		if (buf_status(&snap->global_preimage.buf) != ST_OK)
			detach_from_store(snap, ST_UNKNOWN);
	}
}

void snapshot_set_base(struct store_snapshot *snap, const struct manifest *base)
{
	snap->has_base = base != NULL;
	if (base != NULL)
		snap->base = *base;
}

/* Return the next chunk to encode, or SNAPSHOT_CHUNKS if none remains. Reusable chunks are skipped,
 * and their descriptors copied from the base manifest. */
static unsigned find_next_chunk(struct store_snapshot *snap)
{
	for (; snap->next < SNAPSHOT_CHUNKS; snap->next++) {
		if (snap->done[snap->next])
			continue;
		if (!can_reuse_chunk(snap, snap->next))
			break;
		snap->manifest.chunks[snap->next] = snap->base.chunks[snap->next];
		snap->done[snap->next] = true;
	}
	return snap->next;
}

/* Encode a sub-bucket in ID order, substituting preimages for live objects. Returns the number of
 * objects encoded. */
static uint32_t sub_bucket_encode(const struct sub_bucket *live, const struct sub_bucket *saved,
                                  struct gather_buf *d)
{
	uint32_t count = 0;
	uint32_t at = 0;
	uint32_t i;

	for (i = 0; i < saved->n; i++) {
		const struct preimage *old = (const struct preimage *)saved->items[i].object;

		for (; at < live->n && sub_bucket_compare(&live->items[at], &saved->items[i]) < 0;
		     at++) {
			object_encode(live->items[at].object, d);
			count++;
		}
		if (at < live->n && sub_bucket_compare(&live->items[at], &saved->items[i]) == 0)
			at++;
		count += old->draft.buf.len > 0;
		gather_buf_append(d, &old->draft);
	}
	for (; at < live->n; at++) {
		object_encode(live->items[at].object, d);
		count++;
	}
	return count;
}

static void capture_bucket(const struct store_snapshot *snap, unsigned bucket, struct gather_buf *d)
{
	uint32_t n = 0;
	unsigned i;

	buf_u32(&d->buf, 0);
	for (i = 0; i < SUB_BUCKETS; i++)
		n += sub_bucket_encode(&snap->store->buckets[bucket].sub_buckets[i],
		                       &snap->preimages[bucket].sub_buckets[i], d);
	buf_u32_at(&d->buf, 0, n);
}

static void capture_chunk(struct store_snapshot *snap, unsigned chunk, struct gather_buf *d)
{
	if (chunk > 0)
		capture_bucket(snap, chunk - 1, d);
	else if (snap->global_preimage.buf.len > 0)
		buf_bytes(&d->buf, snap->global_preimage.buf.base, snap->global_preimage.buf.len);
	else
		chunk_encode(snap->store, 0, d);
}

static void free_chunk_preimages(struct store_snapshot *snap, unsigned chunk)
{
	struct bucket *saved;
	unsigned i;
	uint32_t k;

	if (chunk == 0) {
		snap->cow_bytes -= snap->global_preimage.buf.len;
		gather_buf_close(&snap->global_preimage);
		return;
	}
	saved = &snap->preimages[chunk - 1];
	for (i = 0; i < SUB_BUCKETS; i++) {
		for (k = 0; k < saved->sub_buckets[i].n; k++)
			snap->cow_bytes -=
			    sizeof(struct preimage) +
			    ((const struct preimage *)saved->sub_buckets[i].items[k].object)
			        ->draft.buf.len;
	}
	bucket_close(saved, preimage_free);
}

/* Capture the next chunk as a draft, which later changes to the store do not affect. */
static enum status begin_chunk(struct store_snapshot *snap)
{
	const unsigned chunk = find_next_chunk(snap);
	enum status st;

	if (chunk == SNAPSHOT_CHUNKS)
		return ST_NOT_FOUND;
	capture_chunk(snap, chunk, &snap->draft);
	st = buf_status(&snap->draft.buf);
	if (st != ST_OK) {
		gather_buf_reset(&snap->draft);
		return st;
	}
	snap->chunk = chunk;
	snap->done[chunk] = true;
	free_chunk_preimages(snap, chunk);
	return ST_OK;
}

static void end_chunk(struct store_snapshot *snap)
{
	struct chunk_info *info = &snap->manifest.chunks[snap->chunk];

	info->len = snap->pos.offset;
	info->checksum = XXH3_64bits_digest(snap->checksum);
	gather_buf_reset(&snap->draft);
	memset(&snap->pos, 0, sizeof snap->pos);
}

enum status snapshot_step(struct store_snapshot *snap, struct buf *b, unsigned *ret_chunk)
{
	enum status st;
	uint8_t *at;
	size_t left;

	if (snap->store == NULL)
		return snap->error;
	if (gather_buf_len(&snap->draft) == 0) {
		st = begin_chunk(snap);
		if (st != ST_OK)
			return st;
	}
	if (snap->pos.offset == 0) {
		if (buf_extend(b, gather_buf_len(&snap->draft)) == NULL)
			return buf_status(b);
		(void)XXH3_64bits_reset(snap->checksum);
	}
	left = gather_buf_len(&snap->draft) - snap->pos.offset;
	at = b->base + b->len - left;
	left -= gather_buf_read(&snap->draft, &snap->pos, at, SNAPSHOT_STEP_BYTES);
	(void)XXH3_64bits_update(snap->checksum, at, (size_t)(b->base + b->len - left - at));
	if (left > 0)
		return ST_BUSY;
	*ret_chunk = snap->chunk;
	end_chunk(snap);
	return ST_OK;
}

enum status snapshot_next_chunk(struct store_snapshot *snap, struct buf *b, unsigned *ret_chunk)
{
	enum status st;

	do {
		st = snapshot_step(snap, b, ret_chunk);
	} while (st == ST_BUSY);
	return st;
}

const struct manifest *snapshot_manifest(const struct store_snapshot *snap)
{
	return &snap->manifest;
}

size_t snapshot_cow_bytes(const struct store_snapshot *snap)
{
	return snap->cow_bytes;
}

void snapshot_end(struct store_snapshot *snap)
{
	unsigned i;

	if (snap == NULL)
		return;
	detach_from_store(snap, ST_CLOSED);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		free_chunk_preimages(snap, i);
	gather_buf_close(&snap->draft);
	(void)XXH3_freeState(snap->checksum);
	free(snap);
}
