/* An HTML writer that escapes everything except its format strings. Errors are reported by
 * buf_status(). */
#ifndef LIB_WEB_HTML_H
#define LIB_WEB_HTML_H

#include "lib/base/buf.h"

/* Append markup, which must be a string literal, with each %s replaced by its escaped argument. The
 * only other conversions are %u and %zu; any other fails the buffer with ST_INVALID.
 *
 * Arguments are safe as text and in quoted attributes. Invalid UTF-8, control characters and
 * bidirectional overrides become U+FFFD, and NULL is empty. Escaping does not make a URL safe:
 * check the scheme of any that goes into href or action. */
void html_printf(struct buf *html, const char *markup, ...) PRINTF(2, 3);

/* Open a form that is posted to action, with a token from csrf_token(). The caller appends the
 * fields, a button and "</form>". A relative action keeps working behind a path prefix. */
void html_begin_form(struct buf *html, const char *action, const char *token);

/* Append a hidden form field. */
void html_hidden_field(struct buf *html, const char *name, const char *value);

#endif
