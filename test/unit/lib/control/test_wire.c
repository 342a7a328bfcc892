#include <stdlib.h>
#include <string.h>

#include "lib/base/prng.h"
#include "lib/control/wire.h"
#include "testing.h"

TEST(request_round_trips)
{
	const char *const args[] = {"1 + 1.", "", "x"};
	struct control_request_frame request;
	struct buf b;
	size_t len;

	buf_init(&b, 4096);
	control_request_encode(&b, "eval", args, 3);
	assert_int_equal(control_frame_length(b.base, b.len, 4096, &len), ST_OK);
	assert_int_equal(len, b.len);
	assert_int_equal(control_request_decode(b.base, b.len, &request), ST_OK);
	assert_string_equal(request.command, "eval");
	assert_int_equal(request.n_args, 3);
	for (size_t i = 0; i < 3; i++)
		assert_string_equal(request.args[i], args[i]);
	control_request_frame_close(&request);
	buf_close(&b);
}

TEST(binary_reply_round_trips)
{
	const struct control_reply_frame reply = {76, (const uint8_t *)"a\0b", 3,
	                                          (const uint8_t *)"!", 1};
	struct control_reply_frame decoded;
	struct buf b;

	buf_init(&b, 4096);
	control_reply_encode(&b, &reply);
	assert_int_equal(control_reply_decode(b.base, b.len, &decoded), ST_OK);
	assert_int_equal(decoded.exit_code, 76);
	assert_int_equal(decoded.out_len, 3);
	assert_memory_equal(decoded.out, "a\0b", 3);
	assert_int_equal(decoded.err_len, 1);
	buf_close(&b);
}

TEST(truncated_frame_is_incomplete_or_malformed)
{
	const char *const args[] = {"abc"};
	struct control_request_frame request;
	struct buf b;
	size_t len;

	buf_init(&b, 4096);
	control_request_encode(&b, "ping", args, 1);
	for (size_t n = 0; n < b.len; n++) {
		assert_int_equal(control_frame_length(b.base, n, 4096, &len), ST_AGAIN);
		assert_int_equal(control_request_decode(b.base, n, &request), ST_MALFORMED);
	}
	buf_close(&b);
}

TEST(limits_and_versions_are_checked)
{
	const uint8_t huge[] = {0xff, 0xff, 0xff, 0xff};
	const uint8_t later[] = {0, 0, 0, 2, CONTROL_VERSION + 1, CONTROL_REQUEST};
	const uint8_t many[] = {0, 0, 0, 6, CONTROL_VERSION, CONTROL_REQUEST, 0, 0, 0xff, 0xff};
	struct control_request_frame request;
	size_t len;

	assert_int_equal(control_frame_length(huge, sizeof huge, 4096, &len), ST_LIMIT);
	assert_int_equal(control_request_decode(later, sizeof later, &request), ST_UNSUPPORTED);
	assert_int_equal(control_request_decode(many, sizeof many, &request), ST_LIMIT);
}

TEST(corrupt_frames_cause_no_out_of_bounds_reads)
{
	const char *const args[] = {"first", "second"};
	struct prng p = {.state = 20261121};
	struct control_request_frame request;
	struct buf b;

	for (int i = 0; i < 20000; i++) {
		uint8_t *copy;

		buf_init(&b, 4096);
		control_request_encode(&b, "eval", args, 2);
		b.base[prng_range(&p, 0, (int64_t)b.len - 1)] = (uint8_t)prng_next(&p);
		/* Use an exact-size copy so that the sanitizer detects a one-byte overread. */
		copy = malloc(b.len);
		assert_non_null(copy);
		memcpy(copy, b.base, b.len);
		if (control_request_decode(copy, b.len, &request) == ST_OK)
			control_request_frame_close(&request);
		free(copy);
		buf_close(&b);
	}
}
