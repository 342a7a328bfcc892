/* Tests for the choice of the installations that stay on disk. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "testing.h"
#include "upstream/package/pruning.h"

enum { ITEMS_MAX = 8 };

static const char *const names[] = {"a-p-1", "a-q-2", "a-r-3", "a-s-4", "a-s-5", "a-t-6", "b-p-1"};

/* Prune with the items, which are separated by spaces, and check what is left. */
static void assert_left(const char *items, const char *expected)
{
	AUTO_BUF left = buf_with_limit(SIZE_MAX);
	char *words[ITEMS_MAX + 1] = {NULL};
	char text[128];
	char *rest = text;

	(void)snprintf(text, sizeof text, "%s", items);
	for (size_t i = 0; rest != NULL; i++)
		words[i] = strsep(&rest, " ");
	package_prune(words);
	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
		if (access(names[i], F_OK) == 0)
			buf_printf(&left, "%s%s", left.len > 0 ? " " : "", names[i]);
	}
	assert_string_equal(buf_text(&left), expected);
}

static void make_old(const char *name)
{
	assert_int_equal(
	    utimensat(AT_FDCWD, name, (struct timespec[2]){{.tv_sec = 1}, {.tv_sec = 1}}, 0), 0);
}

TEST(two_previous_recipes_stay_for_a_rollback)
{
	char homes[] = "/tmp/erlmcp-pruning-XXXXXX";
	char command[64];

	assert_non_null(mkdtemp(homes));
	assert_int_equal(chdir(homes), 0);
	assert_int_equal(mkdir(".packages", S_IRWXU), 0);
	assert_int_equal(chdir(".packages"), 0);
	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
		assert_int_equal(mkdir(names[i], S_IRWXU), 0);
	/* The oldest goes, as does one that an update has replaced, and that of a trial. */
	assert_left("/a-s-5 +/a-q-2 +/a-p-1 +/a-r-3 +/a-s-4 +/a-s-5", "a-p-1 a-r-3 a-s-5 b-p-1");
	make_old("a-p-1");
	assert_left("/a-s-5", "a-p-1 a-r-3 a-s-5 b-p-1");
	/* The server has been removed, and a dry run of the rollback has ended. */
	assert_left("a-s", "a-p-1 a-r-3 a-s-5 b-p-1");
	make_old("a-r-3");
	make_old("b-p-1");
	assert_left("/c-p-1", "a-p-1 a-s-5");
	(void)snprintf(command, sizeof command, "rm -r %s", homes);
	/* NOLINTNEXTLINE(bugprone-command-processor,cert-env33-c): the path is ours */
	assert_int_equal(system(command), 0);
}
