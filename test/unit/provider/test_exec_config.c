/* Tests for substituting tool arguments into a command's argv. */
#include <signal.h>
#include <string.h>

#include <uv.h>

#include "provider/exec_config.h"
#include "provider/provider.h"

#include "call_fixture.h"

/* Register command, a JSON argv array, as a tool and call it with the given JSON arguments. Stores
 * the result in ret. */
static void call(const char *command, const char *arguments, char ret[256])
{
	json_t *words = json_loads(command, 0, NULL);
	json_t *params =
	    json_pack("{s:o}", "arguments", json_loads(arguments, JSON_ALLOW_NUL, NULL));
	struct asker a = {.call = {.ops = &asker_ops, .params = params}};
	char why[PROGRAMS_WHY_MAX] = "";
	struct programs *p;
	struct catalog *c;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(programs_new(&p), ST_OK);
	programs_run_on(p, &loop);
	assert_int_equal(programs_add(p,
	                              json_pack("{s:{s:{s:o, s:{s:s}}}}", "tools", "say", "command",
	                                        words, "inputSchema", "type", "object"),
	                              "test", c, why),
	                 ST_OK);
	a.call.offer = catalog_find(c, OFFER_TOOL, "say");
	a.call.offer->provider->begin(a.call.offer->provider, &a.call);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	memcpy(ret, a.said, sizeof a.said);
	json_decref(params);
	catalog_free(c);
	programs_free(p);
}

TEST(arguments_are_words_and_never_more_than_one)
{
	static const char command[] =
	    "[\"printf\", \"<%s>\", \"{{a}}\", \"--b={{b}}\", \"{{c}}\", \"{{d}}{{a}}\"]";
	char said[256];

	call(command, "{\"a\": \"x y; $HOME\", \"b\": 2.5, \"c\": [true]}", said);
	assert_string_equal(said, "{\"content\":[{\"type\":\"text\",\"text\":"
	                          "\"<x y; $HOME><--b=2.5><[true]>\"}]}");
	call(command, "{\"a\": \"{{b}}\", \"b\": \"\"}", said);
	assert_string_equal(said, "{\"content\":[{\"type\":\"text\",\"text\":\"<{{b}}><--b=>\"}]}");
}

TEST(an_argument_that_would_lose_its_end_is_refused)
{
	char said[256];

	call("[\"echo\", \"{{a}}\"]", "{\"a\": \"safe\\u0000.txt\"}", said);
	assert_non_null(strstr(said, "echo: an argument must not have a NUL"));
	assert_non_null(strstr(said, "\"isError\":true"));
}

TEST(the_program_itself_is_not_chosen_by_its_caller)
{
	char why[PROGRAMS_WHY_MAX] = "";
	struct programs *p;
	struct catalog *c;

	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(programs_new(&p), ST_OK);
	assert_int_equal(
	    programs_add(p, json_pack("{s:{s:{s:[s]}}}", "tools", "any", "command", "{{a}}"),
	                 "test", c, why),
	    ST_INVALID);
	assert_string_equal(why,
	                    "test: tools, any: the program itself must not depend on an argument");
	catalog_free(c);
	programs_free(p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(arguments_are_words_and_never_more_than_one),
	    cmocka_unit_test(an_argument_that_would_lose_its_end_is_refused),
	    cmocka_unit_test(the_program_itself_is_not_chosen_by_its_caller),
	};

	(void)signal(SIGPIPE, SIG_IGN); /* as in a node: some commands do not read stdin */
	return RUN_TESTS(tests);
}
