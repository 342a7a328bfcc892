/* Tests for substituting tool arguments into a command's argv. */
#include <signal.h>
#include <string.h>

#include <uv.h>

#include "upstream/provider/exec_config.h"
#include "upstream/provider/provider.h"

#include "call_fixture.h"

/* Register command, a JSON argv array, as a tool and call it with the given JSON arguments. Stores
 * the result in ret. */
static void call_command_tool(const char *command, const char *arguments, char ret[256])
{
	json_t *argv = json_loads(command, 0, NULL);
	json_t *params =
	    json_pack("{s:o}", "arguments", json_loads(arguments, JSON_ALLOW_NUL, NULL));
	struct test_call a = {.call = {.ops = &test_call_ops, .params = params}};
	AUTO_ERROR_LIST errors = {0};
	struct exec_provider *p;
	struct catalog *c;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	c = catalog_new();
	p = exec_provider_new();
	exec_provider_set_loop(p, &loop, NULL);
	exec_provider_add(p,
	                  json_pack("{s:{s:{s:o, s:{s:s}}}}", "tools", "say", "command", argv,
	                            "inputSchema", "type", "object"),
	                  c, &errors);
	assert_int_equal(errors.n, 0);
	a.call.entry = catalog_find(c, CATALOG_TOOL, "say");
	a.call.entry->provider->start(a.call.entry->provider, &a.call);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	memcpy(ret, a.result, sizeof a.result);
	json_decref(params);
	catalog_free(c);
	exec_provider_free(p);
}

TEST(arguments_are_substituted_without_word_splitting)
{
	static const char command[] =
	    "[\"printf\", \"<%s>\", \"{{a}}\", \"--b={{b}}\", \"{{c}}\", \"{{d}}{{a}}\"]";
	char result[256];

	call_command_tool(command, "{\"a\": \"x y; $HOME\", \"b\": 2.5, \"c\": [true]}", result);
	assert_string_equal(result, "{\"content\":[{\"type\":\"text\",\"text\":"
	                            "\"<x y; $HOME><--b=2.5><[true]>\"}]}");
	call_command_tool(command, "{\"a\": \"{{b}}\", \"b\": \"\"}", result);
	assert_string_equal(result,
	                    "{\"content\":[{\"type\":\"text\",\"text\":\"<{{b}}><--b=>\"}]}");
}

TEST(argument_containing_nul_is_rejected)
{
	char result[256];

	call_command_tool("[\"echo\", \"{{a}}\"]", "{\"a\": \"safe\\u0000.txt\"}", result);
	assert_non_null(strstr(result, "echo: arguments must not contain NUL bytes"));
	assert_non_null(strstr(result, "\"isError\":true"));
}

TEST(executable_cannot_depend_on_an_argument)
{
	AUTO_ERROR_LIST errors = {0};
	struct exec_provider *p = exec_provider_new();
	struct catalog *c = catalog_new();

	exec_provider_add(p, json_pack("{s:{s:{s:[s]}}}", "tools", "any", "command", "{{a}}"), c,
	                  &errors);
	assert_int_equal(errors.status, ST_INVALID);
	assert_string_equal(errors.items[0].message,
	                    "tools, any: the executable name must not contain a {{placeholder}}");
	catalog_free(c);
	exec_provider_free(p);
}

BEFORE_ALL_TESTS()
{
	(void)signal(SIGPIPE, SIG_IGN); /* as in a node: some commands do not read stdin */
}
