/* Tests for detecting that a file was modified, replaced or removed. */
#include "lib/os/file_watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "testing.h"

struct fixture {
	uv_loop_t loop;
	struct file_watch *watch;
	char path[64];
};

/* Poll the watch once and wait for its asynchronous check to finish. Returns true if the poll
 * reported a change. */
static bool poll_watch(struct fixture *s)
{
	const bool changed = file_watch_poll(s->watch);

	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	return changed;
}

static void append_text(const char *path, const char *text)
{
	FILE *file = fopen(path, "a");

	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static void fixture_open(struct fixture *s)
{
	*s = (struct fixture){.path = "/tmp/erlmcp-watch-XXXXXX"};
	assert_int_equal(close(mkstemp(s->path)), 0);
	assert_int_equal(uv_loop_init(&s->loop), 0);
	s->watch = file_watch_open(&s->loop, s->path);
	/* A new watch reports one change, because the file may have changed since the caller read
	 * it. */
	assert_false(poll_watch(s));
	assert_false(poll_watch(s));
	assert_true(poll_watch(s));
	assert_false(poll_watch(s));
}

static void fixture_close(struct fixture *s)
{
	(void)file_watch_poll(s->watch);
	file_watch_close(s->watch); /* close while a poll is in flight */
	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&s->loop), 0);
	(void)unlink(s->path);
}

TEST(change_is_reported_once_after_the_file_settles)
{
	struct fixture s;

	fixture_open(&s);
	append_text(s.path, "a");
	assert_false(poll_watch(&s));
	append_text(s.path, "b");
	assert_false(poll_watch(&s));
	assert_false(poll_watch(&s));
	assert_true(poll_watch(&s));
	assert_false(poll_watch(&s));
	fixture_close(&s);
}

TEST(replacement_and_removal_are_changes)
{
	char other[80];
	struct fixture s;

	fixture_open(&s);
	(void)snprintf(other, sizeof other, "%s.new", s.path);
	append_text(other, "");
	assert_int_equal(rename(other, s.path), 0);
	assert_false(poll_watch(&s));
	assert_false(poll_watch(&s));
	assert_true(poll_watch(&s));
	assert_int_equal(unlink(s.path), 0);
	assert_false(poll_watch(&s));
	assert_false(poll_watch(&s));
	assert_true(poll_watch(&s));
	fixture_close(&s);
}
