#include "replication/replica/consistency_wire.h"

#include <assert.h>

enum {
	CONSISTENCY_WIRE_VERSION = 1,
	/* ID, kind, stored and recomputed digest */
	OBJECT_BYTES = SESSION_ID_BYTES + 1 + 8 + 8,
	PROGRESS_FIELDS = 10, /* uint64_t fields in struct replica_progress */
};

static_assert(sizeof(struct replica_progress) == PROGRESS_FIELDS * sizeof(uint64_t),
              "every field must be encoded");

static void encode_header(struct buf *b, enum consistency_message_type type, uint64_t round)
{
	buf_u8(b, CONSISTENCY_WIRE_VERSION);
	buf_u8(b, (uint8_t)type);
	buf_u64(b, round);
}

void consistency_encode_get_report(struct buf *b, uint64_t round, uint64_t index)
{
	encode_header(b, CONSISTENCY_MSG_GET_REPORT, round);
	buf_u64(b, index);
}

void consistency_encode_get_objects(struct buf *b, uint64_t round, unsigned bucket)
{
	encode_header(b, CONSISTENCY_MSG_GET_OBJECTS, round);
	buf_u16(b, (uint16_t)bucket);
}

void consistency_encode_start_check(struct buf *b, uint64_t round)
{
	encode_header(b, CONSISTENCY_MSG_START_CHECK, round);
}

void consistency_encode_get_progress(struct buf *b, uint64_t round)
{
	encode_header(b, CONSISTENCY_MSG_GET_PROGRESS, round);
}

void consistency_encode_progress(struct buf *b, uint64_t round,
                                 const struct replica_progress *progress)
{
	uint64_t fields[PROGRESS_FIELDS];

	memcpy(fields, progress, sizeof fields);
	encode_header(b, CONSISTENCY_MSG_PROGRESS, round);
	for (size_t i = 0; i < PROGRESS_FIELDS; i++)
		buf_u64(b, fields[i]);
}

void consistency_encode_result(struct buf *b, const struct consistency_message *m,
                               const uint64_t *ids, size_t n)
{
	assert(n <= MEMBERS_MAX);
	encode_header(b, CONSISTENCY_MSG_RESULT, m->round);
	buf_u64(b, m->index);
	buf_u64(b, m->digest);
	buf_u64(b, m->meta_digest);
	buf_u8(b, (uint8_t)n);
	for (size_t i = 0; i < n; i++)
		buf_u64(b, ids[i]);
}

static void encode_object_list(struct buf *b, const struct object_digests *objects, size_t n)
{
	buf_u16(b, (uint16_t)n);
	for (size_t i = 0; i < n; i++) {
		buf_bytes(b, objects[i].id.bytes, SESSION_ID_BYTES);
		buf_u8(b, (uint8_t)objects[i].kind);
		buf_u64(b, objects[i].digest);
		buf_u64(b, objects[i].recomputed);
	}
}

void consistency_encode_report(struct buf *b, const struct consistency_message *m,
                               const struct object_digests *corrupt, size_t n_corrupt,
                               const struct digest_checkpoint *checkpoint)
{
	assert(n_corrupt <= CONSISTENCY_CORRUPT_MAX);
	encode_header(b, CONSISTENCY_MSG_REPORT, m->round);
	buf_u64(b, m->index);
	buf_u8(b, checkpoint == NULL ? CHECKPOINT_UNAVAILABLE : CHECKPOINT_AVAILABLE);
	buf_u64(b, checkpoint == NULL ? 0 : checkpoint->digest);
	buf_u64(b, checkpoint == NULL ? 0 : checkpoint->meta_digest);
	buf_u64(b, m->sessions);
	buf_u16(b, (uint16_t)m->n_corrupt_buckets);
	encode_object_list(b, corrupt, n_corrupt);
	for (size_t i = 0; checkpoint != NULL && i < STORE_BUCKETS; i++)
		buf_u64(b, checkpoint->buckets[i]);
}

void consistency_encode_objects(struct buf *b, const struct consistency_message *m,
                                const struct object_digests *objects, size_t n)
{
	assert(n <= CONSISTENCY_OBJECTS_MAX);
	encode_header(b, CONSISTENCY_MSG_OBJECTS, m->round);
	buf_u64(b, m->index);
	buf_u16(b, (uint16_t)m->bucket);
	buf_u64(b, m->digest);
	encode_object_list(b, objects, n);
}

/* --- Decoding -------------------------------------------------------------------------------- */

static enum status decode_list(struct cursor *c, size_t n, size_t item_size,
                               struct consistency_message *m)
{
	const uint8_t *bytes;

	if (cursor_bytes(c, n * item_size, &bytes) != ST_OK)
		return ST_MALFORMED;
	m->list = cursor_of(bytes, n * item_size);
	m->n = n;
	return ST_OK;
}

static enum status decode_object_list(struct cursor *c, size_t max, struct consistency_message *m)
{
	uint16_t n;

	if (cursor_u16(c, &n) != ST_OK || n > max)
		return ST_MALFORMED;
	return decode_list(c, n, OBJECT_BYTES, m);
}

static enum status decode_bucket(struct cursor *c, struct consistency_message *m)
{
	uint16_t bucket;

	if (cursor_u16(c, &bucket) != ST_OK || bucket >= STORE_BUCKETS)
		return ST_MALFORMED;
	m->bucket = bucket;
	return ST_OK;
}

static enum status decode_report(struct cursor *c, struct consistency_message *m)
{
	uint16_t n_corrupt;
	uint8_t status;
	size_t len;

	if (cursor_u64(c, &m->index) != ST_OK || cursor_u8(c, &status) != ST_OK ||
	    status >= CHECKPOINT_STATUS_COUNT || cursor_u64(c, &m->digest) != ST_OK ||
	    cursor_u64(c, &m->meta_digest) != ST_OK || cursor_u64(c, &m->sessions) != ST_OK ||
	    cursor_u16(c, &n_corrupt) != ST_OK || n_corrupt > STORE_BUCKETS ||
	    decode_object_list(c, CONSISTENCY_CORRUPT_MAX, m) != ST_OK)
		return ST_MALFORMED;
	m->checkpoint_status = (enum checkpoint_status)status;
	m->n_corrupt_buckets = n_corrupt;
	len = m->checkpoint_status == CHECKPOINT_AVAILABLE ? STORE_BUCKETS * sizeof(uint64_t) : 0;
	if (c->left != len)
		return ST_MALFORMED;
	m->buckets = *c;
	c->left = 0;
	return ST_OK;
}

static enum status decode_result(struct cursor *c, struct consistency_message *m)
{
	uint8_t n;

	if (cursor_u64(c, &m->index) != ST_OK || cursor_u64(c, &m->digest) != ST_OK ||
	    cursor_u64(c, &m->meta_digest) != ST_OK || cursor_u8(c, &n) != ST_OK || n > MEMBERS_MAX)
		return ST_MALFORMED;
	return decode_list(c, n, sizeof(uint64_t), m);
}

static enum status decode_objects(struct cursor *c, struct consistency_message *m)
{
	if (cursor_u64(c, &m->index) != ST_OK || decode_bucket(c, m) != ST_OK ||
	    cursor_u64(c, &m->digest) != ST_OK)
		return ST_MALFORMED;
	return decode_object_list(c, CONSISTENCY_OBJECTS_MAX, m);
}

static enum status decode_progress(struct cursor *c, struct consistency_message *m)
{
	uint64_t fields[PROGRESS_FIELDS];

	for (size_t i = 0; i < PROGRESS_FIELDS; i++) {
		if (cursor_u64(c, &fields[i]) != ST_OK)
			return ST_MALFORMED;
	}
	memcpy(&m->progress, fields, sizeof fields);
	return m->progress.bytes_done > m->progress.bytes_total ? ST_MALFORMED : ST_OK;
}

static enum status decode_body(struct cursor *c, struct consistency_message *m)
{
	switch (m->type) {
	case CONSISTENCY_MSG_GET_REPORT:
		return cursor_u64(c, &m->index);
	case CONSISTENCY_MSG_REPORT:
		return decode_report(c, m);
	case CONSISTENCY_MSG_GET_OBJECTS:
		return decode_bucket(c, m);
	case CONSISTENCY_MSG_OBJECTS:
		return decode_objects(c, m);
	case CONSISTENCY_MSG_RESULT:
		return decode_result(c, m);
	case CONSISTENCY_MSG_PROGRESS:
		return decode_progress(c, m);
	default:
		return ST_OK;
	}
}

enum status consistency_decode(const uint8_t *bytes, size_t len, struct consistency_message *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct consistency_message m = {0};
	uint8_t version;
	uint8_t type;

	if (cursor_u8(&c, &version) != ST_OK)
		return ST_MALFORMED;
	if (version != CONSISTENCY_WIRE_VERSION)
		return ST_UNSUPPORTED;
	if (cursor_u8(&c, &type) != ST_OK || type == 0 || cursor_u64(&c, &m.round) != ST_OK)
		return ST_MALFORMED;
	if (type >= CONSISTENCY_MSG_TYPES)
		return ST_UNSUPPORTED;
	m.type = (enum consistency_message_type)type;
	if (decode_body(&c, &m) != ST_OK || c.left != 0)
		return ST_MALFORMED;
	*ret = m;
	return ST_OK;
}

uint64_t consistency_next_u64(struct cursor *list)
{
	uint64_t v = 0;
	enum status st = cursor_u64(list, &v);

	assert(st == ST_OK);
	(void)st;
	return v;
}

struct object_digests consistency_next_object(struct cursor *list)
{
	struct object_digests o = {0};
	const uint8_t *id = NULL;
	uint8_t kind = 0;
	enum status st = cursor_bytes(list, SESSION_ID_BYTES, &id);

	if (st == ST_OK)
		st = cursor_u8(list, &kind);
	assert(st == ST_OK);
	(void)st;
	memcpy(o.id.bytes, id, SESSION_ID_BYTES);
	o.kind = kind;
	o.digest = consistency_next_u64(list);
	o.recomputed = consistency_next_u64(list);
	return o;
}
