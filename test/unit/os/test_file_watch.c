/* Tests for detecting that a file was modified, replaced or removed. */
#include "os/file_watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "testing.h"

struct scene {
	uv_loop_t loop;
	struct file_watch *watch;
	char path[64];
};

/* Poll the watch once and wait for its asynchronous check to finish. Returns true if the poll
 * reported a change. */
static bool look(struct scene *s)
{
	const bool changed = file_watch_look(s->watch);

	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	return changed;
}

static void write_text(const char *path, const char *text)
{
	FILE *file = fopen(path, "a");

	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static void begin(struct scene *s)
{
	*s = (struct scene){.path = "/tmp/erlmcp-watch-XXXXXX"};
	assert_int_equal(close(mkstemp(s->path)), 0);
	assert_int_equal(uv_loop_init(&s->loop), 0);
	assert_int_equal(file_watch_open(&s->loop, s->path, &s->watch), ST_OK);
	/* A new watch reports one change, because the file may have changed since the caller read
	 * it. */
	assert_false(look(s));
	assert_false(look(s));
	assert_true(look(s));
	assert_false(look(s));
}

static void end(struct scene *s)
{
	(void)file_watch_look(s->watch);
	file_watch_close(s->watch); /* close while a poll is in flight */
	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&s->loop), 0);
	(void)unlink(s->path);
}

TEST(a_change_is_told_once_when_it_is_over)
{
	struct scene s;

	begin(&s);
	write_text(s.path, "a");
	assert_false(look(&s));
	write_text(s.path, "b");
	assert_false(look(&s));
	assert_false(look(&s));
	assert_true(look(&s));
	assert_false(look(&s));
	end(&s);
}

TEST(another_file_in_its_place_is_a_change_and_so_is_none)
{
	char other[80];
	struct scene s;

	begin(&s);
	(void)snprintf(other, sizeof other, "%s.new", s.path);
	write_text(other, "");
	assert_int_equal(rename(other, s.path), 0);
	assert_false(look(&s));
	assert_false(look(&s));
	assert_true(look(&s));
	assert_int_equal(unlink(s.path), 0);
	assert_false(look(&s));
	assert_false(look(&s));
	assert_true(look(&s));
	end(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_change_is_told_once_when_it_is_over),
	    cmocka_unit_test(another_file_in_its_place_is_a_change_and_so_is_none),
	};

	return RUN_TESTS(tests);
}
