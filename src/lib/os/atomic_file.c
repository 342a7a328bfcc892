#include "lib/os/atomic_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum status file_errno_to_status(int error)
{
	switch (error) {
	case ENOSPC:
	case EDQUOT:
		return ST_NO_SPACE;
	case ENOENT:
		return ST_NOT_FOUND;
	case ENOMEM:
		return ST_NOMEM;
	case EMFILE:
	case ENFILE:
		return ST_NO_FILES;
	default:
		return ST_IO;
	}
}

enum status file_write_all(int fd, const void *bytes, size_t len)
{
	const char *at = bytes;

	while (len > 0) {
		const ssize_t n = write(fd, at, len);

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return file_errno_to_status(errno);
		at += n;
		len -= (size_t)n;
	}
	return ST_OK;
}

static enum status write_file(const char *path, mode_t mode, const void *bytes, size_t len)
{
	const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
	enum status st;
	int error;

	if (fd < 0)
		return file_errno_to_status(errno);
	st = file_write_all(fd, bytes, len);
	if (st == ST_OK && fsync(fd) != 0)
		st = file_errno_to_status(errno);
	error = errno;
	if (close(fd) != 0 && st == ST_OK)
		return file_errno_to_status(errno);
	errno = error;
	return st;
}

enum status atomic_file_write_rename(const char *temp, const char *path, mode_t mode,
                                     const void *bytes, size_t len)
{
	enum status st = write_file(temp, mode, bytes, len);
	int error;

	if (st == ST_OK && rename(temp, path) != 0)
		st = file_errno_to_status(errno);
	if (st == ST_OK)
		return ST_OK;
	error = errno;
	(void)unlink(temp);
	errno = error;
	return st;
}

enum status fsync_directory(const char *dir)
{
	const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int error;
	int rv;

	if (fd < 0)
		return ST_IO;
	rv = fsync(fd);
	error = errno;
	(void)close(fd);
	errno = error;
	return rv == 0 ? ST_OK : ST_IO;
}

enum status atomic_file_replace(const char *path, mode_t mode, const void *bytes, size_t len)
{
	const char *slash = strrchr(path, '/');
	char scratch[PATH_MAX]; /* the temporary path, later the directory path */
	enum status st;

	if (snprintf(scratch, sizeof scratch, "%s.tmp", path) >= (int)sizeof scratch) {
		errno = ENAMETOOLONG;
		return ST_IO;
	}
	st = atomic_file_write_rename(scratch, path, mode, bytes, len);
	if (st != ST_OK)
		return st;
	/* Derive the directory from any of "file", "/file" and "dir/file". */
	(void)snprintf(scratch, sizeof scratch, "%.*s", slash == NULL ? 1 : (int)(slash - path) + 1,
	               slash == NULL ? "." : path);
	return fsync_directory(scratch);
}
