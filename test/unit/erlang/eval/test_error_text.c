#include "eval_fixture.h"

TEST(error_messages_match_erlang_shell)
{
	ASSERT_EVAL("1 = 2", "** exception error: no match of right hand side value 2\n");
	ASSERT_EVAL(
	    "1/0",
	    "** exception error: an error occurred when evaluating an arithmetic expression\n");
	ASSERT_EVAL("foo:bar()", "** exception error: undefined function foo:bar/0\n");
	ASSERT_EVAL("bar(1)", "** exception error: undefined function bar/1\n");
	ASSERT_EVAL("hd([])", "** exception error: bad argument\n");
	ASSERT_EVAL("case 1 of 2 -> x end", "** exception error: no case clause matching 1\n");
	ASSERT_EVAL("try 1 of 2 -> x catch _:_ -> y end",
	            "** exception error: no try clause matching 1\n");
	ASSERT_EVAL("if false -> x end",
	            "** exception error: no true branch found when evaluating an if "
	            "expression\n");
	ASSERT_EVAL("(fun(1) -> x end)(2)", "** exception error: no function clause matching\n");
	ASSERT_EVAL(
	    "(fun(X) -> X end)()",
	    "** exception error: interpreted function with arity 1 called with no arguments\n");
	ASSERT_EVAL("a(1), X = 3, X(1)", "** exception error: undefined function a/1\n");
	ASSERT_EVAL("X = 3, X(1)", "** exception error: bad function 3\n");
	ASSERT_EVAL("maps:get(b, #{a => 1})", "** exception error: bad key: b\n");
	ASSERT_EVAL("maps:keys(a)", "** exception error: bad map: a\n");
	ASSERT_EVAL("1 andalso true", "** exception error: bad argument: 1\n");
	ASSERT_EVAL("error({oops, \"x\"})", "** exception error: {oops,\"x\"}\n");
	ASSERT_EVAL("[X || X <- a]", "** exception error: bad generator a\n");
}

TEST(exits_and_throws_show_their_reason)
{
	ASSERT_EVAL("exit(normal)", "** exception exit: normal\n");
	ASSERT_EVAL("throw({a, 1})", "** exception throw: {a,1}\n");
}

TEST(unbound_variable_is_reported_with_position)
{
	ASSERT_EVAL("1, Foo + 1", "** 1:4: variable 'Foo' is unbound\n");
	ASSERT_EVAL("\n  X", "** 2:3: variable 'X' is unbound\n");
	ASSERT_EVAL("fun(X) -> X end, X", "** 1:18: variable 'X' is unbound\n");
}

TEST(exception_escaping_try_keeps_its_message)
{
	ASSERT_EVAL("try foo:bar() catch throw:_ -> x end",
	            "** exception error: undefined function foo:bar/0\n");
	ASSERT_EVAL("try foo:bar() after ok end",
	            "** exception error: undefined function foo:bar/0\n");
	ASSERT_EVAL("try error(a) catch error:a -> error(undef) end",
	            "** exception error: undefined function\n");
}

static bool is_unsupported(const char *text)
{
	struct eval_result r;
	struct eval *e = eval_new(text, strlen(text), NULL, NULL);

	eval_run(e, &r);
	eval_free(e);
	assert_int_not_equal(r.outcome, EVAL_VALUE);
	return r.unsupported;
}

TEST(unsupported_erlang_is_distinguished_from_mistakes)
{
	static const char *const unsupported[] = {
	    "string:trim(\"a\")",
	    "if is_pid(a) -> a; true -> b end",
	    "[X || X <- [a], is_pid(X)]",
	    "<<1:16>>",
	    "X = 1, <<X>>",
	    "<<\"a\", Rest/binary>> = <<\"ab\">>",
	    "<<1/float>>",
	    "[X || X <= <<1>>]",
	    "1 bsl 2",
	    "bnot 1",
	    "a ! b",
	    "receive X -> X end",
	    "#r{}",
	    "io:format(\"~5.2f\", [1.0])",
	    "9223372036854775808",
	    "catch 9223372036854775807 + 1",
	    "4294967296 * 4294967296",
	    "(-9223372036854775807 - 1) div -1",
	    "-(-9223372036854775807 - 1)",
	};
	static const char *const mistakes[] = {"1 +",    "<<1,",         "1 div 0",
	                                       "hd([])", "error(undef)", "lists:seq(1, 100000000)"};

	for (size_t i = 0; i < sizeof unsupported / sizeof unsupported[0]; i++) {
		if (!is_unsupported(unsupported[i]))
			fail_msg("%s", unsupported[i]);
	}
	for (size_t i = 0; i < sizeof mistakes / sizeof mistakes[0]; i++)
		assert_false(is_unsupported(mistakes[i]));
	ASSERT_EVAL("16#10000000000000000", "** 1:1: integers must fit in 64 bits, with a sign\n");
}
