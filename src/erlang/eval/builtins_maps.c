/* Built-in functions of the Erlang maps module. */
#include <string.h>

#include "erlang/eval/builtins.h"

static const struct term *badmap(struct machine *m, const struct term *t)
{
	return machine_error_tagged(m, "badmap", t);
}

static bool is_map(const struct term *t)
{
	return term_type(t) == TERM_MAP;
}

/* Keys and values of a map under construction, in parallel vectors. */
struct map_builder {
	struct vec keys;
	struct vec values;
};

static bool push_pair(struct machine *m, struct map_builder *p, const struct term *key,
                      const struct term *value)
{
	return machine_charge(m, 1) && vec_push(m, &p->keys, key) && vec_push(m, &p->values, value);
}

static bool push_map(struct machine *m, struct map_builder *p, const struct term *map)
{
	for (size_t i = 0; i < term_map_size(map); i++) {
		if (!push_pair(m, p, term_map_key(map, i), term_map_value(map, i)))
			return false;
	}
	return true;
}

static const struct term *build_map(struct machine *m, const struct map_builder *p)
{
	if (m->signal != SIGNAL_NONE)
		return NULL;
	return term_map(m->arena, p->keys.items, p->values.items, p->keys.n);
}

static const struct term *entry_to_tuple(struct machine *m, const struct term *map, size_t i)
{
	return term_tuple2(m->arena, term_map_key(map, i), term_map_value(map, i));
}

BUILTIN(new)
{
	const struct map_builder p = {{0}, {0}};

	return build_map(m, &p);
}

BUILTIN(keys)
{
	struct map_builder p = {{0}, {0}};

	if (!is_map(args[0]))
		return badmap(m, args[0]);
	return push_map(m, &p, args[0]) ? vec_to_list(m, &p.keys) : NULL;
}

BUILTIN(values)
{
	struct map_builder p = {{0}, {0}};

	if (!is_map(args[0]))
		return badmap(m, args[0]);
	return push_map(m, &p, args[0]) ? vec_to_list(m, &p.values) : NULL;
}

BUILTIN(to_list)
{
	struct vec v = {0};

	if (!is_map(args[0]))
		return badmap(m, args[0]);
	for (size_t i = 0; i < term_map_size(args[0]); i++) {
		if (!machine_charge(m, 1) || !vec_push(m, &v, entry_to_tuple(m, args[0], i)))
			return NULL;
	}
	return vec_to_list(m, &v);
}

BUILTIN(from_list)
{
	struct map_builder p = {{0}, {0}};

	if (term_length(args[0]) < 0)
		return badarg(m);
	for (const struct term *l = args[0]; term_type(l) == TERM_CONS; l = term_tail(l)) {
		const struct term *x = term_head(l);

		if (term_type(x) != TERM_TUPLE || term_tuple_size(x) != 2)
			return badarg(m);
		if (!push_pair(m, &p, term_element(x, 0), term_element(x, 1)))
			return NULL;
	}
	return build_map(m, &p);
}

BUILTIN(from_keys)
{
	struct map_builder p = {{0}, {0}};

	if (term_length(args[0]) < 0)
		return badarg(m);
	for (const struct term *l = args[0]; term_type(l) == TERM_CONS; l = term_tail(l)) {
		if (!push_pair(m, &p, term_head(l), args[1]))
			return NULL;
	}
	return build_map(m, &p);
}

BUILTIN(get_2)
{
	const struct term *v;

	if (!is_map(args[1]))
		return badmap(m, args[1]);
	v = term_map_get(args[1], args[0]);
	return v == NULL ? machine_error_tagged(m, "badkey", args[0]) : v;
}

BUILTIN(get_3)
{
	const struct term *v;

	if (!is_map(args[1]))
		return badmap(m, args[1]);
	v = term_map_get(args[1], args[0]);
	return v == NULL ? args[2] : v;
}

BUILTIN(find)
{
	const struct term *v;

	if (!is_map(args[1]))
		return badmap(m, args[1]);
	v = term_map_get(args[1], args[0]);
	if (v == NULL)
		return term_atom(m->arena, "error");
	return term_tuple2(m->arena, term_atom(m->arena, "ok"), v);
}

BUILTIN(is_key)
{
	if (!is_map(args[1]))
		return badmap(m, args[1]);
	return term_bool(m->arena, term_map_get(args[1], args[0]) != NULL);
}

BUILTIN(size)
{
	if (!is_map(args[0]))
		return badmap(m, args[0]);
	return term_int(m->arena, (int64_t)term_map_size(args[0]));
}

static const struct term *copy_with_entry(struct machine *m, const struct term *map,
                                          const struct term *key, const struct term *value)
{
	struct map_builder p = {{0}, {0}};

	if (!push_map(m, &p, map) || !push_pair(m, &p, key, value))
		return NULL;
	return build_map(m, &p);
}

BUILTIN(put)
{
	return is_map(args[2]) ? copy_with_entry(m, args[2], args[0], args[1]) : badmap(m, args[2]);
}

BUILTIN(update)
{
	if (!is_map(args[2]))
		return badmap(m, args[2]);
	if (term_map_get(args[2], args[0]) == NULL)
		return machine_error_tagged(m, "badkey", args[0]);
	return copy_with_entry(m, args[2], args[0], args[1]);
}

static const struct term *update_with(struct machine *m, const struct term *key,
                                      const struct term *fun, const struct term *init,
                                      const struct term *map)
{
	const struct term *v;

	if (!is_map(map))
		return badmap(m, map);
	if (!is_fun_of_arity(fun, 1))
		return badarg(m);
	v = term_map_get(map, key);
	if (v == NULL && init == NULL)
		return machine_error_tagged(m, "badkey", key);
	v = v == NULL ? init : apply_fun(m, fun, &v, 1);
	return v == NULL ? NULL : copy_with_entry(m, map, key, v);
}

BUILTIN(update_with_3)
{
	return update_with(m, args[0], args[1], NULL, args[2]);
}

BUILTIN(update_with_4)
{
	return update_with(m, args[0], args[1], args[2], args[3]);
}

/* Return a map of the entries whose keys are in the map key_set if keep is true, or of all other
 * entries if keep is false. */
static const struct term *filter_by_keys(struct machine *m, const struct term *map,
                                         const struct term *key_set, bool keep)
{
	struct map_builder p = {{0}, {0}};

	for (size_t i = 0; i < term_map_size(map); i++) {
		const struct term *key = term_map_key(map, i);

		if ((term_map_get(key_set, key) != NULL) == keep &&
		    !push_pair(m, &p, key, term_map_value(map, i)))
			return NULL;
	}
	return build_map(m, &p);
}

static const struct term *filter_by_key_list(struct machine *m, const struct term *keys,
                                             const struct term *map, bool keep)
{
	const struct term *call_args[] = {keys, term_bool(m->arena, true)};
	const struct term *key_set;

	if (!is_map(map))
		return badmap(m, map);
	if (term_length(keys) < 0)
		return badarg(m);
	key_set = from_keys(m, call_args);
	return key_set == NULL ? NULL : filter_by_keys(m, map, key_set, keep);
}

BUILTIN(with)
{
	return filter_by_key_list(m, args[0], args[1], true);
}

BUILTIN(without)
{
	return filter_by_key_list(m, args[0], args[1], false);
}

BUILTIN(remove_key)
{
	const struct term *key_list;

	if (!is_map(args[1]))
		return badmap(m, args[1]);
	key_list = term_cons(m->arena, args[0], term_nil(m->arena));
	return key_list == NULL ? NULL : filter_by_key_list(m, key_list, args[1], false);
}

BUILTIN(take)
{
	const struct term *v;

	if (!is_map(args[1]))
		return badmap(m, args[1]);
	v = term_map_get(args[1], args[0]);
	if (v == NULL)
		return term_atom(m->arena, "error");
	return term_tuple2(m->arena, v, remove_key(m, args));
}

BUILTIN(merge)
{
	struct map_builder p = {{0}, {0}};

	for (size_t i = 0; i < 2; i++) {
		if (!is_map(args[i]))
			return badmap(m, args[i]);
	}
	if (!push_map(m, &p, args[0]) || !push_map(m, &p, args[1]))
		return NULL;
	return build_map(m, &p);
}

BUILTIN(merge_with)
{
	struct map_builder p = {{0}, {0}};

	if (!is_map(args[1]) || !is_map(args[2]))
		return badmap(m, is_map(args[1]) ? args[2] : args[1]);
	if (!is_fun_of_arity(args[0], 3))
		return badarg(m);
	if (!push_map(m, &p, args[1]))
		return NULL;
	for (size_t i = 0; i < term_map_size(args[2]); i++) {
		const struct term *key = term_map_key(args[2], i);
		const struct term *call_args[] = {key, term_map_get(args[1], key),
		                                  term_map_value(args[2], i)};
		const struct term *v =
		    call_args[1] == NULL ? call_args[2] : apply_fun(m, args[0], call_args, 3);

		if (v == NULL || !push_pair(m, &p, key, v))
			return NULL;
	}
	return build_map(m, &p);
}

BUILTIN(intersect)
{
	for (size_t i = 0; i < 2; i++) {
		if (!is_map(args[i]))
			return badmap(m, args[i]);
	}
	return filter_by_keys(m, args[1], args[0], true);
}

BUILTIN(map)
{
	struct map_builder p = {{0}, {0}};

	if (!is_map(args[1]))
		return badmap(m, args[1]);
	if (!is_fun_of_arity(args[0], 2))
		return badarg(m);
	for (size_t i = 0; i < term_map_size(args[1]); i++) {
		const struct term *call_args[] = {term_map_key(args[1], i),
		                                  term_map_value(args[1], i)};

		if (!push_pair(m, &p, call_args[0], apply_fun(m, args[0], call_args, 2)))
			return NULL;
	}
	return build_map(m, &p);
}

BUILTIN(filter)
{
	struct map_builder p = {{0}, {0}};

	if (!is_map(args[1]))
		return badmap(m, args[1]);
	if (!is_fun_of_arity(args[0], 2))
		return badarg(m);
	for (size_t i = 0; i < term_map_size(args[1]); i++) {
		const struct term *call_args[] = {term_map_key(args[1], i),
		                                  term_map_value(args[1], i)};
		const struct term *v = apply_fun(m, args[0], call_args, 2);

		if (v == NULL)
			return NULL;
		if (term_is_atom(v, "true") && !push_pair(m, &p, call_args[0], call_args[1]))
			return NULL;
		if (!term_is_atom(v, "true") && !term_is_atom(v, "false"))
			return machine_error_tagged(m, "case_clause", v);
	}
	return build_map(m, &p);
}

BUILTIN(filtermap)
{
	struct map_builder p = {{0}, {0}};

	if (!is_map(args[1]))
		return badmap(m, args[1]);
	if (!is_fun_of_arity(args[0], 2))
		return badarg(m);
	for (size_t i = 0; i < term_map_size(args[1]); i++) {
		const struct term *call_args[] = {term_map_key(args[1], i),
		                                  term_map_value(args[1], i)};
		const struct term *v = apply_fun(m, args[0], call_args, 2);

		if (v == NULL)
			return NULL;
		if (term_is_atom(v, "false"))
			continue;
		if (term_type(v) == TERM_TUPLE && term_tuple_size(v) == 2 &&
		    term_is_atom(term_element(v, 0), "true"))
			call_args[1] = term_element(v, 1);
		else if (!term_is_atom(v, "true"))
			return machine_error_tagged(m, "case_clause", v);
		if (!push_pair(m, &p, call_args[0], call_args[1]))
			return NULL;
	}
	return build_map(m, &p);
}

BUILTIN(fold)
{
	const struct term *acc = args[1];

	if (!is_map(args[2]))
		return badmap(m, args[2]);
	if (!is_fun_of_arity(args[0], 3))
		return badarg(m);
	for (size_t i = 0; acc != NULL && i < term_map_size(args[2]); i++) {
		const struct term *call_args[] = {term_map_key(args[2], i),
		                                  term_map_value(args[2], i), acc};

		acc = apply_fun(m, args[0], call_args, 3);
	}
	return acc;
}

BUILTIN(foreach)
{
	if (!is_map(args[1]))
		return badmap(m, args[1]);
	if (!is_fun_of_arity(args[0], 2))
		return badarg(m);
	for (size_t i = 0; i < term_map_size(args[1]); i++) {
		const struct term *call_args[] = {term_map_key(args[1], i),
		                                  term_map_value(args[1], i)};

		if (apply_fun(m, args[0], call_args, 2) == NULL)
			return NULL;
	}
	return term_atom(m->arena, "ok");
}

const struct builtin builtins_maps[] = {
    {"filter", 2, filter},
    {"filtermap", 2, filtermap},
    {"find", 2, find},
    {"fold", 3, fold},
    {"foreach", 2, foreach},
    {"from_keys", 2, from_keys},
    {"from_list", 1, from_list},
    {"get", 2, get_2},
    {"get", 3, get_3},
    {"intersect", 2, intersect},
    {"is_key", 2, is_key},
    {"keys", 1, keys},
    {"map", 2, map},
    {"merge", 2, merge},
    {"merge_with", 3, merge_with},
    {"new", 0, new},
    {"put", 3, put},
    {"remove", 2, remove_key},
    {"size", 1, size},
    {"take", 2, take},
    {"to_list", 1, to_list},
    {"update", 3, update},
    {"update_with", 3, update_with_3},
    {"update_with", 4, update_with_4},
    {"values", 1, values},
    {"with", 2, with},
    {"without", 2, without},
    {NULL, 0, NULL},
};
