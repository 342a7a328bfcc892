/* Reads the lines of a rotated log, newest first. It blocks on disk I/O. */
#ifndef LIB_OS_REVERSE_LINES_H
#define LIB_OS_REVERSE_LINES_H

#include <stdbool.h>

#include "lib/base/cursor.h"

/* Receives a line, without its newline, that is valid during the call. Returns false to stop. */
typedef bool (*reverse_lines_cb)(void *arg, struct bytes_view line);

/* Pass each nonempty line of the regular files PATH, PATH.1 ... PATH.old_files to on_line, from the
 * last line of each to the first. Missing files are skipped, and so may be lines of over 128 KiB.
 * No file is read twice if the log is rotated meanwhile. Returns 0, ECANCELED if on_line has
 * returned false, or the errno value of a failure. */
int reverse_lines_read(const char *path, unsigned old_files, reverse_lines_cb on_line, void *arg);

#endif
