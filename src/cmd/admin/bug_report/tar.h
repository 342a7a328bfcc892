/* Writes an archive in the ustar format (POSIX.1-2017, pax). Errors are kept in the buffer. */
#ifndef CMD_ADMIN_BUG_REPORT_TAR_H
#define CMD_ADMIN_BUG_REPORT_TAR_H

#include "lib/base/buf.h"

/* Append the file directory/name, with mode 0600 and no owner's name. directory is truncated to 154
 * bytes and name to 99. */
void tar_add_file(struct buf *archive, const char *directory, const char *name, const char *text);

/* Append the marker that ends the archive. */
void tar_finish(struct buf *archive);

#endif
