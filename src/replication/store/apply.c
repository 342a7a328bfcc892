/* Applies committed commands to the store. A command resent by its origin node is detected in the
 * deduplication table, and a client retry by its sequence number or request ID (retry.c). Both
 * return the cached result and have no other effect. Only new commands are executed (commands.c).
 * The outcome depends on nothing but the store and the command. */
#include <assert.h>
#include <string.h>

#include "lib/base/cursor.h"
#include "replication/store/commands.h"
#include "replication/store/expendable.h"
#include "replication/store/internal.h"
#include "replication/store/retry.h"

/* Build a command's deduplication key: its origin ID and sequence number, both big-endian. */
static void origin_dedup_key(const struct command_origin *origin, uint8_t ret[ORIGIN_KEY_BYTES])
{
	unsigned i;

	for (i = 0; i < 8; i++) {
		ret[i] = (uint8_t)(origin->id >> (56 - 8 * i));
		ret[8 + i] = (uint8_t)(origin->seq >> (56 - 8 * i));
	}
}

static struct origin_floor *origin_find(struct store *s, uint64_t id)
{
	size_t i;

	for (i = 0; i < s->n_origins; i++) {
		if (s->origins[i].id == id)
			return &s->origins[i];
	}
	return NULL;
}

/* Mark an origin as used, creating its record if necessary. If the table is full, evict the least
 * recently used origin. */
static void origin_touch(struct store *s, uint64_t id)
{
	struct origin_floor *o = origin_find(s, id);
	size_t oldest = 0;
	size_t i;

	if (o == NULL) {
		if (s->n_origins == ORIGINS_MAX) {
			for (i = 1; i < s->n_origins; i++) {
				if (s->origins[i].last_index < s->origins[oldest].last_index)
					oldest = i;
			}
			s->origins_digest -= origin_hash(&s->origins[oldest]);
			s->n_origins--;
			memmove(&s->origins[oldest], &s->origins[oldest + 1],
			        (s->n_origins - oldest) * sizeof s->origins[0]);
		}
		o = &s->origins[s->n_origins++];
		o->id = id;
		o->seq = 0;
	} else {
		s->origins_digest -= origin_hash(o);
	}
	o->last_index = s->index;
	s->origins_digest += origin_hash(o);
}

/* If the next insertion will evict a cached result, raise its origin's floor to that command's
 * sequence number. */
static void advance_origin_floor(struct store *s)
{
	const struct dedup_item *item = dedup_next_victim(&s->by_origin);
	struct origin_floor *o;
	struct cursor c;
	uint64_t id;
	uint64_t seq;

	if (item == NULL)
		return;
	c = cursor_of(item->key, item->key_len);
	if (cursor_u64(&c, &id) != ST_OK || cursor_u64(&c, &seq) != ST_OK)
		return;
	o = origin_find(s, id);
	if (o == NULL || o->seq >= seq)
		return;
	s->origins_digest -= origin_hash(o);
	o->seq = seq;
	s->origins_digest += origin_hash(o);
}

static bool is_stale(struct store *s, const struct command *cmd)
{
	const struct origin_floor *o = origin_find(s, cmd->head.origin.id);

	return o != NULL && cmd->head.origin.seq <= o->seq;
}

static enum status cache_result(struct store *s, const struct command *cmd, const uint8_t *result,
                                size_t len)
{
	uint8_t key[ORIGIN_KEY_BYTES];

	if (cmd->head.origin.id == 0)
		return ST_OK;
	store_begin_meta_change(s);
	origin_touch(s, cmd->head.origin.id);
	advance_origin_floor(s);
	origin_dedup_key(&cmd->head.origin, key);
	return dedup_add(&s->by_origin, key, ORIGIN_KEY_BYTES, result, len);
}

static bool needs_version_0_12(const struct command_header *head)
{
	return head->is_quiet || (head->guards & GUARD_LAST_EVENT) != 0 ||
	       head->lifetime.kind == LIFETIME_FINAL_EXPENDABLE;
}

/* Return whether the state version rules out this command. Only upgrades are accepted before the
 * first upgrade. An upgrade is too new only on a node that supports fewer versions than its
 * peers. */
static bool is_version_unsupported(struct store *s, const struct command *cmd)
{
	const uint64_t version = cmd->fields.numbers[0];

	if (s->version < STATE_VERSION_0_12 && needs_version_0_12(&cmd->head))
		return true;
	if (cmd->head.lifetime.kind != LIFETIME_NONE)
		return s->version < STATE_VERSION_LIFETIMES;
	if (cmd->type != COMMAND_UPGRADE)
		return s->version == STATE_VERSION_NONE;
	if (version > s->max_version)
		store_observe_version(s, version < UINT32_MAX ? (uint32_t)version : UINT32_MAX);
	return version == STATE_VERSION_NONE || version > s->max_version;
}

/* A rejected command has no effect, so it can be executed again once there is more room. */
static enum status execute_making_room(struct store *s, const struct command *cmd,
                                       struct store_reply *reply)
{
	enum status st;

	do {
		*reply = (struct store_reply){.result = RESULT_OK, .id = cmd->id};
		st = command_execute(s, cmd, reply);
		if (st != ST_OK)
			return st;
		st = expendable_cut_one(s, cmd, reply->result);
	} while (st == ST_OK);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Execute a command not yet seen from its origin, unless it is a client retry, and cache the
 * result. */
static enum status apply_new(struct store *s, struct command *cmd, struct buf *result)
{
	const struct store_reply upload = upload_consume(s, cmd);
	struct store_reply reply = {.result = RESULT_OK, .id = cmd->id};
	uint8_t encoded[RESULT_BYTES_MAX];
	enum status st = ST_OK;
	size_t len;

	if (!retry_lookup(s, cmd, &reply)) {
		if (upload.result == RESULT_OK)
			st = execute_making_room(s, cmd, &reply);
		else
			reply = upload;
		s->result_counts[reply.result]++;
		if (st == ST_OK)
			st = retry_record(s, cmd, &reply);
	}
	upload_release(cmd);
	if (st != ST_OK)
		return st;
	len = result_encode(&reply, encoded);
	st = cache_result(s, cmd, encoded, len);
	if (st != ST_OK)
		return st;
	buf_bytes(result, encoded, len);
	return buf_status(result);
}

static enum status encode_rejection(enum store_result reason, struct buf *result)
{
	const struct store_reply reply = {.result = reason};
	uint8_t encoded[RESULT_BYTES_MAX];
	size_t len = result_encode(&reply, encoded);

	buf_bytes(result, encoded, len);
	return buf_status(result);
}

/* Advance the log clock, which never goes backward, even across leader changes. */
static void advance_log_clock(struct store *s, struct command_header *h)
{
	if (h->now_ms > s->time_ms || h->wall_ms != s->wall_ms)
		store_begin_meta_change(s);
	if (h->now_ms > s->time_ms)
		s->time_ms = h->now_ms;
	s->wall_ms = h->wall_ms;
	h->now_ms = s->time_ms;
}

enum status store_apply(struct store *s, uint64_t index, const uint8_t *bytes, size_t len,
                        struct buf *result)
{
	const struct dedup_item *cached;
	uint8_t key[ORIGIN_KEY_BYTES];
	struct command cmd;
	struct parse_error fault;
	enum status st;

	assert(index >= s->index);
	s->entry_pos = index == s->index ? s->entry_pos + 1 : 0;
	s->prev_index = s->index;
	s->index = index;
	st = command_decode(bytes, len, &cmd, &fault);
	if (st != ST_OK)
		return encode_rejection(
		    st == ST_UNSUPPORTED ? RESULT_UNSUPPORTED : RESULT_MALFORMED, result);
	if (is_version_unsupported(s, &cmd))
		return encode_rejection(RESULT_UNSUPPORTED, result);
	if (cmd.type != COMMAND_CHECKPOINT)
		advance_log_clock(s, &cmd.head); /* a checkpoint must not change the state */
	origin_dedup_key(&cmd.head.origin, key);
	cached = cmd.head.origin.id == 0 ? NULL : dedup_find(&s->by_origin, key, ORIGIN_KEY_BYTES);
	if (cached != NULL) {
		buf_bytes(result, cached->result, cached->result_len);
		return buf_status(result);
	}
	if (is_stale(s, &cmd))
		return encode_rejection(RESULT_STALE, result);
	return apply_new(s, &cmd, result);
}
