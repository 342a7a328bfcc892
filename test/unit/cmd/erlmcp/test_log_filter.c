#include "testing.h"

#include <stdio.h>

#include "cmd/erlmcp/log_filter.h"
#include "lib/base/array.h"

/* server is NULL for a message about the node, and empty for one about all servers. */
static bool is_shown(struct log_filter *filter, enum log_level level, const char *server,
                     const char *text)
{
	static struct timespec now; /* each line has another time */
	AUTO_BUF line = buf_with_limit(SIZE_MAX);
	uint32_t subject = LOG_SUBJECT_NODE;
	const char *shown;
	size_t label_len;

	if (server != NULL)
		subject = server[0] == '\0' ? LOG_SUBJECT_SERVERS : log_subject_of_server(server);
	now.tv_sec++;
	log_put_label(&line, level, subject, text);
	label_len = line.len;
	log_format(&line, now.tv_sec % 2 == 0, "erlmcp@a", &now, level, text);
	shown = log_filter_apply(filter, buf_text(&line));
	if (shown != NULL)
		assert_ptr_equal(shown, buf_text(&line) + label_len);
	return shown != NULL;
}

TEST(duplicate_upstream_lines_are_suppressed_until_upstream_fails)
{
	static const struct {
		const char *server;
		const char *text;
		enum log_level level;
		bool shown;
	} lines[] = {
	    {"a", "a: tools entry x omitted from the catalog", LOG_WARNING, true},
	    {"a", "a: 5 tools", LOG_NOTICE, true},
	    {"b", "b: 5 tools", LOG_NOTICE, true},
	    {"a", "a: tools entry x omitted from the catalog", LOG_WARNING, false},
	    {"a", "a: 5 tools", LOG_NOTICE, false},
	    {NULL, "Node 'x@127.0.0.2' lost: no heartbeat", LOG_WARNING, false},
	    {"a", "a: exited with status 1 after 40 ms: no", LOG_WARNING, true},
	    {"b", "b: 5 tools", LOG_NOTICE, false},
	    {"a", "a: 5 tools", LOG_NOTICE, true},
	    {"", "tool set x is not served", LOG_WARNING, true},
	    {"", "tool set y is not served", LOG_WARNING, true},
	    {"", "tool set x is not served", LOG_WARNING, false},
	    {NULL, "The disk is full", LOG_ERROR, true},
	    {NULL, "The disk is full", LOG_ERROR, false},
	    {NULL, "POST /mcp", LOG_DEBUG, true},
	    {NULL, "POST /mcp", LOG_DEBUG, true},
	};
	struct log_filter filter = {.next = 0};

	for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
		if (is_shown(&filter, lines[i].level, lines[i].server, lines[i].text) !=
		    lines[i].shown)
			fail_msg("line %zu: %s", i, lines[i].text);
	}
}

TEST(words_of_a_message_decide_nothing)
{
	struct log_filter filter = {.next = 0};

	assert_true(is_shown(&filter, LOG_ERROR, NULL, "cannot open /srv/[notice] x"));
	assert_false(is_shown(&filter, LOG_NOTICE, NULL, "user [x] MCP server a: signed in"));
}

TEST(line_without_a_label_is_shown_whole)
{
	static const char *const lines[] = {"Assertion failed", "", "\0363 0 1", "\0369 0 1\036x"};
	struct log_filter filter = {.next = 0};

	for (size_t i = 0; i < ARRAY_LEN(lines); i++)
		assert_ptr_equal(log_filter_apply(&filter, lines[i]), lines[i]);
}

TEST(evicted_line_is_shown_again)
{
	struct log_filter filter = {.next = 0};
	char text[80];

	for (unsigned i = 0; i <= LOG_FILTER_LINES_MAX; i++) {
		(void)snprintf(text, sizeof text, "a: %u tools", i);
		assert_true(is_shown(&filter, LOG_NOTICE, "a", text));
		assert_false(is_shown(&filter, LOG_NOTICE, "a", text));
	}
	assert_true(is_shown(&filter, LOG_NOTICE, "a", "a: 0 tools"));
}
