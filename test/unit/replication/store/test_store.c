#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/prng.h"
#include "replication/store/command.h"
#include "replication/store/limits.h"
#include "support/state.h"
#include "testing.h"

static const struct command_header empty_header;
static const struct session_attrs no_attrs;

static struct session_id make_id(unsigned number)
{
	struct session_id id = {.bytes = {0}};

	id.bytes[0] = (uint8_t)number;
	id.bytes[1] = (uint8_t)(number >> 8);
	id.bytes[2] = (uint8_t)(number >> 16);
	return id;
}

static struct command_header make_header(uint64_t origin, uint64_t seq)
{
	struct command_header h = empty_header;

	h.origin.id = origin;
	h.origin.seq = seq;
	h.now_ms = (int64_t)(1000 + seq);
	return h;
}

static struct store_reply apply(struct store *s, struct buf *command)
{
	struct store_reply reply;
	struct parse_error fault;
	struct buf result;

	assert_int_equal(buf_status(command), ST_OK);
	buf_init(&result, 64);
	(void)!command_check(command->base, command->len, &fault);
	assert_int_equal(store_apply(s, store_index(s) + 1, command->base, command->len, &result),
	                 ST_OK);
	assert_int_equal(store_result_decode(result.base, result.len, &reply), ST_OK);
	buf_close(&result);
	buf_reset(command);
	return reply;
}

static struct store_reply create(struct store *s, const struct command_header *h, unsigned number,
                                 size_t info_len)
{
	const struct session_id id = make_id(number);
	struct store_reply reply;
	uint8_t *info = calloc(1, info_len + 1);
	const struct session_attrs attrs = {.info = info, .info_len = info_len};
	struct buf b;

	assert_non_null(info);
	buf_init(&b, 1 << 20);
	command_create(&b, h, &id, &attrs);
	reply = apply(s, &b);
	buf_close(&b);
	free(info);
	return reply;
}

static struct store_reply put_key(struct store *s, const struct command_header *h, unsigned number,
                                  size_t key_len, size_t value_len, uint8_t fill)
{
	const struct session_id id = make_id(number);
	struct store_reply reply;
	uint8_t *bytes = malloc(key_len + value_len + 1);
	const struct command_key key = {.bytes = bytes, .len = key_len};
	struct buf b;

	assert_non_null(bytes);
	memset(bytes, fill, key_len + value_len + 1);
	buf_init(&b, 1 << 20);
	command_put(&b, h, &id, &key, bytes + key_len, value_len);
	reply = apply(s, &b);
	buf_close(&b);
	free(bytes);
	return reply;
}

static struct store_reply delete_session(struct store *s, const struct command_header *h,
                                         unsigned number)
{
	const struct session_id id = make_id(number);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, 1024);
	command_delete(&b, h, &id);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

static struct store *new_store(void)
{
	struct store *s;

	assert_int_equal(test_store_new(&s), ST_OK);
	return s;
}

TEST(session_exists_from_create_to_delete)
{
	struct command_header h = make_header(7, 1);
	const struct session_id id = make_id(1);
	struct session_view view;
	struct store_reply reply;
	struct store *s = new_store();

	reply = create(s, &h, 1, 10);
	assert_int_equal(reply.result, RESULT_OK);
	assert_true(reply.revision == 1 && reply.epoch == (uint64_t)1 << EPOCH_POSITION_BITS);
	h = make_header(7, 2);
	assert_int_equal(create(s, &h, 1, 10).result, RESULT_EXISTS);
	h = make_header(7, 3);
	assert_int_equal(put_key(s, &h, 2, 1, 1, 'x').result, RESULT_NOT_FOUND);
	h = make_header(7, 4);
	reply = put_key(s, &h, 1, 3, 5, 'x');
	assert_int_equal(reply.result, RESULT_OK);
	assert_true(reply.revision == 4);
	assert_int_equal(store_get_session(s, &id, &view), ST_OK);
	assert_true(view.active_ms == 1004);
	assert_true(view.revision == 4 && view.n_keys == 1 && view.info_len == 10);
	h = make_header(7, 5);
	reply = delete_session(s, &h, 1);
	assert_int_equal(reply.result, RESULT_OK);
	assert_int_equal(store_get_session(s, &id, &view), ST_NOT_FOUND);
	h = make_header(7, 6);
	assert_int_equal(delete_session(s, &h, 1).result, RESULT_NOT_FOUND);
	assert_int_equal(store_session_count(s), 0);
	assert_int_equal(store_bytes(s), 0);
	store_free(s);
}

TEST(command_resent_by_node_takes_effect_once)
{
	struct command_header h = make_header(7, 1);
	struct store_reply first;
	struct store_reply second;
	struct store *s = new_store();

	(void)create(s, &h, 1, 0);
	h = make_header(7, 2);
	first = put_key(s, &h, 1, 1, 1, 'x');
	h = make_header(7, 3);
	(void)put_key(s, &h, 1, 1, 1, 'y');
	h = make_header(7, 2);
	second = put_key(s, &h, 1, 1, 1, 'x');
	assert_true(first.revision == second.revision && second.result == RESULT_OK);
	/* Failed results are cached too. */
	h = make_header(7, 4);
	assert_int_equal(put_key(s, &h, 5, 1, 1, 'x').result, RESULT_NOT_FOUND);
	h = make_header(7, 5);
	(void)create(s, &h, 5, 0);
	h = make_header(7, 4);
	assert_int_equal(put_key(s, &h, 5, 1, 1, 'x').result, RESULT_NOT_FOUND);
	store_free(s);
}

TEST(command_evicted_from_dedup_table_is_rejected)
{
	struct command_header h;
	struct store *s = new_store();
	uint64_t i;

	for (i = 1; i <= DEDUP_ENTRIES_MAX + 10; i++) {
		h = make_header(7, i);
		(void)delete_session(s, &h, 1);
	}
	h = make_header(7, 5);
	assert_int_equal(create(s, &h, 1, 0).result, RESULT_STALE);
	h = make_header(7, 11);
	assert_int_equal(create(s, &h, 1, 0).result, RESULT_NOT_FOUND);
	/* Sequence numbers are tracked separately for each node. */
	h = make_header(8, 5);
	assert_int_equal(create(s, &h, 1, 0).result, RESULT_OK);
	store_free(s);
}

TEST(each_limit_has_distinct_result)
{
	struct store *s = new_store();
	struct command_header h;
	uint64_t seq = 0;
	struct buf b;
	unsigned i;

	h = make_header(7, ++seq);
	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &h, &(struct store_limits){.session_bytes = SESSION_BYTES_MIN});
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	buf_close(&b);
	h = make_header(7, ++seq);
	assert_int_equal(create(s, &h, 1, SESSION_INFO_MAX + 1).result, RESULT_INFO_LIMIT);
	h = make_header(7, ++seq);
	assert_int_equal(create(s, &h, 1, SESSION_INFO_MAX).result, RESULT_OK);
	h = make_header(7, ++seq);
	assert_int_equal(put_key(s, &h, 1, 0, 1, 'k').result, RESULT_KEY_LIMIT);
	h = make_header(7, ++seq);
	assert_int_equal(put_key(s, &h, 1, SESSION_KEY_MAX + 1, 1, 'k').result, RESULT_KEY_LIMIT);
	h = make_header(7, ++seq);
	assert_int_equal(put_key(s, &h, 1, 1, INLINE_VALUE_MAX + 1, 'k').result,
	                 RESULT_VALUE_LIMIT);
	for (i = 0; i < SESSION_BYTES_MIN / INLINE_VALUE_MAX - 1; i++) {
		h = make_header(7, ++seq);
		assert_int_equal(put_key(s, &h, 1, 1, INLINE_VALUE_MAX, (uint8_t)('a' + i)).result,
		                 RESULT_OK);
	}
	h = make_header(7, ++seq);
	assert_int_equal(put_key(s, &h, 1, 1, INLINE_VALUE_MAX, 'z').result, RESULT_SESSION_LIMIT);
	/* Replacing a value with one of the same size does not grow the session. */
	h = make_header(7, ++seq);
	assert_int_equal(put_key(s, &h, 1, 1, INLINE_VALUE_MAX, 'a').result, RESULT_OK);
	assert_int_equal(store_result_count(s, RESULT_INFO_LIMIT), 1);
	assert_int_equal(store_result_count(s, RESULT_KEY_LIMIT), 2);
	assert_int_equal(store_result_count(s, RESULT_VALUE_LIMIT), 1);
	assert_int_equal(store_result_count(s, RESULT_SESSION_LIMIT), 1);
	assert_int_equal(store_result_count(s, RESULT_SESSIONS_LIMIT), 0);
	/* A retry that receives its cached result is not counted again. */
	h = make_header(7, seq - 1);
	assert_int_equal(put_key(s, &h, 1, 1, INLINE_VALUE_MAX, 'z').result, RESULT_SESSION_LIMIT);
	assert_int_equal(store_result_count(s, RESULT_SESSION_LIMIT), 1);
	store_free(s);
}

TEST(malformed_and_unknown_commands_change_nothing)
{
	struct store_reply reply;
	struct store *s = new_store();
	const uint8_t unknown[] = {9, 1, 0};
	const uint8_t type[] = {1, 99, 0};
	const uint8_t truncated[] = {1, 1, 0};
	struct buf b;

	buf_init(&b, 64);
	buf_bytes(&b, unknown, sizeof unknown);
	reply = apply(s, &b);
	assert_int_equal(reply.result, RESULT_UNSUPPORTED);
	buf_bytes(&b, type, sizeof type);
	assert_int_equal(apply(s, &b).result, RESULT_UNSUPPORTED);
	buf_bytes(&b, truncated, sizeof truncated);
	assert_int_equal(apply(s, &b).result, RESULT_MALFORMED);
	assert_int_equal(store_session_count(s), 0);
	buf_close(&b);
	store_free(s);
}

TEST(session_id_round_trips_through_text)
{
	struct session_id id = make_id(0xabcdef);
	char text[SESSION_ID_STR_SIZE];
	struct session_id parsed;

	session_id_format(&id, text);
	assert_string_equal(text, "efcdab00000000000000000000000000");
	assert_int_equal(session_id_parse(text, 32, &parsed), ST_OK);
	assert_memory_equal(&id, &parsed, sizeof id);
	assert_int_equal(session_id_parse(text, 31, &parsed), ST_INVALID);
	text[4] = 'g';
	assert_int_equal(session_id_parse(text, 32, &parsed), ST_INVALID);
}

static void assert_ascending(void *arg, const struct session_view *view)
{
	struct session_id *last = arg;

	assert_true(memcmp(last->bytes, view->id.bytes, SESSION_ID_BYTES) < 0);
	*last = view->id;
}

TEST(sessions_are_listed_in_id_order)
{
	struct command_header h = make_header(0, 0);
	struct session_id last = make_id(0);
	struct store *s = new_store();
	struct prng prng = {3};
	unsigned i;

	for (i = 0; i < 500; i++)
		(void)create(s, &h, 1 + (unsigned)(prng_next(&prng) % 100000), 0);
	(void)store_list_sessions(s, NULL, SIZE_MAX, assert_ascending, &last);
	store_free(s);
}

/* Reference model: the expected sessions and keys, in plain arrays. */
enum { MODEL_SESSIONS = 12, MODEL_KEYS = 5, MODEL_STEPS = 4000 };

struct model {
	bool exists[MODEL_SESSIONS];
	int value[MODEL_SESSIONS][MODEL_KEYS]; /* -1 if the key does not exist */
};

static size_t model_count(const struct model *m)
{
	size_t n = 0;
	unsigned i;

	for (i = 0; i < MODEL_SESSIONS; i++)
		n += m->exists[i];
	return n;
}

static void assert_model(const struct store *s, const struct model *m)
{
	unsigned i;
	unsigned k;

	assert_int_equal(store_session_count(s), model_count(m));
	for (i = 0; i < MODEL_SESSIONS; i++) {
		const struct session_id id = make_id(i);
		struct session_view view;

		assert_int_equal(store_get_session(s, &id, &view),
		                 m->exists[i] ? ST_OK : ST_NOT_FOUND);
		for (k = 0; m->exists[i] && k < MODEL_KEYS; k++) {
			const uint8_t key = (uint8_t)('a' + k);
			const uint8_t *value;
			size_t len;

			if (m->value[i][k] < 0) {
				assert_int_equal(store_get_value(s, &id, &key, 1, &value, &len),
				                 ST_NOT_FOUND);
				continue;
			}
			assert_int_equal(store_get_value(s, &id, &key, 1, &value, &len), ST_OK);
			assert_int_equal(len, (size_t)(1 + m->value[i][k] % 7));
			assert_int_equal(value[0], (uint8_t)m->value[i][k]);
		}
	}
}

static void model_put(struct buf *b, const struct command_header *h, const struct session_id *id,
                      unsigned k, int value)
{
	const uint8_t key = (uint8_t)('a' + k);
	const struct command_key where = {.bytes = &key, .len = 1};
	uint8_t bytes[8];

	memset(bytes, value, sizeof bytes);
	command_put(b, h, id, &where, bytes, (size_t)(1 + value % 7));
}

/* Encode a random command into b, apply it to the model and return the expected result. */
static enum store_result model_step(struct model *m, struct prng *prng,
                                    const struct command_header *h, struct buf *b)
{
	unsigned i = (unsigned)prng_range(prng, 0, MODEL_SESSIONS - 1);
	unsigned k = (unsigned)prng_range(prng, 0, MODEL_KEYS - 1);
	int value = (int)prng_range(prng, 0, 250);
	const struct session_id id = make_id(i);
	bool exists = m->exists[i];

	switch (prng_range(prng, 0, 5)) {
	case 0:
		command_create(b, h, &id, &no_attrs);
		m->exists[i] = true;
		if (!exists)
			memset(m->value[i], 0xff, sizeof m->value[i]);
		return exists ? RESULT_EXISTS : RESULT_OK;
	case 1:
		command_delete(b, h, &id);
		m->exists[i] = false;
		return exists ? RESULT_OK : RESULT_NOT_FOUND;
	default:
		model_put(b, h, &id, k, value);
		if (exists)
			m->value[i][k] = value;
		return exists ? RESULT_OK : RESULT_NOT_FOUND;
	}
}

static void model_run(uint64_t seed)
{
	struct prng prng = {seed};
	struct model m = {{false}, {{0}}};
	struct store *a = new_store();
	struct store *b = new_store();
	struct buf last;
	unsigned i;

	buf_init(&last, 1024);
	for (i = 1; i <= MODEL_STEPS; i++) {
		struct command_header h = make_header(1 + i % 3, i);
		struct store_reply first;
		struct buf cmd;
		enum store_result want;

		buf_init(&cmd, 1024);
		want = model_step(&m, &prng, &h, &cmd);
		buf_reset(&last);
		buf_bytes(&last, cmd.base, cmd.len);
		first = apply(a, &cmd);
		assert_int_equal(first.result, want);
		buf_bytes(&cmd, last.base, last.len);
		assert_true(apply(b, &cmd).revision == first.revision);
		/* A duplicate command returns the same result and has no effect. */
		if (prng_range(&prng, 0, 3) == 0) {
			buf_bytes(&cmd, last.base, last.len);
			assert_true(apply(a, &cmd).revision == first.revision);
			buf_bytes(&cmd, last.base, last.len);
			(void)apply(b, &cmd);
		}
		assert_true(store_digest(a) == store_digest(b));
		if (i % 500 == 0) {
			struct store *copy = test_store_copy(a);

			assert_model(a, &m);
			store_free(b);
			b = copy;
		}
		buf_close(&cmd);
	}
	buf_close(&last);
	store_free(a);
	store_free(b);
}

TEST(random_commands_match_simple_model)
{
	const char *env = getenv("SEED");
	uint64_t seed = env != NULL ? strtoull(env, NULL, 10) : 1;
	unsigned i;

	for (i = 0; i < (env != NULL ? 1U : 10U); i++, seed++) {
		print_message("# SEED=%llu\n", (unsigned long long)seed);
		model_run(seed);
	}
}

TEST(undoing_all_changes_restores_digest)
{
	struct command_header h = make_header(0, 0);
	struct store *s = new_store();
	struct store *other = new_store();
	unsigned i;

	for (i = 0; i < 50; i++) {
		(void)create(s, &h, i, i);
		(void)put_key(s, &h, i, 1 + i % 9, i, (uint8_t)i);
		(void)create(other, &h, 100 + i, i);
		(void)put_key(other, &h, 100 + i, 3, i, 1);
	}
	for (i = 0; i < 50; i++) {
		(void)delete_session(s, &h, i);
		(void)delete_session(other, &h, 100 + i);
	}
	assert_true(store_digest(s) == store_digest(other));
	store_free(s);
	store_free(other);
}
