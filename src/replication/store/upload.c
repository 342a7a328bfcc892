#include "replication/store/upload.h"

#include <assert.h>
#include <stdlib.h>

#include <xxhash.h>

#include "lib/base/queue.h"
#include "replication/store/blob.h"

enum {
	SEED_UPLOAD = 11,
	PARTS_MAX = (VALUE_BYTES_MAX + UPLOAD_PART_BYTES - 1) / UPLOAD_PART_BYTES,
	BITMAP_WORDS = (PARTS_MAX + 63) / 64
};

struct upload {
	struct object object;
	int64_t active_ms; /* log clock time of the latest part */
	uint64_t revision; /* log index of the latest part */
	uint8_t *data;     /* reference-counted blob; missing parts are zeroed */
	size_t len;        /* length of data in bytes */
	size_t missing_parts;
	uint64_t received[BITMAP_WORDS]; /* bitmap with one bit per part */
};

struct object *upload_object(struct upload *u)
{
	return &u->object;
}

struct upload *upload_from_object(struct object *o)
{
	assert(o->kind == OBJECT_UPLOAD);
	return CONTAINER_OF(o, struct upload, object);
}

static const struct upload *const_upload(const struct object *o)
{
	return (const struct upload *)(const void *)o;
}

static void upload_free(struct object *o)
{
	if (o == NULL)
		return;
	blob_unref(upload_from_object(o)->data);
	free(upload_from_object(o));
}

enum status upload_new(const struct session_id *id, size_t len, struct upload **ret)
{
	struct upload *u = calloc(1, sizeof *u);

	assert(len > 0 && len <= VALUE_BYTES_MAX);
	if (u == NULL)
		return ST_NOMEM;
	u->data = blob_new(len);
	if (u->data == NULL) {
		free(u);
		return ST_NOMEM;
	}
	u->object.id = *id;
	u->object.kind = OBJECT_UPLOAD;
	u->len = len;
	u->missing_parts = blob_part_count(len);
	*ret = u;
	return ST_OK;
}

void upload_view(const struct upload *u, struct upload_view *ret)
{
	ret->id = u->object.id;
	ret->active_ms = u->active_ms;
	ret->len = u->len;
	ret->missing_parts = u->missing_parts;
}

static bool has_part(const struct upload *u, size_t part)
{
	return (u->received[part / 64] >> part % 64 & 1) != 0;
}

static void copy_part(struct upload *u, size_t part, const uint8_t *bytes)
{
	if (has_part(u, part))
		return;
	blob_write_part(u->data, part, bytes);
	u->received[part / 64] |= (uint64_t)1 << part % 64;
	u->missing_parts--;
}

void upload_write_part(struct upload *u, size_t part, const uint8_t *bytes, int64_t now_ms,
                       uint64_t revision)
{
	copy_part(u, part, bytes);
	u->revision = revision;
	if (now_ms > u->active_ms)
		u->active_ms = now_ms;
}

struct bytes_view upload_data(const struct upload *u)
{
	const struct bytes_view v = {u->data, u->len};

	assert(u->missing_parts == 0);
	return v;
}

uint64_t upload_hash_sum(const struct upload *u)
{
	return blob_hash(u->data);
}

/* --- Store object operations ----------------------------------------------------------------- */

static size_t object_bytes(const struct object *o)
{
	return UPLOAD_OVERHEAD + const_upload(o)->len;
}

static uint64_t upload_hash(const struct upload *u, uint64_t sum)
{
	const uint64_t fields[] = {(uint64_t)u->active_ms, u->revision, u->len, sum};

	return XXH64(fields, sizeof fields, XXH64(u->received, sizeof u->received, SEED_UPLOAD));
}

static uint64_t object_digest(const struct object *o)
{
	return upload_hash(const_upload(o), blob_hash(const_upload(o)->data));
}

static uint64_t object_recompute_digest(const struct object *o)
{
	const struct upload *u = const_upload(o);
	uint64_t sum = 0;

	for (size_t i = 0; i < blob_part_count(u->len); i++)
		sum += has_part(u, i) ? blob_part_hash(u->data, i) : 0;
	return upload_hash(u, sum);
}

static int64_t object_expiry_ms(const struct object *o)
{
	const int64_t active_ms = const_upload(o)->active_ms;

	return active_ms > INT64_MAX - UPLOAD_IDLE_MS ? INT64_MAX : active_ms + UPLOAD_IDLE_MS;
}

static struct object_version object_last_activity(const struct object *o)
{
	const struct object_version seen = {const_upload(o)->active_ms, const_upload(o)->revision};

	return seen;
}

/* Uploads need no sequence numbers, because the bitmap detects duplicate parts. */
static void **object_sequence(struct object *o, bool make)
{
	(void)o;
	(void)make;
	return NULL;
}

/* Encoding: u64 time of the latest part, u64 revision, u32 length, bitmap of received parts, u64
 * sum of their hashes, then their data. */
static void object_encode(const struct object *o, struct gather_buf *d)
{
	const struct upload *u = const_upload(o);

	buf_u64(&d->buf, (uint64_t)u->active_ms);
	buf_u64(&d->buf, u->revision);
	buf_u32(&d->buf, (uint32_t)u->len);
	for (size_t i = 0; i < BITMAP_WORDS; i++)
		buf_u64(&d->buf, u->received[i]);
	buf_u64(&d->buf, blob_hash(u->data));
	/* Received parts are immutable, but the rest of the blob may still change. */
	for (size_t i = 0; i < blob_part_count(u->len); i++) {
		if (has_part(u, i))
			gather_buf_add_blob(d, u->data, u->data + i * UPLOAD_PART_BYTES,
			                    blob_part_len(u->len, i));
	}
}

static enum status decode_parts(struct cursor *c, struct chunk_reader *r, struct upload *u)
{
	const uint8_t *bytes;
	enum status st = ST_OK;
	uint64_t sum;

	for (size_t i = 0; i < BITMAP_WORDS; i++) {
		if (cursor_u64(c, &u->received[i]) != ST_OK)
			return ST_MALFORMED;
	}
	if (cursor_u64(c, &sum) != ST_OK)
		return ST_MALFORMED;
	blob_expect_hash(u->data, sum);
	for (size_t i = 0; i < (size_t)BITMAP_WORDS * 64 && st == ST_OK; i++) {
		if (!has_part(u, i))
			continue;
		if (i >= blob_part_count(u->len) ||
		    cursor_bytes(c, blob_part_len(u->len, i), &bytes) != ST_OK)
			return ST_MALFORMED;
		u->missing_parts--;
		st = chunk_reader_defer_copy(r, u->data, i, bytes);
	}
	return st == ST_OK && c->left != 0 ? ST_MALFORMED : st;
}

static enum status object_decode(const struct session_id *id, struct cursor *c,
                                 struct chunk_reader *r, struct object **ret)
{
	struct upload *u;
	uint64_t active_ms;
	uint64_t revision;
	enum status st;
	uint32_t len;

	if (cursor_u64(c, &active_ms) != ST_OK || cursor_u64(c, &revision) != ST_OK ||
	    cursor_u32(c, &len) != ST_OK || active_ms > INT64_MAX || revision > r->index ||
	    len == 0 || len > VALUE_BYTES_MAX)
		return ST_MALFORMED;
	st = upload_new(id, len, &u);
	if (st != ST_OK)
		return st;
	u->active_ms = (int64_t)active_ms;
	u->revision = revision;
	st = decode_parts(c, r, u);
	if (st != ST_OK) {
		upload_free(&u->object);
		return st;
	}
	*ret = &u->object;
	return ST_OK;
}

const struct object_ops upload_ops = {
    .bytes = object_bytes,
    .digest = object_digest,
    .recompute_digest = object_recompute_digest,
    .expiry_ms = object_expiry_ms,
    .version = object_last_activity,
    .sequence_slot = object_sequence,
    .encode = object_encode,
    .decode = object_decode,
    .free = upload_free,
};
