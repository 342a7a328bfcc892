#include <assert.h>

#include "replication/store/command.h"
#include "replication/store/limits.h"

/* Return the flags that indicate which optional fields follow. They include the guards. */
static uint8_t header_flags(const struct command_header *h)
{
	return (uint8_t)(h->guards | (h->sequence != 0 ? FLAG_SEQUENCE : 0) |
	                 (h->request_id_len > 0 ? FLAG_REQUEST_ID : 0) |
	                 (h->upload_id != NULL ? FLAG_UPLOAD : 0) |
	                 (h->lifetime.kind != LIFETIME_NONE ? FLAG_LIFETIME : 0) |
	                 (h->is_quiet ? FLAG_QUIET : 0));
}

static void encode_header(struct buf *b, enum command_type type, const struct command_header *h)
{
	assert(h->request_id_len <= REQUEST_ID_MAX && h->principal_len <= UINT16_MAX);
	buf_u8(b, COMMAND_VERSION);
	buf_u8(b, (uint8_t)type);
	buf_u64(b, h->origin.id);
	buf_u64(b, h->origin.seq);
	buf_u64(b, (uint64_t)h->now_ms);
	buf_u64(b, (uint64_t)h->wall_ms);
	buf_u8(b, header_flags(h));
	if ((h->guards & GUARD_EPOCH) != 0)
		buf_u64(b, h->epoch);
	if ((h->guards & GUARD_PRINCIPAL) != 0) {
		buf_u16(b, (uint16_t)h->principal_len);
		buf_bytes(b, h->principal, h->principal_len);
	}
	if (h->sequence != 0)
		buf_u64(b, h->sequence);
	if (h->request_id_len > 0) {
		buf_u8(b, (uint8_t)h->request_id_len);
		buf_bytes(b, h->request_id, h->request_id_len);
	}
	if (h->upload_id != NULL) {
		buf_bytes(b, h->upload_id, SESSION_ID_BYTES);
		buf_u64(b, h->upload_checksum);
	}
	if (h->lifetime.kind != LIFETIME_NONE) {
		buf_u8(b, (uint8_t)h->lifetime.kind);
		buf_u64(b, h->lifetime.value);
	}
	if ((h->guards & GUARD_LAST_EVENT) != 0)
		buf_u64(b, h->last_event);
}

static void encode_header_and_id(struct buf *b, enum command_type type,
                                 const struct command_header *h, const struct session_id *id)
{
	encode_header(b, type, h);
	buf_bytes(b, id->bytes, SESSION_ID_BYTES);
}

void command_create(struct buf *b, const struct command_header *h, const struct session_id *id,
                    const struct session_attrs *a)
{
	encode_header_and_id(b, COMMAND_CREATE, h, id);
	buf_u64(b, a->owner);
	buf_u64(b, a->ttl_ms);
	buf_bytes32(b, a->info, a->info_len);
	buf_bytes32(b, a->protocol, a->protocol_len);
	buf_bytes32(b, a->capabilities, a->capabilities_len);
	buf_bytes32(b, a->principal, a->principal_len);
}

static void encode_key(struct buf *b, const struct command_key *key)
{
	assert(key->len <= UINT16_MAX);
	buf_u8(b, key->conditional);
	if (key->conditional)
		buf_u64(b, key->expected);
	buf_u16(b, (uint16_t)key->len);
	buf_bytes(b, key->bytes, key->len);
}

void command_put(struct buf *b, const struct command_header *h, const struct session_id *id,
                 const struct command_key *key, const uint8_t *value, size_t value_len)
{
	encode_header_and_id(b, COMMAND_PUT, h, id);
	encode_key(b, key);
	buf_bytes32(b, value, value_len);
}

void command_unset(struct buf *b, const struct command_header *h, const struct session_id *id,
                   const struct command_key *key)
{
	encode_header_and_id(b, COMMAND_UNSET, h, id);
	encode_key(b, key);
}

void command_delete(struct buf *b, const struct command_header *h, const struct session_id *id)
{
	encode_header_and_id(b, COMMAND_DELETE, h, id);
}

void command_claim(struct buf *b, const struct command_header *h, const struct session_id *id,
                   uint64_t owner)
{
	encode_header_and_id(b, COMMAND_CLAIM, h, id);
	buf_u64(b, owner);
}

void command_touch(struct buf *b, const struct command_header *h, const struct session_id *ids,
                   size_t n)
{
	size_t i;

	assert(n <= TOUCH_BATCH_MAX);
	encode_header(b, COMMAND_TOUCH, h);
	buf_u32(b, (uint32_t)n);
	for (i = 0; i < n; i++)
		buf_bytes(b, ids[i].bytes, SESSION_ID_BYTES);
}

void command_expire(struct buf *b, const struct command_header *h, const struct expiry *list,
                    size_t n)
{
	size_t i;

	assert(n <= EXPIRE_BATCH_MAX);
	encode_header(b, COMMAND_EXPIRE, h);
	buf_u32(b, (uint32_t)n);
	for (i = 0; i < n; i++) {
		buf_bytes(b, list[i].id.bytes, SESSION_ID_BYTES);
		buf_u64(b, (uint64_t)list[i].active_ms);
		buf_u64(b, list[i].revision);
	}
}

void command_checkpoint(struct buf *b, const struct command_header *h)
{
	encode_header(b, COMMAND_CHECKPOINT, h);
}

void command_upgrade(struct buf *b, const struct command_header *h, uint32_t version)
{
	encode_header(b, COMMAND_UPGRADE, h);
	buf_u64(b, version);
}

void command_limits(struct buf *b, const struct command_header *h, const struct store_limits *l)
{
	encode_header(b, COMMAND_LIMITS, h);
	buf_u64(b, l->sessions);
	buf_u64(b, l->bytes);
	buf_u64(b, l->session_bytes);
	buf_u64(b, l->value_bytes);
	buf_u64(b, l->principal_sessions);
	buf_u64(b, l->principal_bytes);
}

void command_fields(struct buf *b, const struct command_header *h, enum command_type type,
                    const struct session_id *id, const struct command_fields *f)
{
	unsigned numbers;
	unsigned strings;
	unsigned i;

	assert(type >= COMMAND_APPEND);
	command_field_counts(type, &numbers, &strings);
	encode_header_and_id(b, type, h, id);
	for (i = 0; i < numbers; i++)
		buf_u64(b, f->numbers[i]);
	for (i = 0; i < strings; i++)
		buf_bytes32(b, f->strings[i].at, f->strings[i].len);
}
