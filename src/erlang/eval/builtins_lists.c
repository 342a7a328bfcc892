/* Built-in functions of the Erlang lists module. */
#include <stdckdint.h>
#include <stdlib.h>

#include "erlang/eval/builtins.h"

/* NOLINTBEGIN(bugprone-sizeof-expression): arrays of pointers */

/* Raise function_clause, as OTP's implementation does for most invalid arguments. */
static const struct term *function_clause(struct machine *m)
{
	return machine_error_atom(m, "function_clause");
}

BUILTIN(lists_seq)
{
	const struct term *list = term_nil(m->arena);
	int64_t first;
	int64_t last;
	int64_t span;

	if (!get_small_int(args[0], &first) || !get_small_int(args[1], &last))
		return function_clause(m);
	if (ckd_sub(&span, last, first) || span >= TERM_WEIGHT_MAX)
		return machine_raise_limit(m, "a list is too long");
	if (span < -1)
		return function_clause(m);
	for (; span >= 0 && list != NULL && machine_charge(m, 1); span--)
		list = term_cons(m->arena, term_int(m->arena, first + span), list);
	return list;
}

BUILTIN(lists_duplicate)
{
	const struct term *list = term_nil(m->arena);
	int64_t n;

	if (!get_small_int(args[0], &n) || n < 0)
		return function_clause(m);
	if (n > TERM_WEIGHT_MAX)
		return machine_raise_limit(m, "a list is too long");
	for (; n > 0 && list != NULL && machine_charge(m, 1); n--)
		list = term_cons(m->arena, args[1], list);
	return list;
}

BUILTIN(lists_nth)
{
	struct vec list;
	int64_t n;

	if (!get_small_int(args[0], &n) || !vec_from_list(m, args[1], &list) || n < 1 ||
	    (uint64_t)n > list.n)
		return function_clause(m);
	return list.items[n - 1];
}

BUILTIN(lists_member)
{
	struct vec list;

	if (!vec_from_list(m, args[1], &list) || !machine_charge(m, term_weight(args[1]) / 8))
		return badarg(m);
	for (size_t i = 0; i < list.n; i++) {
		if (term_compare(list.items[i], args[0], true) == 0)
			return term_bool(m->arena, true);
	}
	return term_bool(m->arena, false);
}

BUILTIN(lists_keyfind)
{
	struct vec list;
	int64_t n;

	if (!get_small_int(args[1], &n) || n < 1 || !vec_from_list(m, args[2], &list) ||
	    !machine_charge(m, term_weight(args[2]) / 8))
		return badarg(m);
	for (size_t i = 0; i < list.n; i++) {
		const struct term *item = list.items[i];

		if (term_type(item) == TERM_TUPLE && term_tuple_size(item) >= (uint64_t)n &&
		    term_compare(term_element(item, (size_t)n - 1), args[0], false) == 0)
			return item;
	}
	return term_bool(m->arena, false);
}

BUILTIN(lists_reverse)
{
	const struct term *reversed = term_nil(m->arena);
	struct vec list;

	if (!vec_from_list(m, args[0], &list))
		return function_clause(m);
	for (size_t i = 0; i < list.n; i++)
		reversed = term_cons(m->arena, list.items[i], reversed);
	return reversed;
}

static int compare_items(const void *a, const void *b)
{
	return term_compare(*(const struct term *const *)a, *(const struct term *const *)b, false);
}

BUILTIN(lists_sort)
{
	struct vec list;

	if (!vec_from_list(m, args[0], &list) ||
	    !machine_charge(m, 4 * (uint64_t)term_weight(args[0])))
		return function_clause(m);
	qsort(list.items, list.n, sizeof *list.items, compare_items);
	return vec_to_list(m, &list);
}

BUILTIN(lists_sum)
{
	const struct term *sum = term_int(m->arena, 0);
	struct vec list;

	if (!vec_from_list(m, args[0], &list))
		return function_clause(m);
	for (size_t i = 0; sum != NULL && i < list.n; i++)
		sum = operator_binary(m, OP_PLUS, sum, list.items[i]);
	return sum;
}

BUILTIN(lists_map)
{
	struct vec list;

	if (!is_fun_of_arity(args[0], 1) || !vec_from_list(m, args[1], &list))
		return function_clause(m);
	for (size_t i = 0; i < list.n; i++) {
		list.items[i] = apply_fun(m, args[0], &list.items[i], 1);
		if (list.items[i] == NULL)
			return NULL;
	}
	return vec_to_list(m, &list);
}

BUILTIN(lists_filter)
{
	struct vec list;
	size_t n_kept = 0;

	if (!is_fun_of_arity(args[0], 1) || !vec_from_list(m, args[1], &list))
		return function_clause(m);
	for (size_t i = 0; i < list.n; i++) {
		const struct term *keep = apply_fun(m, args[0], &list.items[i], 1);

		if (keep == NULL)
			return NULL;
		if (term_is_atom(keep, "true"))
			list.items[n_kept++] = list.items[i];
		else if (!term_is_atom(keep, "false"))
			return machine_error_tagged(m, "bad_filter", keep);
	}
	return term_list(m->arena, list.items, n_kept);
}

BUILTIN(lists_foldl)
{
	const struct term *result = args[1];
	struct vec list;

	if (!is_fun_of_arity(args[0], 2) || !vec_from_list(m, args[2], &list))
		return function_clause(m);
	for (size_t i = 0; result != NULL && i < list.n; i++) {
		const struct term *const fun_args[] = {list.items[i], result};

		result = apply_fun(m, args[0], fun_args, 2);
	}
	return result;
}

const struct builtin builtins_lists[] = {
    {"duplicate", 2, lists_duplicate},
    {"filter", 2, lists_filter},
    {"foldl", 3, lists_foldl},
    {"keyfind", 3, lists_keyfind},
    {"map", 2, lists_map},
    {"member", 2, lists_member},
    {"nth", 2, lists_nth},
    {"reverse", 1, lists_reverse},
    {"seq", 2, lists_seq},
    {"sort", 1, lists_sort},
    {"sum", 1, lists_sum},
    {NULL, 0, NULL},
};
/* NOLINTEND(bugprone-sizeof-expression) */
