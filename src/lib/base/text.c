#include "lib/base/text.h"

#include <ctype.h>

#include "lib/base/byte_vector.h"

enum { JUMP_INTERVAL = 2048 }; /* bytes */

/* Few positions have both the first and the last byte of the word. memchr() is faster still where
 * the first byte is absent, as a quote is from Base64, so it gets a turn at intervals. */
const uint8_t *text_find(struct bytes_view text, const char *word)
{
	const size_t len = strlen(word);
	const signed char first = (signed char)word[0];
	const signed char last = (signed char)word[len - 1];
	size_t next_jump = 0;
	size_t at = 0;

	while (text.len - at >= len + BYTE_VECTOR_LEN) {
		if (at >= next_jump) {
			const uint8_t *start = memchr(text.at + at, word[0], text.len - at);

			if (start == NULL)
				return NULL;
			at = (size_t)(start - text.at);
			next_jump = at + JUMP_INTERVAL;
			continue;
		}

		const byte_vector starts = byte_vector_load(text.at + at) == first;
		const byte_vector ends = byte_vector_load(text.at + at + len - 1) == last;
		const size_t skipped = byte_vector_first(starts & ends);

		at += skipped;
		if (skipped == BYTE_VECTOR_LEN)
			continue;
		if (memcmp(text.at + at, word, len) == 0)
			return text.at + at;
		at++;
	}
	return text.len == 0 ? NULL : memmem(text.at + at, text.len - at, word, len);
}

void text_lowercase(char *text)
{
	for (; *text != '\0'; text++)
		*text = (char)tolower((unsigned char)*text);
}

void text_wrap(struct buf *b, const char *text, int columns, int indent, int used)
{
	while (*text != '\0') {
		const size_t width = (size_t)(columns - indent - used);
		size_t len = strlen(text);

		if (len > width) {
			len = width;
			while (len > 0 && text[len] != ' ')
				len--;
			if (len == 0)
				len = strcspn(text, " ");
		}
		buf_printf(b, "%*s%.*s\n", used > 0 ? 1 : indent, "", (int)len, text);
		used = 0;
		text += len + strspn(text + len, " ");
	}
}

void hex_encode(const uint8_t *bytes, size_t len, char *ret)
{
	static const char digits[] = "0123456789abcdef";

	for (size_t i = 0; i < len; i++) {
		ret[2 * i] = digits[bytes[i] >> 4];
		ret[2 * i + 1] = digits[bytes[i] & 15];
	}
	ret[2 * len] = '\0';
}

int hex_digit_value(int c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	if (c >= 'a' && c <= 'f')
		return c - 'a' + 10;
	if (c >= 'A' && c <= 'F')
		return c - 'A' + 10;
	return -1;
}
