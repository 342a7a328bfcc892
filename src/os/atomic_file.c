#include "os/atomic_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum status durable_status(int error)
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

enum status durable_write(int fd, const void *bytes, size_t len)
{
	const char *at = bytes;

	while (len > 0) {
		const ssize_t n = write(fd, at, len);

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return durable_status(errno);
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
		return durable_status(errno);
	st = durable_write(fd, bytes, len);
	if (st == ST_OK && fsync(fd) != 0)
		st = durable_status(errno);
	error = errno;
	if (close(fd) != 0 && st == ST_OK)
		return durable_status(errno);
	errno = error;
	return st;
}

enum status durable_store(const char *temp, const char *path, mode_t mode, const void *bytes,
                          size_t len)
{
	enum status st = write_file(temp, mode, bytes, len);
	int error;

	if (st == ST_OK && rename(temp, path) != 0)
		st = durable_status(errno);
	if (st == ST_OK)
		return ST_OK;
	error = errno;
	(void)unlink(temp);
	errno = error;
	return st;
}

enum status durable_sync_dir(const char *dir)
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

enum status durable_replace(const char *path, mode_t mode, const void *bytes, size_t len)
{
	const char *name = strrchr(path, '/');
	char other[PATH_MAX]; /* the temporary path, later the directory path */
	enum status st;

	if (snprintf(other, sizeof other, "%s.tmp", path) >= (int)sizeof other) {
		errno = ENAMETOOLONG;
		return ST_IO;
	}
	st = durable_store(other, path, mode, bytes, len);
	if (st != ST_OK)
		return st;
	/* Derive the directory from any of "file", "/file" and "dir/file". */
	(void)snprintf(other, sizeof other, "%.*s", name == NULL ? 1 : (int)(name - path) + 1,
	               name == NULL ? "." : path);
	return durable_sync_dir(other);
}
