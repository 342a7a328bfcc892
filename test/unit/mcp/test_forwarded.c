/* Tests for the messages that nodes exchange about stateful upstreams, which only cluster members
 * can decrypt. */
#include "mcp/forwarded.h"

#include <string.h>

#include "testing.h"

static const uint8_t key[FORWARD_KEY_BYTES] = "the key of all members";
static const uint8_t nonce[FORWARD_NONCE_BYTES] = "only once";

static struct bytes_view view_of(const char *s)
{
	return (struct bytes_view){(const uint8_t *)s, strlen(s)};
}

static struct forwarded_message sample_request(void)
{
	return (struct forwarded_message){.type = FORWARD_REQUEST,
	                                  .from = 1,
	                                  .to = 2,
	                                  .upstream = view_of("notes"),
	                                  .session = "fifteen letters",
	                                  .stream = 0x1f3a,
	                                  .claims = 3,
	                                  .version = 4,
	                                  .capabilities = 5,
	                                  .log_level = 6,
	                                  .principal = 7,
	                                  .revision = 8,
	                                  .payload = view_of("{\"password\":\"secret\"}")};
}

TEST(message_round_trips_and_is_encrypted)
{
	const struct forwarded_message f = sample_request();
	struct forwarded_message decoded;
	struct buf plain;
	struct buf b;

	buf_init(&b, 1000);
	buf_init(&plain, 1000);
	forwarded_message_encode(&b, &f, key, nonce);
	assert_null(memmem(b.base, b.len, "secret", 6));
	assert_null(memmem(b.base, b.len, "notes", 5));
	assert_int_equal(forwarded_message_decode(buf_view(&b), key, &plain, &decoded), ST_OK);
	assert_int_equal(decoded.type, f.type);
	assert_true(decoded.from == 1 && decoded.to == 2 && decoded.principal == 7 &&
	            decoded.revision == 8);
	assert_memory_equal(decoded.session, f.session, sizeof f.session);
	assert_int_equal(decoded.stream, f.stream);
	assert_int_equal(decoded.claims, f.claims);
	assert_int_equal(decoded.version << 16 | decoded.capabilities << 8 | decoded.log_level,
	                 0x040506);
	assert_int_equal(decoded.upstream.len, 5);
	assert_int_equal(decoded.payload.len, f.payload.len);
	assert_memory_equal(decoded.payload.at, f.payload.at, f.payload.len);
	buf_close(&plain);
	buf_close(&b);
}

TEST(tampered_or_truncated_message_is_rejected)
{
	static const uint8_t other[FORWARD_KEY_BYTES] = "the key of others";
	const struct forwarded_message f = sample_request();
	struct forwarded_message decoded;
	struct buf plain;
	struct buf b;

	buf_init(&b, 1000);
	buf_init(&plain, 1000);
	forwarded_message_encode(&b, &f, key, nonce);
	for (size_t i = 0; i < b.len; i++) {
		struct bytes_view truncated = {b.base, i};

		assert_int_equal(forwarded_message_decode(truncated, key, &plain, &decoded),
		                 ST_MALFORMED);
		b.base[i] ^= 1;
		assert_int_equal(forwarded_message_decode(buf_view(&b), key, &plain, &decoded),
		                 ST_MALFORMED);
		b.base[i] ^= 1;
	}
	assert_int_equal(forwarded_message_decode(buf_view(&b), other, &plain, &decoded),
	                 ST_MALFORMED);
	buf_close(&plain);
	buf_close(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(message_round_trips_and_is_encrypted),
	    cmocka_unit_test(tampered_or_truncated_message_is_rejected),
	};

	return RUN_TESTS(tests);
}
