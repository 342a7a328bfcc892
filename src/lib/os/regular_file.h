/* Reading files that an operator names, such as configuration files and secrets.
 *
 * Opening or reading a FIFO, terminal or other device can block indefinitely, which would stall an
 * event loop. These functions therefore accept only regular files, and /dev/null as an empty one.
 * They follow symbolic links, and wait for the file system as lib/os/path_io.h describes. */
#ifndef LIB_OS_REGULAR_FILE_H
#define LIB_OS_REGULAR_FILE_H

#include "lib/base/buf.h"
#include "lib/base/status.h"

/* The cause that is reported for a FIFO, socket or device. */
#define REGULAR_FILE_WRONG_TYPE "not a regular file"

/* Check the type of a file before a library opens it. Returns NULL if it is acceptable, or else a
 * static description of the cause. */
const char *regular_file_check(const char *path);

/* Append the contents of a file to b. Returns ST_OK, ST_NOT_FOUND, ST_LIMIT if it does not fit in
 * b, ST_TIMEOUT, ST_NOMEM or ST_IO. *ret_cause is a static description of the failure, or NULL on
 * success. */
CHECKED enum status regular_file_read(const char *path, struct buf *b, const char **ret_cause);

/* Like regular_file_read(), for a file whose author can make this process run code. Returns
 * ST_REFUSED unless it belongs to the caller or root, and nobody outside the caller's primary group
 * can write to it. If path is a symbolic link, the same must hold for its directory. */
CHECKED enum status regular_file_read_trusted(const char *path, struct buf *b,
                                              const char **ret_cause);

#endif
