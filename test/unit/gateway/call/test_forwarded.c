/* Tests for the encoding of the messages between a call's entry node and its owner. */
#include "gateway/call/forwarded.h"

#include <string.h>

#include "testing.h"

static const struct forwarded_message request = {.type = FORWARD_REQUEST,
                                                 .flags = FORWARD_RETRYABLE | FORWARD_HANDOFF,
                                                 .relay = 1,
                                                 .session = "fifteen letters",
                                                 .stream = 0x1f3a,
                                                 .epoch = 2,
                                                 .claims = 3,
                                                 .begin_id = "another fifteen",
                                                 .begin_after = 8,
                                                 .principal = 7,
                                                 .version = 4,
                                                 .capabilities = 5,
                                                 .log_level = 6};

TEST(request_round_trips)
{
	struct forwarded_message f;
	struct buf b;

	buf_init(&b, 1000);
	forwarded_header_encode(&b, &request);
	buf_printf(&b, "{}");
	assert_int_equal(forwarded_message_decode(buf_view(&b), &f), ST_OK);
	assert_true(f.type == FORWARD_REQUEST && f.flags == request.flags && f.relay == 1);
	assert_memory_equal(f.session, request.session, sizeof f.session);
	assert_memory_equal(f.begin_id, request.begin_id, sizeof f.begin_id);
	assert_true(f.stream == 0x1f3a && f.epoch == 2 && f.claims == 3 && f.begin_after == 8);
	assert_true(f.principal == 7 && f.version == 4 && f.capabilities == 5 && f.log_level == 6);
	assert_int_equal(f.payload.len, 2);
	assert_memory_equal(f.payload.at, "{}", 2);
	buf_close(&b);
}

TEST(response_carries_its_event)
{
	struct forwarded_message f = {.type = FORWARD_RESPONSE, .relay = 5, .event = 9};
	struct buf b;

	buf_init(&b, 1000);
	forwarded_header_encode(&b, &f);
	memset(&f, 0, sizeof f);
	assert_int_equal(forwarded_message_decode(buf_view(&b), &f), ST_OK);
	assert_true(f.type == FORWARD_RESPONSE && f.relay == 5 && f.event == 9);
	assert_int_equal(f.payload.len, 0);
	buf_close(&b);
}

TEST(gone_carries_the_stall)
{
	struct forwarded_message f = {.type = FORWARD_GONE, .stalled_s = 10};
	AUTO_BUF b = buf_with_limit(1000);

	forwarded_header_encode(&b, &f);
	memset(&f, 0, sizeof f);
	assert_int_equal(forwarded_message_decode(buf_view(&b), &f), ST_OK);
	assert_int_equal(f.stalled_s, 10);
	assert_int_equal(f.flags, 0);
}

static void assert_rejected_with_byte(struct buf *b, size_t offset, uint8_t value)
{
	const uint8_t original = b->base[offset];
	struct forwarded_message f;

	b->base[offset] = value;
	assert_int_equal(forwarded_message_decode(buf_view(b), &f), ST_MALFORMED);
	b->base[offset] = original;
}

TEST(malformed_message_is_rejected)
{
	struct forwarded_message f;
	struct buf b;

	buf_init(&b, 1000);
	forwarded_header_encode(&b, &request);
	for (size_t len = 0; len < b.len; len++)
		assert_int_equal(forwarded_message_decode((struct bytes_view){b.base, len}, &f),
		                 ST_MALFORMED);
	assert_rejected_with_byte(&b, 0, 'z');        /* type */
	assert_rejected_with_byte(&b, b.len - 3, 99); /* protocol version */
	buf_close(&b);
}
