/* Built-in functions of the Erlang io and io_lib modules. Output is buffered and returned to the
 * caller of the evaluator. */
#include <string.h>

#include "base/utf8.h"
#include "erlang/eval/builtins.h"
#include "erlang/eval/format.h"
#include "erlang/eval/limits.h"

static const struct term *write_output(struct machine *m, const uint32_t *codes, size_t n)
{
	uint8_t bytes[4];

	for (size_t i = 0; i < n; i++)
		buf_bytes(m->output, bytes, utf8_write(bytes, codes[i]));
	if (buf_status(m->output) != ST_OK)
		return machine_raise_limit(m, "too much output");
	return term_atom(m->arena, "ok");
}

static const struct term *write_formatted(struct machine *m, const struct term *format,
                                          const struct term *args)
{
	struct chars out = {0};

	return format_text(m, format, args, &out) ? write_output(m, out.data, out.n) : NULL;
}

BUILTIN(io_format_1)
{
	return write_formatted(m, args[0], term_nil(m->arena));
}

BUILTIN(io_format_2)
{
	return write_formatted(m, args[0], args[1]);
}

/* io:format/3. The device argument is ignored because there is only one output stream. */
BUILTIN(io_format_3)
{
	return write_formatted(m, args[1], args[2]);
}

BUILTIN(io_put_chars)
{
	struct chars c;

	if (!text_flatten_chardata(m, args[0], TEXT_UTF8, &c))
		return badarg(m);
	return write_output(m, c.data, c.n);
}

BUILTIN(io_put_chars_2)
{
	return io_put_chars(m, args + 1);
}

BUILTIN(io_nl)
{
	static const uint32_t newline = '\n';

	return write_output(m, &newline, 1);
}

static const struct term *render_term(struct machine *m, const struct term *t, bool pretty,
                                      bool to_output)
{
	const struct term_print_options o = {.pretty = pretty, .column = 1, .width = 80};
	const struct term *v = NULL;
	struct buf text;

	if (!machine_charge(m, term_weight(t)))
		return NULL;
	buf_init(&text, EVAL_OUTPUT_MAX);
	if (pretty)
		term_print_with(&text, t, &o);
	else
		term_print(&text, t);
	if (buf_status(&text) != ST_OK) {
		(void)machine_raise_limit(m, "too much output");
	} else if (to_output) {
		buf_bytes(m->output, text.base, text.len);
		v = buf_status(m->output) == ST_OK ? term_atom(m->arena, "ok")
		                                   : machine_raise_limit(m, "too much output");
	} else {
		v = text_from_utf8(m, text.base, text.len);
	}
	buf_close(&text);
	return v;
}

BUILTIN(io_write)
{
	return render_term(m, args[0], false, true);
}

BUILTIN(io_print)
{
	return render_term(m, args[0], true, true);
}

BUILTIN(io_lib_format)
{
	struct chars out = {0};

	return format_text(m, args[0], args[1], &out) ? text_to_list(m, out.data, out.n) : NULL;
}

BUILTIN(io_lib_write)
{
	return render_term(m, args[0], false, false);
}

BUILTIN(io_lib_print)
{
	return render_term(m, args[0], true, false);
}

static bool is_printable_list(const struct term *t, bool unicode)
{
	if (term_length(t) < 0)
		return false;
	for (; term_type(t) == TERM_CONS; t = term_tail(t)) {
		const struct term *x = term_head(t);
		int64_t c;

		if (!get_small_int(x, &c))
			return false;
		if (!((c >= 32 && c <= 126) || (c >= 0xa0 && c <= 0xff) || (c >= 8 && c <= 13) ||
		      c == 27 || (unicode && c > 0xff && utf8_is_code_point(c))))
			return false;
	}
	return true;
}

BUILTIN(io_lib_printable)
{
	return term_bool(m->arena, is_printable_list(args[0], false));
}

BUILTIN(io_lib_printable_unicode)
{
	return term_bool(m->arena, is_printable_list(args[0], true));
}

/* Implement help/0,1,2 by printing the text returned by the host function erlmcp_help:text. */
static const struct term *print_help(struct machine *m, const struct term *const args[], size_t n)
{
	const struct term *result = apply_function(m, "erlmcp_help", "text", args, n);
	struct term_bytes text;

	if (result == NULL)
		return NULL;
	if (term_type(result) != TERM_TUPLE || term_tuple_size(result) != 2 ||
	    term_type(term_element(result, 1)) != TERM_BINARY)
		return result;
	text = term_binary_bytes(term_element(result, 1));
	buf_bytes(m->output, text.base, text.len);
	return buf_status(m->output) == ST_OK ? term_atom(m->arena, "ok")
	                                      : machine_raise_limit(m, "too much output");
}

BUILTIN(help_0)
{
	return print_help(m, args, 0);
}

BUILTIN(help_1)
{
	return print_help(m, args, 1);
}

BUILTIN(help_2)
{
	return print_help(m, args, 2);
}

const struct builtin builtins_help[] = {
    {"help", 0, help_0}, {"help", 1, help_1}, {"help", 2, help_2}, {NULL, 0, NULL}};

const struct builtin builtins_io[] = {
    {"format", 1, io_format_1}, {"format", 2, io_format_2},     {"format", 3, io_format_3},
    {"fwrite", 1, io_format_1}, {"fwrite", 2, io_format_2},     {"fwrite", 3, io_format_3},
    {"nl", 0, io_nl},           {"put_chars", 1, io_put_chars}, {"put_chars", 2, io_put_chars_2},
    {"write", 1, io_write},     {"print", 1, io_print},         {NULL, 0, NULL},
};

const struct builtin builtins_io_lib[] = {
    {"format", 2, io_lib_format},
    {"fwrite", 2, io_lib_format},
    {"print", 1, io_lib_print},
    {"printable_latin1_list", 1, io_lib_printable},
    {"printable_list", 1, io_lib_printable},
    {"printable_unicode_list", 1, io_lib_printable_unicode},
    {"write", 1, io_lib_write},
    {NULL, 0, NULL},
};
