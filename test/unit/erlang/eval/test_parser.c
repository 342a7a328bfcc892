#include "eval_fixture.h"

TEST(syntax_error_reports_position_and_token)
{
	ASSERT_EVAL("1 + ", "** 1:5: syntax error before: the end\n");
	ASSERT_EVAL("foo(1,\n  bar]).", "** 2:6: syntax error before: ']'\n");
	ASSERT_EVAL("X = = 2", "** 1:5: syntax error before: '='\n");
	ASSERT_EVAL("case 1 of 2 -> 3", "** 1:17: syntax error before: the end\n");
	ASSERT_EVAL("1 2", "** 1:3: syntax error before: 2\n");
	ASSERT_EVAL("\"abc", "** 1:1: unterminated string\n");
	ASSERT_EVAL("1 < 2 < 3", "** 1:7: syntax error before: '<'\n");
}

TEST(unsupported_syntax_is_reported)
{
	ASSERT_EVAL("receive X -> X end",
	            "** 1:1: receive is not supported: there is no mailbox here\n");
	ASSERT_EVAL("#rec{a = 1}", "** 1:2: records are not supported\n");
	ASSERT_EVAL("", "** 1:1: expected an expression\n");
	ASSERT_EVAL("% nothing", "** 1:10: expected an expression\n");
}

TEST(operator_precedence_matches_erlang)
{
	ASSERT_EVAL("1 + 2 * 3", "7\n");
	ASSERT_EVAL("10 - 3 - 2", "5\n");
	ASSERT_EVAL("[1,2,3] -- [1,2] -- [1]", "[1,3]\n");
	ASSERT_EVAL("not true orelse true", "true\n");
	ASSERT_EVAL("- 2 + 5", "3\n");
	ASSERT_EVAL("2 * 3 rem 4", "2\n");
	ASSERT_EVAL("X = Y = 2, X + Y", "4\n");
	ASSERT_EVAL("1 == 1 andalso 2 > 1", "true\n");
}

TEST(commas_and_dots_separate_expressions)
{
	ASSERT_EVAL("1, 2, 3", "3\n");
	ASSERT_EVAL("1.", "1\n");
	ASSERT_EVAL("\nX = 1.\nY = X + 1.\nX + Y.\n", "3\n");
	ASSERT_EVAL("A = 1. % first\nA + 1", "2\n");
}

TEST(nesting_has_a_limit)
{
	char text[2048];
	size_t n = 0;

	while (n < 1000)
		text[n++] = '[';
	text[n] = '\0';
	ASSERT_EVAL(text, "** 1:301: expression is nested too deeply\n");
}

TEST(variable_count_is_limited)
{
	char text[4096];
	size_t n = 0;

	for (int i = 0; i < 300; i++)
		n += (size_t)snprintf(text + n, sizeof text - n, "V%d = 1, ", i);
	(void)snprintf(text + n, sizeof text - n, "ok");
	ASSERT_EVAL(text, "** 1:2451: too many variables\n");
}
