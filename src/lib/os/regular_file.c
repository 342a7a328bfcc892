#include "lib/os/regular_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

static const char *check_type(const struct stat *info)
{
	const bool is_null_device = S_ISCHR(info->st_mode) && info->st_rdev == makedev(1, 3);

	if (S_ISREG(info->st_mode) || is_null_device)
		return NULL;
	return S_ISDIR(info->st_mode) ? strerror(EISDIR) : REGULAR_FILE_WRONG_TYPE;
}

const char *regular_file_check(const char *path)
{
	struct stat info;

	return stat(path, &info) == 0 ? check_type(&info) : strerror(errno);
}

static enum status fail_with_errno(int error, const char **ret_cause)
{
	/* Opening a socket, or a device without a driver, fails with ENXIO. */
	*ret_cause = error == ENXIO ? REGULAR_FILE_WRONG_TYPE : strerror(error);
	return error == ENOENT || error == ENOTDIR ? ST_NOT_FOUND : ST_IO;
}

static enum status read_contents(int fd, struct buf *b, const char **ret_cause)
{
	char chunk[4096];
	struct stat info;
	ssize_t n = 0;

	if (fstat(fd, &info) != 0)
		return fail_with_errno(errno, ret_cause);
	*ret_cause = check_type(&info);
	if (*ret_cause != NULL)
		return ST_IO;
	while (buf_status(b) == ST_OK && (n = read(fd, chunk, sizeof chunk)) > 0)
		buf_bytes(b, chunk, (size_t)n);
	if (n < 0)
		return fail_with_errno(errno, ret_cause);
	if (buf_status(b) != ST_OK)
		*ret_cause = strerror(buf_status(b) == ST_LIMIT ? EFBIG : ENOMEM);
	return buf_status(b);
}

enum status regular_file_read(const char *path, struct buf *b, const char **ret_cause)
{
	const int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
	enum status st;

	if (fd < 0)
		return fail_with_errno(errno, ret_cause);
	st = read_contents(fd, b, ret_cause);
	(void)close(fd);
	return st;
}
