/* Tests for the buffer of recent flight recorder lines that the dashboard displays. */
#include "node/recent_lines.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "testing.h"

static void add(struct recent_lines *r, const char *lines)
{
	recent_lines_add(r, lines, strlen(lines));
}

static void assert_told(const struct recent_lines *r, uint64_t from, const char *wanted)
{
	struct buf b;

	buf_init(&b, SIZE_MAX / 2);
	recent_lines_put(r, from, &b);
	assert_string_equal(buf_text(&b), wanted);
	buf_close(&b);
}

TEST(each_line_is_told_once_to_who_asks_from_the_next_one_on)
{
	struct recent_lines r;

	recent_lines_init(&r);
	assert_told(&r, 0, "");
	add(&r, "one\ntwo\n");
	add(&r, "three\n");
	assert_int_equal(r.next, 4);
	assert_told(&r, 0, "one\ntwo\nthree\n");
	assert_told(&r, 1, "one\ntwo\nthree\n");
	assert_told(&r, 3, "three\n");
	assert_told(&r, 4, "");
	assert_told(&r, 99, "");
	recent_lines_close(&r);
}

TEST(when_there_are_too_many_the_oldest_are_forgotten_whole)
{
	struct recent_lines r;
	char line[32];
	struct buf b;

	recent_lines_init(&r);
	for (int i = 1; i <= 100000; i++) {
		(void)snprintf(line, sizeof line, "%d\n", i);
		add(&r, line);
		assert_true(r.text.len <= RECENT_LINES_BYTES);
	}
	assert_int_equal(r.next, 100001);
	assert_told(&r, 99999, "99999\n100000\n");
	buf_init(&b, SIZE_MAX / 2);
	recent_lines_put(&r, 1, &b);
	assert_true(b.len >= RECENT_LINES_BYTES / 2 - sizeof line);
	assert_int_equal(buf_text(&b)[b.len - 8], '\n');
	(void)snprintf(line, sizeof line, "%ld\n", strtol(buf_text(&b), NULL, 10));
	assert_memory_equal(b.base, line, strlen(line));
	buf_close(&b);
	recent_lines_close(&r);
}

TEST(more_than_there_is_room_for_leaves_its_end)
{
	enum { LINE = 64, ALL = 3 * RECENT_LINES_BYTES };
	static char text[ALL + 1];
	struct recent_lines r;

	memset(text, 'x', ALL);
	for (size_t i = LINE - 1; i < ALL; i += LINE)
		text[i] = '\n';
	recent_lines_init(&r);
	add(&r, "before\n");
	recent_lines_add(&r, text, ALL);
	assert_true(r.text.len <= RECENT_LINES_BYTES);
	assert_told(&r, r.next - 1, text + ALL - LINE);
	recent_lines_close(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(each_line_is_told_once_to_who_asks_from_the_next_one_on),
	    cmocka_unit_test(when_there_are_too_many_the_oldest_are_forgotten_whole),
	    cmocka_unit_test(more_than_there_is_room_for_leaves_its_end),
	};

	return RUN_TESTS(tests);
}
