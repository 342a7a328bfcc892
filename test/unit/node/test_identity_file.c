/* Tests that the identity file is written durably: the file is synced, then renamed, and then its
 * directory is synced. This file overrides fsync() and rename() to record the order. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/identity_file.h"
#include "testing.h"

static char trace[128]; /* intercepted calls, separated by spaces */

static void trace_call(const char *name)
{
	size_t len = strlen(trace);

	(void)snprintf(trace + len, sizeof trace - len, "%s ", name);
}

int fsync(int fd)
{
	struct stat info;

	assert_int_equal(fstat(fd, &info), 0);
	trace_call(S_ISDIR(info.st_mode) ? "sync-directory" : "sync-file");
	return 0;
}

int rename(const char *from, const char *to)
{
	trace_call("rename");
	return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

TEST(file_is_synced_before_rename)
{
	char dir[] = "/tmp/erlmcp-identity-XXXXXX";
	char path[64];
	struct identity id = {.state = IDENTITY_BOOTSTRAPPED,
	                      .cluster_id = 7,
	                      .raft_id = 9,
	                      .boot = 3,
	                      .promise_max_ms = 2000};
	struct identity loaded;
	struct parse_error fault;

	assert_non_null(mkdtemp(dir));
	trace[0] = '\0';
	assert_int_equal(identity_store(dir, &id), ST_OK);
	assert_string_equal(trace, "sync-file rename sync-directory ");
	assert_int_equal(identity_load(dir, &loaded, &fault), ST_OK);
	assert_int_equal(loaded.boot, 3);
	(void)snprintf(path, sizeof path, "%s/identity", dir);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(dir), 0);
}
