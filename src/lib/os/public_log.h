/* The recent log, in a form that can be attached to a public bug report.
 *
 * Messages can quote users and upstreams, and no pattern recognizes all that is private in them. A
 * message's public form is therefore built from what is known to be harmless: its format string,
 * numbers, strings that are constants of the program, and registered phrases. */
#ifndef LIB_OS_PUBLIC_LOG_H
#define LIB_OS_PUBLIC_LOG_H

#include <stdarg.h>
#include <stddef.h>

#include "lib/base/buf.h"

/* Stands for text that is not known to be public. */
#define PUBLIC_OMITTED "[omitted]"

enum { PUBLIC_LOG_LINES = 300, PUBLIC_LOG_LINE_MAX = 256 };

/* Declare a phrase public, such as a member's name. It is borrowed, and must stay valid while this
 * module is used. Call it before other threads use the module. */
void public_allow(const char *phrase);

/* Append text to b if it is a constant or a public phrase. Of "PHRASE: more", only the phrase is
 * kept. Anything else becomes PUBLIC_OMITTED. */
void public_append(struct buf *b, const char *text);

/* Like buf_vprintf(), but strings pass through public_append(), and widths are ignored. Does not
 * consume args. */
void public_vprintf(struct buf *b, const char *format, va_list args) PRINTF(2, 0);

/* Keep a copy of a public line of len bytes, without a newline, in place of the oldest one. */
void public_log_add(const void *line, size_t len);

/* Return one of the PUBLIC_LOG_LINES lines, where 0 is the oldest, or "" if it is unused. It is
 * valid until the next public_log_add(). Async-signal-safe. */
const char *public_log_line(size_t index);

#endif
