#include "lib/base/printable.h"

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/utf8.h"

enum style { STYLE_TEXT, STYLE_ASCII, STYLE_JSON };

bool printable_is_control(uint32_t code)
{
	return code < 0x20 || (code >= 0x7f && code <= 0x9f) ||
	       (code >= 0x202a && code <= 0x202e) || (code >= 0x2066 && code <= 0x2069);
}

/* Unicode's other format characters, separators other than the space, private use areas and
 * Default_Ignorable_Code_Point, which includes the ranges reserved for future ones (UAX #44), and
 * the symbols that are blank. In ascending order. */
static const struct {
	uint32_t first;
	uint32_t last;
} invisible_ranges[] = {
    {0x00a0, 0x00a0},   {0x00ad, 0x00ad},   {0x034f, 0x034f},   {0x0600, 0x0605},
    {0x061c, 0x061c},   {0x06dd, 0x06dd},   {0x070f, 0x070f},   {0x0890, 0x0891},
    {0x08e2, 0x08e2},   {0x115f, 0x1160},   {0x1680, 0x1680},   {0x17b4, 0x17b5},
    {0x180b, 0x180f},   {0x2000, 0x200f},   {0x2028, 0x2029},   {0x202f, 0x202f},
    {0x205f, 0x2065},   {0x206a, 0x206f},   {0x2800, 0x2800},   {0x3000, 0x3000},
    {0x3164, 0x3164},   {0xe000, 0xf8ff},   {0xfdd0, 0xfdef},   {0xfe00, 0xfe0f},
    {0xfeff, 0xfeff},   {0xffa0, 0xffa0},   {0xfff0, 0xfffc},   {0xfffe, 0xffff},
    {0x110bd, 0x110bd}, {0x110cd, 0x110cd}, {0x13430, 0x13442}, {0x16fe4, 0x16fe4},
    {0x1bca0, 0x1bca3}, {0x1d159, 0x1d159}, {0x1d173, 0x1d17a}, {0x40000, 0x10ffff},
};

static bool is_invisible(uint32_t code)
{
	if (printable_is_control(code))
		return true;
	for (size_t i = 0; i < ARRAY_LEN(invisible_ranges); i++) {
		if (code <= invisible_ranges[i].last)
			return code >= invisible_ranges[i].first;
	}
	return true;
}

/* The runbooks' log lines have this emoji. Its variation selector is visible as color. */
static const char warning_sign[] = "\u26a0\ufe0f";

/* As in JSON (RFC 8259, 7), because the text may be that. */
static void append_unicode_escape(struct buf *b, uint32_t code)
{
	if (code <= 0xffff)
		buf_printf(b, "\\u%04x", code);
	else
		buf_printf(b, "\\u%04x\\u%04x", 0xd800 + ((code - 0x10000) >> 10),
		           0xdc00 + (code & 0x3ff));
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

static void append_escaped(struct buf *b, const char *text, enum style style)
{
	const bool json = style == STYLE_JSON;
	const uint8_t *at = (const uint8_t *)text;
	const uint8_t *end = at + strlen(text);

	while ((at = append_safe_ascii(b, at, end)) < end) {
		uint32_t code = *at;
		const size_t n = utf8_read(at, (size_t)(end - at), &code);

		if (style != STYLE_ASCII &&
		    strncmp((const char *)at, warning_sign, strlen(warning_sign)) == 0) {
			buf_bytes(b, at, strlen(warning_sign));
			at += strlen(warning_sign);
			continue;
		}
		if (code == '\n')
			append_backslash_escape(b, 'n');
		else if (code == '\t')
			append_backslash_escape(b, 't');
		else if (code == '\r')
			append_backslash_escape(b, 'r');
		else if (n == 0 && json)
			buf_bytes(b, UTF8_REPLACEMENT, strlen(UTF8_REPLACEMENT));
		else if (n == 0 || (n == 1 && !json && is_invisible(code)))
			buf_printf(b, "\\x%02x", code);
		else if (is_invisible(code) || (n > 1 && style == STYLE_ASCII))
			append_unicode_escape(b, code);
		else if (json && (code == '"' || code == '\\'))
			append_backslash_escape(b, (int)code);
		else
			buf_bytes(b, at, n);
		at += n == 0 ? 1 : n;
	}
}

void printable_text(struct buf *b, const char *text)
{
	append_escaped(b, text, STYLE_TEXT);
}

void printable_one_line(struct buf *b, const char *text)
{
	static const char spaces[] = " \t\r\n";

	while (*text != '\0') {
		const size_t len = strcspn(text, spaces);
		char *word = xstrndup(text, len);

		printable_text(b, word);
		free(word);
		text += len + strspn(text + len, spaces);
		if (*text != '\0')
			buf_u8(b, ' ');
	}
}

void printable_ascii(struct buf *b, const char *text)
{
	append_escaped(b, text, STYLE_ASCII);
}

void printable_lines(struct buf *b, struct bytes_view text)
{
	const uint8_t *at = text.at;
	const uint8_t *end = at + text.len;

	while ((at = append_safe_ascii(b, at, end)) < end) {
		uint32_t code = *at;
		const size_t n = utf8_read(at, (size_t)(end - at), &code);
		const bool ends_line =
		    code == '\n' || (code == '\r' && end - at > 1 && at[1] == '\n');

		if (n > 0 && (ends_line || code == '\t' || !printable_is_control(code)))
			buf_bytes(b, at, n);
		else if (n == 0 || code < ' ') /* which JSON cannot contain */
			buf_printf(b, "\\x%02x", code);
		else
			append_unicode_escape(b, code);
		at += n == 0 ? 1 : n;
	}
}

void printable_json(struct buf *b, const char *text)
{
	buf_u8(b, '"');
	append_escaped(b, text, STYLE_JSON);
	buf_u8(b, '"');
}
