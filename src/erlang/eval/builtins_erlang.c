/* Built-in functions of the erlang module that guards cannot use, and the shell's help(). */
#include "erlang/eval/builtins.h"

BUILTIN(apply_3)
{
	struct vec v;

	if (term_type(args[0]) != TERM_ATOM || term_type(args[1]) != TERM_ATOM ||
	    !vec_from_list(m, args[2], &v))
		return badarg(m);
	return apply_function(m, term_atom_text(args[0]), term_atom_text(args[1]), v.items, v.n);
}

BUILTIN(raise_error)
{
	return machine_raise(m, "error", args[0]);
}

BUILTIN(raise_exit)
{
	return machine_raise(m, "exit", args[0]);
}

BUILTIN(raise_throw)
{
	return machine_raise(m, "throw", args[0]);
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

const struct builtin builtins_erlang[] = {
    {"apply", 3, apply_3},     {"error", 1, raise_error}, {"exit", 1, raise_exit},
    {"throw", 1, raise_throw}, {"help", 0, help_0},       {"help", 1, help_1},
    {"help", 2, help_2},       {NULL, 0, NULL},
};
