/* Tests that a file is replaced atomically despite disk errors. This file overrides write() and
 * fsync() to simulate a slow or full disk. */
#include "lib/os/atomic_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "testing.h"

enum { PATH_BYTES = 128 };

static struct disk {
	size_t free_bytes; /* bytes left before writes fail with ENOSPC */
	size_t write_max;  /* maximum bytes accepted per write() */
	bool inject_eintr; /* fail every other write() with EINTR */
	bool interrupted;
	int sync_error; /* errno for fsync() of a file, or 0 to succeed */
	int dir_error;  /* errno for fsync() of a directory, or 0 to succeed */
} disk;

ssize_t write(int fd, const void *bytes, size_t len)
{
	struct iovec all = {.iov_len = len < disk.write_max ? len : disk.write_max};

	disk.interrupted = disk.inject_eintr && !disk.interrupted;
	if (disk.interrupted || (len > 0 && disk.free_bytes == 0)) {
		errno = disk.interrupted ? EINTR : ENOSPC;
		return -1;
	}
	if (all.iov_len > disk.free_bytes)
		all.iov_len = disk.free_bytes;
	disk.free_bytes -= all.iov_len;
	memcpy(&all.iov_base, &bytes, sizeof bytes);
	return writev(fd, &all, 1);
}

int fsync(int fd)
{
	struct stat info;

	assert_int_equal(fstat(fd, &info), 0);
	errno = S_ISDIR(info.st_mode) ? disk.dir_error : disk.sync_error;
	return errno == 0 ? 0 : -1;
}

/* Reset the fake disk and create a temporary directory with a file "f" that contains "old". Returns
 * their paths in dir and path. */
static void setup_dir(char dir[PATH_BYTES], char path[PATH_BYTES])
{
	disk = (struct disk){.free_bytes = SIZE_MAX, .write_max = SIZE_MAX};
	(void)snprintf(dir, PATH_BYTES, "/tmp/erlmcp-durable-XXXXXX");
	assert_non_null(mkdtemp(dir));
	(void)snprintf(path, PATH_BYTES, "%.100s/f", dir);
	assert_int_equal(atomic_file_replace(path, 0640, "old", 3), ST_OK);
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
static void teardown_dir(const char *dir, const char *path)
{
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(dir), 0);
}

TEST(replace_sets_content_and_mode)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];
	struct stat info;

	setup_dir(dir, path);
	assert_int_equal(stat(path, &info), 0);
	assert_int_equal(info.st_mode & 0777, 0640);
	assert_int_equal(atomic_file_replace(path, 0600, "new", 3), ST_OK);
	assert_content(path, "new");
	assert_int_equal(stat(path, &info), 0);
	assert_int_equal(info.st_mode & 0777, 0600);
	assert_int_equal(atomic_file_replace(path, 0600, NULL, 0), ST_OK);
	assert_content(path, "");
	teardown_dir(dir, path);
}

TEST(short_and_interrupted_writes_are_continued)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];

	setup_dir(dir, path);
	disk.write_max = 2;
	disk.inject_eintr = true;
	assert_int_equal(atomic_file_replace(path, 0600, "in parts", 8), ST_OK);
	assert_content(path, "in parts");
	teardown_dir(dir, path);
}

TEST(full_disk_preserves_the_old_file)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];

	setup_dir(dir, path);
	disk.free_bytes = 2;
	assert_int_equal(atomic_file_replace(path, 0600, "new", 3), ST_NO_SPACE);
	assert_int_equal(errno, ENOSPC);
	assert_content(path, "old");
	teardown_dir(dir, path);
}

TEST(failed_fsync_preserves_the_old_file)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];

	setup_dir(dir, path);
	disk.sync_error = EIO;
	assert_int_equal(atomic_file_replace(path, 0600, "new", 3), ST_IO);
	assert_int_equal(errno, EIO);
	assert_content(path, "old");
	disk.sync_error = EDQUOT; /* some file systems allocate space only on fsync() */
	assert_int_equal(atomic_file_replace(path, 0600, "new", 3), ST_NO_SPACE);
	assert_content(path, "old");
	teardown_dir(dir, path);
}

TEST(failed_directory_fsync_is_an_error)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];

	setup_dir(dir, path);
	disk.dir_error = ENOSPC;
	assert_int_equal(atomic_file_replace(path, 0600, "new", 3), ST_IO);
	assert_int_equal(errno, ENOSPC);
	assert_content(path, "new");
	teardown_dir(dir, path);
}

TEST(invalid_target_leaves_no_temporary_file)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];
	char target[PATH_BYTES + 8];
	char *too_long = malloc(5000);

	setup_dir(dir, path);
	(void)snprintf(target, sizeof target, "%s/d", dir);
	assert_int_equal(mkdir(target, 0700), 0);
	assert_int_equal(atomic_file_replace(target, 0600, "new", 3), ST_IO);
	assert_int_equal(errno, EISDIR);
	assert_int_equal(rmdir(target), 0);
	(void)snprintf(target, sizeof target, "%s/d/f", dir);
	assert_int_equal(atomic_file_replace(target, 0600, "new", 3), ST_NOT_FOUND);
	/* Not even root can create a file there. */
	assert_int_equal(atomic_file_replace("/proc/self/fdinfo/f", 0600, "new", 3), ST_NOT_FOUND);
	assert_non_null(too_long);
	memset(too_long, 'x', 4999);
	too_long[4999] = '\0';
	assert_int_equal(atomic_file_replace(too_long, 0600, "new", 3), ST_IO);
	assert_int_equal(errno, ENAMETOOLONG);
	free(too_long);
	teardown_dir(dir, path);
}

TEST(bare_file_name_uses_the_working_directory)
{
	char dir[PATH_BYTES];
	char path[PATH_BYTES];
	const int cwd_fd = open(".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	setup_dir(dir, path);
	assert_true(cwd_fd >= 0);
	assert_int_equal(chdir(dir), 0);
	assert_int_equal(atomic_file_replace("f", 0600, "new", 3), ST_OK);
	assert_int_equal(fchdir(cwd_fd), 0);
	assert_int_equal(close(cwd_fd), 0);
	assert_content(path, "new");
	teardown_dir(dir, path);
}

TEST(descriptor_exhaustion_is_not_out_of_memory)
{
	assert_string_equal(status_text(file_errno_to_status(EMFILE)), "too many open files");
	assert_int_equal(file_errno_to_status(ENFILE), ST_NO_FILES);
}
