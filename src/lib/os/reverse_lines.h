/* Reads the lines of a rotated log, newest first. It blocks on disk I/O. */
#ifndef LIB_OS_REVERSE_LINES_H
#define LIB_OS_REVERSE_LINES_H

#include <stdint.h>

#include "lib/base/cursor.h"

/* Receives a line, without its newline, that is valid during the call. Returns false to stop. */
typedef bool (*reverse_lines_cb)(void *arg, struct bytes_view line);

/* A place between two lines, which stays valid if the log grows or is rotated. A zeroed value is
 * the end of the log. */
struct log_position {
	uint64_t inode;
	int64_t offset;
};

/* Pass each nonempty line of the regular files PATH, PATH.1 ... PATH.old_files to on_line, from the
 * last line of each to the first. Missing files are skipped, and so may be lines of over 128 KiB.
 * No file is read twice if the log is rotated meanwhile. Reading starts at *position.
 *
 * Returns 0, ESTALE if the file of *position is gone, or the errno value of another failure. If
 * on_line has returned false, returns ECANCELED, with the start of that line in *position. */
int reverse_lines_read(const char *path, unsigned old_files, struct log_position *position,
                       reverse_lines_cb on_line, void *arg);

/* Read up to len bytes from the start of one file of a log into head. *ret_created_ms receives the
 * Unix time of its creation or, if the file system does not record that, of its last change.
 * Returns 0 or an errno value. */
int log_file_read_head(const char *path, char *head, size_t len, int64_t *ret_created_ms);

#endif
