#include "erlang/eval/eval.h"

#include "eval_fixture.h"

/* A stub node that provides the functions used in the runbooks. */
struct stub_node {
	unsigned n_calls; /* calls so far */
};

static enum host_call_result stub_get_members(struct arena *a, const struct term **ret)
{
	const struct term *nodes[] = {term_atom(a, "erlmcp@a"), term_atom(a, "erlmcp@b")};

	*ret = term_tuple2(a, term_atom(a, "ok"), term_list(a, nodes, 2));
	return HOST_VALUE;
}

static enum host_call_result on_host_call(void *arg, uint32_t call, const char *module,
                                          const char *function, const struct term *const args[],
                                          size_t n_args, struct arena *a, const struct term **ret)
{
	struct stub_node *node = arg;

	(void)args;
	(void)module;
	(void)n_args;
	assert_int_equal(call, node->n_calls);
	node->n_calls++;
	if (strcmp(function, "get_members") == 0)
		return stub_get_members(a, ret);
	if (strcmp(function, "nodes") == 0) {
		*ret = term_nil(a);
		return HOST_VALUE;
	}
	if (strcmp(function, "ensure_all_started") == 0) {
		*ret = term_tuple2(a, term_atom(a, "ok"), term_nil(a));
		return HOST_VALUE;
	}
	if (strcmp(function, "refuse") == 0) {
		*ret = term_atom(a, "refused");
		return HOST_RAISE;
	}
	return strcmp(function, "slow") == 0 ? HOST_PENDING : HOST_UNDEFINED;
}

static void assert_eval_on_node(const char *text, const char *expected)
{
	struct stub_node node = {0};
	const struct eval_host host = {.arg = &node, .call = on_host_call};
	char shown[2048];

	eval_to_string(text, &host, NULL, shown, sizeof shown);
	assert_string_equal(shown, expected);
}

TEST(runbook_health_check_shares_bindings_across_list_elements)
{
	assert_eval_on_node("\n[\n"
	                    "  {ok, _} = application:ensure_all_started(erlmcp),\n"
	                    "  {ok, Members} = erlmcp_cluster_membership:get_members(),\n"
	                    "  true = length(Members) >= 2,\n"
	                    "  health_check_passed\n"
	                    "].\n",
	                    "[{ok,[]},{ok,[erlmcp@a,erlmcp@b]},true,health_check_passed]\n");
}

TEST(failed_health_check_reports_value)
{
	assert_eval_on_node("[true = length(nodes()) >= 2, health_check_passed].",
	                    "** exception error: no match of right hand side value false\n");
}

TEST(non_builtin_functions_are_forwarded_to_host)
{
	assert_eval_on_node("[X || X <- nodes()]", "[]\n");
	assert_eval_on_node("nosuch(1, 2)", "** exception error: undefined function nosuch/2\n");
	assert_eval_on_node("mnesia:clear_table(cluster_membership).\nerlmcp:reset().",
	                    "** exception error: undefined function mnesia:clear_table/1\n");
	assert_eval_on_node("catch my:refuse()", "{'EXIT',{refused,[]}}\n");
	assert_eval_on_node("try my:refuse() catch error:refused -> seen end", "seen\n");
}

TEST(async_call_runs_once_and_evaluation_resumes)
{
	const char *text = "io:format(\"before~n\"), X = my:slow(1), Y = my:slow(2), "
	                   "io:format(\"after~n\"), {X, Y}";
	struct stub_node node = {0};
	const struct eval_host host = {.arg = &node, .call = on_host_call};
	struct eval_result r;
	struct eval *e = NULL;
	struct arena a;

	arena_init(&a, 4096);
	e = eval_new(text, strlen(text), &host, NULL);
	eval_run(e, &r);
	assert_int_equal(r.outcome, EVAL_PENDING);
	eval_run(e, &r);
	assert_int_equal(r.outcome, EVAL_PENDING);
	assert_int_equal(node.n_calls, 1);
	assert_int_equal(eval_complete_call(e, 0, true, term_atom(&a, "first")), ST_OK);
	eval_run(e, &r);
	assert_int_equal(r.outcome, EVAL_PENDING);
	assert_int_equal(node.n_calls, 2);
	assert_int_equal(eval_complete_call(e, 1, true, term_int(&a, 2)), ST_OK);
	eval_run(e, &r);
	assert_int_equal(r.outcome, EVAL_VALUE);
	assert_string_equal(r.output, "before\nafter\n");
	assert_true(term_is_atom(term_element(r.value, 0), "first"));
	assert_int_equal(node.n_calls, 2);
	eval_free(e);
	arena_close(&a);
}

TEST(a_pending_call_cannot_be_caught)
{
	struct stub_node node = {0};
	const struct eval_host host = {.arg = &node, .call = on_host_call};
	char shown[64];

	eval_to_string("try my:slow(1) catch _:_ -> caught after 1 end", &host, NULL, shown,
	               sizeof shown);
	assert_string_equal(shown, "waiting\n");
}

TEST(async_call_can_raise_error)
{
	const char *text = "try my:slow() catch error:noproc -> gone end";
	struct stub_node node = {0};
	const struct eval_host host = {.arg = &node, .call = on_host_call};
	struct eval_result r;
	struct eval *e = NULL;
	struct arena a;

	arena_init(&a, 4096);
	e = eval_new(text, strlen(text), &host, NULL);
	eval_run(e, &r);
	assert_int_equal(eval_complete_call(e, 0, false, term_atom(&a, "noproc")), ST_OK);
	eval_run(e, &r);
	assert_int_equal(r.outcome, EVAL_VALUE);
	assert_true(term_is_atom(r.value, "gone"));
	eval_free(e);
	arena_close(&a);
}

TEST(output_is_separate_from_value)
{
	ASSERT_EVAL("io:format(\"~s is ~p~n\", [\"x\", {a, \"b\"}])", "x is {a,\"b\"}\nok\n");
	ASSERT_EVAL("io:format(\"a~n~n\"), io:format(<<\"z\\n\">>), done", "a\n\nz\ndone\n");
}

TEST(tail_calls_do_not_nest)
{
	ASSERT_EVAL("F = fun F(0) -> done; F(N) -> F(N - 1) end, F(50000)", "done\n");
	ASSERT_EVAL(
	    "F = fun F(N) -> case N of 0 -> done; _ -> begin F(N - 1) end end end, F(50000)",
	    "done\n");
}
