/* Tests for conversion between JSON and Erlang terms. */
#include "erlang/term/term_json.h"

#include <stdlib.h>

#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "testing.h"

static void assert_term(const char *json, enum term_json_style style, const char *expected)
{
	json_t *j = json_loads(json, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	struct arena a;
	struct buf b;

	arena_init(&a, 1 << 20);
	buf_init(&b, 1 << 16);
	assert_non_null(j);
	assert_non_null(term_from_json(&a, j, style));
	term_print_pretty(&b, term_from_json(&a, j, style), 0);
	assert_string_equal(buf_text(&b), expected);
	buf_close(&b);
	arena_close(&a);
	json_decref(j);
}

TEST(untrusted_keys_become_binaries)
{
	assert_term("{\"a\":[1,2.5,true,null,\"x\"]}", TERM_JSON_BINARY_KEYS,
	            "#{<<\"a\">> => [1,2.5,true,null,<<\"x\">>]}");
	assert_term("{\"a\":null}", TERM_JSON_ATOM_KEYS, "#{a => undefined}");
	assert_term("\"\"", TERM_JSON_BINARY_KEYS, "<<>>");
}

TEST(json_encoding_matches_erlang)
{
	const struct term *keys[2];
	const struct term *values[2];
	struct arena a;
	char *text;
	json_t *j;

	arena_init(&a, 1 << 20);
	keys[0] = term_atom(&a, "type");
	values[0] = term_atom(&a, "object");
	keys[1] = term_binary(&a, "n", 1);
	values[1] = term_nil(&a);
	j = term_to_json(term_map(&a, keys, values, 2));
	text = json_dumps(j, JSON_COMPACT | JSON_SORT_KEYS);
	assert_string_equal(text, "{\"n\":[],\"type\":\"object\"}");
	free(text);
	json_decref(j);
	arena_close(&a);
}

TEST(unrepresentable_terms_return_null)
{
	struct arena arena;
	struct arena *a = &arena;
	const struct term *deep;

	arena_init(a, 1 << 20);
	deep = term_nil(a);
	for (unsigned i = 0; i < TERM_JSON_DEPTH_MAX; i++)
		deep = term_cons(a, deep, term_nil(a));
	assert_null(term_to_json(deep));
	assert_null(term_to_json(term_tuple2(a, term_int(a, 1), term_int(a, 2))));
	assert_null(term_to_json(term_binary(a, "\xff", 1)));
	assert_null(term_to_json(term_bitstring(a, "\xff", 3)));
	assert_null(term_to_json(term_cons(a, term_int(a, 1), term_int(a, 2))));
	assert_null(term_to_json(
	    term_cons(a, term_tuple2(a, term_int(a, 1), term_int(a, 2)), term_nil(a))));
	arena_close(a);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(untrusted_keys_become_binaries),
	    cmocka_unit_test(json_encoding_matches_erlang),
	    cmocka_unit_test(unrepresentable_terms_return_null),
	};

	return RUN_TESTS(tests);
}
