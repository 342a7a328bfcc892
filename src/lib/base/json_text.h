/* Shared helpers for creating jansson strings and serializing JSON.
 *
 * Text from peers or the host may be invalid UTF-8, which jansson rejects. Each invalid sequence is
 * replaced with U+FFFD. */
#ifndef LIB_BASE_JSON_TEXT_H
#define LIB_BASE_JSON_TEXT_H

#include <jansson.h>

#include "lib/base/buf.h"

/* Append text to b, replacing invalid UTF-8 with U+FFFD as browsers, Node.js and Python do. */
void utf8_append_sanitized(struct buf *b, struct bytes_view text);

/* Create a JSON string, replacing invalid UTF-8 bytes with U+FFFD. Returns a new reference, or NULL
 * if out of memory. */
json_t *json_text(const char *text);

/* Append root to b as compact JSON and release the reference to root. Sets the status of b to
 * ST_NOMEM if root is NULL or serialization runs out of memory. */
void json_write(struct buf *b, json_t *root);
/* Append root to b as compact JSON followed by a newline, and release the reference to root. Errors
 * are reported by buf_status(). */
void json_write_line(struct buf *b, json_t *root);

#endif
