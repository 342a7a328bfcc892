/* Tests for operations and programs that hang. A semaphore stands in for the file system. */
#include "lib/os/path_io.h"

#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/os/subprocess_spawn.h"
#include "lib/os/thread.h"
#include "testing.h"

enum { SHORT_MS = 10, LONG_MS = 100000 };

static sem_t gate;
static _Atomic unsigned entered;

static int wait_at_gate(const char *path, int error, struct buf *b)
{
	entered++;
	while (sem_wait(&gate) != 0)
		;
	buf_bytes(b, path, strlen(path));
	return error;
}

static int run_at_gate(const char *path, int error)
{
	AUTO_BUF b = buf_with_limit(100);
	const int result = path_io_run(wait_at_gate, path, error, &b);

	assert_string_equal(buf_text(&b), result == ETIMEDOUT ? "" : path);
	return result;
}

/* Let the overdue operations return, and check that there were n. */
static void release(unsigned n)
{
	const unsigned before = path_io_recoveries();

	for (unsigned i = 0; i < n; i++)
		assert_int_equal(sem_post(&gate), 0);
	while (path_io_recoveries() - before < n)
		(void)usleep(1000);
	assert_int_equal(entered, n);
	entered = 0;
}

TEST(hang_takes_one_helper_and_is_reported)
{
	char path[PATH_IO_NAME_MAX];

	path_io_set_wait_budget(SHORT_MS);
	for (int i = 1; i < PATH_IO_HANG_S; i++) {
		assert_int_equal(run_at_gate("/a/token", 0), ETIMEDOUT);
		assert_false(path_io_find_hang(path));
	}
	assert_true(path_io_find_hang(path));
	assert_string_equal(path, "/a/token");
	assert_string_equal(path_io_history()->path, "/a/token");
	release(1);
	assert_false(path_io_find_hang(path));
}

TEST(slow_file_works_on_a_retry)
{
	path_io_set_wait_budget(SHORT_MS);
	assert_int_equal(run_at_gate("/b/token", 0), ETIMEDOUT);
	do /* again only if this process stalls until the result has expired */
		release(1);
	while (run_at_gate("/b/token", 0) != 0);
}

TEST(error_that_ends_a_hang_is_not_kept)
{
	path_io_set_wait_budget(SHORT_MS);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(run_at_gate("/c/token", ENOTCONN), ETIMEDOUT);
		release(1);
	}
}

TEST(helpers_are_limited)
{
	char path[32];

	path_io_set_wait_budget(SHORT_MS);
	for (int i = 0; i < 2 * PATH_IO_HELPERS_MAX; i++) {
		(void)snprintf(path, sizeof path, "/users/%d", i);
		assert_int_equal(run_at_gate(path, 0), ETIMEDOUT);
	}
	path_io_set_wait_budget(LONG_MS);
	assert_int_equal(path_io_access("/dev/null", F_OK), 0);
	release(PATH_IO_DIRECTORY_HELPERS_MAX);
	path_io_set_wait_budget(SHORT_MS);
	for (int i = 0; i < 2 * PATH_IO_HELPERS_MAX; i++) {
		(void)snprintf(path, sizeof path, "/%d/token", i);
		assert_int_equal(run_at_gate(path, 0), ETIMEDOUT);
	}
	release(PATH_IO_HELPERS_MAX);
}

static int stay_runnable(const char *path, int duration_ms, struct buf *b)
{
	const int64_t end_us = thread_now_us() + (int64_t)duration_ms * 1000;

	(void)path;
	(void)b;
	while (thread_now_us() < end_us)
		;
	return 0;
}

TEST(runnable_helper_is_not_overdue)
{
	AUTO_BUF b = buf_with_limit(0);

	path_io_set_wait_budget(PATH_IO_LOOP_BUDGET_MS);
	assert_int_equal(path_io_run(stay_runnable, "/d/token", PATH_IO_LOOP_BUDGET_MS, &b), 0);
}

/* execve() waits while there is a write lease on the program. */
TEST(overdue_program_reports_its_error_later)
{
	char program[] = "/tmp/erlmcp-program-XXXXXX";
	char *const argv[] = {program, NULL};
	char text[SUBPROCESS_ERRMSG_MAX] = "";
	int output[2];
	int status;
	int lease;
	pid_t pid;

	(void)signal(SIGIO, SIG_IGN);
	assert_int_equal(close(mkstemp(program)), 0);
	assert_int_equal(chmod(program, S_IRWXU), 0);
	lease = open(program, O_RDONLY | O_CLOEXEC);
	if (access(program, X_OK) != 0 || fcntl(lease, F_SETLEASE, F_WRLCK) != 0) {
		(void)unlink(program);
		skip();
	}
	assert_int_equal(pipe(output), 0);
	path_io_set_wait_budget(SHORT_MS);
	assert_int_equal(subprocess_spawn(&(struct subprocess_config){.argv = argv},
	                                  (int[]){output[0], output[1], output[1]}, &pid, text),
	                 0);
	assert_int_equal(close(lease), 0);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(WEXITSTATUS(status), SUBPROCESS_EXIT_NOT_STARTED);
	assert_true(read(output[0], text, sizeof text - 1) > 0);
	assert_string_equal(text, "cannot execute: Exec format error");
	assert_int_equal(unlink(program), 0);
}

BEFORE_ALL_TESTS()
{
	(void)sem_init(&gate, 0, 0);
}
