#include "testing.h"

#include <stdio.h>

#include "cmd/erlmcp/log_filter.h"

#define AT "2026-12-24T17:17:01.021Z "

static const struct {
	const char *line;
	bool told;
} lines[] = {
    {AT "[warning] MCP server a: tools, x: clients do not find it", true},
    {AT "[notice] MCP server a: 5 tools", true},
    {AT "[notice] MCP server b: 5 tools", true},
    {AT "[warning] MCP server a: tools, x: clients do not find it", false},
    {AT "[notice] MCP server a: 5 tools", false},
    {AT "[warning] Node 'x@127.0.0.2' lost: silent for 297 ms, link open", false},
    {AT "[warning] MCP server a: exited 1 after 40 ms: no", true},
    {AT "[notice] MCP server b: 5 tools", false},
    {AT "[notice] MCP server a: 5 tools", true},
    {AT "[error] The disk is full", true},
    {AT "[error] The disk is full", false},
    {"Assertion failed", true},
};

TEST(what_all_nodes_say_of_a_server_is_told_once_and_again_when_it_was_down)
{
	struct news n = {.next = 0};

	for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
		if (news_is(&n, lines[i].line) != lines[i].told)
			fail_msg("line %zu: %s", i, lines[i].line);
	}
}

TEST(with_more_lines_than_it_can_remember_some_come_twice)
{
	struct news n = {.next = 0};
	char line[80];

	for (unsigned i = 0; i <= NEWS_LINES_MAX; i++) {
		(void)snprintf(line, sizeof line, AT "[notice] MCP server %u: up", i);
		assert_true(news_is(&n, line));
		assert_false(news_is(&n, line));
	}
	assert_true(news_is(&n, AT "[notice] MCP server 0: up"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(
	        what_all_nodes_say_of_a_server_is_told_once_and_again_when_it_was_down),
	    cmocka_unit_test(with_more_lines_than_it_can_remember_some_come_twice),
	};

	return RUN_TESTS(tests);
}
