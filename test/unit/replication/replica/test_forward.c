#include <string.h>

#include "replication/cluster/cluster.h"
#include "replication/replica/forward.h"
#include "testing.h"

static void round_trip(const struct forward_message *in, struct forward_message *out, struct buf *b)
{
	buf_reset(b);
	forward_encode(in, b);
	assert_int_equal(buf_status(b), ST_OK);
	assert_int_equal(forward_decode(b->base, b->len, out), ST_OK);
}

TEST(every_message_type_round_trips)
{
	const struct forward_message done = {.type = FORWARD_WRITE_REPLY,
	                                     .request_id = 9,
	                                     .st = ST_OK,
	                                     .index = 77,
	                                     .bytes = (const uint8_t *)"result",
	                                     .len = 6};
	const struct forward_message write = {
	    .type = FORWARD_WRITE, .request_id = 8, .bytes = (const uint8_t *)"cmd", .len = 3};
	const struct forward_message index = {
	    .type = FORWARD_READ_REPLY, .request_id = 7, .st = ST_NOT_LEADER};
	const struct forward_message present = {.type = FORWARD_PRESENCE,
	                                        .request_id = 6,
	                                        .bytes = (const uint8_t *)"\0\0\0\2more",
	                                        .len = 8};
	struct forward_message f;
	struct buf b;

	buf_init(&b, 1024);
	round_trip(&done, &f, &b);
	assert_true(f.request_id == 9 && f.index == 77 && f.len == 6);
	assert_memory_equal(f.bytes, "result", 6);
	round_trip(&write, &f, &b);
	assert_int_equal(f.type, FORWARD_WRITE);
	assert_memory_equal(f.bytes, "cmd", 3);
	round_trip(&index, &f, &b);
	assert_int_equal(f.st, ST_NOT_LEADER);
	round_trip(&present, &f, &b);
	assert_true(f.type == FORWARD_PRESENCE && f.request_id == 6 && f.len == 8);
	b.base[1] = FORWARD_PRESENCE + 1;
	assert_int_equal(forward_decode(b.base, b.len, &f), ST_MALFORMED);
	buf_close(&b);
}

TEST(membership_command_round_trips_and_is_validated)
{
	const struct membership_command order = {.type = MEMBERSHIP_CMD_PLAN,
	                                         .kind = PLAN_REPLACE,
	                                         .subject = "erlmcp@d",
	                                         .other = "erlmcp@c"};
	struct membership_command got;
	struct buf b;

	buf_init(&b, 1024);
	forward_encode_membership(&b, &order);
	for (size_t len = 0; len < b.len; len++)
		assert_int_equal(forward_decode_membership(b.base, len, &got), ST_MALFORMED);
	assert_int_equal(forward_decode_membership(b.base, b.len, &got), ST_OK);
	assert_true(got.type == MEMBERSHIP_CMD_PLAN && got.kind == PLAN_REPLACE);
	assert_string_equal(got.subject, "erlmcp@d");
	assert_string_equal(got.other, "erlmcp@c");
	b.base[1] = PLAN_KIND_COUNT;
	assert_int_equal(forward_decode_membership(b.base, b.len, &got), ST_MALFORMED);
	b.base[0] = MEMBERSHIP_CMD_TRANSFER + 1;
	assert_int_equal(forward_decode_membership(b.base, b.len, &got), ST_MALFORMED);
	buf_close(&b);
}

TEST(truncated_unknown_or_oversized_message_is_rejected)
{
	const struct forward_message index = {
	    .type = FORWARD_READ_REPLY, .request_id = 7, .st = ST_OK, .index = 3};
	struct forward_message f;
	struct buf b;
	size_t len;

	buf_init(&b, 1024);
	forward_encode(&index, &b);
	for (len = 0; len < b.len; len++)
		assert_int_equal(forward_decode(b.base, len, &f), ST_MALFORMED);
	buf_u8(&b, 0);
	assert_int_equal(forward_decode(b.base, b.len, &f), ST_MALFORMED);
	b.base[1] = 99;
	assert_int_equal(forward_decode(b.base, b.len, &f), ST_MALFORMED);
	b.base[0] = 2;
	assert_int_equal(forward_decode(b.base, b.len, &f), ST_UNSUPPORTED);
	buf_close(&b);
}
