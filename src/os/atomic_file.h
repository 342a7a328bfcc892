/* Files that a power cut leaves whole: with what they had before, or with all that is new.
 *
 * Content is written under another name and synced; then it gets its name, and that is synced,
 * too. Whoever needs only some of these steps, because bytes come bit by bit or many names are
 * synced at once, finds them below. All of it waits for the disk. After a failure errno says what
 * the first call that failed had to say. */
#ifndef OS_ATOMIC_FILE_H
#define OS_ATOMIC_FILE_H

#include <stddef.h>
#include <sys/types.h>

#include "base/status.h"

/* Make path a file of these bytes, whatever was there. One writer at a time: it writes to
 * path.tmp. A failure leaves what was there, or, when only the last sync failed, the new file.
 * ST_NO_SPACE, ST_NOT_FOUND (the directory), ST_NOMEM, ST_IO. */
CHECKED enum status durable_replace(const char *path, mode_t mode, const void *bytes, size_t len);

/* The same under a temporary name of the caller's, in the same directory. The new name counts
 * after durable_sync_dir() only. */
CHECKED enum status durable_store(const char *temp, const char *path, mode_t mode,
                                  const void *bytes, size_t len);
/* Make the names in a directory durable. ST_IO: nobody knows which ones are. */
CHECKED enum status durable_sync_dir(const char *dir);

/* Write all bytes to an open file; they are not synced. */
CHECKED enum status durable_write(int fd, const void *bytes, size_t len);

/* What errno means for a file: ST_NO_SPACE, ST_NOT_FOUND, ST_NOMEM, ST_NO_FILES, ST_IO. */
enum status durable_status(int error);

#endif
