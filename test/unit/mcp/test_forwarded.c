/* Tests for the messages that nodes exchange about stateful upstreams, which only cluster members
 * can decrypt. */
#include "mcp/forwarded.h"

#include <string.h>

#include "testing.h"

static const uint8_t key[FORWARD_KEY_BYTES] = "the key of all members";
static const uint8_t nonce[FORWARD_NONCE_BYTES] = "only once";

static struct bytes_view view(const char *s)
{
	return (struct bytes_view){(const uint8_t *)s, strlen(s)};
}

static struct forward request(void)
{
	return (struct forward){.type = FORWARD_REQUEST,
	                        .from = 1,
	                        .to = 2,
	                        .server = view("notes"),
	                        .session = "fifteen letters",
	                        .stream = 0x1f3a,
	                        .claims = 3,
	                        .version = 4,
	                        .abilities = 5,
	                        .level = 6,
	                        .owner = 7,
	                        .since = 8,
	                        .text = view("{\"password\":\"secret\"}")};
}

TEST(it_is_read_as_it_was_written_and_shows_nothing)
{
	const struct forward f = request();
	struct forward back;
	struct buf plain;
	struct buf b;

	buf_init(&b, 1000);
	buf_init(&plain, 1000);
	forward_put(&b, &f, key, nonce);
	assert_null(memmem(b.base, b.len, "secret", 6));
	assert_null(memmem(b.base, b.len, "notes", 5));
	assert_int_equal(forward_read(buf_view(&b), key, &plain, &back), ST_OK);
	assert_int_equal(back.type, f.type);
	assert_true(back.from == 1 && back.to == 2 && back.owner == 7 && back.since == 8);
	assert_memory_equal(back.session, f.session, sizeof f.session);
	assert_int_equal(back.stream, f.stream);
	assert_int_equal(back.claims, f.claims);
	assert_int_equal(back.version << 16 | back.abilities << 8 | back.level, 0x040506);
	assert_int_equal(back.server.len, 5);
	assert_int_equal(back.text.len, f.text.len);
	assert_memory_equal(back.text.at, f.text.at, f.text.len);
	buf_close(&plain);
	buf_close(&b);
}

TEST(what_was_changed_or_cut_off_is_refused)
{
	static const uint8_t other[FORWARD_KEY_BYTES] = "the key of others";
	const struct forward f = request();
	struct forward back;
	struct buf plain;
	struct buf b;

	buf_init(&b, 1000);
	buf_init(&plain, 1000);
	forward_put(&b, &f, key, nonce);
	for (size_t i = 0; i < b.len; i++) {
		struct bytes_view cut = {b.base, i};

		assert_int_equal(forward_read(cut, key, &plain, &back), ST_MALFORMED);
		b.base[i] ^= 1;
		assert_int_equal(forward_read(buf_view(&b), key, &plain, &back), ST_MALFORMED);
		b.base[i] ^= 1;
	}
	assert_int_equal(forward_read(buf_view(&b), other, &plain, &back), ST_MALFORMED);
	buf_close(&plain);
	buf_close(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(it_is_read_as_it_was_written_and_shows_nothing),
	    cmocka_unit_test(what_was_changed_or_cut_off_is_refused),
	};

	return RUN_TESTS(tests);
}
