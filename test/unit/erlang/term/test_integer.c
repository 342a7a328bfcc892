#include "erlang/term/integer.h"

#include "testing.h"

/* Numbers around the limits of int64_t, in ascending order. */
static const struct {
	const char *magnitude;
	size_t len;
	bool negative;
	const char *text;
} numbers[] = {
    {"\0\0\0\0\0\0\0\0\1", 9, true, "-16#10000000000000000"},
    {"\1\0\0\0\0\0\0\x80", 8, true, "-16#8000000000000001"},
    {"\0\0\0\0\0\0\0\x80", 8, true, "-9223372036854775808"},
    {"\0\0", 2, true, "0"},
    {"\0\0\0\0\1\0\0\0\0\0", 10, false, "4294967296"},
    {"\xff\xff\xff\xff\xff\xff\xff\x7f", 8, false, "9223372036854775807"},
    {"\0\0\0\0\0\0\0\x80", 8, false, "16#8000000000000000"},
    {"\xff\xff\xff\xff\xff\xff\xff\xff", 8, false, "16#FFFFFFFFFFFFFFFF"},
    {"\0\0\0\0\0\0\0\0\1", 9, false, "16#10000000000000000"},
};

enum { N_NUMBERS = sizeof numbers / sizeof numbers[0] };

static const struct term *number(struct arena *a, size_t i)
{
	return integer_from_bytes(a, (const uint8_t *)numbers[i].magnitude, numbers[i].len,
	                          numbers[i].negative);
}

TEST(integers_of_any_size_survive_encoding_and_copying)
{
	for (size_t i = 0; i < N_NUMBERS; i++) {
		const struct term *decoded;
		struct arena a;
		struct buf b;
		size_t used;

		arena_init(&a, 1 << 16);
		buf_init(&b, 256);
		assert_int_equal(term_encode(term_copy(&a, number(&a, i)), &b), ST_OK);
		assert_int_equal(term_decode(&a, b.base, b.len, &used, &decoded), ST_OK);
		buf_reset(&b);
		term_print(&b, decoded);
		assert_string_equal(buf_text(&b), numbers[i].text);
		buf_close(&b);
		arena_close(&a);
	}
}

TEST(integers_of_any_size_are_ordered)
{
	struct arena a;

	arena_init(&a, 1 << 20);
	for (size_t i = 0; i < N_NUMBERS; i++) {
		for (size_t j = 0; j < N_NUMBERS; j++) {
			const int order = term_compare(number(&a, i), number(&a, j), true);

			assert_int_equal((order > 0) - (order < 0), (i > j) - (i < j));
		}
	}
	assert_int_equal(term_compare(number(&a, 0), term_float(&a, -0x1p64), false), 0);
	assert_true(term_compare(number(&a, N_NUMBERS - 1), term_float(&a, 1e19), false) > 0);
	arena_close(&a);
}

TEST(big_integers_are_found_at_any_position)
{
	const struct term *small;
	const struct term *big;
	struct arena a;

	arena_init(&a, 1 << 16);
	small = term_int(&a, INT64_MAX);
	big = number(&a, 0);
	assert_false(term_contains_big(term_cons(&a, term_map(&a, &small, &small, 1), small)));
	assert_true(term_contains_big(term_cons(&a, small, big)));
	assert_true(term_contains_big(term_cons(&a, term_tuple2(&a, small, big), small)));
	assert_true(term_contains_big(term_map(&a, &big, &small, 1)));
	assert_true(term_contains_big(term_map(&a, &small, &big, 1)));
	arena_close(&a);
}
