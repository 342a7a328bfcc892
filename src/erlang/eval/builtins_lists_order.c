/* Built-in functions of the Erlang lists module: sorting, merging and keyed tuple lists. */
#include <stdlib.h>
#include <string.h>

#include "erlang/eval/builtins.h"

/* NOLINTBEGIN(bugprone-sizeof-expression): arrays of pointers */

/* Ordering for a list sort. Erlang term order is used if fun is NULL. */
struct sort_order {
	const struct term *fun; /* fun(X, Y) that returns true if X may precede Y */
	size_t key;             /* 1-based tuple index of the key, or 0 for the whole term */
};

static const struct term *sort_key(const struct sort_order *o, const struct term *t)
{
	return o->key == 0 ? t : term_element(t, o->key - 1);
}

/* Return true if x sorts before or equal to y. */
static bool less_or_equal(struct machine *m, const struct sort_order *o, const struct term *x,
                          const struct term *y)
{
	const struct term *call_args[] = {x, y};
	const struct term *v;

	if (o->fun == NULL) {
		x = sort_key(o, x);
		y = sort_key(o, y);
		return machine_charge(m, 1 + (term_weight(x) < term_weight(y) ? term_weight(x)
		                                                              : term_weight(y)) /
		                                 8) &&
		       term_compare(x, y, false) <= 0;
	}
	v = apply_fun(m, o->fun, call_args, 2);
	return v != NULL && term_is_atom(v, "true");
}

static void merge_runs(struct machine *m, const struct sort_order *o, const struct term **to,
                       const struct term *const from[], size_t half, size_t n)
{
	size_t i = 0;
	size_t j = half;

	for (size_t k = 0; k < n; k++) {
		if (j == n || (i < half && less_or_equal(m, o, from[i], from[j])))
			to[k] = from[i++];
		else
			to[k] = from[j++];
		if (m->signal != SIGNAL_NONE)
			return;
	}
}

/* Sort v with a stable bottom-up merge sort. */
static bool sort_vec(struct machine *m, const struct sort_order *o, struct vec *v)
{
	const struct term **from = v->items;
	const struct term **to = arena_alloc(m->arena, (v->n + 1) * sizeof *to);

	if (to == NULL)
		return false;
	for (size_t width = 1; width < v->n; width *= 2) {
		const struct term **swap = from;

		for (size_t at = 0; at < v->n; at += 2 * width) {
			size_t left = v->n - at;
			size_t half = left < width ? left : width;

			merge_runs(m, o, to + at, from + at, half,
			           left < 2 * width ? left : 2 * width);
			if (m->signal != SIGNAL_NONE)
				return false;
		}
		from = to;
		to = swap;
	}
	v->items = from;
	return true;
}

/* Remove consecutive equal elements, keeping the first of each run. */
static void remove_duplicates(struct machine *m, const struct sort_order *o, struct vec *v)
{
	size_t kept = 0;

	for (size_t i = 0; i < v->n && m->signal == SIGNAL_NONE; i++) {
		if (kept > 0) {
			const struct term *last = v->items[kept - 1];

			if (o->fun == NULL ? term_compare(sort_key(o, last),
			                                  sort_key(o, v->items[i]), false) == 0
			                   : less_or_equal(m, o, last, v->items[i]) &&
			                         less_or_equal(m, o, v->items[i], last))
				continue;
		}
		v->items[kept++] = v->items[i];
	}
	v->n = kept;
}

static const struct term *sort_list(struct machine *m, const struct sort_order *o,
                                    const struct term *list, bool unique)
{
	struct vec v;

	if (!vec_from_list(m, list, &v))
		return o->key > 0 ? machine_error_tagged(m, "case_clause", list)
		                  : function_clause(m);
	for (size_t i = 0; o->key > 0 && i < v.n; i++) {
		if (term_type(v.items[i]) != TERM_TUPLE || term_tuple_size(v.items[i]) < o->key)
			return badarg(m);
	}
	if (!sort_vec(m, o, &v))
		return NULL;
	if (unique)
		remove_duplicates(m, o, &v);
	return m->signal == SIGNAL_NONE ? vec_to_list(m, &v) : NULL;
}

BUILTIN(sort)
{
	const struct sort_order o = {NULL, 0};

	return sort_list(m, &o, args[0], false);
}

BUILTIN(sort_2)
{
	const struct sort_order o = {args[0], 0};

	return is_fun_of_arity(args[0], 2) ? sort_list(m, &o, args[1], false) : function_clause(m);
}

BUILTIN(usort)
{
	const struct sort_order o = {NULL, 0};

	return sort_list(m, &o, args[0], true);
}

BUILTIN(usort_2)
{
	const struct sort_order o = {args[0], 0};

	return is_fun_of_arity(args[0], 2) ? sort_list(m, &o, args[1], true) : function_clause(m);
}

static bool parse_key_index(const struct term *t, struct sort_order *o)
{
	int64_t key;

	if (!get_small_int(t, &key) || key < 1)
		return false;
	o->key = (size_t)key;
	return true;
}

BUILTIN(keysort)
{
	struct sort_order o = {NULL, 0};

	return parse_key_index(args[0], &o) ? sort_list(m, &o, args[1], false) : function_clause(m);
}

BUILTIN(ukeysort)
{
	struct sort_order o = {NULL, 0};

	return parse_key_index(args[0], &o) ? sort_list(m, &o, args[1], true) : function_clause(m);
}

/* lists:merge/2. Merge two sorted lists. */
BUILTIN(merge_2)
{
	const struct sort_order o = {NULL, 0};
	struct vec x;
	struct vec y;
	struct vec out = {0};

	if (!vec_from_list(m, args[0], &x) || !vec_from_list(m, args[1], &y))
		return function_clause(m);
	out.n = x.n + y.n;
	out.items = arena_alloc(m->arena, 2 * (out.n + 1) * sizeof *out.items);
	if (out.items == NULL)
		return NULL;
	memcpy(out.items + out.n, x.items, x.n * sizeof *out.items);
	memcpy(out.items + out.n + x.n, y.items, y.n * sizeof *out.items);
	merge_runs(m, &o, out.items, out.items + out.n, x.n, out.n);
	return m->signal == SIGNAL_NONE ? vec_to_list(m, &out) : NULL;
}

BUILTIN(merge_1)
{
	struct vec lists;
	const struct term *out = term_nil(m->arena);

	if (!vec_from_list(m, args[0], &lists))
		return function_clause(m);
	for (size_t i = 0; i < lists.n && out != NULL; i++) {
		const struct term *call_args[] = {out, lists.items[i]};

		out = merge_2(m, call_args);
	}
	return out;
}

static bool has_key(const struct term *t, size_t n, const struct term *key)
{
	return term_type(t) == TERM_TUPLE && term_tuple_size(t) >= n &&
	       term_compare(term_element(t, n - 1), key, false) == 0;
}

/* Return the first cons cell whose tuple has key at the given position, or nil if there is none.
 * Returns NULL and sets m->signal on error. */
static const struct term *find_key(struct machine *m, const struct term *key,
                                   const struct term *position, const struct term *list)
{
	struct sort_order o = {NULL, 0};

	if (!parse_key_index(position, &o) || term_length(list) < 0)
		return badarg(m);
	for (; term_type(list) == TERM_CONS; list = term_tail(list)) {
		if (!machine_charge(m, 1))
			return NULL;
		if (has_key(term_head(list), o.key, key))
			return list;
	}
	return list;
}

BUILTIN(keyfind)
{
	const struct term *cell = find_key(m, args[0], args[1], args[2]);

	if (cell == NULL)
		return NULL;
	return term_type(cell) == TERM_CONS ? term_head(cell) : term_bool(m->arena, false);
}

BUILTIN(keymember)
{
	const struct term *cell = find_key(m, args[0], args[1], args[2]);

	return cell == NULL ? NULL : term_bool(m->arena, term_type(cell) == TERM_CONS);
}

BUILTIN(keysearch)
{
	const struct term *cell = find_key(m, args[0], args[1], args[2]);

	if (cell == NULL)
		return NULL;
	if (term_type(cell) != TERM_CONS)
		return term_bool(m->arena, false);
	return term_tuple2(m->arena, term_atom(m->arena, "value"), term_head(cell));
}

/* Return a copy of list with the element at cell replaced by x, or removed if x is NULL. */
static const struct term *replace_cell(struct machine *m, const struct term *list,
                                       const struct term *cell, const struct term *x)
{
	const struct term *tail = term_tail(cell);
	struct vec v = {0};

	for (; list != cell; list = term_tail(list)) {
		if (!vec_push(m, &v, term_head(list)))
			return NULL;
	}
	if (x != NULL)
		tail = term_cons(m->arena, x, tail);
	return term_list_tail(m->arena, v.items, v.n, tail);
}

BUILTIN(keydelete)
{
	const struct term *cell;

	if (term_length(args[2]) < 0)
		return function_clause(m);
	cell = find_key(m, args[0], args[1], args[2]);
	if (cell == NULL)
		return NULL;
	return term_type(cell) == TERM_CONS ? replace_cell(m, args[2], cell, NULL) : args[2];
}

BUILTIN(keyreplace)
{
	const struct term *cell;

	if (term_length(args[2]) < 0 || term_type(args[3]) != TERM_TUPLE)
		return function_clause(m);
	cell = find_key(m, args[0], args[1], args[2]);
	if (cell == NULL)
		return NULL;
	return term_type(cell) == TERM_CONS ? replace_cell(m, args[2], cell, args[3]) : args[2];
}

BUILTIN(keystore)
{
	const struct term *cell;
	struct vec v;

	if (term_length(args[2]) < 0 || term_type(args[3]) != TERM_TUPLE)
		return function_clause(m);
	cell = find_key(m, args[0], args[1], args[2]);
	if (cell == NULL)
		return NULL;
	if (term_type(cell) == TERM_CONS)
		return replace_cell(m, args[2], cell, args[3]);
	if (!vec_from_list(m, args[2], &v) || !vec_push(m, &v, args[3]))
		return NULL;
	return vec_to_list(m, &v);
}

BUILTIN(keytake)
{
	const struct term *cell;

	if (term_length(args[2]) < 0)
		return function_clause(m);
	cell = find_key(m, args[0], args[1], args[2]);
	if (cell == NULL)
		return NULL;
	if (term_type(cell) != TERM_CONS)
		return term_bool(m->arena, false);
	return term_tuple3(m->arena, term_atom(m->arena, "value"), term_head(cell),
	                   replace_cell(m, args[2], cell, NULL));
}

BUILTIN(keymap)
{
	struct sort_order o = {NULL, 0};
	struct vec v;

	if (!parse_key_index(args[1], &o) || !vec_from_list(m, args[2], &v))
		return function_clause(m);
	for (size_t i = 0; i < v.n; i++) {
		const struct term *call_args[] = {args[1], v.items[i], NULL};
		const struct term *x;

		if (term_type(v.items[i]) != TERM_TUPLE || term_tuple_size(v.items[i]) < o.key)
			return badarg(m);
		x = term_element(v.items[i], o.key - 1);
		call_args[2] = apply_fun(m, args[0], &x, 1);
		if (call_args[2] == NULL)
			return NULL;
		v.items[i] = apply_function(m, "erlang", "setelement", call_args, 3);
		if (v.items[i] == NULL)
			return NULL;
	}
	return vec_to_list(m, &v);
}

BUILTIN(uniq)
{
	struct vec v = {0};

	if (term_length(args[0]) < 0)
		return function_clause(m);
	for (const struct term *l = args[0]; term_type(l) == TERM_CONS; l = term_tail(l)) {
		bool seen = false;

		if (!machine_charge(m, 1 + v.n / 4))
			return NULL;
		for (size_t i = 0; !seen && i < v.n; i++)
			seen = term_compare(v.items[i], term_head(l), true) == 0;
		if (!seen && !vec_push(m, &v, term_head(l)))
			return NULL;
	}
	return vec_to_list(m, &v);
}

const struct builtin builtins_lists_order[] = {
    {"keydelete", 3, keydelete}, {"keyfind", 3, keyfind},       {"keymap", 3, keymap},
    {"keymember", 3, keymember}, {"keyreplace", 4, keyreplace}, {"keysearch", 3, keysearch},
    {"keysort", 2, keysort},     {"keystore", 4, keystore},     {"keytake", 3, keytake},
    {"merge", 1, merge_1},       {"merge", 2, merge_2},         {"sort", 1, sort},
    {"sort", 2, sort_2},         {"ukeysort", 2, ukeysort},     {"uniq", 1, uniq},
    {"usort", 1, usort},         {"usort", 2, usort_2},         {NULL, 0, NULL},
};
/* NOLINTEND(bugprone-sizeof-expression) */
