/* Shared helpers for reading jansson values, creating strings and serializing JSON.
 *
 * Text from peers or the host may be invalid UTF-8, which jansson rejects. Each invalid sequence is
 * replaced with U+FFFD. */
#ifndef LIB_BASE_JSON_TEXT_H
#define LIB_BASE_JSON_TEXT_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

/* Append text to b, replacing invalid UTF-8 with U+FFFD as browsers, Node.js and Python do. */
void utf8_append_sanitized(struct buf *b, struct bytes_view text);

/* Create a JSON string, replacing invalid UTF-8 bytes with U+FFFD. Returns a new reference. */
json_t *json_text(const char *text);
/* Like json_text(), but return the JSON value null for "". */
json_t *json_text_or_null(const char *text);

/* Append root to b as compact JSON and release the reference to root. Sets the status of b to
 * ST_NOMEM if root is NULL or serialization runs out of memory. */
void json_write(struct buf *b, json_t *root);
/* Like json_write(), but add a newline, and escape all non-ASCII characters. Commands print these
 * lines, and terminals interpret C1 controls and bidirectional overrides. */
void json_write_line(struct buf *b, json_t *root);

/* Parse an object or array. Returns a new reference, or NULL if text is not one. */
json_t *json_parse(struct bytes_view text);

/* Return a string member, borrowed from object, or NULL if it is missing or not a string. This and
 * the following functions accept NULL and values of any type. */
const char *json_opt_str(const json_t *object, const char *key);

/* Like json_opt_str(), but return "" instead of NULL. */
const char *json_get_str(const json_t *object, const char *key);

/* Return an integer member, or 0 if it is missing or not an integer. */
json_int_t json_get_int(const json_t *object, const char *key);

/* Return whether a member has the value true. */
bool json_get_bool(const json_t *object, const char *key);

/* Return whether value is exactly the string text. */
bool json_is_str(const json_t *value, const char *text);

/* Return whether an array has a string that equals text up to its first NUL. */
bool json_has_str(const json_t *array, const char *text);

/* Return the first element of an array for which json_get_str(key) equals text, or NULL. */
json_t *json_find(const json_t *array, const char *key, const char *text);

#endif
