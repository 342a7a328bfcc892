/* Built-in functions of the Erlang maps module. */
#include "erlang/eval/builtins.h"

BUILTIN(maps_get_2)
{
	const struct term *value;

	if (term_type(args[1]) != TERM_MAP)
		return machine_error_tagged(m, "badmap", args[1]);
	value = term_map_get(args[1], args[0]);
	return value == NULL ? machine_error_tagged(m, "badkey", args[0]) : value;
}

BUILTIN(maps_get_3)
{
	const struct term *value;

	if (term_type(args[1]) != TERM_MAP)
		return machine_error_tagged(m, "badmap", args[1]);
	value = term_map_get(args[1], args[0]);
	return value == NULL ? args[2] : value;
}

BUILTIN(maps_is_key)
{
	if (term_type(args[1]) != TERM_MAP)
		return machine_error_tagged(m, "badmap", args[1]);
	return term_bool(m->arena, term_map_get(args[1], args[0]) != NULL);
}

enum entry_part { ENTRY_KEY, ENTRY_VALUE, ENTRY_PAIR };

static const struct term *list_entries(struct machine *m, const struct term *map,
                                       enum entry_part part)
{
	const struct term *list = term_nil(m->arena);

	if (term_type(map) != TERM_MAP)
		return machine_error_tagged(m, "badmap", map);
	for (size_t i = term_map_size(map); i-- > 0 && machine_charge(m, 1);) {
		const struct term *item =
		    part == ENTRY_KEY ? term_map_key(map, i) : term_map_value(map, i);

		if (part == ENTRY_PAIR)
			item = term_tuple2(m->arena, term_map_key(map, i), item);
		list = term_cons(m->arena, item, list);
	}
	return list;
}

BUILTIN(maps_keys)
{
	return list_entries(m, args[0], ENTRY_KEY);
}

BUILTIN(maps_values)
{
	return list_entries(m, args[0], ENTRY_VALUE);
}

BUILTIN(maps_to_list)
{
	return list_entries(m, args[0], ENTRY_PAIR);
}

const struct builtin builtins_maps[] = {
    {"get", 2, maps_get_2}, {"get", 3, maps_get_3},       {"is_key", 2, maps_is_key},
    {"keys", 1, maps_keys}, {"to_list", 1, maps_to_list}, {"values", 1, maps_values},
    {NULL, 0, NULL},
};
