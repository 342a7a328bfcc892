#include <string.h>

#include "erlang/dist/control.h"
#include "erlang/dist/link_in.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "testing.h"

static const struct dist_identity self = {"a@host", 7};

TEST(numbers_round_trip_through_pids_and_references)
{
	static const uint64_t numbers[] = {0, 1, 32767, 32768, 262143, 262144, 99999999999};
	const struct dist_identity other = {"a@host", 8};
	struct arena a;
	uint64_t number;

	arena_init(&a, 1 << 16);
	for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
		assert_true(dist_ref_number(dist_make_ref(&a, &self, numbers[i]), &self, &number));
		assert_true(number == numbers[i]);
		assert_true(dist_pid_number(dist_make_pid(&a, &self, numbers[i]), &self, &number));
		assert_true(number == numbers[i]);
	}
	/* Pids and references with a different creation belong to another run of this node. */
	assert_false(dist_ref_number(dist_make_ref(&a, &other, 1), &self, &number));
	assert_false(dist_pid_number(dist_make_pid(&a, &other, 1), &self, &number));
	assert_false(dist_pid_number(term_int(&a, 1), &self, &number));
	assert_false(dist_ref_number(NULL, &self, &number));
	arena_close(&a);
}

TEST(member_payload_is_located_without_decoding)
{
	struct link_body body = {.versioned = false};
	uint8_t head[DIST_BINARY_HEADER_SIZE];
	const uint8_t *bytes;
	struct buf b;
	size_t len;

	buf_init(&b, 1024);
	dist_encode_member_header(&b, &self);
	dist_encode_binary_header(head, 5);
	buf_bytes(&b, head, sizeof head);
	buf_bytes(&b, "hello", 5);
	body.base = b.base;
	body.len = b.len;
	assert_true(dist_decode_member_payload(&body, &bytes, &len));
	assert_int_equal(len, 5);
	assert_memory_equal(bytes, "hello", 5);
	for (size_t i = 0; i < b.len; i++) {
		body.len = i;
		assert_false(dist_decode_member_payload(&body, &bytes, &len));
	}
	buf_close(&b);
}
