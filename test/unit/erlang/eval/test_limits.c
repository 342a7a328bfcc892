/* Tests each evaluator limit with a program that would otherwise hang the node or exhaust its
 * memory. */
#include "eval_fixture.h"

#define LIMIT(text, which) \
	ASSERT_EVAL(text, "** exception error: a system limit has been reached (" which ")\n")

TEST(infinite_loops_hit_step_limit)
{
	LIMIT("F = fun F() -> F() end, F()", "too many steps");
	LIMIT("F = fun F(N) -> try F(N + 1) of X -> X catch _:_ -> F(N) end end, F(0)",
	      "calls or expressions are nested too deeply");
	LIMIT("[{X, Y, Z} || X <- lists:seq(1, 10000), Y <- lists:seq(1, 10000), "
	      "Z <- lists:seq(1, 10000), X + Y + Z < 0]",
	      "too many steps");
}

TEST(recursion_hits_depth_limit)
{
	LIMIT("F = fun F(N) -> 1 + F(N + 1) end, F(0)",
	      "calls or expressions are nested too deeply");
}

TEST(huge_values_are_rejected_before_allocation)
{
	LIMIT("lists:seq(1, 100000000)", "a list is too long");
	LIMIT("lists:duplicate(100000000, x)", "a list is too long");
	LIMIT("binary:copy(<<\"abc\">>, 100000000)", "a binary is too large");
	LIMIT("lists:seq(-9223372036854775807, 9223372036854775807)", "a list is too long");
}

TEST(growing_terms_hit_memory_or_size_limit)
{
	LIMIT("F = fun F(X) -> F([X, X]) end, F([])",
	      "too much memory, or a term that is too large or too deep");
	LIMIT("F = fun F(X) -> F(binary:copy(X, 2)) end, F(<<\"abcdefgh\">>)",
	      "too much memory, or a term that is too large or too deep");
	LIMIT("F = fun F(X) -> F(X ++ X) end, F([1])",
	      "too much memory, or a term that is too large or too deep");
}

TEST(output_size_is_limited)
{
	LIMIT("[io:format(binary:copy(<<\"x\">>, 100000)) || _ <- lists:seq(1, 1000)]",
	      "too much output");
}

TEST(a_limit_cannot_be_caught)
{
	LIMIT("try lists:seq(1, 100000000) catch _:_ -> caught end", "a list is too long");
	LIMIT("catch lists:seq(1, 100000000)", "a list is too long");
	LIMIT("try (fun F() -> F() end)() after ok end", "too many steps");
}

static enum host_call_result return_nil(void *arg, uint32_t call, const char *module,
                                        const char *function, const struct term *const args[],
                                        size_t n_args, struct arena *a, const struct term **ret)
{
	(void)arg;
	(void)call;
	(void)module;
	(void)function;
	(void)args;
	(void)n_args;
	*ret = term_nil(a);
	return HOST_VALUE;
}

TEST(host_call_count_is_limited)
{
	const struct eval_host host = {.call = return_nil};
	const struct eval_limits limits = {
	    .steps = 10000, .memory = 1 << 20, .depth = 100, .calls = 10};
	char shown[256];

	eval_to_string("[my:call(X) || X <- lists:seq(1, 10)], ok", &host, &limits, shown,
	               sizeof shown);
	assert_string_equal(shown, "ok\n");
	eval_to_string("[my:call(X) || X <- lists:seq(1, 11)], ok", &host, &limits, shown,
	               sizeof shown);
	assert_string_equal(shown, "** exception error: a system limit has been reached "
	                           "(too many calls of the node's functions)\n");
}

TEST(any_memory_limit_yields_value_or_limit_error)
{
	const char *text = "M = #{a => [{X, <<1>>} || X <- lists:seq(1, 30)], b => 2},"
	                   "io:format(\"~p~n\", [M]), lists:sort(lists:reverse(maps:to_list(M))), "
	                   "lists:map(fun(X) -> binary:copy(<<1>>, X) end, [1, 200]), "
	                   "try error(lists:sum([1])) catch error:E -> E end";

	for (size_t memory = 64; memory < 200000; memory = memory * 9 / 8) {
		const struct eval_limits limits = {
		    .steps = 1000000, .memory = memory, .depth = 1000, .calls = 10};
		char shown[4096];

		eval_to_string(text, NULL, &limits, shown, sizeof shown);
		assert_true(strstr(shown, "system limit") != NULL ||
		            strcmp(shown + strlen(shown) - 2, "1\n") == 0);
	}
}
