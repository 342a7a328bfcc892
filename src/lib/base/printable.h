/* Escaping of untrusted text for logs, terminals and JSON.
 *
 * Invalid UTF-8, control characters and invisible characters are escaped. This includes Unicode
 * controls: terminals interpret U+009B as ESC [, and bidirectional overrides reorder the following
 * text. All other characters are preserved, so that text in any language stays readable. */
#ifndef LIB_BASE_PRINTABLE_H
#define LIB_BASE_PRINTABLE_H

#include "lib/base/buf.h"

/* Return whether a code point is a control character or reorders the text around it. Unlike other
 * invisible characters, such as joiners and wide spaces, no name in any language needs these. */
bool printable_is_control(uint32_t code);
/* Append text to b for display, escaping control characters (\n, \x1b, \u009b) and invalid UTF-8
 * bytes (\xff). */
void printable_text(struct buf *b, const char *text);
/* Like printable_text(), but write one space for each run of white space. For quoting a message. */
void printable_one_line(struct buf *b, const char *text);
/* Like printable_text(), but escape everything outside ASCII. For names that an operator approves,
 * where a letter of another script could pass for a Latin one. */
void printable_ascii(struct buf *b, const char *text);
/* Append lines of text to b, escaping only control characters and invalid UTF-8 bytes. Tabs and
 * line endings are kept, and JSON keeps its value. */
void printable_lines(struct buf *b, struct bytes_view text);
/* Append text to b as a quoted JSON string, replacing invalid UTF-8 bytes with U+FFFD. Intended for
 * log lines, which are latency-sensitive and may be shown on a terminal: jansson takes more than
 * twice as long and does not escape U+009B. For all other JSON, use lib/base/json_text.h. */
void printable_json(struct buf *b, const char *text);

#endif
