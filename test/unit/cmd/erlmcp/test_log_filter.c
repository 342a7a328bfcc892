#include "testing.h"

#include <stdio.h>

#include "cmd/erlmcp/log_filter.h"

#define AT "2026-12-24T17:17:01.021Z "

static const struct {
	const char *line;
	bool shown;
} lines[] = {
    {AT "[warning] MCP server a: tools entry x omitted from the catalog", true},
    {AT "[notice] MCP server a: 5 tools", true},
    {AT "[notice] MCP server b: 5 tools", true},
    {AT "[warning] MCP server a: tools entry x omitted from the catalog", false},
    {AT "[notice] MCP server a: 5 tools", false},
    {AT "[warning] Node 'x@127.0.0.2' lost: no heartbeat for 297 ms, link open", false},
    {AT "[warning] MCP server a: exited with status 1 after 40 ms: no", true},
    {AT "[notice] MCP server b: 5 tools", false},
    {AT "[notice] MCP server a: 5 tools", true},
    {AT "[error] The disk is full", true},
    {AT "[error] The disk is full", false},
    {"Assertion failed", true},
};

TEST(duplicate_upstream_lines_are_suppressed_until_upstream_fails)
{
	struct log_filter n = {.next = 0};

	for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
		if (log_filter_accept(&n, lines[i].line) != lines[i].shown)
			fail_msg("line %zu: %s", i, lines[i].line);
	}
}

TEST(evicted_line_is_shown_again)
{
	struct log_filter n = {.next = 0};
	char line[80];

	for (unsigned i = 0; i <= LOG_FILTER_LINES_MAX; i++) {
		(void)snprintf(line, sizeof line, AT "[notice] MCP server %u: up", i);
		assert_true(log_filter_accept(&n, line));
		assert_false(log_filter_accept(&n, line));
	}
	assert_true(log_filter_accept(&n, AT "[notice] MCP server 0: up"));
}
