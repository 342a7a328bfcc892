#include "lib/os/line_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/os/thread.h"

enum {
	/* Between synchronizations, which compete with the Raft log's, and between retries. */
	INTERVAL_MS = 100,
	CLOSE_TIMEOUT_MS = 2000,
};

struct line_writer {
	pthread_t thread;
	pthread_mutex_t lock; /* never held during I/O */
	pthread_cond_t wake;

	/* Protected by lock. */
	struct buf incoming;
	struct line_writer_status status;
	bool closing;

	/* Used only by the thread. */
	char path[PATH_MAX]; /* empty for stdout */
	uint64_t rotate_bytes;
	unsigned old_files;
	int fd;           /* negative while the destination is not open */
	struct stat file; /* of fd, when it was opened */
	struct buf batch; /* lines that are not durable yet */
	size_t written;   /* bytes of batch that have been written to fd */
	int64_t due_us;   /* earliest time of the next synchronization or retry */
};

/* --- The destination. These functions return 0 or an errno value. ---------------------------- */

/* Make a new file's name durable. Not every file system supports this. */
static void sync_directory(const struct line_writer *w)
{
	char path[PATH_MAX];
	int fd;

	memcpy(path, w->path, sizeof path);
	fd = open(dirname(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return;
	(void)fsync(fd);
	(void)close(fd);
}

/* A crash or a full disk may have left part of a line, which must not swallow the next one. */
static int end_partial_line(const struct line_writer *w)
{
	const int fd = open(w->path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	char last = '\n';

	if (fd < 0)
		return 0;
	if (pread(fd, &last, 1, w->file.st_size - 1) != 1)
		last = '\n';
	(void)close(fd);
	return last == '\n' || write(w->fd, "\n", 1) == 1 ? 0 : errno;
}

/* Lines that are not durable in the old destination are written to the new one again. */
static void close_destination(struct line_writer *w)
{
	if (w->fd >= 0)
		(void)close(w->fd);
	w->fd = -1;
	w->written = 0;
}

static int open_destination(struct line_writer *w)
{
	const int flags = O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
	int error = 0;

	w->fd = w->path[0] == '\0' ? fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 3)
	                           : open(w->path, flags, 0600);
	if (w->fd < 0)
		return errno;
	if (fstat(w->fd, &w->file) != 0)
		error = errno;
	else if (w->path[0] != '\0' && S_ISREG(w->file.st_mode) && w->file.st_size > 0)
		error = end_partial_line(w);
	else if (w->path[0] != '\0' && S_ISREG(w->file.st_mode))
		sync_directory(w);
	if (error != 0)
		close_destination(w);
	return error;
}

static int rotate(const struct line_writer *w)
{
	char from[PATH_MAX + 16];
	char to[PATH_MAX + 16];

	for (unsigned i = w->old_files; i > 1; i--) {
		(void)snprintf(from, sizeof from, "%s.%u", w->path, i - 1);
		(void)snprintf(to, sizeof to, "%s.%u", w->path, i);
		if (rename(from, to) != 0 && errno != ENOENT)
			return errno;
	}
	(void)snprintf(to, sizeof to, "%s.1", w->path);
	return rename(w->path, to) == 0 || errno == ENOENT ? 0 : errno;
}

/* Make fd refer to the file that the path names now. A symbolic link, such as /dev/stdout, is never
 * rotated. Where its directory is not writable, a file keeps growing rather than losing lines. */
static int update_destination(struct line_writer *w)
{
	struct stat current;

	if (w->fd >= 0 && w->path[0] != '\0') {
		if (w->rotate_bytes > 0 && lstat(w->path, &current) == 0 &&
		    S_ISREG(current.st_mode) && (uint64_t)current.st_size >= w->rotate_bytes)
			(void)rotate(w);
		if (stat(w->path, &current) != 0 || current.st_ino != w->file.st_ino ||
		    current.st_dev != w->file.st_dev)
			close_destination(w);
	}
	return w->fd >= 0 ? 0 : open_destination(w);
}

/* Other processes may write to the same pipe, and only writes of up to PIPE_BUF are atomic. */
static size_t next_write_size(const struct line_writer *w)
{
	const uint8_t *at = w->batch.base + w->written;
	const size_t left = w->batch.len - w->written;
	const uint8_t *end;

	if (S_ISREG(w->file.st_mode) || left <= PIPE_BUF)
		return left;
	end = memrchr(at, '\n', PIPE_BUF);
	return end == NULL ? PIPE_BUF : (size_t)(end - at) + 1;
}

/* A full pipe is not an error. Its writer just makes no progress. */
static int write_batch(struct line_writer *w)
{
	while (w->written < w->batch.len) {
		const ssize_t n = write(w->fd, w->batch.base + w->written, next_write_size(w));

		if (n > 0)
			w->written += (size_t)n;
		else if (n == 0 || errno != EAGAIN)
			return n == 0 ? EIO : errno;
		else if (poll(&(struct pollfd){.fd = w->fd, .events = POLLOUT}, 1, INTERVAL_MS) <=
		         0)
			break;
	}
	return 0;
}

/* Remove the durable lines from the batch and store their size in *ret_durable. After a failed
 * synchronization, the kernel may have discarded the data, so it is written again. */
static int sync_batch(struct line_writer *w, size_t *ret_durable)
{
	const uint8_t *end = w->written == 0 ? NULL : memrchr(w->batch.base, '\n', w->written);
	int error;

	if (end == NULL)
		return 0;
	if (S_ISREG(w->file.st_mode) && fdatasync(w->fd) != 0 && errno != EINVAL) {
		error = errno;
		close_destination(w);
		return error;
	}
	*ret_durable = (size_t)(end - w->batch.base) + 1;
	buf_consume(&w->batch, *ret_durable);
	w->written -= *ret_durable;
	return 0;
}

/* --- The thread ------------------------------------------------------------------------------ */

/* New lines are written at once, so that they survive the process, but synchronized only when that
 * is due. The destination is checked only when no complete line depends on the old one. */
static int write_and_sync(struct line_writer *w, bool due, size_t *ret_durable)
{
	int error = w->written == 0 || memchr(w->batch.base, '\n', w->written) == NULL
	                ? update_destination(w)
	                : 0;
	int sync_error = 0;

	if (error == 0)
		error = write_batch(w);
	if (due) {
		sync_error = sync_batch(w, ret_durable);
		w->due_us = thread_now_us() + (int64_t)INTERVAL_MS * 1000;
	}
	return error != 0 ? error : sync_error;
}

static void wait_for_work(struct line_writer *w)
{
	while (!w->closing && w->batch.len == 0 && w->incoming.len == 0 && w->status.error == 0)
		(void)pthread_cond_wait(&w->wake, &w->lock);
	while (!w->closing && (w->incoming.len == 0 || w->status.error != 0) &&
	       thread_wait_until(&w->wake, &w->lock, w->due_us))
		;
}

static void take_incoming(struct line_writer *w)
{
	buf_bytes(&w->batch, w->incoming.base, w->incoming.len);
	if (buf_status(&w->batch) == ST_OK)
		buf_reset(&w->incoming);
	w->batch.st = ST_OK; /* if memory ran out, the lines stay where they are */
}

static void *writer_main(void *arg)
{
	struct line_writer *w = arg;
	bool closing = false;

	(void)pthread_mutex_lock(&w->lock);
	while (!closing) {
		size_t durable = 0;
		bool due;
		int error;

		wait_for_work(w);
		take_incoming(w);
		closing = w->closing;
		(void)pthread_mutex_unlock(&w->lock);
		due = closing || thread_now_us() >= w->due_us;
		error = write_and_sync(w, due, &durable);
		(void)pthread_mutex_lock(&w->lock);
		w->status.durable += durable;
		w->status.error = error;
	}
	(void)pthread_mutex_unlock(&w->lock);
	return NULL;
}

static void line_writer_free(struct line_writer *w)
{
	close_destination(w);
	buf_close(&w->incoming);
	buf_close(&w->batch);
	free(w);
}

int line_writer_open(const struct line_writer_config *config, struct line_writer **ret)
{
	struct line_writer *w = xmalloc(sizeof *w);
	int error;

	*w = (struct line_writer){.lock = PTHREAD_MUTEX_INITIALIZER,
	                          .wake = PTHREAD_COND_INITIALIZER,
	                          .rotate_bytes = config->rotate_bytes,
	                          .old_files = config->old_files};
	(void)snprintf(w->path, sizeof w->path, "%s", config->path == NULL ? "" : config->path);
	buf_init(&w->incoming, SIZE_MAX);
	buf_init(&w->batch, SIZE_MAX);
	error = open_destination(w);
	w->status.error = error;
	/* These are not mistakes in the configuration, and can pass. */
	if (error == 0 || error == ENXIO || error == ENOSPC || error == EDQUOT)
		error = thread_start(&w->thread, writer_main, w); /* also blocks SIGXFSZ */
	if (error == 0)
		*ret = w;
	else
		line_writer_free(w);
	return error;
}

bool line_writer_append(struct line_writer *w, struct bytes_view lines)
{
	bool ok;

	(void)pthread_mutex_lock(&w->lock);
	buf_bytes(&w->incoming, lines.at, lines.len);
	ok = buf_status(&w->incoming) == ST_OK;
	w->incoming.st = ST_OK;
	w->status.appended += ok ? lines.len : 0;
	(void)pthread_mutex_unlock(&w->lock);
	return ok;
}

void line_writer_flush(struct line_writer *w)
{
	bool wanted;

	(void)pthread_mutex_lock(&w->lock);
	wanted = w->incoming.len > 0;
	(void)pthread_mutex_unlock(&w->lock);
	if (wanted)
		(void)pthread_cond_signal(&w->wake);
}

struct line_writer_status line_writer_status(struct line_writer *w)
{
	struct line_writer_status status;

	(void)pthread_mutex_lock(&w->lock);
	status = w->status;
	(void)pthread_mutex_unlock(&w->lock);
	return status;
}

void line_writer_close(struct line_writer *w)
{
	if (w == NULL)
		return;
	(void)pthread_mutex_lock(&w->lock);
	w->closing = true;
	(void)pthread_mutex_unlock(&w->lock);
	(void)pthread_cond_signal(&w->wake);
	if (thread_join_within(w->thread, CLOSE_TIMEOUT_MS))
		line_writer_free(w);
	else
		(void)pthread_detach(w->thread);
}
