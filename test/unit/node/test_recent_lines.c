/* Tests for the buffer of recent flight recorder lines that the dashboard displays. */
#include "node/recorder/recent_lines.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "testing.h"

static void add_lines(struct recent_lines *r, const char *lines)
{
	recent_lines_add(r, lines, strlen(lines));
}

static void assert_lines_from(const struct recent_lines *r, uint64_t from, const char *wanted)
{
	struct buf b;

	buf_init(&b, SIZE_MAX / 2);
	recent_lines_read(r, from, &b);
	assert_string_equal(buf_text(&b), wanted);
	buf_close(&b);
}

TEST(lines_are_returned_from_the_requested_number)
{
	struct recent_lines r;

	recent_lines_init(&r);
	assert_lines_from(&r, 0, "");
	add_lines(&r, "one\ntwo\n");
	add_lines(&r, "three\n");
	assert_int_equal(r.next_seq, 4);
	assert_lines_from(&r, 0, "one\ntwo\nthree\n");
	assert_lines_from(&r, 1, "one\ntwo\nthree\n");
	assert_lines_from(&r, 3, "three\n");
	assert_lines_from(&r, 4, "");
	assert_lines_from(&r, 99, "");
	recent_lines_close(&r);
}

TEST(overflow_drops_the_oldest_whole_lines)
{
	struct recent_lines r;
	char line[32];
	struct buf b;

	recent_lines_init(&r);
	for (int i = 1; i <= 100000; i++) {
		(void)snprintf(line, sizeof line, "%d\n", i);
		add_lines(&r, line);
		assert_true(r.text.len <= RECENT_LINES_BYTES);
	}
	assert_int_equal(r.next_seq, 100001);
	assert_lines_from(&r, 99999, "99999\n100000\n");
	buf_init(&b, SIZE_MAX / 2);
	recent_lines_read(&r, 1, &b);
	assert_true(b.len >= RECENT_LINES_BYTES / 2 - sizeof line);
	assert_int_equal(buf_text(&b)[b.len - 8], '\n');
	(void)snprintf(line, sizeof line, "%ld\n", strtol(buf_text(&b), NULL, 10));
	assert_memory_equal(b.base, line, strlen(line));
	buf_close(&b);
	recent_lines_close(&r);
}

TEST(oversized_input_keeps_its_last_lines)
{
	enum { LINE = 64, ALL = 3 * RECENT_LINES_BYTES };
	static char text[ALL + 1];
	struct recent_lines r;

	memset(text, 'x', ALL);
	for (size_t i = LINE - 1; i < ALL; i += LINE)
		text[i] = '\n';
	recent_lines_init(&r);
	add_lines(&r, "before\n");
	recent_lines_add(&r, text, ALL);
	assert_true(r.text.len <= RECENT_LINES_BYTES);
	assert_lines_from(&r, r.next_seq - 1, text + ALL - LINE);
	recent_lines_close(&r);
}
