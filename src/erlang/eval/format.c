#include "erlang/eval/format.h"

#include <assert.h>
#include <math.h>
#include <string.h>

#include "base/utf8.h"
#include "erlang/eval/builtins.h"
#include "erlang/eval/decimal.h"
#include "erlang/eval/limits.h"
#include "erlang/term/integer.h"

/* Formatter state, including the fields of the current control sequence, ~F.P.PadModC. */
struct formatter {
	struct chars *out;
	const struct term *args; /* remaining arguments */
	int64_t width;           /* field width F, or -1 if omitted */
	int64_t precision;       /* precision P, or -1 if omitted */
	uint32_t pad;
	bool left_align; /* F was negative */
	bool unicode;    /* the t modifier */
	bool no_strings; /* the l modifier */
};

struct format_cursor {
	const uint32_t *pos;
	const uint32_t *end;
};

static bool fail_badarg(struct machine *m)
{
	(void)badarg(m);
	return false;
}

static const struct term *next_arg(struct machine *m, struct formatter *c)
{
	const struct term *t;

	if (term_type(c->args) != TERM_CONS) {
		(void)badarg(m);
		return NULL;
	}
	t = term_head(c->args);
	c->args = term_tail(c->args);
	return t;
}

static bool repeat_char(struct machine *m, struct chars *out, uint32_t code, int64_t n)
{
	if (n > EVAL_FIELD_MAX) {
		(void)machine_raise_limit(m, "format field is too wide");
		return false;
	}
	for (; n > 0; n--) {
		if (!text_push(m, out, code))
			return false;
	}
	return machine_charge(m, 1);
}

/* Write n characters, padded to the field width. Text that is too long is truncated if `clip` is
 * set, and otherwise replaced with asterisks. */
static bool write_field(struct machine *m, struct formatter *c, const uint32_t *at, size_t n,
                        bool clip)
{
	const int64_t width = c->width;

	if (width < 0 || (int64_t)n == width) {
		for (size_t i = 0; i < n; i++) {
			if (!text_push(m, c->out, at[i]))
				return false;
		}
		return true;
	}
	if ((int64_t)n > width) {
		if (!clip)
			return repeat_char(m, c->out, '*', width);
		n = (size_t)width;
	}
	if (!c->left_align && !repeat_char(m, c->out, c->pad, width - (int64_t)n))
		return false;
	for (size_t i = 0; i < n; i++) {
		if (!text_push(m, c->out, at[i]))
			return false;
	}
	return !c->left_align || repeat_char(m, c->out, c->pad, width - (int64_t)n);
}

/* Decode UTF-8 text and write it with write_field(). */
static bool write_field_utf8(struct machine *m, struct formatter *c, const struct buf *text,
                             bool clip)
{
	struct chars chars = {0};

	if (buf_status(text) != ST_OK) {
		(void)machine_raise_limit(m, "the output is too long");
		return false;
	}
	for (size_t at = 0; at < text->len;) {
		uint32_t code = 0;
		size_t width = utf8_read(text->base + at, text->len - at, &code);

		assert(width > 0);
		if (!text_push(m, &chars, code))
			return false;
		at += width;
	}
	return write_field(m, c, chars.data, chars.n, clip);
}

/* Return the 1-based output column, which ~p needs for line wrapping. */
static unsigned current_column(const struct chars *out)
{
	size_t at = out->n;

	while (at > 0 && out->data[at - 1] != '\n')
		at--;
	return (unsigned)(out->n - at) + 1;
}

static bool print_term(struct machine *m, struct formatter *c, bool pretty, unsigned depth)
{
	const struct term *t = next_arg(m, c);
	struct term_print_options o = {.pretty = pretty, .unicode = c->unicode, .depth = depth};
	struct buf text;
	bool ok;

	if (t == NULL || !machine_charge(m, term_weight(t)))
		return false;
	o.no_strings = c->no_strings;
	o.column = c->precision > 0 ? (unsigned)c->precision : current_column(c->out);
	o.width = c->width >= 0 ? (unsigned)c->width : 80;
	buf_init(&text, EVAL_OUTPUT_MAX);
	if (pretty || depth > 0)
		term_print_with(&text, t, &o);
	else
		term_print(&text, t);
	if (pretty)
		c->width = -1;
	ok = write_field_utf8(m, c, &text, false);
	buf_close(&text);
	return ok;
}

static bool print_term_to_depth(struct machine *m, struct formatter *c, bool pretty)
{
	const struct term *first = c->args;
	const struct term *depth;
	int64_t n;

	/* The depth argument follows the term. */
	if (next_arg(m, c) == NULL)
		return false;
	depth = next_arg(m, c);
	if (depth == NULL)
		return false;
	if (!get_small_int(depth, &n))
		return fail_badarg(m);
	first = term_cons(m->arena, term_head(first), c->args);
	if (first == NULL)
		return false;
	if (n == 0) {
		static const uint32_t dots[] = {'.', '.', '.'};

		return write_field(m, c, dots, 3, false);
	}
	c->args = first;
	return print_term(m, c, pretty, n < 0 ? 0 : (unsigned)(n > 100000 ? 100000 : n));
}

static bool print_string(struct machine *m, struct formatter *c)
{
	const struct term *t = next_arg(m, c);
	struct chars chars = {0};

	if (t == NULL)
		return false;
	if (term_type(t) == TERM_ATOM) {
		const char *text = term_atom_text(t);
		const struct term *list = text_from_utf8(m, text, strlen(text));

		if (list == NULL || !text_flatten_chardata(m, list, TEXT_UTF8, &chars))
			return false;
	} else if (!text_flatten_chardata(m, t, c->unicode ? TEXT_UTF8 : TEXT_LATIN1, &chars)) {
		return fail_badarg(m);
	}
	for (size_t i = 0; !c->unicode && i < chars.n; i++) {
		if (chars.data[i] > 255)
			return fail_badarg(m);
	}
	if (c->precision >= 0 && c->precision < (int64_t)chars.n)
		chars.n = (size_t)c->precision;
	/* Without a field width, the precision also serves as the width. */
	if (c->width < 0 && c->precision > (int64_t)chars.n)
		c->width = c->precision;
	return write_field(m, c, chars.data, chars.n, true);
}

static bool print_char(struct machine *m, struct formatter *c)
{
	const struct term *t = next_arg(m, c);
	struct chars chars = {0};
	int64_t n = c->precision >= 0 ? c->precision : (c->width >= 0 ? c->width : 1);
	uint32_t code;

	if (t == NULL)
		return false;
	if (term_type(t) != TERM_INT || !utf8_is_code_point(term_int_value(t)))
		return fail_badarg(m);
	code = (uint32_t)term_int_value(t);
	if (!c->unicode)
		code &= 0xff;
	return repeat_char(m, &chars, code, n) && write_field(m, c, chars.data, chars.n, true);
}

/* Format an integer: without a prefix for ~b and ~B, with a base prefix for ~+ and ~#, and with a
 * prefix taken from the next argument for ~x and ~X. */
static bool print_integer(struct machine *m, struct formatter *c, uint32_t code)
{
	const struct term *t = next_arg(m, c);
	const int64_t base = c->precision >= 0 ? c->precision : 10;
	const bool lower = code == 'b' || code == 'x' || code == '+';
	struct chars prefix = {0};
	struct buf text;
	bool ok;

	if (t == NULL)
		return false;
	if (!term_is_integer(t) || base < 2 || base > 36)
		return fail_badarg(m);
	if (code == 'x' || code == 'X') {
		const struct term *p = next_arg(m, c);

		if (p == NULL)
			return false;
		if (term_type(p) == TERM_ATOM)
			p = text_from_utf8(m, term_atom_text(p), strlen(term_atom_text(p)));
		if (p == NULL || !text_flatten_chardata(m, p, TEXT_UTF8, &prefix))
			return fail_badarg(m);
	}
	buf_init(&text, EVAL_TEXT_MAX);
	if (integer_sign(t) < 0) {
		buf_u8(&text, '-');
		t = operator_unary(m, OP_MINUS, t);
	}
	for (size_t i = 0; i < prefix.n; i++) {
		uint8_t bytes[4];

		buf_bytes(&text, bytes, utf8_write(bytes, prefix.data[i]));
	}
	if (code == '+' || code == '#')
		buf_printf(&text, "%d#", (int)base);
	if (t != NULL)
		integer_print(&text, t, (unsigned)base, lower);
	ok = t != NULL && write_field_utf8(m, c, &text, false);
	buf_close(&text);
	return ok;
}

/* Format a float for ~g: in fixed notation if 0.1 <= |v| < 10000 and the precision suffices,
 * otherwise in scientific notation. */
static void format_general(struct buf *text, double v, int precision)
{
	const double size = fabs(v);

	if (size >= 0.1 && size < 10000) {
		int digits = size < 1 ? 0 : size < 10 ? 1 : size < 100 ? 2 : size < 1000 ? 3 : 4;

		if (precision > digits) {
			decimal_format_fixed(text, v, precision - digits);
			return;
		}
	}
	decimal_format_scientific(text, v, precision < 2 ? 2 : precision);
}

static bool print_float(struct machine *m, struct formatter *c, uint32_t code)
{
	const struct term *t = next_arg(m, c);
	const int precision = c->precision >= 0 ? (int)c->precision : 6;
	struct buf text;
	double v;
	bool ok;

	if (t == NULL)
		return false;
	if (term_type(t) != TERM_FLOAT || precision < (code == 'e' ? 2 : 1) || precision > 1000)
		return fail_badarg(m);
	v = term_float_value(t);
	buf_init(&text, 4096);
	if (code == 'f')
		decimal_format_fixed(&text, v, precision);
	else if (code == 'e')
		decimal_format_scientific(&text, v, precision);
	else
		format_general(&text, v, precision);
	ok = write_field_utf8(m, c, &text, false);
	buf_close(&text);
	return ok;
}

static bool apply_control(struct machine *m, struct formatter *c, uint32_t code)
{
	switch (code) {
	case 'p':
		return print_term(m, c, true, 0);
	case 'w':
		return print_term(m, c, false, 0);
	case 'P':
		return print_term_to_depth(m, c, true);
	case 'W':
		return print_term_to_depth(m, c, false);
	case 's':
		return print_string(m, c);
	case 'c':
		return print_char(m, c);
	case 'b':
	case 'B':
	case 'x':
	case 'X':
	case '+':
	case '#':
		return print_integer(m, c, code);
	case 'f':
	case 'e':
	case 'g':
		return print_float(m, c, code);
	case 'i':
		return next_arg(m, c) != NULL;
	case 'n':
	case '~':
		return repeat_char(m, c->out, code == 'n' ? '\n' : '~',
		                   c->width >= 0 ? c->width : 1);
	default:
		return fail_badarg(m);
	}
}

/* Parse a width or precision: a decimal number, or * to use the next argument. Leaves *ret
 * unchanged if neither is present. */
static bool read_number(struct machine *m, struct format_cursor *s, struct formatter *c,
                        int64_t *ret)
{
	int64_t v = 0;

	if (s->pos < s->end && *s->pos == '*') {
		const struct term *t = next_arg(m, c);

		s->pos++;
		if (t == NULL)
			return false;
		return get_small_int(t, ret) ? true : fail_badarg(m);
	}
	if (s->pos == s->end || *s->pos < '0' || *s->pos > '9')
		return true;
	while (s->pos < s->end && *s->pos >= '0' && *s->pos <= '9') {
		v = v * 10 + (*s->pos++ - '0');
		if (v > EVAL_FIELD_MAX)
			return fail_badarg(m);
	}
	*ret = v;
	return true;
}

static bool read_control(struct machine *m, struct format_cursor *s, struct formatter *c)
{
	bool negative = false;

	c->width = -1;
	c->precision = -1;
	c->pad = ' ';
	c->left_align = c->unicode = c->no_strings = false;
	if (s->pos < s->end && *s->pos == '-') {
		negative = true;
		s->pos++;
	}
	if (!read_number(m, s, c, &c->width))
		return false;
	if (c->width < -1) {
		negative = true;
		c->width = -c->width;
	}
	c->left_align = negative;
	if (s->pos < s->end && *s->pos == '.') {
		s->pos++;
		if (!read_number(m, s, c, &c->precision))
			return false;
		if (s->pos + 1 < s->end && *s->pos == '.') {
			c->pad = s->pos[1];
			s->pos += 2;
		}
	}
	for (; s->pos < s->end && (*s->pos == 't' || *s->pos == 'l' || *s->pos == 'k'); s->pos++) {
		c->unicode = c->unicode || *s->pos == 't';
		c->no_strings = c->no_strings || *s->pos == 'l';
	}
	return s->pos < s->end ? true : fail_badarg(m);
}

static bool format_chars(struct machine *m, struct format_cursor *s, struct formatter *c)
{
	while (s->pos < s->end) {
		uint32_t code = *s->pos++;

		if (code != '~') {
			if (!text_push(m, c->out, code))
				return false;
			continue;
		}
		if (!read_control(m, s, c) || !apply_control(m, c, *s->pos++))
			return false;
	}
	return term_type(c->args) == TERM_NIL ? true : fail_badarg(m);
}

bool format_text(struct machine *m, const struct term *format, const struct term *args,
                 struct chars *out)
{
	struct formatter c = {.out = out, .args = args};
	struct format_cursor s;
	struct chars chars;

	if (term_type(format) == TERM_ATOM)
		format = text_from_utf8(m, term_atom_text(format), strlen(term_atom_text(format)));
	if (format == NULL)
		return false;
	if (!text_flatten_chardata(m, format, TEXT_UTF8, &chars) || !term_is_list(args))
		return fail_badarg(m);
	s.pos = chars.data;
	s.end = chars.data == NULL ? NULL : chars.data + chars.n;
	return format_chars(m, &s, &c);
}
