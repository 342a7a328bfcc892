#include "store/retry.h"

#include <assert.h>
#include <string.h>

#include <xxhash.h>

#include "base/cursor.h"
#include "store/commands.h"
#include "store/result.h"
#include "store/sequence.h"

/* Layout of a value in the request ID table: u64 timestamp, u64 command fingerprint, encoded
 * result. */
enum { AT_BODY = 8, AT_RESULT = NAMED_PREFIX };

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
static uint64_t body_of(const struct command *cmd)
{
	const uint64_t type = (uint64_t)cmd->type;

	if (cmd->type == COMMAND_CREATE)
		return XXH64(cmd->attrs.principal, cmd->attrs.principal_len, type);
	/* Each attempt uses a new upload, so hash the value's checksum and not the upload ID. */
	return XXH64(cmd->body.at, cmd->body.left, type ^ cmd->head.upload_sum);
}

/* --- Deduplication by request ID (store-wide) ------------------------------------------------ */

/* Build the deduplication key. A create is keyed by its unguessable request ID. Other commands are
 * keyed by a hash of the object ID, request ID and sequence number. */
static void name_key(const struct command *cmd, uint8_t ret[NAME_KEY_BYTES])
{
	const struct command_head *h = &cmd->head;
	uint8_t name[SESSION_ID_BYTES + REQUEST_ID_MAX];
	XXH128_hash_t hash;

	ret[0] = is_create(cmd) ? (uint8_t)cmd->type : 0;
	if (is_create(cmd)) {
		assert(h->request_id_len == CREATE_ID_BYTES);
		memcpy(ret + 1, h->request_id, CREATE_ID_BYTES);
		return;
	}
	memcpy(name, cmd->id.bytes, SESSION_ID_BYTES);
	if (h->request_id_len > 0)
		memcpy(name + SESSION_ID_BYTES, h->request_id, h->request_id_len);
	hash = XXH3_128bits_withSeed(name, SESSION_ID_BYTES + h->request_id_len, h->sequence);
	memcpy(ret + 1, &hash, sizeof hash);
}

static uint64_t word_at(const struct recent_item *item, size_t at)
{
	struct cursor c = cursor_of(item->result + at, sizeof(uint64_t));
	uint64_t v = 0;
	enum status st = cursor_u64(&c, &v);

	assert(item->result_len > AT_RESULT && st == ST_OK);
	(void)st;
	return v;
}

static bool is_forgotten(const struct recent_item *item, int64_t now_ms)
{
	return now_ms - (int64_t)word_at(item, 0) > RETRY_ID_MS;
}

static bool name_known(const struct store *s, const struct command *cmd,
                       struct store_answer *answer)
{
	const struct recent_item *item;
	uint8_t key[NAME_KEY_BYTES];
	enum status st;

	name_key(cmd, key);
	item = recent_find(&s->named, key, sizeof key);
	if (item == NULL || is_forgotten(item, cmd->head.now_ms))
		return false;
	if (word_at(item, AT_BODY) != body_of(cmd)) {
		answer->result = RESULT_REUSED;
		return true;
	}
	st = store_result_decode(item->result + AT_RESULT, item->result_len - AT_RESULT, answer);
	assert(st == ST_OK);
	(void)st;
	return true;
}

static enum status name_keep(struct store *s, const struct command *cmd,
                             const struct store_answer *answer)
{
	const uint64_t words[2] = {(uint64_t)cmd->head.now_ms, body_of(cmd)};
	uint8_t value[RECENT_RESULT_MAX];
	uint8_t key[NAME_KEY_BYTES];
	unsigned i;

	name_key(cmd, key);
	for (i = 0; i < AT_RESULT; i++)
		value[i] = (uint8_t)(words[i / 8] >> (56 - 8 * (i % 8)));
	store_change_rest(s);
	while (s->named.n > 0 && is_forgotten(recent_at(&s->named, 0), cmd->head.now_ms))
		recent_drop(&s->named);
	return recent_add(&s->named, key, sizeof key, value,
	                  AT_RESULT + result_encode(answer, value + AT_RESULT));
}

/* --- Deduplication by sequence number (per object) ------------------------------------------- */

static bool number_known(struct object *o, const struct command *cmd, struct store_answer *answer)
{
	void **sequence = object_ops_of(o->kind)->sequence(o, false);

	if (sequence == NULL || *sequence == NULL)
		return false;
	switch (sequence_find(*sequence, cmd->head.sequence, body_of(cmd), answer)) {
	case ST_OK:
		return true;
	case ST_EXISTS:
		answer->result = RESULT_REUSED;
		return true;
	case ST_UNKNOWN:
		answer->result = RESULT_TOO_OLD;
		return true;
	default:
		return false;
	}
}

static enum status number_keep(struct store *s, struct object *o, const struct command *cmd,
                               const struct store_answer *answer)
{
	enum status st = ST_OK;
	void **sequence;

	store_change(s, o);
	sequence = object_ops_of(o->kind)->sequence(o, true);
	if (sequence == NULL)
		st = ST_NOMEM;
	else if (*sequence == NULL)
		st = sequence_new(sequence);
	if (st == ST_OK)
		st = sequence_add(*sequence, cmd->head.sequence, body_of(cmd), answer);
	store_changed(s, o);
	return st;
}

/* --- Public interface ------------------------------------------------------------------------ */

/* Return true if cmd is subject to deduplication. Upload commands are exempt because they detect
 * duplicates themselves. */
static bool is_named(const struct command *cmd)
{
	return (cmd->head.sequence != 0 || cmd->head.request_id_len > 0) &&
	       cmd->type != COMMAND_UPLOAD && cmd->type != COMMAND_UPLOAD_DELETE;
}

bool retry_known(const struct store *s, const struct command *cmd, struct store_answer *answer)
{
	const bool by_name = cmd->head.sequence == 0;
	struct object *o;

	if (!is_named(cmd))
		return false;
	if (!command_has_id(cmd->type) ||
	    (is_create(cmd) && cmd->head.request_id_len != CREATE_ID_BYTES)) {
		answer->result = RESULT_REQUEST_ID;
		return true;
	}
	o = is_create(cmd) ? NULL : store_object(s, &cmd->id);
	/* Do not reveal cached results to another principal; normal processing rejects the
	 * command. */
	if (o != NULL && !command_permitted(o, cmd))
		return false;
	if ((by_name || is_delete(cmd)) && name_known(s, cmd, answer))
		return true;
	return !by_name && o != NULL && number_known(o, cmd, answer);
}

/* Return true if the target does not exist or the command can never succeed: epochs only increase,
 * and an upload is consumed by the first command that references it. A retry is rejected again, so
 * the result is not cached and the identifier remains available to a legitimate caller. */
static bool is_refused_for_good(enum store_result result)
{
	return result == RESULT_NOT_FOUND || result == RESULT_PRINCIPAL ||
	       result == RESULT_STALE_EPOCH || result == RESULT_NO_UPLOAD ||
	       result == RESULT_UPLOAD_PARTS;
}

enum status retry_keep(struct store *s, const struct command *cmd,
                       const struct store_answer *answer)
{
	struct object *o;

	if (!is_named(cmd) || is_refused_for_good(answer->result))
		return ST_OK;
	o = is_create(cmd) ? NULL : store_object(s, &cmd->id);
	if (cmd->head.sequence != 0 && o != NULL)
		return number_keep(s, o, cmd, answer);
	return name_keep(s, cmd, answer);
}
