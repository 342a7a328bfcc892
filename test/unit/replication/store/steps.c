#include "steps.h"

#include <string.h>

#include "replication/store/limits.h"
#include "support/state.h"
#include "testing.h"

uint64_t steps_seq;

struct session_id make_id(unsigned number)
{
	struct session_id id = {.bytes = {0}};

	id.bytes[0] = (uint8_t)(number * 37);
	id.bytes[9] = (uint8_t)(number >> 8);
	id.bytes[10] = (uint8_t)number;
	return id;
}

struct command_header header_at(int64_t now_ms)
{
	const struct command_header h = {.origin = {7, ++steps_seq}, .now_ms = now_ms};

	return h;
}

struct store *new_store(void)
{
	struct store *s;

	assert_int_equal(test_store_new(&s), ST_OK);
	return s;
}

struct store_reply apply(struct store *s, struct buf *command)
{
	struct store_reply reply;
	struct parse_error fault;
	struct buf result;

	assert_int_equal(buf_status(command), ST_OK);
	assert_int_equal(command_check(command->base, command->len, &fault), ST_OK);
	buf_init(&result, STORE_RESULT_MAX);
	assert_int_equal(store_apply(s, store_index(s) + 1, command->base, command->len, &result),
	                 ST_OK);
	assert_int_equal(store_result_decode(result.base, result.len, &reply), ST_OK);
	buf_close(&result);
	buf_close(command);
	buf_init(command, COMMAND_MAX);
	return reply;
}

struct store_reply create_with_header(struct store *s, const struct command_header *h,
                                      unsigned number, const struct session_attrs *a)
{
	const struct session_id id = make_id(number);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_create(&b, h, &id, a);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

struct store_reply create(struct store *s, unsigned number, const struct session_attrs *a)
{
	const struct command_header h = header_at(1000);

	return create_with_header(s, &h, number, a);
}

struct command_key make_key(const char *text)
{
	const struct command_key key = {.bytes = (const uint8_t *)text, .len = strlen(text)};

	return key;
}

struct store_reply put_with_header(struct store *s, const struct command_header *h, unsigned number,
                                   const struct command_key *key)
{
	const struct session_id id = make_id(number);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_put(&b, h, &id, key, (const uint8_t *)"v", 1);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

struct store_reply put_key(struct store *s, unsigned number, const struct command_key *key)
{
	const struct command_header h = header_at(2000);

	return put_with_header(s, &h, number, key);
}

struct store_reply unset_key(struct store *s, unsigned number, const struct command_key *key)
{
	const struct command_header h = header_at(2000);
	const struct session_id id = make_id(number);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_unset(&b, &h, &id, key);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

struct store_reply claim(struct store *s, const struct command_header *h, unsigned number,
                         uint64_t owner)
{
	const struct session_id id = make_id(number);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_claim(&b, h, &id, owner);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

struct store_reply upgrade(struct store *s, uint32_t version)
{
	const struct command_header h = header_at(1000);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_upgrade(&b, &h, version);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

struct store_reply take_checkpoint(struct store *s)
{
	const struct command_header h = {.now_ms = 1};
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_checkpoint(&b, &h);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}
