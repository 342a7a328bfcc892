#include <string.h>

#include "erlang/dist/link_in.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "testing.h"

/* Feed the decoder a string literal, which may contain NUL bytes. */
#define FEED(in, text) \
	assert_int_equal(link_in_feed(in, (const uint8_t *)(text), sizeof(text) - 1), ST_OK)

static enum status next_message(struct link_in *in, const struct link_body **body)
{
	enum link_item item = LINK_TICK;
	enum status st = link_in_next(in, &item, body);

	if (st == ST_OK)
		assert_int_equal(item, LINK_MESSAGE);
	return st;
}

static void assert_printed(const struct link_body *body, const char *control, const char *payload)
{
	struct dist_message m;
	struct arena a;
	struct buf text;

	arena_init(&a, 1 << 20);
	buf_init(&text, 4096);
	assert_int_equal(link_decode(body, &a, &m), ST_OK);
	term_print(&text, m.control);
	assert_string_equal(buf_text(&text), control);
	buf_reset(&text);
	if (m.payload != NULL)
		term_print(&text, m.payload);
	assert_string_equal(buf_text(&text), payload);
	buf_close(&text);
	arena_close(&a);
}

TEST(ticks_and_messages_decode_with_any_read_size)
{
	static const char bytes[] = "\0\0\0\0\0\0\0\5\x83\x44\0a\1\0\0\0\6\x83\x44\0a\1j";
	const struct link_body *body = NULL;
	enum link_item item;

	for (size_t step = 1; step < sizeof bytes; step++) {
		unsigned ticks = 0;
		unsigned messages = 0;
		struct link_in in;

		link_in_init(&in, true);
		for (size_t at = 0; at < sizeof bytes - 1; at += step) {
			size_t len = sizeof bytes - 1 - at < step ? sizeof bytes - 1 - at : step;

			assert_int_equal(link_in_feed(&in, (const uint8_t *)bytes + at, len),
			                 ST_OK);
			while (link_in_next(&in, &item, &body) == ST_OK) {
				ticks += item == LINK_TICK;
				messages += item == LINK_MESSAGE;
			}
			assert_int_equal(link_in_feed_end(&in), ST_OK);
		}
		assert_int_equal(ticks, 1);
		assert_int_equal(messages, 2);
		link_in_close(&in);
	}
}

/* The first message adds two atoms to the cache; the second only references them. */
TEST(atom_cache_persists_across_messages)
{
	const struct link_body *body = NULL;
	struct link_in in;

	link_in_init(&in, true);
	FEED(&in, "\0\0\0\x14\x83\x44\2\x98\0\7\2ok\1\3abch\2R\0R\1"
	          "\0\0\0\x0d\x83\x44\2\x10\0\7\1h\2R\1R\0");
	assert_int_equal(next_message(&in, &body), ST_OK);
	assert_printed(body, "{ok,abc}", "");
	assert_int_equal(next_message(&in, &body), ST_OK);
	assert_printed(body, "{abc,ok}", "");
	assert_int_equal(next_message(&in, &body), ST_AGAIN);
	assert_int_equal(link_in_feed_end(&in), ST_OK);
	link_in_close(&in);
}

TEST(new_connection_has_empty_atom_cache)
{
	const struct link_body *body = NULL;
	struct link_in in;

	link_in_init(&in, true);
	FEED(&in, "\0\0\0\x0d\x83\x44\2\x10\0\7\1h\2R\1R\0");
	assert_int_equal(next_message(&in, &body), ST_MALFORMED);
	link_in_close(&in);
}

/* If two new atoms shared a cache slot, the second would free the first while the message still
 * uses it. */
TEST(two_new_atoms_in_one_cache_slot_are_malformed)
{
	const struct link_body *body = NULL;
	struct link_in in;

	link_in_init(&in, true);
	FEED(&in, "\0\0\0\x14\x83\x44\2\x88\0\7\2ok\7\3abch\2R\0R\1");
	assert_int_equal(next_message(&in, &body), ST_MALFORMED);
	link_in_close(&in);
}

#define FIRST(sequence, count, bytes) \
	"\0\0\0\x15\x83\x45\0\0\0\0\0\0\0" sequence "\0\0\0\0\0\0\0" count "\0" bytes
#define LAST(sequence, number, bytes) \
	"\0\0\0\x14\x83\x46\0\0\0\0\0\0\0" sequence "\0\0\0\0\0\0\0" number bytes

TEST(fragments_of_two_messages_interleave)
{
	const struct link_body *body = NULL;
	struct link_in in;

	link_in_init(&in, true);
	FEED(&in, FIRST("\1", "\2", "h\1") FIRST("\2", "\3", "h\2") LAST("\2", "\2", "a\1")
	              LAST("\1", "\1", "a\7") LAST("\2", "\1", "a\2"));
	assert_int_equal(next_message(&in, &body), ST_OK);
	assert_printed(body, "{7}", "");
	assert_int_equal(next_message(&in, &body), ST_OK);
	assert_printed(body, "{1,2}", "");
	assert_int_equal(next_message(&in, &body), ST_AGAIN);
	assert_int_equal(link_in_feed_end(&in), ST_OK);
	assert_int_equal(in.n_partials, 0);
	assert_int_equal(in.partial_bytes, 0);
	link_in_close(&in);
}

TEST(fragments_are_not_reassembled_across_connections)
{
	const struct link_body *body = NULL;
	struct link_in in;

	link_in_init(&in, true);
	FEED(&in, FIRST("\1", "\2", "h\1"));
	assert_int_equal(next_message(&in, &body), ST_AGAIN);
	assert_int_equal(link_in_feed_end(&in), ST_OK);
	link_in_close(&in);
	link_in_init(&in, true);
	FEED(&in, LAST("\1", "\1", "a\7"));
	assert_int_equal(next_message(&in, &body), ST_MALFORMED);
	link_in_close(&in);
}

TEST(out_of_order_fragments_are_malformed)
{
	static const char *const wrong[] = {
	    FIRST("\1", "\0", "h\1"),
	    FIRST("\1", "\3", "h\1") LAST("\1", "\1", "a\7"),
	    FIRST("\1", "\3", "h\1") FIRST("\1", "\3", "h\1"),
	};
	static const size_t lens[] = {25, 25 + 24, 50};

	for (size_t i = 0; i < 3; i++) {
		const struct link_body *body = NULL;
		struct link_in in;

		link_in_init(&in, true);
		assert_int_equal(link_in_feed(&in, (const uint8_t *)wrong[i], lens[i]), ST_OK);
		assert_int_equal(next_message(&in, &body), ST_MALFORMED);
		link_in_close(&in);
	}
}

TEST(unfinished_messages_are_limited)
{
	uint8_t first[] = FIRST("\1", "\2", "h\1");
	const struct link_body *body = NULL;
	struct link_in in;
	enum status st = ST_AGAIN;

	link_in_init(&in, true);
	for (unsigned i = 0; i <= LINK_PARTIALS_MAX; i++) {
		first[13] = (uint8_t)(i + 1);
		assert_int_equal(st, ST_AGAIN);
		assert_int_equal(link_in_feed(&in, first, sizeof first - 1), ST_OK);
		st = next_message(&in, &body);
		if (st == ST_AGAIN)
			assert_int_equal(link_in_feed_end(&in), ST_OK);
	}
	assert_int_equal(st, ST_LIMIT);
	link_in_close(&in);
}

TEST(oversized_frame_is_rejected_by_length_prefix)
{
	const struct link_body *body = NULL;
	struct link_in in;

	link_in_init(&in, true);
	FEED(&in, "\x7f\xff\xff\xff");
	assert_int_equal(next_message(&in, &body), ST_LIMIT);
	link_in_close(&in);
}

TEST(garbage_is_malformed)
{
	const struct link_body *body = NULL;
	struct link_in in;

	link_in_init(&in, true);
	FEED(&in, "\0\0\0\4http");
	assert_int_equal(next_message(&in, &body), ST_MALFORMED);
	link_in_close(&in);
	link_in_init(&in, false);
	FEED(&in, "\0\0\0\4\x83\x44\0j");
	assert_int_equal(next_message(&in, &body), ST_MALFORMED);
	link_in_close(&in);
}

TEST(pass_through_frames_carry_versions)
{
	const struct link_body *body = NULL;
	struct link_in in;

	link_in_init(&in, false);
	FEED(&in, "\0\0\0\7p\x83"
	          "a\1\x83"
	          "a\2");
	assert_int_equal(next_message(&in, &body), ST_OK);
	assert_printed(body, "1", "2");
	link_in_close(&in);
}

/* A payload that exceeds the limits decodes as system_limit instead of being dropped, because its
 * sender is waiting for a reply. */
TEST(payload_exceeding_limits_decodes_as_system_limit)
{
	static const uint8_t begin[] = "\x83\x44\0a\1";   /* control message: 1 */
	static const uint8_t level[] = {'l', 0, 0, 0, 1}; /* payload: nested lists */
	const struct link_body *body = NULL;
	struct link_in in;
	struct buf b;

	buf_init(&b, 1 << 16);
	buf_u32(&b, sizeof begin - 1 + 1000 * (sizeof level + 1) + 1);
	buf_bytes(&b, begin, sizeof begin - 1);
	for (size_t i = 0; i < 1000; i++)
		buf_bytes(&b, level, sizeof level);
	for (size_t i = 0; i < 1001; i++)
		buf_u8(&b, 'j');
	link_in_init(&in, true);
	assert_int_equal(link_in_feed(&in, b.base, b.len), ST_OK);
	assert_int_equal(next_message(&in, &body), ST_OK);
	assert_printed(body, "1", "system_limit");
	link_in_close(&in);
	buf_close(&b);
}
