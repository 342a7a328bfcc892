#include <stdlib.h>
#include <string.h>

#include "erlang/dist/control.h"
#include "erlang/dist/link_in.h"
#include "erlang/dist/link_out.h"
#include "lib/base/prng.h"
#include "testing.h"

static const struct dist_identity self = {"a@host", 7};

/* Queue a binary payload in the message format used between cluster members. */
static enum status send_bytes(struct link_out *out, enum link_class klass, const void *bytes,
                              size_t len)
{
	uint8_t head[DIST_BINARY_HEADER_SIZE];
	struct link_parts parts;
	struct buf control;
	enum status st;

	buf_init(&control, LINK_CONTROL_MAX);
	dist_encode_member_header(&control, &self);
	dist_encode_binary_header(head, len);
	parts.control = (struct link_chunk){control.base, control.len};
	parts.payload = (struct link_chunk){head, sizeof head};
	parts.tail = (struct link_chunk){bytes, len};
	st = link_out_enqueue(out, klass, &parts);
	buf_close(&control);
	return st;
}

static enum status send_filled(struct link_out *out, enum link_class klass, char fill, size_t len)
{
	char *bytes = malloc(len);
	enum status st;

	assert_non_null(bytes);
	memset(bytes, fill, len);
	st = send_bytes(out, klass, bytes, len);
	free(bytes);
	return st;
}

/* Move up to max bytes from `out` to `in` and return the number moved. Appends to trace the fill
 * character of each complete message, or '.' for a tick. */
static size_t transfer(struct link_out *out, struct link_in *in, size_t max, struct buf *trace)
{
	const struct link_body *body = NULL;
	const struct link_chunk *chunks;
	size_t n = link_out_batch(out, &chunks);
	const uint8_t *bytes;
	enum link_item item;
	struct buf sent;
	size_t len;

	buf_init(&sent, 16 * 1024 * 1024);
	for (size_t i = 0; i < n && sent.len < max; i++) {
		len = chunks[i].len < max - sent.len ? chunks[i].len : max - sent.len;
		buf_bytes(&sent, chunks[i].base, len);
	}
	assert_int_equal(buf_status(&sent), ST_OK);
	link_out_consume(out, sent.len);
	assert_int_equal(link_in_feed(in, sent.base, sent.len), ST_OK);
	while (link_in_next(in, &item, &body) == ST_OK) {
		if (item == LINK_TICK) {
			buf_u8(trace, '.');
			continue;
		}
		assert_true(dist_decode_member_payload(body, &bytes, &len));
		for (size_t i = 1; i < len; i++)
			assert_int_equal(bytes[i], bytes[0]);
		buf_u8(trace, bytes[0]);
	}
	assert_int_equal(link_in_feed_end(in), ST_OK);
	len = sent.len;
	buf_close(&sent);
	return len;
}

struct link_pair {
	struct link_out out;
	struct link_in in;
	struct buf trace;
};

static void link_pair_open(struct link_pair *l)
{
	link_out_init(&l->out, true, true);
	link_in_init(&l->in, true);
	buf_init(&l->trace, 4096);
}

static void link_pair_close(struct link_pair *l)
{
	link_out_close(&l->out);
	link_in_close(&l->in);
	buf_close(&l->trace);
}

TEST(small_message_is_encoded_as_one_frame)
{
	static const char expected[] =
	    "\0\0\0\x2d\x83\x44\0h\4a\6Xw\6a@host\0\0\0\1\0\0\0\0\0\0\0\7"
	    "w\0w\6erlmcpm\0\0\0\2hi";
	const struct link_chunk *chunks;
	struct link_out out;

	link_out_init(&out, true, true);
	assert_int_equal(send_bytes(&out, LINK_NORMAL, "hi", 2), ST_OK);
	assert_int_equal(link_out_batch(&out, &chunks), 1);
	assert_int_equal(chunks[0].len, sizeof expected - 1);
	assert_memory_equal(chunks[0].base, expected, sizeof expected - 1);
	link_out_consume(&out, chunks[0].len);
	assert_int_equal(link_out_queued_bytes(&out), 0);
	link_out_close(&out);
}

TEST(a_peer_without_headers_gets_pass_through_frames)
{
	static const char expected[] = "\0\0\0\6p\x83"
	                               "a\1\x83j";
	static const uint8_t one[] = {'a', 1};
	static const uint8_t nil[] = {'j'};
	struct link_parts parts = {{one, 2}, {nil, 1}, {NULL, 0}};
	const struct link_chunk *chunks;
	struct link_out out;

	link_out_init(&out, false, true);
	assert_int_equal(link_out_enqueue(&out, LINK_NORMAL, &parts), ST_OK);
	assert_int_equal(link_out_batch(&out, &chunks), 1);
	assert_int_equal(chunks[0].len, sizeof expected - 1);
	assert_memory_equal(chunks[0].base, expected, sizeof expected - 1);
	link_out_close(&out);
}

TEST(messages_are_sent_in_priority_order)
{
	struct link_pair l;

	link_pair_open(&l);
	assert_int_equal(send_filled(&l.out, LINK_BULK, 'b', 10), ST_OK);
	assert_int_equal(send_filled(&l.out, LINK_NORMAL, 'n', 10), ST_OK);
	assert_int_equal(send_filled(&l.out, LINK_URGENT, 'u', 10), ST_OK);
	link_out_tick(&l.out);
	while (transfer(&l.out, &l.in, SIZE_MAX, &l.trace) > 0)
		;
	assert_string_equal(buf_text(&l.trace), "u.nb");
	link_pair_close(&l);
}

/* While a large message is being sent, each urgent message waits for at most one of its
 * fragments. */
TEST(a_big_message_delays_an_urgent_one_by_one_fragment)
{
	struct link_pair l;
	size_t bytes;

	link_pair_open(&l);
	assert_int_equal(send_filled(&l.out, LINK_BULK, 'b', 10 * LINK_FRAGMENT_SIZE), ST_OK);
	assert_int_equal(transfer(&l.out, &l.in, 100, &l.trace), 100);
	for (int i = 0; i < 5; i++) {
		assert_int_equal(send_filled(&l.out, LINK_URGENT, (char)('0' + i), 20), ST_OK);
		bytes = 0;
		while (l.trace.len == (size_t)i)
			bytes += transfer(&l.out, &l.in, 1000, &l.trace);
		assert_in_range(bytes, 1, LINK_FRAGMENT_SIZE + 1100);
	}
	while (transfer(&l.out, &l.in, SIZE_MAX, &l.trace) > 0)
		;
	assert_string_equal(buf_text(&l.trace), "01234b");
	link_pair_close(&l);
}

TEST(large_messages_interleave_and_arrive_intact)
{
	struct link_pair l;

	link_pair_open(&l);
	assert_int_equal(send_filled(&l.out, LINK_BULK, 'b', 20 * LINK_FRAGMENT_SIZE), ST_OK);
	assert_int_equal(send_filled(&l.out, LINK_NORMAL, 'n', 5 * LINK_FRAGMENT_SIZE + 1), ST_OK);
	assert_int_equal(send_filled(&l.out, LINK_NORMAL, 'm', 10), ST_OK);
	while (transfer(&l.out, &l.in, SIZE_MAX, &l.trace) > 0)
		;
	assert_string_equal(buf_text(&l.trace), "nmb");
	assert_int_equal(link_out_queued_bytes(&l.out), 0);
	link_pair_close(&l);
}

TEST(partial_writes_preserve_order_within_class)
{
	static const size_t lens[] = {1, 200, LINK_FRAGMENT_SIZE - 60, LINK_FRAGMENT_SIZE,
	                              3 * LINK_FRAGMENT_SIZE};
	struct prng prng = {20261121};
	char expected[LINK_CLASSES][64] = {"", "", ""};
	char seen[LINK_CLASSES][64] = {"", "", ""};
	size_t n[LINK_CLASSES] = {0, 0, 0};
	struct link_pair l;

	link_pair_open(&l);
	for (int i = 0; i < 3000; i++) {
		enum link_class klass = (enum link_class)prng_range(&prng, 0, 2);

		if (prng_range(&prng, 0, 9) == 0 && n[klass] < 20) {
			char fill = (char)("AKU"[klass] + (char)(n[klass] % 10));

			assert_int_equal(
			    send_filled(&l.out, klass, fill, lens[prng_range(&prng, 0, 4)]), ST_OK);
			expected[klass][n[klass]++] = fill;
		}
		transfer(&l.out, &l.in, (size_t)prng_range(&prng, 0, 2000), &l.trace);
	}
	while (transfer(&l.out, &l.in, SIZE_MAX, &l.trace) > 0)
		;
	for (size_t i = 0; i < l.trace.len; i++) {
		char fill = (char)l.trace.base[i];
		char *at = seen[fill < 'K' ? 0 : fill < 'U' ? 1 : 2];

		at[strlen(at)] = fill;
	}
	for (unsigned i = 0; i < LINK_CLASSES; i++)
		assert_string_equal(seen[i], expected[i]);
	link_pair_close(&l);
}

TEST(full_queue_does_not_block_other_classes)
{
	struct link_out out;
	unsigned n = 0;

	link_out_init(&out, true, true);
	while (send_filled(&out, LINK_URGENT, 'u', 1024 * 1024) == ST_OK)
		n++;
	assert_in_range(n, 3, 4);
	assert_int_equal(send_filled(&out, LINK_URGENT, 'u', 1024 * 1024), ST_BUSY);
	assert_int_equal(send_filled(&out, LINK_NORMAL, 'n', 10), ST_OK);
	link_out_close(&out);
}

TEST(oversized_message_is_rejected)
{
	struct link_parts parts = {{(const uint8_t *)"j", 1}, {NULL, LINK_MESSAGE_MAX}, {NULL, 0}};
	struct link_out out;

	link_out_init(&out, true, true);
	assert_int_equal(link_out_enqueue(&out, LINK_BULK, &parts), ST_LIMIT);
	link_out_close(&out);
}

TEST(only_urgent_messages_bypass_send_window)
{
	const struct link_chunk *chunks;
	struct link_pair l;

	link_pair_open(&l);
	assert_int_equal(send_filled(&l.out, LINK_NORMAL, 'n', 100), ST_OK);
	assert_true(link_out_has_nonurgent(&l.out));
	link_out_set_window(&l.out, 0);
	assert_int_equal(link_out_batch(&l.out, &chunks), 0);
	assert_int_equal(send_filled(&l.out, LINK_URGENT, 'u', 100), ST_OK);
	while (transfer(&l.out, &l.in, SIZE_MAX, &l.trace) > 0)
		;
	assert_string_equal(buf_text(&l.trace), "u");
	assert_true(link_out_has_nonurgent(&l.out));
	link_out_set_window(&l.out, 1);
	while (transfer(&l.out, &l.in, SIZE_MAX, &l.trace) > 0)
		;
	assert_string_equal(buf_text(&l.trace), "un");
	assert_false(link_out_has_nonurgent(&l.out));
	link_pair_close(&l);
}

TEST(queue_above_its_limit_rejects_messages)
{
	struct link_out out;

	link_out_init(&out, true, true);
	assert_int_equal(send_filled(&out, LINK_URGENT, 'u', LINK_URGENT_MAX + 1), ST_OK);
	assert_int_equal(send_filled(&out, LINK_URGENT, 'u', 10), ST_BUSY);
	link_out_close(&out);
}
