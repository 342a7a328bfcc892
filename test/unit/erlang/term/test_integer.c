#include "erlang/term/integer.h"

#include <string.h>

#include "testing.h"

static const struct term *parse(struct arena *a, const char *text)
{
	const struct term *t = NULL;

	assert_int_equal(integer_parse(a, text, strlen(text), 10, &t), ST_OK);
	return t;
}

static void assert_computes(const char *x, enum integer_op op, const char *y, const char *expected)
{
	const struct term *t = NULL;
	struct arena a;
	struct buf b;

	arena_init(&a, 1 << 20);
	buf_init(&b, 1 << 16);
	assert_int_equal(integer_compute(&a, op, parse(&a, x), parse(&a, y), &t), ST_OK);
	integer_print(&b, t, 10, false);
	assert_string_equal(buf_text(&b), expected);
	assert_int_equal(term_compare(t, parse(&a, expected), true), 0);
	assert_int_equal(term_type(t), term_type(parse(&a, expected)));
	buf_close(&b);
	arena_close(&a);
}

TEST(arithmetic_converts_to_and_from_bignums)
{
	assert_computes("9223372036854775807", INTEGER_ADD, "1", "9223372036854775808");
	assert_computes("9223372036854775808", INTEGER_SUB, "1", "9223372036854775807");
	assert_computes("-9223372036854775808", INTEGER_SUB, "1", "-9223372036854775809");
	assert_computes("-9223372036854775809", INTEGER_ADD, "1", "-9223372036854775808");
	assert_computes("123456789012345678901234567890", INTEGER_MUL, "-987654321",
	                "-121932631124828532112482853211126352690");
}

TEST(division_truncates_toward_zero)
{
	assert_computes("-7", INTEGER_DIV, "2", "-3");
	assert_computes("-7", INTEGER_REM, "2", "-1");
	assert_computes("-9223372036854775808", INTEGER_DIV, "-1", "9223372036854775808");
	assert_computes("-9223372036854775808", INTEGER_REM, "-1", "0");
	assert_computes("-100000000000000000000", INTEGER_REM, "7", "-2");
}

TEST(bitwise_operations_use_infinite_twos_complement)
{
	assert_computes("-1", INTEGER_AND, "18446744073709551615", "18446744073709551615");
	assert_computes("-18446744073709551616", INTEGER_OR, "1", "-18446744073709551615");
	assert_computes("-1", INTEGER_XOR, "18446744073709551615", "-18446744073709551616");
	assert_computes("1", INTEGER_SHIFT_LEFT, "64", "18446744073709551616");
	assert_computes("-1", INTEGER_SHIFT_RIGHT, "100", "-1");
	assert_computes("18446744073709551616", INTEGER_SHIFT_RIGHT, "64", "1");
	assert_computes("18446744073709551616", INTEGER_SHIFT_LEFT, "-64", "1");
	assert_computes("5", INTEGER_SHIFT_RIGHT, "18446744073709551616", "0");
	assert_computes("0", INTEGER_SHIFT_LEFT, "18446744073709551616", "0");
}

TEST(oversized_results_are_rejected)
{
	struct arena a;
	const struct term *t = NULL;
	const struct term *huge = NULL;

	arena_init(&a, 1 << 20);
	assert_int_equal(integer_compute(&a, INTEGER_SHIFT_LEFT, term_int(&a, 1),
	                                 term_int(&a, INTEGER_BITS_MAX), &t),
	                 ST_LIMIT);
	assert_int_equal(integer_compute(&a, INTEGER_SHIFT_LEFT, term_int(&a, 1),
	                                 term_int(&a, INTEGER_BITS_MAX - 1), &huge),
	                 ST_OK);
	assert_int_equal(integer_compute(&a, INTEGER_MUL, huge, huge, &t), ST_LIMIT);
	assert_int_equal(integer_compute(&a, INTEGER_ADD, huge, huge, &t), ST_LIMIT);
	assert_int_equal(integer_compute(&a, INTEGER_DIV, huge, term_int(&a, 0), &t), ST_INVALID);
	assert_null(t);
	arena_close(&a);
}

TEST(integers_convert_to_and_from_floats)
{
	struct arena a;
	double v;

	arena_init(&a, 1 << 20);
	assert_int_equal(integer_to_double(parse(&a, "100000000000000000000"), &v), ST_OK);
	assert_true(v == 1e20);
	assert_int_equal(
	    term_compare(integer_from_double(&a, 1e20), parse(&a, "100000000000000000000"), true),
	    0);
	assert_int_equal(term_int_value(integer_from_double(&a, -3.9)), -3);
	arena_close(&a);
}

TEST(non_decimal_bases_are_parsed_and_printed)
{
	struct arena a;
	const struct term *t = NULL;
	struct buf b;

	arena_init(&a, 1 << 20);
	buf_init(&b, 1024);
	assert_int_equal(integer_parse(&a, "-FFffFFffFFffFFff0", 18, 16, &t), ST_OK);
	integer_print(&b, t, 16, false);
	assert_string_equal(buf_text(&b), "-FFFFFFFFFFFFFFFF0");
	assert_int_equal(integer_parse(&a, "12", 2, 2, &t), ST_INVALID);
	assert_int_equal(integer_parse(&a, "", 0, 10, &t), ST_INVALID);
	assert_int_equal(integer_parse(&a, "-", 1, 10, &t), ST_INVALID);
	buf_close(&b);
	arena_close(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(arithmetic_converts_to_and_from_bignums),
	    cmocka_unit_test(division_truncates_toward_zero),
	    cmocka_unit_test(bitwise_operations_use_infinite_twos_complement),
	    cmocka_unit_test(oversized_results_are_rejected),
	    cmocka_unit_test(integers_convert_to_and_from_floats),
	    cmocka_unit_test(non_decimal_bases_are_parsed_and_printed),
	};

	return RUN_TESTS(tests);
}
