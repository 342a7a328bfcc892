/* A process that changes a tree during its deletion. test_sandbox_limits.py covers other trees. */
#include "testing.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "upstream/sandbox/deletion.h"

int __real_unlinkat(int fd, const char *name, int flags);
int __wrap_unlinkat(int fd, const char *name, int flags);

/* Just before the first deletion, move its directory away and put a link in its place. */
int __wrap_unlinkat(int fd, const char *name, int flags)
{
	static bool is_replaced;

	if (!is_replaced) {
		is_replaced = true;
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
	assert_int_equal(deletion_empty_directory("home"), ESTALE);
	assert_int_equal(deletion_empty_directory("home"), 0);
	assert_int_equal(rmdir("home"), 0);
	assert_int_equal(access("other/data", F_OK), 0);
	assert_int_equal(access("other/cache", F_OK), 0);
	assert_int_equal(chdir("/"), 0);
	assert_int_equal(deletion_empty_directory(top), 0);
	assert_int_equal(rmdir(top), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(replaced_directory_does_not_redirect_the_deletion),
	};

	return RUN_TESTS(tests);
}
