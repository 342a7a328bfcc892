/* Appends lines to a file, a pipe or stdout on a thread of its own, and reports how far they are
 * durable. Unlike lib/os/async_writer.h, it never makes its caller wait, and it never discards a
 * line: after an error, it keeps trying. The caller bounds the backlog.
 *
 * A file is created with mode 0600, reopened when it has been moved or deleted, and optionally
 * rotated by size. Several threads may use a writer at once, except to close it. */
#ifndef LIB_OS_LINE_WRITER_H
#define LIB_OS_LINE_WRITER_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/status.h"

struct line_writer;

/* Where a writer puts its lines. */
struct line_writer_config {
	const char *path;      /* copied; NULL for stdout */
	uint64_t rotate_bytes; /* size at which a file is renamed to PATH.1; 0 for never */
	unsigned old_files;    /* number of PATH.N files to keep; at least 1 */
};

/* Progress of a writer. Positions count the bytes appended since it was opened. */
struct line_writer_status {
	uint64_t appended;
	uint64_t durable; /* synchronized to the disk, or accepted by a pipe or terminal */
	int error;        /* errno of the latest attempt, or 0 if it succeeded */
};

/* Open the destination and start the thread. A FIFO need not have a reader yet. Returns 0, or the
 * errno value of the failure. */
CHECKED int line_writer_open(const struct line_writer_config *config, struct line_writer **ret);

/* Copy complete lines to the backlog, without a system call. They are written after the next
 * line_writer_flush(). Returns false if out of memory. */
CHECKED bool line_writer_append(struct line_writer *w, struct bytes_view lines);

/* Wake the thread if there are new lines. Does not wait for it. */
void line_writer_flush(struct line_writer *w);

/* Return the current progress, without a system call. */
struct line_writer_status line_writer_status(struct line_writer *w);

/* Try to write the backlog, and free the writer. If that takes more than two seconds, the thread
 * and its memory are abandoned. w may be NULL. */
void line_writer_close(struct line_writer *w);

#endif
