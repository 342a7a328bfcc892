/* Tests for converting the return values of Erlang functions to MCP results. */
#include "provider/erlang_result.h"

#include <stdlib.h>
#include <string.h>

#include "erlang/eval/eval.h"
#include "erlang/term/term.h"
#include "testing.h"

/* Parse a term in Erlang syntax. The result is allocated from the arena. */
static const struct term *value_of(struct arena *a, const char *text)
{
	const struct term *list;
	const char *message;
	unsigned column;
	unsigned line;

	assert_int_equal(eval_consult(a, text, strlen(text), &list, &line, &column, &message),
	                 ST_OK);
	return term_head(list);
}

static void assert_said(const char *value, const char *wanted)
{
	char why[ERLANG_WHY_MAX];
	struct arena a;
	struct buf b;

	arena_init(&a, 1 << 20);
	buf_init(&b, 1 << 20);
	assert_true(erlang_result(value_of(&a, value), OFFER_TOOL, &b, why));
	assert_string_equal(buf_text(&b), wanted);
	buf_close(&b);
	arena_close(&a);
}

static void assert_failed(const char *value, const char *wanted)
{
	char why[ERLANG_WHY_MAX];
	struct arena a;
	struct buf b;

	arena_init(&a, 1 << 20);
	buf_init(&b, 1 << 20);
	assert_false(erlang_result(value_of(&a, value), OFFER_TOOL, &b, why));
	assert_string_equal(why, wanted);
	buf_close(&b);
	arena_close(&a);
}

TEST(text_is_text_however_erlang_writes_it)
{
	assert_said("<<\"done\">>.", "done");
	assert_said("\"done\".", "done");
	assert_said("[\"do\", [<<\"n\">>, 101], []].", "done");
	assert_said("[8364].", "\xe2\x82\xac");
	assert_said("[].", "");
}

TEST(maps_and_lists_of_them_are_json)
{
	assert_said("#{sum => 3}.", "{\"sum\":3}");
	assert_said("[1, 99999999].", "[1,99999999]");
	assert_said("[#{type => text, text => <<\"a\">>}].",
	            "{\"content\":[{\"text\":\"a\",\"type\":\"text\"}]}");
}

TEST(all_else_is_told_as_the_shell_prints_it)
{
	assert_said("42.", "42");
	assert_said("1.5.", "1.5");
	assert_said("ok.", "ok");
	assert_said("{ok, [1, 2]}.", "{ok,[1,2]}");
}

TEST(an_error_is_told_in_one_line)
{
	assert_failed("{error, \"no\\nsuch city\"}.", "no such city");
	assert_failed("{error, {not_found, bern}}.", "{not_found,bern}");
	assert_failed("#{a => {1, 2}}.",
	              "its result has no JSON: use maps, lists, numbers, atoms and "
	              "binaries with UTF-8");
}

TEST(a_message_is_a_text_or_json)
{
	json_t *message;
	struct arena a;

	arena_init(&a, 1 << 20);
	message = erlang_message(value_of(&a, "\"half\"."));
	assert_string_equal(json_string_value(message), "half");
	json_decref(message);
	message = erlang_message(value_of(&a, "#{left => 3}."));
	assert_int_equal(json_integer_value(json_object_get(message, "left")), 3);
	json_decref(message);
	message = erlang_message(value_of(&a, "{left, 3}."));
	assert_string_equal(json_string_value(message), "{left,3}");
	json_decref(message);
	arena_close(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(text_is_text_however_erlang_writes_it),
	    cmocka_unit_test(maps_and_lists_of_them_are_json),
	    cmocka_unit_test(all_else_is_told_as_the_shell_prints_it),
	    cmocka_unit_test(an_error_is_told_in_one_line),
	    cmocka_unit_test(a_message_is_a_text_or_json),
	};

	return RUN_TESTS(tests);
}
