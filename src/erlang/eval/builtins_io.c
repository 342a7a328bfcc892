/* io:format/1,2 with the control sequences ~p, ~w, ~s, ~b, ~n and ~~, and the t modifier. The
 * output is buffered as UTF-8 and returned to the caller of the evaluator. */
#include <string.h>

#include "erlang/eval/builtins.h"
#include "erlang/eval/limits.h"
#include "lib/base/utf8.h"

/* The state of one call of io:format. */
struct formatter {
	struct machine *m;
	struct buf text;         /* output so far, which is discarded on an error */
	const struct term *args; /* remaining arguments */
	bool unicode;            /* the current control sequence has the t modifier */
};

static bool append_char(struct buf *text, int64_t code, bool unicode)
{
	uint8_t bytes[4];

	if (!utf8_is_code_point(code) || (!unicode && code > 255))
		return false;
	buf_bytes(text, bytes, utf8_write(bytes, (uint32_t)code));
	return true;
}

/* Append bytes that are UTF-8 if unicode is set, and otherwise Latin-1. */
static bool append_bytes(struct buf *text, struct term_bytes bytes, bool unicode)
{
	for (size_t at = 0; at < bytes.len && buf_status(text) == ST_OK;) {
		uint32_t code = bytes.base[at];
		const size_t width =
		    unicode ? utf8_read(bytes.base + at, bytes.len - at, &code) : 1;

		if (width == 0 || !append_char(text, code, unicode))
			return false;
		at += width;
	}
	return bytes.tail_bits == 8;
}

/* Append a binary, or a nested list of characters and binaries. Returns false for other terms.
 * NOLINTNEXTLINE(misc-no-recursion): bounded by TERM_DEPTH_MAX */
static bool append_chardata(struct buf *text, const struct term *t, bool unicode)
{
	for (; term_type(t) == TERM_CONS; t = term_tail(t)) {
		const struct term *item = term_head(t);
		const bool appended = term_type(item) == TERM_INT
		                          ? append_char(text, term_int_value(item), unicode)
		                          : append_chardata(text, item, unicode);

		if (!appended)
			return false;
	}
	if (term_type(t) == TERM_BINARY)
		return append_bytes(text, term_binary_bytes(t), unicode);
	return term_type(t) == TERM_NIL;
}

static bool append_string(struct buf *text, const struct term *t, bool unicode)
{
	if (term_type(t) != TERM_ATOM)
		return append_chardata(text, t, unicode);
	buf_printf(text, "%s", term_atom_text(t));
	return true;
}

static void append_pretty(struct formatter *f, const struct term *t)
{
	struct term_print_options options = {.unicode = f->unicode, .column = 1, .width = 80};
	size_t at = f->text.len;

	for (; at > 0 && f->text.base[at - 1] != '\n'; at--)
		options.column += (f->text.base[at - 1] & 0xc0) != 0x80;
	if (machine_charge(f->m, (f->text.len - at) / 16))
		term_print_with(&f->text, t, &options);
}

/* Apply one control sequence. Returns false if it is invalid or its argument does not fit it. */
static bool apply_control(struct formatter *f, char control)
{
	const struct term *arg;

	if (control == 'n' || control == '~')
		return append_char(&f->text, control == 'n' ? '\n' : '~', false);
	if (control == '\0')
		return false;
	if (strchr("pwsbB", control) == NULL) {
		(void)machine_raise_unsupported(f->m,
		                                "io:format supports only ~p, ~w, ~s, ~b and ~n");
		return false;
	}
	if (term_type(f->args) != TERM_CONS)
		return false;
	arg = term_head(f->args);
	f->args = term_tail(f->args);
	if (control == 's')
		return append_string(&f->text, arg, f->unicode);
	if (control == 'p')
		append_pretty(f, arg);
	else if (control == 'w' || term_type(arg) == TERM_INT)
		term_print(&f->text, arg);
	else
		return false;
	return true;
}

static bool apply_format(struct formatter *f, const char *at, const char *end)
{
	for (; at < end; at++) {
		if (*at != '~') {
			buf_u8(&f->text, (uint8_t)*at);
			continue;
		}
		f->unicode = at[1] == 't';
		at += f->unicode ? 2 : 1;
		if (!apply_control(f, *at))
			return false;
	}
	return term_type(f->args) == TERM_NIL;
}

static const struct term *write_formatted(struct machine *m, const struct term *format_term,
                                          const struct term *args)
{
	struct formatter f = {.m = m, .args = args};
	AUTO_BUF format = buf_with_limit(EVAL_OUTPUT_MAX);
	bool valid;
	bool fits;

	if (!machine_charge(m, (uint64_t)term_weight(format_term) + term_weight(args)))
		return NULL;
	buf_init(&f.text, EVAL_OUTPUT_MAX);
	valid = append_string(&format, format_term, true);
	if (valid && buf_text(&format) != NULL) {
		const char *text = buf_text(&format);

		valid = apply_format(&f, text, text + format.len);
	}
	if (valid)
		buf_bytes(m->output, f.text.base, f.text.len);
	fits = buf_status(&format) == ST_OK && buf_status(&f.text) == ST_OK &&
	       buf_status(m->output) == ST_OK;
	buf_close(&f.text);
	if (!fits)
		return machine_raise_limit(m, "too much output");
	return valid ? term_atom(m->arena, "ok") : badarg(m);
}

BUILTIN(io_format_1)
{
	return write_formatted(m, args[0], term_nil(m->arena));
}

BUILTIN(io_format_2)
{
	return write_formatted(m, args[0], args[1]);
}

const struct builtin builtins_io[] = {
    {"format", 1, io_format_1}, {"format", 2, io_format_2}, {NULL, 0, NULL}};
