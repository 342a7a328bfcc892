#include "lib/os/regular_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "lib/os/path_io.h"

#define READ_FLAGS (O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)

/* Returns 0 or an errno value. ENXIO is also how opening a socket, or a device without a driver,
 * fails. */
static int check_type(const struct stat *info)
{
	const bool is_null_device = S_ISCHR(info->st_mode) && info->st_rdev == makedev(1, 3);

	if (S_ISREG(info->st_mode) || is_null_device)
		return 0;
	return S_ISDIR(info->st_mode) ? EISDIR : ENXIO;
}

static const char *describe_error(const char *path, int error)
{
	if (error == 0)
		return NULL;
	return error == ENXIO ? REGULAR_FILE_WRONG_TYPE : path_io_strerror(path, error);
}

const char *regular_file_check(const char *path)
{
	struct stat info;
	const int error = path_io_stat(path, &info);

	return describe_error(path, error == 0 ? check_type(&info) : error);
}

static int read_contents(int fd, struct buf *b)
{
	char chunk[4096];
	struct stat info;
	ssize_t n = 0;

	if (fstat(fd, &info) != 0)
		return errno;
	if (check_type(&info) != 0)
		return check_type(&info);
	/* Updating the access time can wait for a busy journal. Only the owner may skip that. */
	(void)fcntl(fd, F_SETFL, O_NONBLOCK | O_NOATIME);
	while (buf_status(b) == ST_OK && (n = read(fd, chunk, sizeof chunk)) > 0)
		buf_bytes(b, chunk, (size_t)n);
	return n < 0 ? errno : 0;
}

static int blocking_read(const char *path, int option, struct buf *b)
{
	const int fd = open(path, READ_FLAGS);
	int error;

	(void)option;
	if (fd < 0)
		return errno;
	error = read_contents(fd, b);
	(void)close(fd);
	return error;
}

static bool is_trusted(const struct stat *info)
{
	if (info->st_uid != 0 && info->st_uid != geteuid())
		return false;
	/* Systems that give each user a group make new files writable for it. */
	if ((info->st_mode & S_IWGRP) != 0 && info->st_gid != getegid())
		return false;
	return (info->st_mode & S_IWOTH) == 0;
}

static bool is_in_trusted_directory(const char *path)
{
	char copy[PATH_MAX];
	struct stat info;

	(void)snprintf(copy, sizeof copy, "%s", path);
	return stat(dirname(copy), &info) == 0 && is_trusted(&info);
}

/* Another user's link could lead to a file of root's that quotes that user, such as a log. */
static int blocking_read_trusted(const char *path, int option, struct buf *b)
{
	const int fd = open(path, READ_FLAGS | (is_in_trusted_directory(path) ? 0 : O_NOFOLLOW));
	struct stat info;
	int error = EPERM;

	(void)option;
	if (fd < 0)
		return errno == ELOOP ? EPERM : errno;
	if (fstat(fd, &info) == 0 && is_trusted(&info))
		error = read_contents(fd, b);
	(void)close(fd);
	return error;
}

static enum status status_of_read(const char *path, int error, struct buf *b,
                                  const char **ret_cause)
{
	*ret_cause = describe_error(path, error);
	if (error == ETIMEDOUT)
		return ST_TIMEOUT;
	if (error != 0)
		return error == ENOENT || error == ENOTDIR ? ST_NOT_FOUND : ST_IO;
	if (buf_status(b) != ST_OK)
		*ret_cause = strerror(buf_status(b) == ST_LIMIT ? EFBIG : ENOMEM);
	return buf_status(b);
}

enum status regular_file_read(const char *path, struct buf *b, const char **ret_cause)
{
	return status_of_read(path, path_io_run(blocking_read, path, 0, b), b, ret_cause);
}

enum status regular_file_read_trusted(const char *path, struct buf *b, const char **ret_cause)
{
	const int error = path_io_run(blocking_read_trusted, path, 0, b);

	if (error != EPERM)
		return status_of_read(path, error, b, ret_cause);
	*ret_cause = "another user owns it or can write to it";
	return ST_REFUSED;
}
