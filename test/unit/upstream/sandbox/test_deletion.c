/* Trees that change during their deletion, or are deep. test_sandbox_limits.py covers others. */
#include "testing.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "upstream/sandbox/deletion.h"

int __real_unlinkat(int fd, const char *name, int flags);
int __wrap_unlinkat(int fd, const char *name, int flags);

/* Just before the next deletion, move its directory away and put a link in its place. */
static bool should_replace;
/* The length of the longest path of a directory in which something was deleted. */
static ssize_t longest_path;

int __wrap_unlinkat(int fd, const char *name, int flags)
{
	char link[32];
	char path[PATH_MAX];
	ssize_t length;

	(void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	length = readlink(link, path, sizeof path);
	if (length > longest_path)
		longest_path = length;
	if (should_replace) {
		should_replace = false;
		assert_int_equal(rename("home/cache", "other/cache"), 0);
		assert_int_equal(symlink("../other", "home/cache"), 0);
	}
	return __real_unlinkat(fd, name, flags);
}

TEST(replaced_directory_does_not_redirect_the_deletion)
{
	static const char *const directories[] = {"home", "home/cache", "home/cache/data", "other",
	                                          "other/data"};
	char top[] = "/tmp/erlmcp-deletion-XXXXXX";

	assert_non_null(mkdtemp(top));
	assert_int_equal(chdir(top), 0);
	for (size_t i = 0; i < sizeof directories / sizeof directories[0]; i++)
		assert_int_equal(mkdir(directories[i], S_IRWXU), 0);
	should_replace = true;
	assert_int_equal(deletion_empty_directory("home"), ESTALE);
	assert_int_equal(deletion_empty_directory("home"), 0);
	assert_int_equal(rmdir("home"), 0);
	assert_int_equal(access("other/data", F_OK), 0);
	assert_int_equal(access("other/cache", F_OK), 0);
	assert_int_equal(chdir("/"), 0);
	assert_int_equal(deletion_empty_directory(top), 0);
	assert_int_equal(rmdir(top), 0);
}

TEST(deep_tree_is_deleted_near_its_top)
{
	enum { LEVELS = 1000 };
	char top[] = "/tmp/erlmcp-deletion-XXXXXX";

	assert_non_null(mkdtemp(top));
	assert_int_equal(chdir(top), 0);
	for (int i = 0; i < LEVELS; i++) {
		assert_int_equal(mkdir("d", S_IRWXU), 0);
		assert_int_equal(chdir("d"), 0);
	}
	assert_int_equal(chdir("/"), 0);
	longest_path = 0;
	assert_int_equal(deletion_empty_directory(top), 0);
	assert_int_equal(rmdir(top), 0);
	assert_in_range(longest_path, 1, LEVELS / 2);
}
