/* Encoding and decoding of sessions in snapshot chunks.
 *
 *   session   u64 each: created (wall clock), active (log clock), epoch, revision, owner, TTL;
 *             lengths: u16 information, u8 protocol, u16 capabilities, u16 principal;
 *             those four strings; u32 n, n * key, in byte order;
 *             u8 n, n * {u8 kind (0 streams, 1 sequence), u32 length, part}
 *   key       u64 revision, u16 key length, u32 value length, [u64 expiry,] key, value
 *   streams   u16 n, n * stream, by ID; if one was closed, u64 first event number for new ones
 *   stream    u32 ID, u64 oldest event number, u32 n, [u64 expiry, u8 1 if it is final,
 *             u64 expendable event or 0, u64 its order,] n * event
 *   event     u64 revision, u32 length, [u64 expiry,] data
 *   sequence  u64 highest number, u8 n, then n entries in arrival order, with u64 each:
 *             number, request hash, result, revision, epoch, detail
 *
 * Fields in brackets are present if the length or count before them has ENCODED_HAS_LIFETIME. */
#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "replication/store/blob.h"
#include "replication/store/internal.h"

static unsigned parts_count(const struct session *session)
{
	unsigned n = 0;
	unsigned i;

	for (i = 0; session->parts != NULL && i < PART_KINDS; i++)
		n += session->parts[i] != NULL;
	return n;
}

static void encode_parts(const struct session *session, struct gather_buf *d)
{
	struct buf *b = &d->buf;
	unsigned i;

	buf_u8(b, (uint8_t)parts_count(session));
	for (i = 0; session->parts != NULL && i < PART_KINDS; i++) {
		size_t start = gather_buf_len(d);
		size_t at = b->len;

		if (session->parts[i] == NULL)
			continue;
		buf_u8(b, (uint8_t)i);
		buf_u32(b, 0);
		part_ops_of(i)->encode(session->parts[i], d);
		buf_u32_at(b, at + 1, (uint32_t)(gather_buf_len(d) - start - 5));
	}
}

void session_encode(const struct object *o, struct gather_buf *d)
{
	struct buf *b = &d->buf;
	const struct session *session = session_of_const(o);
	const uint64_t numbers[] = {(uint64_t)session->created_ms,
	                            (uint64_t)session->active_ms,
	                            session->epoch,
	                            session->revision,
	                            session->owner,
	                            session->ttl_ms};
	size_t len = (size_t)session->info_len + session->protocol_len + session->capabilities_len +
	             session->principal_len;
	uint32_t i;

	for (i = 0; i < ARRAY_LEN(numbers); i++)
		buf_u64(b, numbers[i]);
	buf_u16(b, session->info_len);
	buf_u8(b, session->protocol_len);
	buf_u16(b, session->capabilities_len);
	buf_u16(b, session->principal_len);
	buf_bytes(b, session->attr_data, len);
	buf_u32(b, session->n_keys);
	for (i = 0; i < session->n_keys; i++) {
		const struct kv_entry *entry = session->keys[i];

		buf_u64(b, entry->revision);
		buf_u16(b, entry->key_len);
		encode_length_and_expiry(b, entry->value_len, entry->expires_ms);
		buf_bytes(b, entry->bytes, entry->key_len);
		gather_buf_add_value(d, entry->value, entry->value_len);
	}
	encode_parts(session, d);
}

static enum status decode_attrs(struct cursor *c, struct session_attrs *a)
{
	uint8_t protocol_len;
	uint16_t lens[3];

	if (cursor_u16(c, &lens[0]) != ST_OK || cursor_u8(c, &protocol_len) != ST_OK ||
	    cursor_u16(c, &lens[1]) != ST_OK || cursor_u16(c, &lens[2]) != ST_OK ||
	    lens[0] > SESSION_INFO_MAX || protocol_len > SESSION_PROTOCOL_MAX ||
	    lens[1] > SESSION_CAPABILITIES_MAX || lens[2] > SESSION_PRINCIPAL_MAX)
		return ST_MALFORMED;
	a->info_len = lens[0];
	a->protocol_len = protocol_len;
	a->capabilities_len = lens[1];
	a->principal_len = lens[2];
	if (cursor_bytes(c, a->info_len, &a->info) != ST_OK ||
	    cursor_bytes(c, a->protocol_len, &a->protocol) != ST_OK ||
	    cursor_bytes(c, a->capabilities_len, &a->capabilities) != ST_OK)
		return ST_MALFORMED;
	return cursor_bytes(c, a->principal_len, &a->principal);
}

/* Decode the fields that precede the keys, and allocate the session. */
static enum status decode_header(const struct session_id *id, struct cursor *c, uint64_t index,
                                 struct session **ret)
{
	struct session_attrs attrs;
	struct session *session;
	uint64_t numbers[6];
	enum status st;
	unsigned i;

	for (i = 0; i < 6; i++) {
		if (cursor_u64(c, &numbers[i]) != ST_OK)
			return ST_MALFORMED;
	}
	if (decode_attrs(c, &attrs) != ST_OK || numbers[2] == 0 ||
	    numbers[2] >> EPOCH_POSITION_BITS > index || numbers[3] > index ||
	    numbers[5] > SESSION_TTL_MAX_MS)
		return ST_MALFORMED;
	attrs.owner = numbers[4];
	attrs.ttl_ms = numbers[5];
	st = session_new(id, &attrs, &session);
	if (st != ST_OK)
		return st;
	session->created_ms = (int64_t)numbers[0];
	session->active_ms = (int64_t)numbers[1];
	session->epoch = numbers[2];
	session->revision = numbers[3];
	*ret = session;
	return ST_OK;
}

static size_t bytes_max_of(const struct session *session)
{
	return is_tables_session(&session->object.id) ? TABLES_BYTES_MAX : SESSION_BYTES_MAX;
}

/* Add a decoded key-value pair to a session that is being restored. Returns ST_MALFORMED if the key
 * is a duplicate, its length is invalid or the session exceeds bytes_max_of(), or ST_NOMEM. */
static enum status session_restore_key(struct session *session, const struct command_key *key,
                                       const struct value_view *value)
{
	struct kv_entry *entry;
	enum status st;
	uint32_t pos;
	bool found;

	pos = session_key_search(session, key->bytes, key->len, &found);
	if (found || key->len == 0 || key->len > SESSION_KEY_MAX)
		return ST_MALFORMED;
	st = kv_entry_new(&session->object.id, key, &(struct bytes_view){value->bytes, value->len},
	                  value->revision, &entry);
	if (st != ST_OK)
		return st;
	st = session_key_put(session, pos, false, entry);
	if (st != ST_OK) {
		kv_entry_free(entry);
		return st;
	}
	session_set_key_expiry(session, entry, value->expires_ms);
	return session->bytes > bytes_max_of(session) ? ST_MALFORMED : ST_OK;
}

static enum status decode_key(struct cursor *c, struct chunk_reader *r, struct session *session)
{
	struct command_key key = {.conditional = false};
	struct value_view value;
	uint16_t key_len;
	enum status st;

	if (cursor_u64(c, &value.revision) != ST_OK || cursor_u16(c, &key_len) != ST_OK ||
	    !decode_length_and_expiry(c, &value.len, &value.expires_ms) || value.revision == 0 ||
	    value.revision > r->index || cursor_bytes(c, key_len, &key.bytes) != ST_OK)
		return ST_MALFORMED;
	key.len = key_len;
	st = chunk_reader_read_value(r, c, value.len, VALUE_BYTES_MAX, &value.bytes);
	if (st != ST_OK)
		return st;
	st = session_restore_key(session, &key, &value);
	value_release(value.bytes, value.len);
	return st;
}

static enum status decode_part(struct cursor *c, struct chunk_reader *r, struct session *session)
{
	const uint8_t *bytes;
	struct cursor body;
	uint32_t len;
	uint8_t kind;

	if (cursor_u8(c, &kind) != ST_OK || cursor_u32(c, &len) != ST_OK ||
	    cursor_bytes(c, len, &bytes) != ST_OK)
		return ST_MALFORMED;
	if (part_ops_of(kind) == NULL)
		return ST_UNSUPPORTED;
	if (session->parts == NULL) {
		session->parts = calloc(PART_KINDS, sizeof(void *));
		if (session->parts == NULL)
			return ST_NOMEM;
	}
	if (session->parts[kind] != NULL)
		return ST_MALFORMED;
	body = cursor_of(bytes, len);
	return part_ops_of(kind)->decode(&body, r, &session->parts[kind]);
}

static enum status decode_keys_and_parts(struct cursor *c, struct chunk_reader *r,
                                         struct session *session)
{
	enum status st = ST_OK;
	uint8_t parts;
	uint32_t n;

	if (cursor_u32(c, &n) != ST_OK)
		return ST_MALFORMED;
	for (; n > 0 && st == ST_OK; n--)
		st = decode_key(c, r, session);
	if (st == ST_OK && cursor_u8(c, &parts) != ST_OK)
		st = ST_MALFORMED;
	if (st != ST_OK)
		return st;
	for (; parts > 0 && st == ST_OK; parts--)
		st = decode_part(c, r, session);
	if (st != ST_OK)
		return st;
	return c->left != 0 || session_bytes(session) > bytes_max_of(session) + SEQUENCE_BYTES_MAX
	           ? ST_MALFORMED
	           : ST_OK;
}

enum status session_decode(const struct session_id *id, struct cursor *c, struct chunk_reader *r,
                           struct object **ret)
{
	struct session *session;
	enum status st;

	st = decode_header(id, c, r->index, &session);
	if (st != ST_OK)
		return st;
	st = decode_keys_and_parts(c, r, session);
	if (st != ST_OK) {
		session_ops.free(&session->object);
		return st;
	}
	session_update_due(session);
	*ret = &session->object;
	return ST_OK;
}
