/* Tests for converting the return values of Erlang functions to MCP results. */
#include "upstream/provider/erlang_result.h"

#include <stdlib.h>
#include <string.h>

#include "erlang/eval/eval.h"
#include "erlang/term/term.h"
#include "testing.h"

/* Parse a term in Erlang syntax. The result is allocated from the arena. */
static const struct term *parse_term(struct arena *a, const char *text)
{
	const struct term *list;
	const char *message;
	unsigned column;
	unsigned line;

	assert_int_equal(eval_consult(a, text, strlen(text), &list, &line, &column, &message),
	                 ST_OK);
	return term_head(list);
}

static void assert_result(const char *value, const char *wanted)
{
	char reason[ERLANG_ERROR_MAX];
	struct arena a;
	struct buf b;

	arena_init(&a, 1 << 20);
	buf_init(&b, 1 << 20);
	assert_true(erlang_format_result(parse_term(&a, value), CATALOG_TOOL, &b, reason));
	assert_string_equal(buf_text(&b), wanted);
	buf_close(&b);
	arena_close(&a);
}

static void assert_failed(const char *value, const char *wanted)
{
	char reason[ERLANG_ERROR_MAX];
	struct arena a;
	struct buf b;

	arena_init(&a, 1 << 20);
	buf_init(&b, 1 << 20);
	assert_false(erlang_format_result(parse_term(&a, value), CATALOG_TOOL, &b, reason));
	assert_string_equal(reason, wanted);
	buf_close(&b);
	arena_close(&a);
}

TEST(binaries_strings_and_iolists_become_text)
{
	assert_result("<<\"done\">>.", "done");
	assert_result("\"done\".", "done");
	assert_result("[\"do\", [<<\"n\">>, 101], []].", "done");
	assert_result("[8364].", "\xe2\x82\xac");
	assert_result("[].", "");
}

TEST(maps_and_non_text_lists_become_json)
{
	assert_result("#{sum => 3}.", "{\"sum\":3}");
	assert_result("[1, 99999999].", "[1,99999999]");
	assert_result("[#{type => text, text => <<\"a\">>}].",
	              "{\"content\":[{\"text\":\"a\",\"type\":\"text\"}]}");
}

TEST(other_terms_are_formatted_as_in_the_erlang_shell)
{
	assert_result("42.", "42");
	assert_result("1.5.", "1.5");
	assert_result("ok.", "ok");
	assert_result("{ok, [1, 2]}.", "{ok,[1,2]}");
}

TEST(error_is_formatted_on_one_line)
{
	assert_failed("{error, \"no\\nsuch city\"}.", "no such city");
	assert_failed("{error, {not_found, bern}}.", "{not_found,bern}");
	assert_failed("#{a => {1, 2}}.", "cannot convert the result to JSON: use maps, lists, "
	                                 "numbers, atoms and UTF-8 binaries");
}

TEST(message_becomes_text_or_json)
{
	json_t *message;
	struct arena a;

	arena_init(&a, 1 << 20);
	message = erlang_log_to_json(parse_term(&a, "\"half\"."));
	assert_string_equal(json_string_value(message), "half");
	json_decref(message);
	message = erlang_log_to_json(parse_term(&a, "#{left => 3}."));
	assert_int_equal(json_integer_value(json_object_get(message, "left")), 3);
	json_decref(message);
	message = erlang_log_to_json(parse_term(&a, "{left, 3}."));
	assert_string_equal(json_string_value(message), "{left,3}");
	json_decref(message);
	arena_close(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(binaries_strings_and_iolists_become_text),
	    cmocka_unit_test(maps_and_non_text_lists_become_json),
	    cmocka_unit_test(other_terms_are_formatted_as_in_the_erlang_shell),
	    cmocka_unit_test(error_is_formatted_on_one_line),
	    cmocka_unit_test(message_becomes_text_or_json),
	};

	return RUN_TESTS(tests);
}
