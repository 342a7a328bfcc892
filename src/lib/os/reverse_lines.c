#include "lib/os/reverse_lines.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"

enum { BLOCK_BYTES = 128 << 10 };

struct reader {
	reverse_lines_cb on_line;
	void *arg;
	struct log_position *position;
	bool seeking; /* the file of the initial position has not been reached */
	uint8_t block[BLOCK_BYTES];
	size_t n_read;
	ino_t read[]; /* the files so far */
};

static int read_backward(struct reader *reader, int fd, off_t end)
{
	while (end > 0) {
		const off_t start = end > BLOCK_BYTES ? end - BLOCK_BYTES : 0;
		size_t left = (size_t)(end - start);
		const ssize_t n = pread(fd, reader->block, left, start);
		const uint8_t *newline;

		if (n != (ssize_t)left)
			return n < 0 ? errno : EIO;
		while ((newline = memrchr(reader->block, '\n', left)) != NULL) {
			const size_t at = (size_t)(newline - reader->block);

			reader->position->offset = start + (off_t)at + 1;
			if (left > at + 1 &&
			    !reader->on_line(reader->arg,
			                     (struct bytes_view){newline + 1, left - at - 1}))
				return ECANCELED;
			left = at;
		}
		reader->position->offset = 0;
		if (start == 0 && left > 0 &&
		    !reader->on_line(reader->arg, (struct bytes_view){reader->block, left}))
			return ECANCELED;
		/* The line that begins before this block is read again with the next one. */
		end = start == 0 || left == BLOCK_BYTES ? start : start + (off_t)left;
	}
	return 0;
}

static int read_from_position(struct reader *reader, int fd, const struct stat *file)
{
	struct log_position *position = reader->position;

	if (reader->seeking && position->inode != file->st_ino)
		return 0;
	if (!reader->seeking)
		*position = (struct log_position){file->st_ino, file->st_size};
	reader->seeking = false;
	return read_backward(reader, fd, position->offset);
}

static bool was_read(const struct reader *reader, ino_t inode)
{
	for (size_t i = 0; i < reader->n_read; i++) {
		if (reader->read[i] == inode)
			return true;
	}
	return false;
}

/* Opening a FIFO, even briefly, would look like a reader to its writer. */
static int read_file(struct reader *reader, const char *path)
{
	struct stat file;
	int error = 0;
	int fd;

	if (stat(path, &file) == 0 && !S_ISREG(file.st_mode))
		return 0;
	fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? 0 : errno;
	if (fstat(fd, &file) != 0) {
		error = errno;
	} else if (!was_read(reader, file.st_ino)) {
		reader->read[reader->n_read++] = file.st_ino;
		error = read_from_position(reader, fd, &file);
	}
	(void)close(fd);
	return error;
}

int reverse_lines_read(const char *path, unsigned old_files, struct log_position *position,
                       reverse_lines_cb on_line, void *arg)
{
	struct reader *reader = xcalloc(1, sizeof *reader + (old_files + 1UL) * sizeof(ino_t));
	char name[PATH_MAX + 16];
	int error;

	reader->on_line = on_line;
	reader->arg = arg;
	reader->position = position;
	reader->seeking = position->inode != 0;
	error = read_file(reader, path);
	for (unsigned i = 1; error == 0 && i <= old_files; i++) {
		(void)snprintf(name, sizeof name, "%s.%u", path, i);
		error = read_file(reader, name);
	}
	if (error == 0 && reader->seeking)
		error = ESTALE;
	free(reader);
	return error;
}

int log_file_read_head(const char *path, char *head, size_t len, int64_t *ret_created_ms)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	struct statx file;
	int error = 0;

	if (fd < 0)
		return errno;
	if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME | STATX_MTIME, &file) != 0 ||
	    pread(fd, head, len, 0) < 0) {
		error = errno;
	} else {
		const bool has_birth_time = (file.stx_mask & STATX_BTIME) != 0;
		const struct statx_timestamp time =
		    has_birth_time ? file.stx_btime : file.stx_mtime;

		*ret_created_ms = time.tv_sec * 1000 + time.tv_nsec / 1000000;
	}
	(void)close(fd);
	return error;
}
