#include <string.h>

#include "channel/wire.h"
#include "testing.h"

static const uint8_t nonce[CLIENT_NONCE_SIZE] = {1, 2, 3};
static const uint8_t proof[CLIENT_PROOF_SIZE] = {4, 5, 6};
static const uint8_t id[16] = {7, 8, 9};

static const struct client_frame frames[] = {
    {.type = CLIENT_HELLO,
     .version = CLIENT_VERSION,
     .nonce = nonce,
     .bytes = (const uint8_t *)"erlmcp@host",
     .len = 11},
    {.type = CLIENT_PROVE, .nonce = nonce, .proof = proof},
    {.type = CLIENT_WELCOME, .proof = proof},
    {.type = CLIENT_REFUSED, .bytes = (const uint8_t *)"no", .len = 2},
    {.type = CLIENT_WRITE, .tag = UINT64_MAX, .bytes = (const uint8_t *)"command", .len = 7},
    {.type = CLIENT_READ, .tag = 1, .session_id = id, .bytes = (const uint8_t *)"key", .len = 3},
    {.type = CLIENT_DONE, .tag = 2, .outcome = CLIENT_UNKNOWN},
    {.type = CLIENT_DONE, .tag = 3, .bytes = (const uint8_t *)"v\0w", .len = 3},
};

enum { FRAMES = sizeof frames / sizeof frames[0] };

static void assert_bytes(const uint8_t *actual, const uint8_t *expected, size_t len)
{
	if (expected != NULL)
		assert_memory_equal(actual, expected, len);
}

TEST(every_frame_type_round_trips)
{
	for (size_t i = 0; i < FRAMES; i++) {
		const struct client_frame *f = &frames[i];
		struct client_frame decoded;
		struct buf b;
		size_t len;

		buf_init(&b, 4096);
		client_frame_encode(&b, f);
		assert_int_equal(client_frame_length(b.base, b.len, CLIENT_FRAME_MAX, &len), ST_OK);
		assert_int_equal(len, b.len);
		assert_int_equal(client_frame_decode(b.base, b.len, &decoded), ST_OK);
		assert_int_equal(decoded.type, f->type);
		assert_true(decoded.tag == f->tag);
		assert_int_equal(decoded.version, f->version);
		assert_int_equal(decoded.outcome, f->outcome);
		assert_int_equal(decoded.len, f->len);
		assert_bytes(decoded.bytes, f->bytes, f->len);
		assert_bytes(decoded.nonce, f->nonce, CLIENT_NONCE_SIZE);
		assert_bytes(decoded.proof, f->proof, CLIENT_PROOF_SIZE);
		assert_bytes(decoded.session_id, f->session_id, sizeof id);
		buf_close(&b);
	}
}

TEST(read_frame_has_expected_encoding)
{
	static const uint8_t expected[] = {0, 0, 0, 28, 17, 0, 0, 0, 0, 0, 0, 0, 1, 7,   8,   9,
	                                   0, 0, 0, 0,  0,  0, 0, 0, 0, 0, 0, 0, 0, 'k', 'e', 'y'};
	struct buf b;

	buf_init(&b, 4096);
	client_frame_encode(&b, &frames[5]);
	assert_int_equal(b.len, sizeof expected);
	assert_memory_equal(b.base, expected, sizeof expected);
	buf_close(&b);
}

TEST(partial_frame_needs_more_input)
{
	struct buf b;
	size_t len;

	buf_init(&b, 4096);
	client_frame_encode(&b, &frames[0]);
	for (size_t n = 0; n < b.len; n++)
		assert_int_equal(client_frame_length(b.base, n, CLIENT_FRAME_MAX, &len), ST_AGAIN);
	buf_close(&b);
}

TEST(truncated_body_is_malformed)
{
	for (size_t i = 0; i < FRAMES; i++) {
		struct client_frame decoded;
		struct buf b;

		buf_init(&b, 4096);
		client_frame_encode(&b, &frames[i]);
		/* Truncate the fixed fields and adjust the length prefix, so that the frame appears
		 * complete. */
		for (size_t n = 5; n < b.len - frames[i].len; n++) {
			const uint8_t saved_len = b.base[3];

			b.base[3] = (uint8_t)(n - 4);
			assert_int_equal(client_frame_decode(b.base, n, &decoded), ST_MALFORMED);
			b.base[3] = saved_len;
		}
		buf_close(&b);
	}
}

TEST(limits_and_types_are_checked)
{
	static const uint8_t oversized[] = {0, 2, 0, 1, 16};
	static const uint8_t unknown[] = {0, 0, 0, 1, 99};
	static const uint8_t empty[] = {0, 0, 0, 0};
	struct client_frame decoded;
	size_t len;

	assert_int_equal(client_frame_length(oversized, sizeof oversized, CLIENT_FRAME_MAX, &len),
	                 ST_LIMIT);
	assert_int_equal(client_frame_decode(unknown, sizeof unknown, &decoded), ST_UNSUPPORTED);
	assert_int_equal(client_frame_length(empty, sizeof empty, CLIENT_FRAME_MAX, &len), ST_OK);
	assert_int_equal(client_frame_decode(empty, sizeof empty, &decoded), ST_MALFORMED);
}

TEST(proof_is_bound_to_role_cookie_and_nonces)
{
	uint8_t other_nonce[CLIENT_NONCE_SIZE] = {9};
	uint8_t one[CLIENT_PROOF_SIZE];
	uint8_t two[CLIENT_PROOF_SIZE];

	assert_int_equal(client_proof_compute("cookie", false, nonce, other_nonce, one), ST_OK);
	assert_int_equal(client_proof_compute("cookie", false, nonce, other_nonce, two), ST_OK);
	assert_true(client_proof_equal(one, two));
	assert_int_equal(client_proof_compute("cookie", true, nonce, other_nonce, two), ST_OK);
	assert_false(client_proof_equal(one, two));
	assert_int_equal(client_proof_compute("Cookie", false, nonce, other_nonce, two), ST_OK);
	assert_false(client_proof_equal(one, two));
	assert_int_equal(client_proof_compute("cookie", false, other_nonce, nonce, two), ST_OK);
	assert_false(client_proof_equal(one, two));
}

TEST(every_outcome_has_a_description)
{
	for (unsigned i = 0; i <= CLIENT_INVALID; i++)
		assert_non_null(client_outcome_text(i));
	assert_string_equal(client_outcome_text(200), "unknown outcome");
}
