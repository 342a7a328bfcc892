#include "lib/base/json_scan.h"

#include <string.h>

#include "lib/base/byte_vector.h"
#include "lib/base/json.h"
#include "lib/base/text.h"
#include "lib/base/utf8.h"

/* The characters that may follow a backslash, except u, and what they stand for. */
static const uint8_t unescaped[256] = {['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
                                       ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t'};

enum { UNICODE_ESCAPE_LEN = 6 };

struct json_scanner json_scanner_of(struct bytes_view text)
{
	const uint8_t *at = text.len == 0 ? (const uint8_t *)"" : text.at;

	return (struct json_scanner){.begin = at, .at = at, .end = at + text.len};
}

static bool fail_at(struct json_scanner *s, const uint8_t *at, const char *error)
{
	if (s->error != NULL)
		return false;
	s->at = at;
	s->error = at == s->end ? "unexpected end of input" : error;
	return false;
}

static inline uint8_t peek(struct json_scanner *s)
{
	for (; s->at < s->end; s->at++) {
		const uint8_t c = *s->at;

		if (c > ' ' || (c != ' ' && c != '\n' && c != '\r' && c != '\t'))
			return c;
	}
	return 0;
}

uint8_t json_scan_peek(struct json_scanner *s)
{
	return s->error == NULL ? peek(s) : 0;
}

/* --- Scalars --------------------------------------------------------------------------------- */

/* Return the first quote, backslash, control character or non-ASCII byte, or end. */
static inline const uint8_t *skip_plain_text(const uint8_t *at, const uint8_t *end)
{
	for (; end - at >= BYTE_VECTOR_LEN; at += BYTE_VECTOR_LEN) {
		const byte_vector bytes = byte_vector_load(at);
		const size_t plain =
		    byte_vector_first((bytes < ' ') | (bytes == '"') | (bytes == '\\'));

		if (plain < BYTE_VECTOR_LEN)
			return at + plain;
	}
	while (at < end && *at >= ' ' && *at < 0x80 && *at != '"' && *at != '\\')
		at++;
	return at;
}

/* Skip plain text and the escapes \", \n, \r and \t, which source code has every few bytes. Neither
 * `at` nor the result is inside an escape. The result may precede more such text.
 *
 * Each byte is examined together with the next one. An escaped backslash ends the run, so every
 * backslash before that starts an escape. */
static inline const uint8_t *skip_escaped_text(const uint8_t *at, const uint8_t *end)
{
	const uint8_t *const start = at;

	if (at == end || *at == '"')
		return at;
	for (; end - at > BYTE_VECTOR_LEN; at += BYTE_VECTOR_LEN) {
		const byte_vector bytes = byte_vector_load(at);
		const byte_vector next = byte_vector_load(at + 1);
		const byte_vector escapes = bytes == '\\';
		const byte_vector quotes = next == '"';
		const byte_vector common = quotes | (next == 'n') | (next == 'r') | (next == 't');
		const size_t skipped =
		    byte_vector_first((bytes < ' ') | (escapes & ~common) | (quotes & ~escapes));

		if (skipped < BYTE_VECTOR_LEN) {
			at += skipped;
			break;
		}
	}
	return at > start && at[-1] == '\\' ? at + 1 : at;
}

/* Return the UTF-16 code unit of the \uXXXX escape at `at`, or -1 if there is none. */
static int32_t read_unicode_escape(const uint8_t *at, const uint8_t *end)
{
	int32_t unit = 0;

	if (end - at < UNICODE_ESCAPE_LEN || at[0] != '\\' || at[1] != 'u')
		return -1;
	for (size_t i = 2; i < UNICODE_ESCAPE_LEN; i++) {
		const int digit = hex_digit_value(at[i]);

		if (digit < 0)
			return -1;
		unit = unit * 16 + digit;
	}
	return unit;
}

/* Return the end of a run of valid multibyte characters. */
static inline const uint8_t *skip_multibyte_text(const uint8_t *at, const uint8_t *end)
{
	while (at < end && *at >= 0x80) {
		uint32_t code;
		size_t width;

		/* After these lead bytes, any continuation bytes are valid. */
		if (end - at >= 3 && (at[1] & 0xc0) == 0x80) {
			if (*at >= 0xe1 && *at <= 0xec && (at[2] & 0xc0) == 0x80) {
				at += 3;
				continue;
			}
			if (*at >= 0xc2 && *at <= 0xdf) {
				at += 2;
				continue;
			}
		}
		width = utf8_read(at, (size_t)(end - at), &code);
		if (width == 0)
			break;
		at += width;
	}
	return at;
}

static bool scan_string(struct json_scanner *s)
{
	const uint8_t *const end = s->end;
	const uint8_t *at = s->at + 1;

	while ((at = skip_plain_text(at, end)) < end && *at != '"') {
		const uint8_t *const special = at;

		if (*at >= 0x80) {
			at = skip_multibyte_text(at, end);
			if (at == special)
				return fail_at(s, at, "invalid UTF-8 in a string");
		} else if (*at != '\\') {
			return fail_at(s, at, "unescaped control character in a string");
		} else if (end - at >= 2 && unescaped[at[1]] != 0) {
			at = skip_escaped_text(at + 2, end);
		} else if (read_unicode_escape(at, end) >= 0) {
			at += UNICODE_ESCAPE_LEN;
		} else {
			return fail_at(s, at, "invalid escape sequence");
		}
	}
	if (at == end)
		return fail_at(s, at, "unterminated string");
	s->at = at + 1;
	return true;
}

static inline bool consume(struct json_scanner *s, uint8_t c)
{
	if (s->at == s->end || *s->at != c)
		return false;
	s->at++;
	return true;
}

static bool scan_digits(struct json_scanner *s)
{
	const uint8_t *at = s->at;

	while (at < s->end && *at >= '0' && *at <= '9')
		at++;
	if (at == s->at)
		return fail_at(s, at, "invalid number");
	s->at = at;
	return true;
}

static bool scan_number(struct json_scanner *s)
{
	(void)consume(s, '-');
	if (!consume(s, '0') && !scan_digits(s))
		return false;
	if (consume(s, '.') && !scan_digits(s))
		return false;
	if (!consume(s, 'e') && !consume(s, 'E'))
		return true;
	if (!consume(s, '+'))
		(void)consume(s, '-');
	return scan_digits(s);
}

static bool scan_scalar(struct json_scanner *s, uint8_t first)
{
	const char *literal = "null";
	size_t len;

	if (first == '"')
		return scan_string(s);
	if (first == '-' || (first >= '0' && first <= '9'))
		return scan_number(s);
	if (first == 't')
		literal = "true";
	else if (first == 'f')
		literal = "false";
	len = strlen(literal);
	if ((size_t)(s->end - s->at) < len || memcmp(s->at, literal, len) != 0)
		return fail_at(s, s->at, "expected a JSON value");
	s->at += len;
	return true;
}

/* --- Containers ------------------------------------------------------------------------------ */

bool json_scan_enter(struct json_scanner *s, uint8_t bracket)
{
	if (json_scan_peek(s) != bracket)
		return false;
	s->at++;
	s->opened = true;
	return true;
}

/* Consume the comma before an item and return true, or the closing bracket and return false. */
static inline bool next_item(struct json_scanner *s, uint8_t closing)
{
	const bool first = s->opened;
	const uint8_t c = peek(s);

	s->opened = false;
	if (c == closing) {
		s->at++;
		return false;
	}
	return first || consume(s, ',') ||
	       fail_at(s, s->at, closing == '}' ? "expected ',' or '}'" : "expected ',' or ']'");
}

bool json_scan_next_element(struct json_scanner *s)
{
	return s->error == NULL && next_item(s, ']');
}

bool json_scan_next_member(struct json_scanner *s, struct bytes_view *ret_key)
{
	if (s->error != NULL || !next_item(s, '}'))
		return false;
	if (peek(s) != '"')
		return fail_at(s, s->at, "expected a string as the key");
	ret_key->at = s->at;
	if (!scan_string(s))
		return false;
	ret_key->len = (size_t)(s->at - ret_key->at);
	(void)peek(s);
	return consume(s, ':') || fail_at(s, s->at, "expected ':'");
}

/* The open containers, one bit each: set for an object, clear for an array. */
struct nesting {
	size_t depth;
	uint64_t inner;   /* up to 64 levels, with the innermost in bit 0 */
	struct buf outer; /* full words of the remaining levels */
};

static bool nesting_push(struct nesting *n, bool is_object)
{
	if (n->depth > 0 && n->depth % 64 == 0)
		buf_bytes(&n->outer, &n->inner, sizeof n->inner);
	json_require_memory(&n->outer);
	n->inner = n->inner << 1 | is_object;
	n->depth++;
	return buf_status(&n->outer) == ST_OK;
}

static void nesting_pop(struct nesting *n)
{
	n->inner >>= 1;
	if (--n->depth == 0 || n->depth % 64 != 0)
		return;
	n->outer.len -= sizeof n->inner;
	memcpy(&n->inner, n->outer.base + n->outer.len, sizeof n->inner);
}

/* Consume separators and closing brackets. Returns true if another value must follow. */
static bool advance_to_value(struct json_scanner *s, struct nesting *n)
{
	struct bytes_view key;

	while (n->depth > 0 && s->error == NULL) {
		const bool in_object = (n->inner & 1) != 0;
		const bool has_next =
		    in_object ? json_scan_next_member(s, &key) : next_item(s, ']');

		if (has_next)
			return true;
		nesting_pop(n);
	}
	return false;
}

bool json_scan_value(struct json_scanner *s, struct bytes_view *ret)
{
	struct nesting n = {.outer = {.max = SIZE_MAX}};

	if (s->error != NULL)
		return false;
	(void)peek(s);
	ret->at = s->at;
	do {
		const uint8_t first = peek(s);

		s->opened = first == '{' || first == '[';
		if (!s->opened)
			(void)scan_scalar(s, first);
		else if (nesting_push(&n, first == '{'))
			s->at++;
		else
			(void)fail_at(s, s->at, "out of memory");
	} while (advance_to_value(s, &n));
	buf_close(&n.outer);
	ret->len = (size_t)(s->at - ret->at);
	return s->error == NULL;
}

bool json_scan_finish(struct json_scanner *s)
{
	if (s->error != NULL)
		return false;
	(void)peek(s);
	return s->at == s->end || fail_at(s, s->at, "unexpected text after the JSON value");
}

/* --- String conversion ----------------------------------------------------------------------- */

/* The text after an escape is converted in runs of this size, because appending each of many
 * escapes separately is slow. */
enum { RUN_BYTES = 64 };

/* Decode the valid escape sequence at *at and advance past it. The result may be a surrogate. */
static uint32_t read_escape(const uint8_t **at, const uint8_t *end)
{
	const int32_t high = read_unicode_escape(*at, end);
	int32_t low;

	if (high < 0) {
		*at += 2;
		return unescaped[(*at)[-1]];
	}
	*at += UNICODE_ESCAPE_LEN;
	low = high >= 0xd800 && high < 0xdc00 ? read_unicode_escape(*at, end) : -1;
	if (low < 0xdc00 || low > 0xdfff)
		return (uint32_t)high;
	*at += UNICODE_ESCAPE_LEN;
	return (uint32_t)(0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00));
}

bool json_string_unescape(struct buf *b, struct bytes_view string)
{
	const uint8_t *const end = string.at + string.len - 1;
	const uint8_t *at = string.at + 1;
	const uint8_t *escape;
	bool exact = true;

	while ((escape = memchr(at, '\\', (size_t)(end - at))) != NULL) {
		uint8_t run[RUN_BYTES];
		size_t len = 0;

		buf_bytes(b, at, (size_t)(escape - at));
		for (at = escape; at < end && len <= sizeof run - UNICODE_ESCAPE_LEN;) {
			uint32_t code;

			if (*at != '\\') {
				run[len++] = *at++;
				continue;
			}
			code = read_escape(&at, end);
			exact = exact && utf8_is_code_point(code);
			len += utf8_write(run + len, utf8_is_code_point(code) ? code : 0xfffd);
		}
		buf_bytes(b, run, len);
	}
	buf_bytes(b, at, (size_t)(end - at));
	return exact;
}

bool json_string_equals(struct bytes_view string, const char *text)
{
	const uint8_t *const end = string.at + string.len - 1;
	const uint8_t *at = string.at + 1;

	for (; at < end && *text != '\0'; text++) {
		const uint32_t code = *at == '\\' ? read_escape(&at, end) : *at++;

		if (code != (uint8_t)*text)
			return false;
	}
	return at == end && *text == '\0';
}

/* Store a byte of a string as JSON spells it, and return the length of that. */
static size_t escape_byte(uint8_t byte, uint8_t ret[UNICODE_ESCAPE_LEN])
{
	static const uint8_t short_forms[0x100] = {
	    ['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
	    ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};
	static const uint8_t digits[] = "0123456789ABCDEF";

	if (short_forms[byte] != 0) {
		ret[0] = '\\';
		ret[1] = short_forms[byte];
		return 2;
	}
	if (byte < ' ') {
		const uint8_t escape[] = {
		    '\\', 'u', '0', '0', digits[byte >> 4], digits[byte & 0xf]};

		memcpy(ret, escape, sizeof escape);
		return sizeof escape;
	}
	ret[0] = byte;
	return 1;
}

void json_string_escape(struct buf *b, struct bytes_view text)
{
	const uint8_t *const end = text.at + text.len;
	const uint8_t *pending = text.at;
	const uint8_t *at;

	buf_u8(b, '"');
	while ((at = skip_plain_text(pending, end)) < end) {
		uint8_t run[RUN_BYTES];
		size_t len = 0;

		buf_bytes(b, pending, (size_t)(at - pending));
		while (at < end && len <= sizeof run - UNICODE_ESCAPE_LEN)
			len += escape_byte(*at++, run + len);
		buf_bytes(b, run, len);
		pending = at;
	}
	buf_bytes(b, pending, (size_t)(end - pending));
	buf_u8(b, '"');
}
