/* Validating JSON scanner (RFC 8259) that locates values without decoding them.
 *
 * It accepts everything that the grammar allows: numbers of any size, unpaired surrogate escapes,
 * duplicate keys and any nesting depth. Strings must be valid UTF-8. Scanning takes linear time and
 * does not recurse. It allocates one bit for each nesting level beyond 64.
 *
 * Errors are sticky: after the first one, every function that returns bool returns false. */
#ifndef LIB_BASE_JSON_SCAN_H
#define LIB_BASE_JSON_SCAN_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"

/* A position in a JSON text. The text is borrowed, and views returned by the scanner point into it.
 */
struct json_scanner {
	const uint8_t *begin;
	const uint8_t *at; /* next byte to read; after an error, the offending byte */
	const uint8_t *end;
	const char *error; /* static description of the first error, or NULL */
	bool opened;       /* the last token was an opening bracket */
};

/* Return a scanner at the start of text. */
struct json_scanner json_scanner_of(struct bytes_view text);

/* Skip whitespace and return the next byte without consuming it. Returns 0 at the end of the text
 * or after an error. */
uint8_t json_scan_peek(struct json_scanner *s);

/* Validate and consume one value of any type. *ret is its text, without surrounding whitespace. */
bool json_scan_value(struct json_scanner *s, struct bytes_view *ret);

/* Consume bracket, which is '{' or '[', if it is the next token. Otherwise return false without
 * recording an error. */
bool json_scan_enter(struct json_scanner *s, uint8_t bracket);

/* Advance to the value of the next member of an entered object. *ret_key is its key as written,
 * including the quotes. The caller must consume the value. Returns false after consuming the
 * closing bracket, or on error. */
bool json_scan_next_member(struct json_scanner *s, struct bytes_view *ret_key);

/* Advance to the next element of an entered array, which the caller must consume. Returns false
 * after consuming the closing bracket, or on error. */
bool json_scan_next_element(struct json_scanner *s);

/* Return true if no error has occurred and only whitespace remains. Anything else is an error. */
bool json_scan_finish(struct json_scanner *s);

/* Append the contents of a scanned string, given with its quotes, to b as UTF-8. Returns false if
 * it had an unpaired surrogate, which is written as U+FFFD. */
bool json_string_unescape(struct buf *b, struct bytes_view string);

/* Return true if a scanned string, given with its quotes, decodes to the ASCII text. */
bool json_string_equals(struct bytes_view string, const char *text);

/* Append text, which must be valid UTF-8, to b as a JSON string with quotes. */
void json_string_escape(struct buf *b, struct bytes_view text);

#endif
