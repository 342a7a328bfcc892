/* Tests for conversion of JSON to Erlang terms. */
#include "erlang/term/term_json.h"

#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "testing.h"

static void assert_term(const char *json, const char *expected)
{
	json_t *j = json_loads(json, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	struct arena a;
	struct buf b;

	arena_init(&a, 1 << 20);
	buf_init(&b, 1 << 16);
	assert_non_null(j);
	assert_non_null(term_from_json(&a, j));
	term_print_pretty(&b, term_from_json(&a, j), 0);
	assert_string_equal(buf_text(&b), expected);
	buf_close(&b);
	arena_close(&a);
	json_decref(j);
}

TEST(json_values_become_terms)
{
	assert_term("{\"a\":[1,2.5,true,null,\"x\"]}", "#{a => [1,2.5,true,undefined,<<\"x\">>]}");
	assert_term("\"\"", "<<>>");
}
