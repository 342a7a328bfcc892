/* Snapshot chunk encoding. It is canonical: the same content produces the same bytes on every node.
 *
 *   chunk 0   u32 state version, six u64 limits, u64 log time, u64 leader's Unix time,
 *             u32 n, n * {u64 origin ID, u64 highest evicted sequence, u64 last command index},
 *             u32 n, n * {u8 16, u64 origin ID, u64 sequence, u8 length, result},
 *             u32 n, n * {u8 17, request ID key, u8 length, u64 time, u64 request hash, result}
 *   bucket    u32 n, n * {u8 kind (0 session, 1 upload), u32 length, 16-byte ID, body}, by ID
 *   upload    u64 time of the last part, u64 revision, u32 total length,
 *             40-byte bitmap of received parts, u64 sum of their hashes, those parts
 *
 * Integers are big-endian, and results are stored oldest first. A value above 64 KiB has its u64
 * checksum between its length and its bytes. */
#include "replication/store/chunk.h"

#include <assert.h>
#include <string.h>

/* Extend the buffer only once: these tables are by far the largest part of chunk 0, and a command
 * waits while they are encoded. */
static void dedup_encode(const struct dedup_table *r, struct buf *b)
{
	size_t len = 0;
	uint8_t *at;
	size_t i;

	buf_u32(b, (uint32_t)r->n);
	for (i = 0; i < r->n; i++)
		len += 2U + dedup_at(r, i)->key_len + dedup_at(r, i)->result_len;
	at = buf_extend(b, len);
	for (i = 0; at != NULL && i < r->n; i++) {
		const struct dedup_item *item = dedup_at(r, i);

		*at++ = item->key_len;
		memcpy(at, item->key, item->key_len);
		at += item->key_len;
		*at++ = item->result_len;
		memcpy(at, item->result, item->result_len);
		at += item->result_len;
	}
}

static void origins_encode(const struct store *s, struct buf *b)
{
	size_t i;

	buf_u32(b, (uint32_t)s->n_origins);
	for (i = 0; i < s->n_origins; i++) {
		buf_u64(b, s->origins[i].id);
		buf_u64(b, s->origins[i].seq);
		buf_u64(b, s->origins[i].last_index);
	}
}

static void meta_encode(const struct store *s, struct buf *b)
{
	buf_u32(b, s->version);
	buf_u64(b, s->limits.sessions);
	buf_u64(b, s->limits.bytes);
	buf_u64(b, s->limits.session_bytes);
	buf_u64(b, s->limits.value_bytes);
	buf_u64(b, s->limits.principal_sessions);
	buf_u64(b, s->limits.principal_bytes);
	buf_u64(b, (uint64_t)s->time_ms);
	buf_u64(b, (uint64_t)s->wall_ms);
	origins_encode(s, b);
	dedup_encode(&s->by_origin, b);
	dedup_encode(&s->by_request_id, b);
}

void object_encode(const struct object *o, struct gather_buf *d)
{
	struct buf *b = &d->buf;
	const size_t start = gather_buf_len(d);
	const size_t at = b->len;

	buf_u8(b, o->kind);
	buf_u32(b, 0);
	buf_bytes(b, o->id.bytes, SESSION_ID_BYTES);
	object_ops_of(o->kind)->encode(o, d);
	buf_u32_at(b, at + 1, (uint32_t)(gather_buf_len(d) - start - 5));
}

static void bucket_encode(const struct bucket *bucket, struct gather_buf *d)
{
	uint32_t n = 0;
	unsigned i;
	uint32_t k;

	for (i = 0; i < SUB_BUCKETS; i++)
		n += bucket->sub_buckets[i].n;
	buf_u32(&d->buf, n);
	for (i = 0; i < SUB_BUCKETS; i++) {
		for (k = 0; k < bucket->sub_buckets[i].n; k++)
			object_encode(bucket->sub_buckets[i].items[k].object, d);
	}
}

bool chunk_is_empty(const struct store *s, unsigned chunk)
{
	unsigned i;

	if (chunk == 0)
		return false;
	for (i = 0; i < SUB_BUCKETS; i++) {
		if (s->buckets[chunk - 1].sub_buckets[i].n > 0)
			return false;
	}
	return true;
}

void chunk_encode(const struct store *s, unsigned chunk, struct gather_buf *d)
{
	assert(chunk < SNAPSHOT_CHUNKS);
	if (chunk == 0)
		meta_encode(s, &d->buf);
	else
		bucket_encode(&s->buckets[chunk - 1], d);
}

/* Check that an item's timestamp is not earlier than *prev_ms, and update *prev_ms. Out-of-order
 * items would expire late. Items without a timestamp always pass. */
static bool check_time_order(int64_t *prev_ms, const uint8_t *item, size_t prefix)
{
	struct cursor c = cursor_of(item, prefix);
	uint64_t time_ms;

	if (prefix == 0)
		return true;
	if (cursor_u64(&c, &time_ms) != ST_OK || time_ms > INT64_MAX || (int64_t)time_ms < *prev_ms)
		return false;
	*prev_ms = (int64_t)time_ms;
	return true;
}

/* Decode a deduplication table. Each result is preceded by `prefix` bytes that start with a
 * timestamp. */
static enum status dedup_decode(struct cursor *c, struct dedup_table *r, size_t key_bytes,
                                size_t prefix)
{
	struct store_reply reply;
	int64_t time_ms = 0;
	const uint8_t *result;
	const uint8_t *key;
	uint8_t result_len;
	uint8_t key_len;
	enum status st;
	uint32_t n;

	if (cursor_u32(c, &n) != ST_OK || n > r->max)
		return ST_MALFORMED;
	while (n-- > 0) {
		if (cursor_u8(c, &key_len) != ST_OK || key_len != key_bytes ||
		    cursor_bytes(c, key_len, &key) != ST_OK || cursor_u8(c, &result_len) != ST_OK ||
		    cursor_bytes(c, result_len, &result) != ST_OK ||
		    result_len > DEDUP_RESULT_MAX || result_len < prefix ||
		    !check_time_order(&time_ms, result, prefix) ||
		    store_result_decode(result + prefix, result_len - prefix, &reply) != ST_OK ||
		    dedup_find(r, key, key_len) != NULL)
			return ST_MALFORMED;
		st = dedup_add(r, key, key_len, result, result_len);
		if (st != ST_OK)
			return st;
	}
	return ST_OK;
}

static enum status origins_decode(struct cursor *c, struct store *s)
{
	uint32_t n;

	if (cursor_u32(c, &n) != ST_OK || n > ORIGINS_MAX)
		return ST_MALFORMED;
	for (s->n_origins = 0; s->n_origins < n; s->n_origins++) {
		struct origin_floor *o = &s->origins[s->n_origins];

		if (cursor_u64(c, &o->id) != ST_OK || cursor_u64(c, &o->seq) != ST_OK ||
		    cursor_u64(c, &o->last_index) != ST_OK || o->id == 0 ||
		    o->last_index > s->index)
			return ST_MALFORMED;
		s->origins_digest += origin_hash(o);
	}
	return ST_OK;
}

static enum status meta_decode(struct store *s, struct cursor *c)
{
	struct store_limits limits;
	uint64_t times[2];
	uint32_t version;
	enum status st;

	if (cursor_u32(c, &version) != ST_OK || cursor_u64(c, &limits.sessions) != ST_OK ||
	    cursor_u64(c, &limits.bytes) != ST_OK ||
	    cursor_u64(c, &limits.session_bytes) != ST_OK ||
	    cursor_u64(c, &limits.value_bytes) != ST_OK ||
	    cursor_u64(c, &limits.principal_sessions) != ST_OK ||
	    cursor_u64(c, &limits.principal_bytes) != ST_OK || cursor_u64(c, &times[0]) != ST_OK ||
	    cursor_u64(c, &times[1]) != ST_OK || times[0] > INT64_MAX || times[1] > INT64_MAX ||
	    !store_limits_valid(&limits))
		return ST_MALFORMED;
	s->version = version;
	s->limits = limits;
	s->time_ms = (int64_t)times[0];
	s->wall_ms = (int64_t)times[1];
	s->request_id_floor = s->index; /* a snapshot does not record what was evicted */
	st = origins_decode(c, s);
	if (st == ST_OK)
		st = dedup_decode(c, &s->by_origin, ORIGIN_KEY_BYTES, 0);
	if (st == ST_OK)
		st = dedup_decode(c, &s->by_request_id, REQUEST_KEY_BYTES, RESULT_PREFIX_BYTES);
	return st;
}

static enum status decode_object(struct cursor *c, struct chunk_reader *r, const struct store *s,
                                 unsigned bucket, struct object **ret)
{
	const uint8_t *bytes;
	struct session_id id;
	struct cursor body;
	uint32_t len;
	uint8_t kind;

	if (cursor_u8(c, &kind) != ST_OK || cursor_u32(c, &len) != ST_OK ||
	    len < SESSION_ID_BYTES || cursor_bytes(c, len, &bytes) != ST_OK)
		return ST_MALFORMED;
	if (object_ops_of(kind) == NULL)
		return ST_UNSUPPORTED;
	memcpy(id.bytes, bytes, SESSION_ID_BYTES);
	body = cursor_of(bytes + SESSION_ID_BYTES, len - SESSION_ID_BYTES);
	if (store_bucket_of(&id) != bucket || store_find_object(s, &id) != NULL)
		return ST_MALFORMED;
	return object_ops_of(kind)->decode(&id, &body, r, ret);
}

static size_t objects_count(const struct store *s)
{
	size_t n = 0;
	unsigned i;

	for (i = 0; i < OBJECT_KINDS; i++)
		n += s->n[i];
	return n;
}

static enum status bucket_decode(struct store *s, unsigned bucket, struct cursor *c,
                                 struct chunk_reader *r)
{
	struct object *o;
	enum status st;
	uint32_t n;

	if (cursor_u32(c, &n) != ST_OK)
		return ST_MALFORMED;
	for (; n > 0; n--) {
		st = decode_object(c, r, s, bucket, &o);
		if (st != ST_OK)
			return st;
		st = store_add(s, o);
		if (st != ST_OK) {
			object_free(o);
			return st;
		}
		if (s->n[OBJECT_SESSION] > SESSIONS_MAX ||
		    s->bytes > STORE_BYTES_MAX + objects_count(s) * SEQUENCE_BYTES_MAX)
			return ST_MALFORMED;
	}
	return ST_OK;
}

enum status chunk_decode(struct store *s, unsigned chunk, struct cursor *c, struct chunk_reader *r)
{
	enum status st;

	assert(chunk < SNAPSHOT_CHUNKS);
	r->index = s->index;
	st = chunk == 0 ? meta_decode(s, c) : bucket_decode(s, chunk - 1, c, r);
	if (st != ST_OK)
		return st;
	return c->left != 0 ? ST_MALFORMED : ST_OK;
}

static void meta_discard(struct store *s)
{
	dedup_clear(&s->by_origin);
	dedup_clear(&s->by_request_id);
	s->n_origins = 0;
	s->origins_digest = 0;
}

static void bucket_discard(struct store *s, struct bucket *b)
{
	unsigned i;

	for (i = 0; i < SUB_BUCKETS; i++) {
		while (b->sub_buckets[i].n > 0)
			store_drop(s, b->sub_buckets[i].items[b->sub_buckets[i].n - 1].object);
	}
}

void chunk_discard(struct store *s, unsigned chunk)
{
	assert(chunk < SNAPSHOT_CHUNKS);
	if (chunk == 0)
		meta_discard(s);
	else
		bucket_discard(s, &s->buckets[chunk - 1]);
}
