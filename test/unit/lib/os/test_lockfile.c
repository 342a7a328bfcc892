#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/os/lockfile.h"
#include "testing.h"

enum { ACQUISITIONS = 500 };

TEST(lock_is_exclusive_and_released_on_close)
{
	char root[] = "/tmp/erlmcp-lock-XXXXXX";
	char dir[128];
	char path[160];
	char reason[512];
	pid_t pid;
	int fd;
	int second;

	assert_non_null(mkdtemp(root));
	(void)snprintf(dir, sizeof dir, "%s/a/b", root);
	assert_int_equal(lockfile_holder(dir, &pid), ST_NOT_FOUND);
	assert_int_equal(lockfile_acquire(dir, "erlmcp@a", &fd, reason, sizeof reason), ST_OK);
	assert_int_equal(lockfile_holder(dir, &pid), ST_OK);
	assert_int_equal(pid, getpid());
	assert_int_equal(lockfile_acquire(dir, "erlmcp@b", &second, reason, sizeof reason),
	                 ST_BUSY);
	assert_non_null(strstr(reason, "erlmcp@a"));
	assert_int_equal(lockfile_wait(dir, 30), ST_TIMEOUT);
	close(fd);
	assert_int_equal(lockfile_wait(dir, 30), ST_OK);
	assert_int_equal(lockfile_acquire("/proc/none", "x", &second, reason, sizeof reason),
	                 ST_IO);
	(void)snprintf(path, sizeof path, "%s/lock", dir);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(dir), 0);
	(void)snprintf(dir, sizeof dir, "%s/a", root);
	assert_int_equal(rmdir(dir), 0);
	assert_int_equal(rmdir(root), 0);
}

/* Fork a process that queries the holder of dir's lock in a loop until it is killed. Returns its
 * PID. */
static pid_t start_holder_poller(const char *dir)
{
	const pid_t child = fork();
	pid_t pid;

	if (child == 0)
		(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
	while (child == 0) {
		if (lockfile_holder(dir, &pid) == ST_BUSY)
			_exit(1);
	}
	return child;
}

TEST(querying_the_holder_does_not_block_acquisition)
{
	char dir[] = "/tmp/erlmcp-lock-XXXXXX";
	char path[64];
	char reason[512];
	pid_t poller;
	int fd;

	assert_non_null(mkdtemp(dir));
	poller = start_holder_poller(dir);
	assert_true(poller > 0);
	for (int i = 0; i < ACQUISITIONS; i++) {
		assert_int_equal(lockfile_acquire(dir, "erlmcp@a", &fd, reason, sizeof reason),
		                 ST_OK);
		close(fd);
	}
	assert_int_equal(kill(poller, SIGKILL), 0);
	assert_int_equal(waitpid(poller, NULL, 0), poller);
	(void)snprintf(path, sizeof path, "%s/lock", dir);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(dir), 0);
}

TEST(lock_held_by_an_older_release_is_respected)
{
	char dir[] = "/tmp/erlmcp-lock-XXXXXX";
	char path[64];
	char reason[512];
	int old;
	int fd;

	assert_non_null(mkdtemp(dir));
	(void)snprintf(path, sizeof path, "%s/lock", dir);
	old = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0640);
	assert_true(old >= 0);
	assert_int_equal(flock(old, LOCK_EX), 0);
	assert_int_equal(lockfile_acquire(dir, "erlmcp@a", &fd, reason, sizeof reason), ST_BUSY);
	close(old);
	assert_int_equal(lockfile_acquire(dir, "erlmcp@a", &fd, reason, sizeof reason), ST_OK);
	close(fd);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(dir), 0);
}
