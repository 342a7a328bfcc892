/* Applies committed commands to the store. A command resent by its origin node is detected in the
 * deduplication table, and a client retry by its sequence number or request ID (retry.c). Both
 * return the cached result and have no other effect. Only new commands are executed (commands.c).
 * The outcome depends on nothing but the store and the command. */
#include <assert.h>
#include <string.h>

#include "base/cursor.h"
#include "store/commands.h"
#include "store/internal.h"
#include "store/retry.h"

void pair_key(const struct origin *origin, uint8_t ret[PAIR_BYTES])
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
static void origin_note(struct store *s, uint64_t id)
{
	struct origin_floor *o = origin_find(s, id);
	size_t oldest = 0;
	size_t i;

	if (o == NULL) {
		if (s->n_origins == ORIGINS_MAX) {
			for (i = 1; i < s->n_origins; i++) {
				if (s->origins[i].used < s->origins[oldest].used)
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
	o->used = s->index;
	s->origins_digest += origin_hash(o);
}

/* If the next insertion will evict a cached result, raise its origin's floor to that command's
 * sequence number. */
static void pairs_forget(struct store *s)
{
	const struct recent_item *item = recent_victim(&s->pairs);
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

static enum status result_keep(struct store *s, const struct command *cmd, const uint8_t *result,
                               size_t len)
{
	uint8_t key[PAIR_BYTES];

	if (cmd->head.origin.id == 0)
		return ST_OK;
	store_change_rest(s);
	origin_note(s, cmd->head.origin.id);
	pairs_forget(s);
	pair_key(&cmd->head.origin, key);
	return recent_add(&s->pairs, key, PAIR_BYTES, result, len);
}

/* Return whether the state version rules out this command. Only upgrades are accepted before the
 * first upgrade. An upgrade is too new only on a node that supports fewer versions than its
 * peers. */
static bool is_beyond(struct store *s, const struct command *cmd)
{
	const uint64_t version = cmd->fields.numbers[0];

	if (cmd->type != COMMAND_UPGRADE)
		return s->version == STATE_VERSION_NONE;
	if (version > s->newest)
		store_meet(s, version < UINT32_MAX ? (uint32_t)version : UINT32_MAX);
	return version == STATE_VERSION_NONE || version > s->newest;
}

/* Execute a command not yet seen from its origin, unless it is a client retry, and cache the
 * result. */
static enum status apply_new(struct store *s, struct command *cmd, struct buf *result)
{
	const struct store_answer upload = upload_take(s, cmd);
	struct store_answer answer = {.result = RESULT_OK, .id = cmd->id};
	uint8_t encoded[RESULT_BYTES_MAX];
	enum status st = ST_OK;
	size_t len;

	if (!retry_known(s, cmd, &answer)) {
		if (upload.result == RESULT_OK)
			st = command_carry_out(s, cmd, &answer);
		else
			answer = upload;
		s->answered[answer.result]++;
		if (st == ST_OK)
			st = retry_keep(s, cmd, &answer);
	}
	upload_release(cmd);
	if (st != ST_OK)
		return st;
	len = result_encode(&answer, encoded);
	st = result_keep(s, cmd, encoded, len);
	if (st != ST_OK)
		return st;
	buf_bytes(result, encoded, len);
	return buf_status(result);
}

static enum status answer_only(enum store_result why, struct buf *result)
{
	const struct store_answer answer = {.result = why};
	uint8_t encoded[RESULT_BYTES_MAX];
	size_t len = result_encode(&answer, encoded);

	buf_bytes(result, encoded, len);
	return buf_status(result);
}

/* Advance the log clock, which never goes backward, even across leader changes. */
static void take_time(struct store *s, struct command_head *h)
{
	if (h->now_ms > s->time_ms || h->wall_ms != s->wall_ms)
		store_change_rest(s);
	if (h->now_ms > s->time_ms)
		s->time_ms = h->now_ms;
	s->wall_ms = h->wall_ms;
	h->now_ms = s->time_ms;
}

enum status store_apply(struct store *s, uint64_t index, const uint8_t *bytes, size_t len,
                        struct buf *result)
{
	const struct recent_item *known;
	uint8_t key[PAIR_BYTES];
	struct command cmd;
	struct fault fault;
	enum status st;

	assert(index >= s->index);
	s->nth = index == s->index ? s->nth + 1 : 0;
	s->before = s->index;
	s->index = index;
	st = command_decode(bytes, len, &cmd, &fault);
	if (st != ST_OK)
		return answer_only(st == ST_UNSUPPORTED ? RESULT_UNSUPPORTED : RESULT_MALFORMED,
		                   result);
	if (is_beyond(s, &cmd))
		return answer_only(RESULT_UNSUPPORTED, result);
	if (cmd.type != COMMAND_MARK)
		take_time(s, &cmd.head); /* a checkpoint must not change the state */
	pair_key(&cmd.head.origin, key);
	known = cmd.head.origin.id == 0 ? NULL : recent_find(&s->pairs, key, PAIR_BYTES);
	if (known != NULL) {
		buf_bytes(result, known->result, known->result_len);
		return buf_status(result);
	}
	if (is_stale(s, &cmd))
		return answer_only(RESULT_STALE, result);
	return apply_new(s, &cmd, result);
}
