/* Atomic, durable file replacement: after a power failure, a file has either its old or its
 * complete new content.
 *
 * The content is written to a temporary file and synced, the file is renamed, and the directory is
 * synced. The steps are also available separately, for callers that write incrementally or sync
 * several renames at once. All of them block on disk I/O. On failure, errno is that of the first
 * system call that failed. */
#ifndef LIB_OS_ATOMIC_FILE_H
#define LIB_OS_ATOMIC_FILE_H

#include <stddef.h>
#include <sys/types.h>

#include "lib/base/status.h"

/* Atomically and durably create or replace the file at path. It is written through path.tmp, so
 * there must be only one writer at a time. On failure the old file remains, unless only the final
 * directory sync failed. Returns ST_NO_SPACE, ST_NOT_FOUND (missing directory), ST_NOMEM or ST_IO
 * on failure. */
CHECKED enum status atomic_file_replace(const char *path, mode_t mode, const void *bytes,
                                        size_t len);

/* Write bytes to the file temp, sync it and rename it to path, which must be in the same directory.
 * The rename is durable only after fsync_directory(). On failure, removes temp and returns a file
 * error such as ST_NO_SPACE or ST_IO, with the cause in errno. */
CHECKED enum status atomic_file_write_rename(const char *temp, const char *path, mode_t mode,
                                             const void *bytes, size_t len);
/* Sync a directory to make its entries durable. Returns ST_IO on failure, after which it is unknown
 * which entries are durable. */
CHECKED enum status fsync_directory(const char *dir);

/* Write all len bytes to fd, retrying after short writes and EINTR. Does not sync the file. Returns
 * ST_OK, or a file error such as ST_NO_SPACE or ST_IO, in which case some bytes may have been
 * written. */
CHECKED enum status file_write_all(int fd, const void *bytes, size_t len);

/* Map the errno of a file operation to ST_NO_SPACE, ST_NOT_FOUND, ST_NOMEM, ST_NO_FILES or
 * ST_IO. */
enum status file_errno_to_status(int error);

#endif
