/* Tests that a file is replaced atomically despite disk errors. This file overrides write() and
 * fsync() to simulate a slow or full disk. */
#include "os/atomic_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "testing.h"

enum { PATH_BYTES = 128 };

static struct disk {
	size_t room;     /* bytes left before writes fail with ENOSPC */
	size_t part;     /* maximum bytes accepted per write() */
	bool interrupts; /* fail every other write() with EINTR */
	bool interrupted;
	int sync_error; /* errno for fsync() of a file, or 0 to succeed */
	int dir_error;  /* errno for fsync() of a directory, or 0 to succeed */
} disk;

ssize_t write(int fd, const void *bytes, size_t len)
{
	struct iovec all = {.iov_len = len < disk.part ? len : disk.part};

	disk.interrupted = disk.interrupts && !disk.interrupted;
	if (disk.interrupted || (len > 0 && disk.room == 0)) {
		errno = disk.interrupted ? EINTR : ENOSPC;
		return -1;
	}
	if (all.iov_len > disk.room)
		all.iov_len = disk.room;
	disk.room -= all.iov_len;
	memcpy(&all.iov_base, &bytes, sizeof bytes);
	return writev(fd, &all, 1);
}

int fsync(int fd)
{
	struct stat about;

	assert_int_equal(fstat(fd, &about), 0);
	errno = S_ISDIR(about.st_mode) ? disk.dir_error : disk.sync_error;
	return errno == 0 ? 0 : -1;
}

/* Reset the fake disk and create a temporary directory with a file "f" that contains "old". Returns
 * their paths in dir and path. */
static void begin(char dir[PATH_BYTES], char path[PATH_BYTES])
{
	disk = (struct disk){.room = SIZE_MAX, .part = SIZE_MAX};
	(void)snprintf(dir, PATH_BYTES, "/tmp/erlmcp-durable-XXXXXX");
	assert_non_null(mkdtemp(dir));
	(void)snprintf(path, PATH_BYTES, "%.100s/f", dir);
	assert_int_equal(durable_replace(path, 0640, "old", 3), ST_OK);
}

static void assert_content(const char *path, const char *text)
{
	char found[64] = "";
	const int fd = open(path, O_RDONLY | O_CLOEXEC);

	assert_true(fd >= 0);
	assert_int_equal(read(fd, found, sizeof found - 1), strlen(text));
	assert_string_equal(found, text);
	assert_int_equal(close(fd), 0);
}

/* Remove the file and its directory. Fails the test if any other file was left behind. */
static void end(const char *dir, const char *path)
{
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(dir), 0);
}

TEST(a_file_gets_its_mode_and_new_content_takes_the_place_of_the_old)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];
	struct stat about;

	begin(dir, path);
	assert_int_equal(stat(path, &about), 0);
	assert_int_equal(about.st_mode & 0777, 0640);
	assert_int_equal(durable_replace(path, 0600, "new", 3), ST_OK);
	assert_content(path, "new");
	assert_int_equal(stat(path, &about), 0);
	assert_int_equal(about.st_mode & 0777, 0600);
	assert_int_equal(durable_replace(path, 0600, NULL, 0), ST_OK);
	assert_content(path, "");
	end(dir, path);
}

TEST(short_and_interrupted_writes_go_on)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];

	begin(dir, path);
	disk.part = 2;
	disk.interrupts = true;
	assert_int_equal(durable_replace(path, 0600, "in parts", 8), ST_OK);
	assert_content(path, "in parts");
	end(dir, path);
}

TEST(a_full_disk_leaves_the_old_file_alone)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];

	begin(dir, path);
	disk.room = 2;
	assert_int_equal(durable_replace(path, 0600, "new", 3), ST_NO_SPACE);
	assert_int_equal(errno, ENOSPC);
	assert_content(path, "old");
	end(dir, path);
}

TEST(what_cannot_be_synced_gets_no_name)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];

	begin(dir, path);
	disk.sync_error = EIO;
	assert_int_equal(durable_replace(path, 0600, "new", 3), ST_IO);
	assert_int_equal(errno, EIO);
	assert_content(path, "old");
	disk.sync_error = EDQUOT; /* some file systems allocate space only on fsync() */
	assert_int_equal(durable_replace(path, 0600, "new", 3), ST_NO_SPACE);
	assert_content(path, "old");
	end(dir, path);
}

TEST(a_name_that_may_not_last_is_an_error)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];

	begin(dir, path);
	disk.dir_error = ENOSPC;
	assert_int_equal(durable_replace(path, 0600, "new", 3), ST_IO);
	assert_int_equal(errno, ENOSPC);
	assert_content(path, "new");
	end(dir, path);
}

TEST(a_name_that_cannot_be_had_leaves_nothing_behind)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];
	char there[PATH_BYTES + 8];
	char *too_long = malloc(5000);

	begin(dir, path);
	(void)snprintf(there, sizeof there, "%s/d", dir);
	assert_int_equal(mkdir(there, 0700), 0);
	assert_int_equal(durable_replace(there, 0600, "new", 3), ST_IO);
	assert_int_equal(errno, EISDIR);
	assert_int_equal(rmdir(there), 0);
	(void)snprintf(there, sizeof there, "%s/d/f", dir);
	assert_int_equal(durable_replace(there, 0600, "new", 3), ST_NOT_FOUND);
	/* Not even root can create a file there. */
	assert_int_equal(durable_replace("/proc/self/fdinfo/f", 0600, "new", 3), ST_NOT_FOUND);
	assert_non_null(too_long);
	memset(too_long, 'x', 4999);
	too_long[4999] = '\0';
	assert_int_equal(durable_replace(too_long, 0600, "new", 3), ST_IO);
	assert_int_equal(errno, ENAMETOOLONG);
	free(too_long);
	end(dir, path);
}

TEST(a_name_without_a_directory_is_in_this_one)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];
	const int here = open(".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	begin(dir, path);
	assert_true(here >= 0);
	assert_int_equal(chdir(dir), 0);
	assert_int_equal(durable_replace("f", 0600, "new", 3), ST_OK);
	assert_int_equal(fchdir(here), 0);
	assert_int_equal(close(here), 0);
	assert_content(path, "new");
	end(dir, path);
}

TEST(descriptor_exhaustion_is_not_out_of_memory)
{
	assert_string_equal(status_text(durable_status(EMFILE)), "too many open files");
	assert_int_equal(durable_status(ENFILE), ST_NO_FILES);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_file_gets_its_mode_and_new_content_takes_the_place_of_the_old),
	    cmocka_unit_test(short_and_interrupted_writes_go_on),
	    cmocka_unit_test(a_full_disk_leaves_the_old_file_alone),
	    cmocka_unit_test(what_cannot_be_synced_gets_no_name),
	    cmocka_unit_test(a_name_that_may_not_last_is_an_error),
	    cmocka_unit_test(a_name_that_cannot_be_had_leaves_nothing_behind),
	    cmocka_unit_test(a_name_without_a_directory_is_in_this_one),
	    cmocka_unit_test(descriptor_exhaustion_is_not_out_of_memory),
	};

	return RUN_TESTS(tests);
}
