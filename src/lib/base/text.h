/* Small operations on NUL-terminated ASCII text. */
#ifndef LIB_BASE_TEXT_H
#define LIB_BASE_TEXT_H

#include "lib/base/buf.h"
#include "lib/base/cursor.h"

/* Return whether text starts with prefix. */
static inline bool text_starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Return the first occurrence of word, which must not be empty, in text, or NULL. This is memmem()
 * for a short word in a long text, where it is several times as fast. */
const uint8_t *text_find(struct bytes_view text, const char *word);

/* Convert text to lowercase in place. */
void text_lowercase(char *text);

/* Append text to b in lines of at most `columns`, broken at spaces and indented by `indent`. If
 * `used` is not 0, the first line continues one that has that many columns after its indentation.
 */
void text_wrap(struct buf *b, const char *text, int columns, int indent, int used);

/* Write len bytes to ret as 2 * len lowercase hexadecimal digits and a NUL. */
void hex_encode(const uint8_t *bytes, size_t len, char *ret);

/* Return the value of a hexadecimal digit in either case, or -1 if c is not one. */
int hex_digit_value(int c);

#endif
