/* Built-in functions of the Erlang string module that accept both character lists and binaries.
 * They operate on code points, not grapheme clusters. */
#include <string.h>

#include "erlang/eval/builtins.h"
#include "erlang/eval/limits.h"
#include "erlang/eval/text.h"

/* Build a string from n code points: a binary if input is a binary, otherwise a list. */
static const struct term *make_string(struct machine *m, const struct term *input,
                                      const uint32_t *codes, size_t n)
{
	return term_type(input) == TERM_BINARY ? text_to_binary(m, codes, n)
	                                       : text_to_list(m, codes, n);
}

static bool get_chars(struct machine *m, const struct term *t, struct chars *ret)
{
	if (text_flatten_chardata(m, t, TEXT_UTF8, ret))
		return true;
	(void)badarg(m);
	return false;
}

/* Like get_chars(), but raise function_clause if t is neither a list nor a binary. */
static bool get_string_arg(struct machine *m, const struct term *t, struct chars *ret)
{
	if (term_is_list(t) || term_type(t) == TERM_BINARY)
		return get_chars(m, t, ret);
	(void)function_clause(m);
	return false;
}

static uint32_t char_to_upper(uint32_t c)
{
	if ((c >= 'a' && c <= 'z') || (c >= 0xe0 && c <= 0xfe && c != 0xf7))
		return c - 32;
	if ((c >= 0x3b1 && c <= 0x3c9 && c != 0x3c2) || (c >= 0x430 && c <= 0x44f))
		return c - 32;
	return c >= 0x450 && c <= 0x45f ? c - 80 : c;
}

static uint32_t char_to_lower(uint32_t c)
{
	if ((c >= 'A' && c <= 'Z') || (c >= 0xc0 && c <= 0xde && c != 0xd7))
		return c + 32;
	if ((c >= 0x391 && c <= 0x3a9) || (c >= 0x410 && c <= 0x42f))
		return c + 32;
	return c >= 0x400 && c <= 0x40f ? c + 80 : c;
}

static const struct term *convert_case(struct machine *m, const struct term *t,
                                       uint32_t (*convert)(uint32_t))
{
	struct chars c;

	if (!text_flatten_chardata(m, t, TEXT_UTF8, &c))
		return machine_error_tagged(m, "badarg", t);
	for (size_t i = 0; i < c.n; i++)
		c.data[i] = convert(c.data[i]);
	return make_string(m, t, c.data, c.n);
}

BUILTIN(uppercase)
{
	return convert_case(m, args[0], char_to_upper);
}

BUILTIN(lowercase)
{
	return convert_case(m, args[0], char_to_lower);
}

BUILTIN(titlecase)
{
	struct chars c;

	if (!get_chars(m, args[0], &c))
		return NULL;
	if (c.n > 0)
		c.data[0] = char_to_upper(c.data[0]);
	return make_string(m, args[0], c.data, c.n);
}

BUILTIN(length)
{
	struct chars c;
	int64_t n = 0;

	if (!get_string_arg(m, args[0], &c))
		return NULL;
	/* CRLF counts as one character. */
	for (size_t i = 0; i < c.n; i++)
		n += !(i > 0 && c.data[i] == '\n' && c.data[i - 1] == '\r');
	return term_int(m->arena, n);
}

BUILTIN(is_empty)
{
	const struct term *t = args[0];

	return term_bool(m->arena, term_type(t) == TERM_NIL ||
	                               (term_type(t) == TERM_BINARY && term_bit_size(t) == 0));
}

BUILTIN(to_graphemes)
{
	struct chars c;

	return get_chars(m, args[0], &c) ? text_to_list(m, c.data, c.n) : NULL;
}

BUILTIN(reverse)
{
	struct chars c;

	if (!get_chars(m, args[0], &c))
		return NULL;
	for (size_t i = 0; i < c.n / 2; i++) {
		uint32_t swap = c.data[i];

		c.data[i] = c.data[c.n - 1 - i];
		c.data[c.n - 1 - i] = swap;
	}
	return text_to_list(m, c.data, c.n);
}

static const struct term *equal(struct machine *m, const struct term *const args[], bool fold)
{
	struct chars x;
	struct chars y;
	bool same;

	if (!get_string_arg(m, args[0], &x) || !get_string_arg(m, args[1], &y))
		return NULL;
	same = x.n == y.n;
	for (size_t i = 0; same && i < x.n; i++)
		same = x.data[i] == y.data[i] ||
		       (fold && char_to_lower(x.data[i]) == char_to_lower(y.data[i]));
	return term_bool(m->arena, same);
}

BUILTIN(equal_2)
{
	return equal(m, args, false);
}

BUILTIN(equal_3)
{
	return equal(m, args, term_is_atom(args[2], "true"));
}

static bool set_contains(uint32_t code, const struct chars *set)
{
	for (size_t i = 0; i < set->n; i++) {
		if (set->data[i] == code)
			return true;
	}
	return false;
}

/* Store the characters that string:trim/1 treats as whitespace in *ret. */
static bool whitespace_set(struct machine *m, struct chars *ret)
{
	static const uint32_t whitespace[] = {9,    10,     11,     12,     13,    32,
	                                      0x85, 0x200e, 0x200f, 0x2028, 0x2029};

	*ret = (struct chars){0};
	for (size_t i = 0; i < sizeof whitespace / sizeof *whitespace; i++) {
		if (!text_push(m, ret, whitespace[i]))
			return false;
	}
	return true;
}

static const struct term *trim(struct machine *m, const struct term *t, bool front, bool back,
                               const struct chars *set)
{
	struct chars c;
	size_t from = 0;

	if (!get_string_arg(m, t, &c) || !machine_charge(m, c.n))
		return NULL;
	while (front && from < c.n && set_contains(c.data[from], set))
		from++;
	while (back && c.n > from && set_contains(c.data[c.n - 1], set))
		c.n--;
	return make_string(m, t, c.data == NULL ? NULL : c.data + from, c.n - from);
}

static bool parse_trim_direction(const struct term *t, bool *front, bool *back)
{
	*front = term_is_atom(t, "leading") || term_is_atom(t, "both");
	*back = term_is_atom(t, "trailing") || term_is_atom(t, "both");
	return *front || *back;
}

BUILTIN(trim_1)
{
	struct chars set;

	return whitespace_set(m, &set) ? trim(m, args[0], true, true, &set) : NULL;
}

BUILTIN(trim_2)
{
	struct chars set;
	bool front;
	bool back;

	if (!parse_trim_direction(args[1], &front, &back))
		return function_clause(m);
	return whitespace_set(m, &set) ? trim(m, args[0], front, back, &set) : NULL;
}

BUILTIN(trim_3)
{
	struct chars set;
	bool front;
	bool back;

	if (!parse_trim_direction(args[1], &front, &back))
		return function_clause(m);
	return get_chars(m, args[2], &set) ? trim(m, args[0], front, back, &set) : NULL;
}

/* Return the index of the first occurrence of pattern in c at or after from, or -1. */
static int64_t find_next(struct machine *m, const struct chars *c, size_t from,
                         const struct chars *pattern)
{
	for (size_t at = from; pattern->n > 0 && at + pattern->n <= c->n; at++) {
		if (c->data[at] != pattern->data[0])
			continue;
		if (!machine_charge(m, 1 + pattern->n / 8))
			return -1;
		if (memcmp(c->data + at, pattern->data, pattern->n * sizeof *c->data) == 0)
			return (int64_t)at;
	}
	return -1;
}

static int64_t find_last(struct machine *m, const struct chars *c, const struct chars *pattern)
{
	int64_t last = -1;
	int64_t at = find_next(m, c, 0, pattern);

	while (at >= 0) {
		last = at;
		at = find_next(m, c, (size_t)at + 1, pattern);
	}
	return last;
}

static const struct term *find(struct machine *m, const struct term *const args[], bool trailing)
{
	struct chars c;
	struct chars pattern;
	int64_t at;

	if (!get_chars(m, args[0], &c) || !get_chars(m, args[1], &pattern))
		return NULL;
	if (pattern.n == 0)
		return args[0];
	at = trailing ? find_last(m, &c, &pattern) : find_next(m, &c, 0, &pattern);
	if (m->signal != SIGNAL_NONE)
		return NULL;
	if (at < 0)
		return term_atom(m->arena, "nomatch");
	return make_string(m, args[0], c.data + at, c.n - (size_t)at);
}

BUILTIN(find_2)
{
	return find(m, args, false);
}

BUILTIN(find_3)
{
	return find(m, args, term_is_atom(args[2], "trailing"));
}

BUILTIN(prefix)
{
	struct chars c;
	struct chars pattern;

	if (!get_chars(m, args[0], &c) || !get_chars(m, args[1], &pattern))
		return NULL;
	if (pattern.n > c.n ||
	    (pattern.n > 0 && memcmp(c.data, pattern.data, pattern.n * sizeof *c.data) != 0))
		return term_atom(m->arena, "nomatch");
	return make_string(m, args[0], c.data == NULL ? NULL : c.data + pattern.n, c.n - pattern.n);
}

static const struct term *slice(struct machine *m, const struct term *t, int64_t from, int64_t n)
{
	struct chars c;

	if (!get_string_arg(m, t, &c))
		return NULL;
	if (from > (int64_t)c.n)
		from = (int64_t)c.n;
	if (n < 0 || n > (int64_t)c.n - from)
		n = (int64_t)c.n - from;
	return make_string(m, t, c.data == NULL ? NULL : c.data + from, (size_t)n);
}

BUILTIN(slice_2)
{
	int64_t from;

	if (!get_small_int(args[1], &from) || from < 0)
		return function_clause(m);
	return slice(m, args[0], from, -1);
}

BUILTIN(slice_3)
{
	int64_t from;
	int64_t n = -1;

	if (!get_small_int(args[1], &from) || from < 0 ||
	    (!term_is_atom(args[2], "infinity") && (!get_small_int(args[2], &n) || n < 0)))
		return function_clause(m);
	return slice(m, args[0], from, n);
}

enum split_mode { SPLIT_FIRST, SPLIT_LAST, SPLIT_ALL };

/* Split the string args[0] at the pattern args[1] and append the pieces to parts. If replacement is
 * not NULL, it is inserted between them. */
static bool split_parts(struct machine *m, const struct term *const args[], enum split_mode mode,
                        struct vec *parts, const struct term *replacement)
{
	struct chars c;
	struct chars pattern;
	size_t from = 0;
	int64_t at;

	if (!get_chars(m, args[0], &c) || !get_chars(m, args[1], &pattern))
		return false;
	at = mode == SPLIT_LAST ? find_last(m, &c, &pattern) : find_next(m, &c, 0, &pattern);
	while (at >= 0 && m->signal == SIGNAL_NONE) {
		if (!vec_push(m, parts,
		              make_string(m, args[0], c.data + from, (size_t)at - from)) ||
		    (replacement != NULL && !vec_push(m, parts, replacement)))
			return false;
		from = (size_t)at + pattern.n;
		at = mode == SPLIT_ALL ? find_next(m, &c, from, &pattern) : -1;
	}
	return m->signal == SIGNAL_NONE &&
	       vec_push(m, parts,
	                make_string(m, args[0], c.data == NULL ? NULL : c.data + from, c.n - from));
}

static bool parse_split_mode(const struct term *t, enum split_mode *ret)
{
	*ret = term_is_atom(t, "all")        ? SPLIT_ALL
	       : term_is_atom(t, "trailing") ? SPLIT_LAST
	                                     : SPLIT_FIRST;
	return *ret != SPLIT_FIRST || term_is_atom(t, "leading");
}

BUILTIN(split_2)
{
	struct vec parts = {0};

	return split_parts(m, args, SPLIT_FIRST, &parts, NULL) ? vec_to_list(m, &parts) : NULL;
}

BUILTIN(split_3)
{
	struct vec parts = {0};
	enum split_mode mode;

	if (!parse_split_mode(args[2], &mode))
		return function_clause(m);
	return split_parts(m, args, mode, &parts, NULL) ? vec_to_list(m, &parts) : NULL;
}

BUILTIN(replace_3)
{
	struct vec parts = {0};

	return split_parts(m, args, SPLIT_FIRST, &parts, args[2]) ? vec_to_list(m, &parts) : NULL;
}

BUILTIN(replace_4)
{
	struct vec parts = {0};
	enum split_mode mode;

	if (!parse_split_mode(args[3], &mode))
		return function_clause(m);
	return split_parts(m, args, mode, &parts, args[2]) ? vec_to_list(m, &parts) : NULL;
}

/* string:lexemes/2. Split at any of the separator characters, omitting empty parts. */
BUILTIN(lexemes)
{
	struct chars c;
	struct chars set;
	struct vec parts = {0};
	size_t at = 0;

	if (!get_string_arg(m, args[0], &c) || !get_chars(m, args[1], &set) ||
	    !machine_charge(m, c.n))
		return NULL;
	while (at < c.n) {
		size_t from;

		while (at < c.n && set_contains(c.data[at], &set))
			at++;
		from = at;
		while (at < c.n && !set_contains(c.data[at], &set))
			at++;
		if (at > from &&
		    !vec_push(m, &parts, make_string(m, args[0], c.data + from, at - from)))
			return NULL;
	}
	return vec_to_list(m, &parts);
}

/* Pad a string to the given width. The result is a nested list, such as [Pad, Text] or [Text |
 * Pad], that contains t unchanged. */
static const struct term *pad(struct machine *m, const struct term *t, const struct term *width_arg,
                              const struct term *side, uint32_t code)
{
	struct chars c;
	int64_t width;
	const struct term *fill[2] = {NULL, NULL};

	if (!get_small_int(width_arg, &width) || (!term_is_list(t) && term_type(t) != TERM_BINARY))
		return function_clause(m);
	if (!get_chars(m, t, &c))
		return NULL;
	if (width > EVAL_FIELD_MAX)
		return machine_raise_limit(m, "padding is too long");
	width = width > (int64_t)c.n ? width - (int64_t)c.n : 0;
	for (size_t i = 0; i < 2; i++) {
		struct chars padding = {0};
		int64_t n = width;

		if (term_is_atom(side, "both"))
			n = i == 0 ? width / 2 : width - width / 2;
		while (n-- > 0) {
			if (!text_push(m, &padding, code))
				return NULL;
		}
		fill[i] = text_to_list(m, padding.data, padding.n);
		if (fill[i] == NULL)
			return NULL;
	}
	if (term_is_atom(side, "trailing"))
		return term_cons(m->arena, t, fill[0]);
	if (term_is_atom(side, "both"))
		return term_cons(
		    m->arena, fill[0],
		    term_cons(m->arena, t, term_cons(m->arena, fill[1], term_nil(m->arena))));
	if (!term_is_atom(side, "leading"))
		return function_clause(m);
	return term_cons(m->arena, fill[0], term_cons(m->arena, t, term_nil(m->arena)));
}

BUILTIN(pad_2)
{
	const struct term *trailing = term_atom(m->arena, "trailing");

	return trailing == NULL ? NULL : pad(m, args[0], args[1], trailing, ' ');
}

BUILTIN(pad_3)
{
	return pad(m, args[0], args[1], args[2], ' ');
}

BUILTIN(pad_4)
{
	int64_t code;

	if (!get_small_int(args[3], &code) || code < 0 || code > 0x10ffff)
		return function_clause(m);
	return pad(m, args[0], args[1], args[2], (uint32_t)code);
}

static size_t skip_sign(const struct chars *c, size_t at)
{
	return at + (at < c->n && (c->data[at] == '-' || c->data[at] == '+'));
}

static size_t skip_digits(const struct chars *c, size_t at)
{
	while (at < c->n && c->data[at] >= '0' && c->data[at] <= '9')
		at++;
	return at;
}

/* Return the length of the number at the start of c, or 0 if there is none. */
static size_t number_prefix_len(const struct chars *c, bool is_float)
{
	const size_t start = skip_sign(c, 0);
	size_t end = skip_digits(c, start);
	size_t fraction;
	size_t exponent;

	if (end == start || !is_float)
		return end == start ? 0 : end;
	if (end == c->n || c->data[end] != '.')
		return 0;
	fraction = skip_digits(c, end + 1);
	if (fraction == end + 1)
		return 0;
	if (fraction == c->n || (c->data[fraction] != 'e' && c->data[fraction] != 'E'))
		return fraction;
	exponent = skip_sign(c, fraction + 1);
	end = skip_digits(c, exponent);
	return end == exponent ? fraction : end;
}

static const struct term *make_error_tuple(struct machine *m, const char *reason)
{
	return term_tuple2(m->arena, term_atom(m->arena, "error"), term_atom(m->arena, reason));
}

/* Parse the number at the start of a string. Returns {Number, Rest} or {error, Reason}. */
static const struct term *parse_leading_number(struct machine *m, const struct term *t,
                                               bool is_float)
{
	struct chars c;
	const struct term *text;
	const struct term *v;
	size_t end;

	if (!text_flatten_chardata(m, t, TEXT_UTF8, &c))
		return m->signal == SIGNAL_NONE ? make_error_tuple(m, "badarg") : NULL;
	end = number_prefix_len(&c, is_float);
	if (end == 0)
		return make_error_tuple(m, is_float ? "no_float" : "no_integer");
	text = text_to_list(m, c.data, end);
	if (text == NULL)
		return NULL;
	v = apply_function(m, "erlang", is_float ? "list_to_float" : "list_to_integer", &text, 1);
	return v == NULL ? NULL
	                 : term_tuple2(m->arena, v, make_string(m, t, c.data + end, c.n - end));
}

BUILTIN(to_integer)
{
	return parse_leading_number(m, args[0], false);
}

BUILTIN(to_float)
{
	return parse_leading_number(m, args[0], true);
}

const struct builtin builtins_string[] = {
    {"casefold", 1, lowercase},
    {"equal", 2, equal_2},
    {"equal", 3, equal_3},
    {"find", 2, find_2},
    {"find", 3, find_3},
    {"is_empty", 1, is_empty},
    {"length", 1, length},
    {"lexemes", 2, lexemes},
    {"lowercase", 1, lowercase},
    {"pad", 2, pad_2},
    {"pad", 3, pad_3},
    {"pad", 4, pad_4},
    {"prefix", 2, prefix},
    {"replace", 3, replace_3},
    {"replace", 4, replace_4},
    {"reverse", 1, reverse},
    {"slice", 2, slice_2},
    {"slice", 3, slice_3},
    {"split", 2, split_2},
    {"split", 3, split_3},
    {"titlecase", 1, titlecase},
    {"to_float", 1, to_float},
    {"to_graphemes", 1, to_graphemes},
    {"to_integer", 1, to_integer},
    {"trim", 1, trim_1},
    {"trim", 2, trim_2},
    {"trim", 3, trim_3},
    {"uppercase", 1, uppercase},
    {NULL, 0, NULL},
};
