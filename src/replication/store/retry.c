#include "replication/store/retry.h"

#include <assert.h>
#include <string.h>

#include <xxhash.h>

#include "lib/base/cursor.h"
#include "replication/store/commands.h"
#include "replication/store/result.h"
#include "replication/store/sequence.h"

/* Layout of a value in the request ID table: u64 timestamp, u64 command fingerprint, encoded
 * result. */
enum { FINGERPRINT_OFFSET = 8, RESULT_OFFSET = RESULT_PREFIX_BYTES };

static bool is_create(const struct command *cmd)
{
	return cmd->type == COMMAND_CREATE;
}

/* A delete removes the session's sequence window, so its result must go in the store-wide table. */
static bool is_delete(const struct command *cmd)
{
	return cmd->type == COMMAND_DELETE;
}

/* Hash a command's content, to detect reuse of an identifier for a different command. For a create,
 * only the principal is hashed, because each node that receives the request generates a different
 * session ID and owner. */
static uint64_t command_fingerprint(const struct command *cmd)
{
	const uint64_t type = (uint64_t)cmd->type;

	if (cmd->type == COMMAND_CREATE)
		return XXH64(cmd->attrs.principal, cmd->attrs.principal_len, type);
	/* Each attempt uses a new upload, so hash the value's checksum and not the upload ID. */
	return XXH64(cmd->body.at, cmd->body.left, type ^ cmd->head.upload_checksum);
}

/* --- Deduplication by request ID (store-wide) ------------------------------------------------ */

/* Build the deduplication key. A create is keyed by its unguessable request ID. Other commands are
 * keyed by a hash of the object ID, request ID and sequence number. */
static void build_dedup_key(const struct command *cmd, uint8_t ret[REQUEST_KEY_BYTES])
{
	const struct command_header *h = &cmd->head;
	uint8_t name[SESSION_ID_BYTES + REQUEST_ID_MAX];
	XXH128_hash_t hash;

	ret[0] = is_create(cmd) ? (uint8_t)cmd->type : 0;
	if (is_create(cmd)) {
		assert(h->request_id_len == CREATE_REQUEST_ID_BYTES);
		memcpy(ret + 1, h->request_id, CREATE_REQUEST_ID_BYTES);
		return;
	}
	memcpy(name, cmd->id.bytes, SESSION_ID_BYTES);
	if (h->request_id_len > 0)
		memcpy(name + SESSION_ID_BYTES, h->request_id, h->request_id_len);
	hash = XXH3_128bits_withSeed(name, SESSION_ID_BYTES + h->request_id_len, h->sequence);
	memcpy(ret + 1, &hash, sizeof hash);
}

static uint64_t read_u64_at(const struct dedup_item *item, size_t at)
{
	struct cursor c = cursor_of(item->result + at, sizeof(uint64_t));
	uint64_t v = 0;
	enum status st = cursor_u64(&c, &v);

	assert(item->result_len > RESULT_OFFSET && st == ST_OK);
	(void)st;
	return v;
}

static bool is_expired(const struct dedup_item *item, int64_t now_ms)
{
	return now_ms - (int64_t)read_u64_at(item, 0) > REQUEST_ID_TTL_MS;
}

static bool lookup_by_request_id(const struct store *s, const struct command *cmd,
                                 struct store_reply *reply)
{
	const struct dedup_item *item;
	uint8_t key[REQUEST_KEY_BYTES];
	enum status st;

	build_dedup_key(cmd, key);
	item = dedup_find(&s->by_request_id, key, sizeof key);
	if (item == NULL || is_expired(item, cmd->head.now_ms))
		return false;
	if (read_u64_at(item, FINGERPRINT_OFFSET) != command_fingerprint(cmd)) {
		reply->result = RESULT_REUSED;
		return true;
	}
	st = store_result_decode(item->result + RESULT_OFFSET, item->result_len - RESULT_OFFSET,
	                         reply);
	assert(st == ST_OK);
	(void)st;
	return true;
}

static void evict_oldest_request_id(struct store *s)
{
	const struct dedup_item *item = dedup_at(&s->by_request_id, 0);
	struct store_reply reply;

	if (store_result_decode(item->result + RESULT_OFFSET, item->result_len - RESULT_OFFSET,
	                        &reply) == ST_OK &&
	    reply.revision > s->request_id_floor)
		s->request_id_floor = reply.revision;
	dedup_evict_oldest(&s->by_request_id);
}

uint64_t store_request_id_floor(const struct store *s)
{
	return s->request_id_floor;
}

static enum status record_by_request_id(struct store *s, const struct command *cmd,
                                        const struct store_reply *reply)
{
	const uint64_t words[2] = {(uint64_t)cmd->head.now_ms, command_fingerprint(cmd)};
	uint8_t value[DEDUP_RESULT_MAX];
	uint8_t key[REQUEST_KEY_BYTES];
	unsigned i;

	build_dedup_key(cmd, key);
	for (i = 0; i < RESULT_OFFSET; i++)
		value[i] = (uint8_t)(words[i / 8] >> (56 - 8 * (i % 8)));
	store_begin_meta_change(s);
	while (s->by_request_id.n > 0 &&
	       (dedup_next_victim(&s->by_request_id) != NULL ||
	        is_expired(dedup_at(&s->by_request_id, 0), cmd->head.now_ms)))
		evict_oldest_request_id(s);
	return dedup_add(&s->by_request_id, key, sizeof key, value,
	                 RESULT_OFFSET + result_encode(reply, value + RESULT_OFFSET));
}

/* --- Deduplication by sequence number (per object) ------------------------------------------- */

static bool lookup_by_sequence(struct object *o, const struct command *cmd,
                               struct store_reply *reply)
{
	void **sequence = object_ops_of(o->kind)->sequence_slot(o, false);

	if (sequence == NULL || *sequence == NULL)
		return false;
	switch (sequence_find(*sequence, cmd->head.sequence, command_fingerprint(cmd), reply)) {
	case ST_OK:
		return true;
	case ST_EXISTS:
		reply->result = RESULT_REUSED;
		return true;
	case ST_UNKNOWN:
		reply->result = RESULT_TOO_OLD;
		return true;
	default:
		return false;
	}
}

static enum status record_by_sequence(struct store *s, struct object *o, const struct command *cmd,
                                      const struct store_reply *reply)
{
	enum status st = ST_OK;
	void **sequence;

	store_begin_change(s, o);
	sequence = object_ops_of(o->kind)->sequence_slot(o, true);
	if (sequence == NULL)
		st = ST_NOMEM;
	else if (*sequence == NULL)
		st = sequence_new(sequence);
	if (st == ST_OK)
		st = sequence_add(*sequence, cmd->head.sequence, command_fingerprint(cmd), reply);
	store_end_change(s, o);
	return st;
}

/* --- Public interface ------------------------------------------------------------------------ */

/* Return true if cmd is subject to deduplication. Upload commands are exempt because they detect
 * duplicates themselves. */
static bool needs_dedup(const struct command *cmd)
{
	return (cmd->head.sequence != 0 || cmd->head.request_id_len > 0) &&
	       cmd->type != COMMAND_UPLOAD && cmd->type != COMMAND_UPLOAD_DELETE;
}

bool retry_lookup(const struct store *s, const struct command *cmd, struct store_reply *reply)
{
	const bool by_request_id = cmd->head.sequence == 0;
	struct object *o;

	if (!needs_dedup(cmd))
		return false;
	if (!command_has_id(cmd->type) ||
	    (is_create(cmd) && cmd->head.request_id_len != CREATE_REQUEST_ID_BYTES)) {
		reply->result = RESULT_BAD_REQUEST_ID;
		return true;
	}
	o = is_create(cmd) ? NULL : store_find_object(s, &cmd->id);
	/* Do not reveal cached results to another principal; normal processing rejects the
	 * command. */
	if (o != NULL && !command_permitted(o, cmd))
		return false;
	if ((by_request_id || is_delete(cmd)) && lookup_by_request_id(s, cmd, reply))
		return true;
	return !by_request_id && o != NULL && lookup_by_sequence(o, cmd, reply);
}

/* Return true if the target does not exist or the command can never succeed: epochs only increase,
 * and an upload is consumed by the first command that references it. A retry is rejected again, so
 * the result is not cached and the identifier remains available to a legitimate caller. */
static bool is_permanent_rejection(enum store_result result)
{
	return result == RESULT_NOT_FOUND || result == RESULT_WRONG_PRINCIPAL ||
	       result == RESULT_STALE_EPOCH || result == RESULT_NO_UPLOAD ||
	       result == RESULT_UPLOAD_INCOMPLETE;
}

enum status retry_record(struct store *s, const struct command *cmd,
                         const struct store_reply *reply)
{
	struct object *o;

	if (!needs_dedup(cmd) || is_permanent_rejection(reply->result))
		return ST_OK;
	o = is_create(cmd) ? NULL : store_find_object(s, &cmd->id);
	if (cmd->head.sequence != 0 && o != NULL)
		return record_by_sequence(s, o, cmd, reply);
	return record_by_request_id(s, cmd, reply);
}
