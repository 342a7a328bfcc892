#include "lib/base/printable.h"

#include <stdbool.h>

#include "lib/base/utf8.h"

static bool is_control(uint32_t code)
{
	return code < 0x20 || (code >= 0x7f && code < 0xa0) ||
	       (code >= 0x2028 && code <= 0x202e) || /* line separators, bidi controls */
	       (code >= 0x2066 && code <= 0x2069);
}

static void append_backslash_escape(struct buf *b, int ch)
{
	buf_u8(b, '\\');
	buf_u8(b, (uint8_t)ch);
}

/* Fast path: append the leading run of ASCII characters that never need escaping. Returns the end
 * of that run. */
static const uint8_t *append_safe_ascii(struct buf *b, const uint8_t *at, const uint8_t *end)
{
	const uint8_t *start = at;

	while (at < end && *at >= 0x20 && *at < 0x7f && *at != '"' && *at != '\\')
		at++;
	buf_bytes(b, start, (size_t)(at - start));
	return at;
}

static void append_escaped(struct buf *b, const char *text, bool json)
{
	const uint8_t *at = (const uint8_t *)text;
	const uint8_t *end = at + strlen(text);

	while ((at = append_safe_ascii(b, at, end)) < end) {
		uint32_t code = *at;
		const size_t n = utf8_read(at, (size_t)(end - at), &code);

		if (code == '\n')
			append_backslash_escape(b, 'n');
		else if (code == '\t')
			append_backslash_escape(b, 't');
		else if (code == '\r')
			append_backslash_escape(b, 'r');
		else if (n == 0 && json)
			buf_bytes(b, UTF8_REPLACEMENT, strlen(UTF8_REPLACEMENT));
		else if (n == 0 || is_control(code))
			buf_printf(b, json || n > 1 ? "\\u%04x" : "\\x%02x", code);
		else if (json && (code == '"' || code == '\\'))
			append_backslash_escape(b, (int)code);
		else
			buf_bytes(b, at, n);
		at += n == 0 ? 1 : n;
	}
}

void printable_text(struct buf *b, const char *text)
{
	append_escaped(b, text, false);
}

void printable_json(struct buf *b, const char *text)
{
	buf_u8(b, '"');
	append_escaped(b, text, true);
	buf_u8(b, '"');
}
