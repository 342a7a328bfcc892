/* Reading the text files that people write: settings, JSON files, tokens and keys.
 *
 * Text is UTF-8 without NUL. Other encodings are refused, and never detected or converted. */
#ifndef LIB_OS_TEXT_FILE_H
#define LIB_OS_TEXT_FILE_H

#include "lib/base/buf.h"
#include "lib/base/status.h"

/* Read a file into the empty buffer text, and pass it through text_file_accept(). Returns the
 * status of that function or of regular_file_read(). *ret_cause is a static description of the
 * failure, or NULL on success. */
CHECKED enum status text_file_read(const char *path, struct buf *text, const char **ret_cause);

/* Check the contents of a file that the caller has read, drop a byte order mark, and terminate
 * text->base with a NUL. Returns ST_OK, or else ST_INVALID or ST_NOMEM with a static description in
 * *ret_cause. */
CHECKED enum status text_file_accept(struct buf *text, const char **ret_cause);

#endif
