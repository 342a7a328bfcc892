/* Built-in functions of the erlang module that are allowed in guards. */
#include "erlang/eval/builtins.h"

BUILTIN(is_atom)
{
	return term_bool(m->arena, term_type(args[0]) == TERM_ATOM);
}

BUILTIN(is_binary)
{
	return term_bool(m->arena,
	                 term_type(args[0]) == TERM_BINARY && term_bit_size(args[0]) % 8 == 0);
}

BUILTIN(is_integer)
{
	return term_bool(m->arena,
	                 term_type(args[0]) == TERM_INT || term_type(args[0]) == TERM_BIG);
}

BUILTIN(is_list)
{
	return term_bool(m->arena, term_is_list(args[0]));
}

BUILTIN(is_map)
{
	return term_bool(m->arena, term_type(args[0]) == TERM_MAP);
}

BUILTIN(is_tuple)
{
	return term_bool(m->arena, term_type(args[0]) == TERM_TUPLE);
}

BUILTIN(byte_size)
{
	if (term_type(args[0]) != TERM_BINARY)
		return badarg(m);
	return term_int(m->arena, (int64_t)term_binary_bytes(args[0]).len);
}

BUILTIN(element)
{
	int64_t n;

	if (!get_small_int(args[0], &n) || term_type(args[1]) != TERM_TUPLE || n < 1 ||
	    n > (int64_t)term_tuple_size(args[1]))
		return badarg(m);
	return term_element(args[1], (size_t)n - 1);
}

BUILTIN(hd)
{
	return term_type(args[0]) == TERM_CONS ? term_head(args[0]) : badarg(m);
}

BUILTIN(length)
{
	if (term_length(args[0]) < 0)
		return badarg(m);
	return term_int(m->arena, term_length(args[0]));
}

BUILTIN(map_size)
{
	if (term_type(args[0]) != TERM_MAP)
		return machine_error_tagged(m, "badmap", args[0]);
	return term_int(m->arena, (int64_t)term_map_size(args[0]));
}

BUILTIN(tl)
{
	return term_type(args[0]) == TERM_CONS ? term_tail(args[0]) : badarg(m);
}

BUILTIN(tuple_size)
{
	if (term_type(args[0]) != TERM_TUPLE)
		return badarg(m);
	return term_int(m->arena, (int64_t)term_tuple_size(args[0]));
}

const struct builtin builtins_guards[] = {
    {"is_atom", 1, is_atom},
    {"is_binary", 1, is_binary},
    {"is_integer", 1, is_integer},
    {"is_list", 1, is_list},
    {"is_map", 1, is_map},
    {"is_tuple", 1, is_tuple},
    {"byte_size", 1, byte_size},
    {"element", 2, element},
    {"hd", 1, hd},
    {"length", 1, length},
    {"map_size", 1, map_size},
    {"tl", 1, tl},
    {"tuple_size", 1, tuple_size},
    {NULL, 0, NULL},
};
