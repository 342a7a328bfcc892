/* Built-in functions of the Erlang proplists module. */
#include <string.h>

#include "erlang/eval/builtins.h"

/* Return true if x is a property list entry for key: either {Key, ...} or the bare atom Key. */
static bool entry_has_key(const struct term *x, const struct term *key)
{
	if (term_type(x) == TERM_TUPLE && term_tuple_size(x) >= 1)
		return term_compare(term_element(x, 0), key, true) == 0;
	return term_type(x) == TERM_ATOM && term_compare(x, key, true) == 0;
}

/* Return the value of an entry, which is true for a bare atom. Returns NULL if the entry is a tuple
 * other than a pair, or if allocation fails. */
static const struct term *entry_value(struct machine *m, const struct term *x)
{
	if (term_type(x) == TERM_ATOM)
		return term_bool(m->arena, true);
	return term_tuple_size(x) == 2 ? term_element(x, 1) : NULL;
}

/* Return the first entry for key. Returns NULL if there is none, or on error (m->signal is set). */
static const struct term *find_entry(struct machine *m, const struct term *key,
                                     const struct term *list)
{
	for (; term_type(list) == TERM_CONS; list = term_tail(list)) {
		if (!machine_charge(m, 1))
			return NULL;
		if (entry_has_key(term_head(list), key))
			return term_head(list);
	}
	if (term_type(list) != TERM_NIL)
		(void)function_clause(m);
	return NULL;
}

static const struct term *get_value(struct machine *m, const struct term *key,
                                    const struct term *list, const struct term *fallback)
{
	const struct term *x = find_entry(m, key, list);
	const struct term *v = x == NULL ? NULL : entry_value(m, x);

	if (m->signal != SIGNAL_NONE)
		return NULL;
	return v == NULL ? fallback : v;
}

BUILTIN(get_value_2)
{
	return get_value(m, args[0], args[1], term_atom(m->arena, "undefined"));
}

BUILTIN(get_value_3)
{
	return get_value(m, args[0], args[1], args[2]);
}

BUILTIN(get_bool)
{
	const struct term *v = get_value(m, args[0], args[1], args[0]);

	return v == NULL ? NULL : term_bool(m->arena, v != args[0] && term_is_atom(v, "true"));
}

BUILTIN(is_defined)
{
	const struct term *x = find_entry(m, args[0], args[1]);

	return m->signal == SIGNAL_NONE ? term_bool(m->arena, x != NULL) : NULL;
}

static const struct term *expand_entry(struct machine *m, const struct term *x)
{
	if (term_type(x) != TERM_ATOM)
		return x;
	return term_tuple2(m->arena, x, term_bool(m->arena, true));
}

BUILTIN(lookup)
{
	const struct term *x = find_entry(m, args[0], args[1]);

	if (m->signal != SIGNAL_NONE)
		return NULL;
	return x == NULL ? term_atom(m->arena, "none") : expand_entry(m, x);
}

enum collect_mode { COLLECT_VALUES, COLLECT_ENTRIES, COLLECT_OTHERS };

static const struct term *collect_entries(struct machine *m, const struct term *const args[],
                                          enum collect_mode mode)
{
	struct vec v = {0};

	if (term_length(args[1]) < 0)
		return function_clause(m);
	for (const struct term *l = args[1]; term_type(l) == TERM_CONS; l = term_tail(l)) {
		const struct term *x = term_head(l);

		if (!machine_charge(m, 1))
			return NULL;
		if (entry_has_key(x, args[0]) == (mode == COLLECT_OTHERS))
			continue;
		if (mode == COLLECT_VALUES)
			x = entry_value(m, x);
		else if (mode == COLLECT_ENTRIES)
			x = expand_entry(m, x);
		if (x == NULL && mode == COLLECT_VALUES)
			continue;
		if (!vec_push(m, &v, x))
			return NULL;
	}
	return vec_to_list(m, &v);
}

BUILTIN(get_all_values)
{
	return collect_entries(m, args, COLLECT_VALUES);
}

BUILTIN(lookup_all)
{
	return collect_entries(m, args, COLLECT_ENTRIES);
}

BUILTIN(delete)
{
	return collect_entries(m, args, COLLECT_OTHERS);
}

static const struct term *entry_key(const struct term *x)
{
	if (term_type(x) == TERM_ATOM)
		return x;
	return term_type(x) == TERM_TUPLE && term_tuple_size(x) >= 1 ? term_element(x, 0) : NULL;
}

BUILTIN(get_keys)
{
	struct vec v = {0};
	const struct term *list;

	if (term_length(args[0]) < 0)
		return function_clause(m);
	for (const struct term *l = args[0]; term_type(l) == TERM_CONS; l = term_tail(l)) {
		const struct term *key = entry_key(term_head(l));

		if (!machine_charge(m, 1) || (key != NULL && !vec_push(m, &v, key)))
			return NULL;
	}
	list = vec_to_list(m, &v);
	return list == NULL ? NULL : apply_function(m, "lists", "usort", &list, 1);
}

/* proplists:to_map/1. If a key occurs more than once, the first entry wins. */
BUILTIN(to_map)
{
	struct vec pairs = {0};
	const struct term *list;

	if (term_length(args[0]) < 0)
		return function_clause(m);
	for (const struct term *l = args[0]; term_type(l) == TERM_CONS; l = term_tail(l)) {
		const struct term *x = term_head(l);
		bool entry = entry_key(x) != NULL && entry_value(m, x) != NULL;

		if (!machine_charge(m, 1) || (entry && !vec_push(m, &pairs, expand_entry(m, x))))
			return NULL;
	}
	list = vec_to_list(m, &pairs);
	list = list == NULL ? NULL : apply_function(m, "lists", "reverse", &list, 1);
	return list == NULL ? NULL : apply_function(m, "maps", "from_list", &list, 1);
}

BUILTIN(from_map)
{
	return apply_function(m, "maps", "to_list", args, 1);
}

BUILTIN(property_1)
{
	if (term_type(args[0]) == TERM_TUPLE && term_tuple_size(args[0]) == 2 &&
	    term_type(term_element(args[0], 0)) == TERM_ATOM &&
	    term_is_atom(term_element(args[0], 1), "true"))
		return term_element(args[0], 0);
	return args[0];
}

BUILTIN(property_2)
{
	const struct term *t = term_tuple2(m->arena, args[0], args[1]);

	return t == NULL ? NULL : property_1(m, &t);
}

static const struct term *map_entries(struct machine *m, const struct term *list,
                                      const struct term *(*fn)(struct machine *,
                                                               const struct term *))
{
	struct vec v = {0};

	if (term_length(list) < 0)
		return function_clause(m);
	for (; term_type(list) == TERM_CONS; list = term_tail(list)) {
		if (!machine_charge(m, 1) || !vec_push(m, &v, fn(m, term_head(list))))
			return NULL;
	}
	return vec_to_list(m, &v);
}

BUILTIN(unfold)
{
	return map_entries(m, args[0], expand_entry);
}

static const struct term *compact_entry(struct machine *m, const struct term *t)
{
	return property_1(m, &t);
}

BUILTIN(compact)
{
	return map_entries(m, args[0], compact_entry);
}

const struct builtin builtins_proplists[] = {
    {"compact", 1, compact},       {"delete", 2, delete},
    {"from_map", 1, from_map},     {"get_all_values", 2, get_all_values},
    {"get_bool", 2, get_bool},     {"get_keys", 1, get_keys},
    {"get_value", 2, get_value_2}, {"get_value", 3, get_value_3},
    {"is_defined", 2, is_defined}, {"lookup", 2, lookup},
    {"lookup_all", 2, lookup_all}, {"property", 1, property_1},
    {"property", 2, property_2},   {"to_map", 1, to_map},
    {"unfold", 1, unfold},         {NULL, 0, NULL},
};
