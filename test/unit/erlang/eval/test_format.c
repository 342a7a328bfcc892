#include "eval_fixture.h"

TEST(documented_control_sequences_are_supported)
{
	ASSERT_EVAL("io:format(\"~p ~w ~s ~ts ~b ~~~n\", [\"ab\", \"ab\", \"ab\", "
	            "<<\"\xce\xb1\"/utf8>>, 10])",
	            "\"ab\" [97,98] ab \xce\xb1 10 ~\nok\n");
}

TEST(invalid_format_or_argument_raises_badarg)
{
	ASSERT_EVAL("io:format(\"~p\", [])", "** exception error: bad argument\n");
	ASSERT_EVAL("io:format(\"x\", [1])", "** exception error: bad argument\n");
	ASSERT_EVAL("io:format(\"~\", [1])", "** exception error: bad argument\n");
	ASSERT_EVAL("io:format(\"~s\", [foo:bar])", "** exception error: bad argument\n");
	ASSERT_EVAL("io:format(\"~s\", [[945]])", "** exception error: bad argument\n");
	ASSERT_EVAL("io:format(\"~p\", a)", "** exception error: bad argument\n");
}

TEST(pretty_printing_indents_from_current_column)
{
	ASSERT_EVAL("io:format(\"member: ~p~n\", [lists:seq(1000, 1016)])",
	            "member: [1000,1001,1002,1003,1004,1005,1006,1007,1008,1009,1010,1011,1012,\n"
	            "         1013,1014,1015,1016]\nok\n");
}
