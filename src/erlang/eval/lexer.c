#include "erlang/eval/lexer.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/eval/limits.h"
#include "lib/base/array.h"
#include "lib/base/utf8.h"

static const char *const keywords[] = {
    "after", "and",    "andalso", "band", "begin", "bnot", "bor", "bsl", "bsr",
    "bxor",  "case",   "catch",   "div",  "end",   "fun",  "if",  "not", "of",
    "or",    "orelse", "receive", "rem",  "try",   "when", "xor",
};

/* Operators and delimiters. Each precedes its own prefixes, so that the longest match wins. */
static const char *const puncts[] = {
    "=:=", "=/=", "...", "->", "<-", "<=", "=<", "==", "/=", ">=", "=>", ":=", "||",
    "<<",  ">>",  "++",  "--", "::", "..", "(",  ")",  "{",  "}",  "[",  "]",  ",",
    ";",   ":",   "|",   "=",  "<",  ">",  "+",  "-",  "*",  "/",  "#",  "!",  "?",
};

void lexer_init(struct lexer *lx, struct arena *a, const char *text, size_t len)
{
	*lx = (struct lexer){.arena = a, .pos = text, .end = text + len, .line = 1, .column = 1};
}

static enum status lexer_fail(struct lexer *lx, const char *message)
{
	lx->message = message;
	return ST_INVALID;
}

static int peek(const struct lexer *lx, size_t ahead)
{
	return (size_t)(lx->end - lx->pos) > ahead ? (unsigned char)lx->pos[ahead] : -1;
}

/* Consume one character and return its code point, or -1 for invalid UTF-8 or the end of input. */
static int64_t next_char(struct lexer *lx)
{
	uint32_t code;
	size_t width = utf8_read((const uint8_t *)lx->pos, (size_t)(lx->end - lx->pos), &code);

	if (width == 0)
		return -1;
	lx->pos += width;
	lx->column++;
	if (code == '\n') {
		lx->line++;
		lx->column = 1;
	}
	return code;
}

static void skip_space(struct lexer *lx)
{
	for (;;) {
		int c = peek(lx, 0);

		if (c == '%') {
			while (peek(lx, 0) != -1 && peek(lx, 0) != '\n' && next_char(lx) >= 0)
				continue;
			if (peek(lx, 0) != -1 && peek(lx, 0) != '\n')
				return; /* invalid UTF-8; reported by lexer_next() */
		} else if ((c >= 0 && c <= ' ') || (c == 0xc2 && peek(lx, 1) == 0xa0)) {
			(void)next_char(lx); /* includes no-break spaces pasted from web pages */
		} else {
			return;
		}
	}
}

static bool is_digit(int c, unsigned base)
{
	int value = 99;

	if (c >= '0' && c <= '9')
		value = c - '0';
	else if (c >= 'a' && c <= 'z')
		value = c - 'a' + 10;
	else if (c >= 'A' && c <= 'Z')
		value = c - 'A' + 10;
	return value < (int)base;
}

/* Consume digits in the given base and append them to text, skipping single underscores between
 * them. */
static void scan_digits(struct lexer *lx, unsigned base, struct buf *text)
{
	while (is_digit(peek(lx, 0), base) ||
	       (text->len > 0 && peek(lx, 0) == '_' && is_digit(peek(lx, 1), base))) {
		int64_t c = next_char(lx);

		if (c != '_')
			buf_u8(text, (uint8_t)c);
	}
}

/* text holds only digits of the given base. */
static enum status make_integer_token(struct lexer *lx, struct buf *text, unsigned base,
                                      struct token *ret)
{
	long long value;

	if (buf_text(text) == NULL)
		return ST_LIMIT;
	errno = 0;
	value = strtoll(buf_text(text), NULL, (int)base);
	lx->unsupported = errno != 0;
	if (lx->unsupported)
		return lexer_fail(lx, EVAL_INTEGER_TOO_LARGE);
	ret->kind = TOKEN_INTEGER;
	ret->value = term_int(lx->arena, value);
	return ret->value == NULL ? ST_LIMIT : ST_OK;
}

static enum status scan_radix_integer(struct lexer *lx, struct buf *text, struct token *ret)
{
	char *end;
	long base = strtol(buf_text(text), &end, 10);

	if (base < 2 || base > 36)
		return lexer_fail(lx, "illegal base");
	(void)next_char(lx);
	buf_reset(text);
	scan_digits(lx, (unsigned)base, text);
	if (text->len == 0)
		return lexer_fail(lx, "illegal integer");
	return make_integer_token(lx, text, (unsigned)base, ret);
}

static enum status scan_float(struct lexer *lx, struct buf *text, struct token *ret)
{
	double v;

	buf_u8(text, (uint8_t)next_char(lx)); /* decimal point */
	scan_digits(lx, 10, text);
	if (peek(lx, 0) == 'e' || peek(lx, 0) == 'E') {
		const bool sign = peek(lx, 1) == '-' || peek(lx, 1) == '+';

		if (is_digit(peek(lx, sign ? 2 : 1), 10)) {
			buf_u8(text, (uint8_t)next_char(lx));
			if (sign)
				buf_u8(text, (uint8_t)next_char(lx));
			scan_digits(lx, 10, text);
		}
	}
	if (buf_text(text) == NULL)
		return ST_LIMIT;
	v = strtod(buf_text(text), NULL);
	if (!isfinite(v))
		return lexer_fail(lx, "illegal float");
	ret->kind = TOKEN_FLOAT;
	ret->value = term_float(lx->arena, v);
	return ret->value == NULL ? ST_LIMIT : ST_OK;
}

static enum status scan_number(struct lexer *lx, struct token *ret)
{
	AUTO_BUF text = buf_with_limit(EVAL_TEXT_MAX);
	enum status st;

	scan_digits(lx, 10, &text);
	if (peek(lx, 0) == '#')
		st = scan_radix_integer(lx, &text, ret);
	else if (peek(lx, 0) == '.' && is_digit(peek(lx, 1), 10))
		st = scan_float(lx, &text, ret);
	else
		st = make_integer_token(lx, &text, 10, ret);
	return st;
}

static int64_t scan_hex_escape(struct lexer *lx)
{
	const bool braces = peek(lx, 0) == '{';
	const int digits_max = braces ? 7 : 2;
	int64_t v = 0;
	int n = 0;

	if (braces)
		(void)next_char(lx);
	while (is_digit(peek(lx, 0), 16) && n < digits_max) {
		int64_t c = next_char(lx);

		v = v * 16 + (c <= '9' ? c - '0' : (c | 0x20) - 'a' + 10);
		n++;
	}
	if (n == 0 || (!braces && n < 2) || (braces && next_char(lx) != '}'))
		return -1;
	return utf8_is_code_point(v) ? v : -1;
}

/* Consume the escape sequence after a backslash. Returns its code point, or -1 if it is invalid. */
static int64_t scan_escape(struct lexer *lx)
{
	static const char names[] = "n\nt\tr\rb\bf\fv\ve\033s d\177";
	int64_t c = next_char(lx);

	if (c >= '0' && c <= '7') {
		int64_t v = c - '0';

		for (int i = 0; i < 2 && is_digit(peek(lx, 0), 8); i++)
			v = v * 8 + next_char(lx) - '0';
		return v;
	}
	if (c == 'x')
		return scan_hex_escape(lx);
	if (c == '^') {
		c = next_char(lx);
		return (c >= '@' && c <= '_') || (c >= 'a' && c <= 'z') ? c & 0x1f : -1;
	}
	for (size_t i = 0; i < sizeof names - 1; i += 2) {
		if (c == names[i])
			return (unsigned char)names[i + 1];
	}
	return c;
}

/* Consume a quoted string or atom and append its unescaped contents to text as UTF-8. */
static enum status scan_quoted(struct lexer *lx, int quote, struct buf *text)
{
	(void)next_char(lx);
	for (;;) {
		uint8_t bytes[4];
		int64_t c;

		if (peek(lx, 0) == -1)
			return lexer_fail(lx, quote == '"' ? "unterminated string"
			                                   : "unterminated atom");
		c = next_char(lx);
		if (c == quote)
			return ST_OK;
		if (c == '\\')
			c = scan_escape(lx);
		if (c < 0)
			return lexer_fail(lx, "illegal character or escape");
		buf_bytes(text, bytes, utf8_write(bytes, (uint32_t)c));
		if (buf_status(text) != ST_OK)
			return ST_LIMIT;
	}
}

static enum status make_atom_token(struct lexer *lx, const char *text, size_t len,
                                   struct token *ret)
{
	size_t n = 0;

	if (memchr(text, 0, len) != NULL)
		return lexer_fail(lx, "NUL in an atom is not supported");
	for (size_t i = 0; i < len; i++)
		n += ((unsigned char)text[i] & 0xc0) != 0x80;
	if (n > ATOM_BYTES_MAX / 4)
		return lexer_fail(lx, "illegal atom: longer than 255 characters");
	ret->kind = TOKEN_ATOM;
	ret->value = term_atom_n(lx->arena, text, len);
	if (ret->value == NULL)
		return ST_LIMIT;
	ret->text = term_atom_text(ret->value);
	return ST_OK;
}

static enum status make_string_token(struct lexer *lx, const struct buf *text, struct token *ret)
{
	const struct term *list = term_nil(lx->arena);
	size_t at = text->len;

	/* Iterate backward to build the list in one pass. */
	while (at > 0 && list != NULL) {
		size_t start = at - 1;
		uint32_t code = 0;

		while (start > 0 && (text->base[start] & 0xc0) == 0x80)
			start--;
		(void)utf8_read(text->base + start, at - start, &code);
		list = term_cons(lx->arena, term_int(lx->arena, code), list);
		at = start;
	}
	ret->kind = TOKEN_STRING;
	ret->value = list;
	return list == NULL ? ST_LIMIT : ST_OK;
}

static enum status scan_string_or_atom(struct lexer *lx, int quote, struct token *ret)
{
	AUTO_BUF text = buf_with_limit(EVAL_TEXT_MAX);
	enum status st = scan_quoted(lx, quote, &text);

	if (st == ST_OK && buf_text(&text) == NULL)
		st = ST_LIMIT;
	if (st == ST_OK && quote == '"')
		st = make_string_token(lx, &text, ret);
	else if (st == ST_OK)
		st = make_atom_token(lx, (const char *)text.base, text.len, ret);
	return st;
}

static enum status scan_char(struct lexer *lx, struct token *ret)
{
	int64_t c;

	(void)next_char(lx);
	c = next_char(lx);
	if (c == '\\')
		c = scan_escape(lx);
	if (c < 0)
		return lexer_fail(lx, "illegal character");
	ret->kind = TOKEN_CHAR;
	ret->value = term_int(lx->arena, c);
	return ret->value == NULL ? ST_LIMIT : ST_OK;
}

/* Erlang identifiers may contain any Latin-1 letter. */
static bool is_lower(uint32_t c)
{
	return (c >= 'a' && c <= 'z') || (c >= 0xdf && c <= 0xff && c != 0xf7);
}

static bool is_upper(uint32_t c)
{
	return (c >= 'A' && c <= 'Z') || c == '_' || (c >= 0xc0 && c <= 0xde && c != 0xd7);
}

static bool is_identifier_char(uint32_t c)
{
	return is_lower(c) || is_upper(c) || (c >= '0' && c <= '9') || c == '@';
}

static enum status scan_identifier(struct lexer *lx, bool variable, struct token *ret)
{
	const char *start = lx->pos;
	uint32_t code;
	char *text;
	size_t len;

	while (utf8_read((const uint8_t *)lx->pos, (size_t)(lx->end - lx->pos), &code) > 0 &&
	       is_identifier_char(code))
		(void)next_char(lx);
	len = (size_t)(lx->pos - start);
	text = arena_copy(lx->arena, start, len);
	if (text == NULL)
		return ST_LIMIT;
	ret->text = text;
	ret->kind = TOKEN_VAR;
	if (variable)
		return ST_OK;
	for (size_t i = 0; i < ARRAY_LEN(keywords); i++) {
		if (strcmp(keywords[i], text) == 0) {
			ret->kind = TOKEN_KEYWORD;
			return ST_OK;
		}
	}
	return make_atom_token(lx, text, len, ret);
}

static enum status scan_punct(struct lexer *lx, struct token *ret)
{
	for (size_t i = 0; i < ARRAY_LEN(puncts); i++) {
		size_t len = strlen(puncts[i]);

		if ((size_t)(lx->end - lx->pos) >= len && memcmp(lx->pos, puncts[i], len) == 0) {
			ret->kind = TOKEN_PUNCT;
			ret->text = puncts[i];
			lx->pos += len;
			lx->column += (unsigned)len;
			return ST_OK;
		}
	}
	return lexer_fail(lx, "illegal character");
}

static bool is_full_stop(const struct lexer *lx)
{
	int next = peek(lx, 1); /* -1 at the end of input */

	return peek(lx, 0) == '.' && (next <= ' ' || next == '%');
}

enum status lexer_next(struct lexer *lx, struct token *ret)
{
	uint32_t code;

	skip_space(lx);
	*ret = (struct token){.kind = TOKEN_END, .line = lx->line, .column = lx->column};
	if (lx->pos == lx->end)
		return ST_OK;
	if (utf8_read((const uint8_t *)lx->pos, (size_t)(lx->end - lx->pos), &code) == 0)
		return lexer_fail(lx, "text is not UTF-8");
	if (is_full_stop(lx)) {
		ret->kind = TOKEN_DOT;
		(void)next_char(lx);
		return ST_OK;
	}
	if (code >= '0' && code <= '9')
		return scan_number(lx, ret);
	if (code == '"' || code == '\'')
		return scan_string_or_atom(lx, (int)code, ret);
	if (code == '$')
		return scan_char(lx, ret);
	if (is_lower(code) || is_upper(code))
		return scan_identifier(lx, is_upper(code), ret);
	return scan_punct(lx, ret);
}
