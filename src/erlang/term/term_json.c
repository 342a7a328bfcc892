#include "erlang/term/term_json.h"

#include <stdbool.h>
#include <string.h>

#include "base/arena.h"
#include "erlang/term/term.h"

/* --- JSON to terms --------------------------------------------------------------------------- */

struct maker {
	struct arena *arena;
	enum term_json_style style;
	unsigned depth;
};

static const struct term *key_of(const struct maker *m, const char *key)
{
	return m->style == TERM_JSON_OURS ? term_atom(m->arena, key)
	                                  : term_binary(m->arena, key, strlen(key));
}

/* NOLINTBEGIN(misc-no-recursion): depth is the guard */
static const struct term *make(struct maker *m, const json_t *j);

static const struct term *map_of(struct maker *m, const json_t *j)
{
	const size_t n = json_object_size(j);
	const struct term **keys = arena_alloc(m->arena, (n + 1) * sizeof(const struct term *));
	const struct term **values = arena_alloc(m->arena, (n + 1) * sizeof(const struct term *));
	/* jansson's iterator wants it so, and changes nothing.
	 * NOLINTNEXTLINE(performance-no-int-to-ptr) */
	json_t *all = (json_t *)(uintptr_t)j;
	const char *key;
	json_t *value;
	size_t at = 0;

	if (keys == NULL || values == NULL)
		return NULL;
	json_object_foreach (all, key, value) {
		keys[at] = key_of(m, key);
		values[at] = make(m, value);
		if (values[at++] == NULL)
			return NULL;
	}
	return term_map(m->arena, keys, values, n);
}

static const struct term *list_of(struct maker *m, const json_t *j)
{
	const size_t n = json_array_size(j);
	const struct term **items = arena_alloc(m->arena, (n + 1) * sizeof(const struct term *));

	for (size_t i = 0; items != NULL && i < n; i++) {
		items[i] = make(m, json_array_get(j, i));
		if (items[i] == NULL)
			return NULL;
	}
	return items == NULL ? NULL : term_list(m->arena, items, n);
}

static const struct term *make(struct maker *m, const json_t *j)
{
	const struct term *t = NULL;

	if (j == NULL || m->depth == TERM_JSON_DEPTH_MAX)
		return NULL;
	switch (json_typeof(j)) {
	case JSON_OBJECT:
		m->depth++;
		t = map_of(m, j);
		m->depth--;
		return t;
	case JSON_ARRAY:
		m->depth++;
		t = list_of(m, j);
		m->depth--;
		return t;
	case JSON_STRING:
		return term_binary(m->arena, json_string_value(j), json_string_length(j));
	case JSON_INTEGER:
		return term_int(m->arena, json_integer_value(j));
	case JSON_REAL:
		return term_float(m->arena, json_real_value(j));
	case JSON_TRUE:
	case JSON_FALSE:
		return term_bool(m->arena, json_is_true(j));
	default:
		return term_atom(m->arena, m->style == TERM_JSON_OURS ? "undefined" : "null");
	}
}
/* NOLINTEND(misc-no-recursion) */

const struct term *term_of_json(struct arena *a, const json_t *j, enum term_json_style style)
{
	struct maker m = {.arena = a, .style = style};

	return make(&m, j);
}

/* --- Terms to JSON --------------------------------------------------------------------------- */

static json_t *json_of_atom(const struct term *t)
{
	if (term_is_atom(t, "true"))
		return json_true();
	if (term_is_atom(t, "false"))
		return json_false();
	return term_is_atom(t, "null") ? json_null() : json_string(term_atom_text(t));
}

static json_t *json_of_binary(const struct term *t)
{
	const struct term_bytes b = term_binary_bytes(t);

	if (b.len == 0)
		return json_string("");
	return b.tail == 8 ? json_stringn((const char *)b.base, b.len) : NULL;
}

/* NOLINTBEGIN(misc-no-recursion): depth is the guard */
static json_t *json_at(const struct term *t, unsigned depth);

static json_t *array_of(const struct term *t, unsigned depth)
{
	json_t *array = term_length(t) < 0 ? NULL : json_array();

	for (; array != NULL && term_type(t) == TERM_CONS; t = term_tail(t)) {
		/* json_array_append_new() steals the reference even on failure, and fails if the
		 * value is NULL. */
		if (json_array_append_new(array, json_at(term_head(t), depth)) != 0) {
			json_decref(array);
			array = NULL;
		}
	}
	return array;
}

static bool set_key(json_t *object, const struct term *key, json_t *value)
{
	char name[ATOM_BYTES_MAX + 1];
	size_t len;

	if (term_text(key, name, sizeof name, &len) == ST_OK && strlen(name) == len)
		return json_object_set_new(object, name, value) == 0;
	json_decref(value);
	return false;
}

static json_t *object_of(const struct term *t, unsigned depth)
{
	json_t *object = json_object();

	for (size_t i = 0; object != NULL && i < term_map_size(t); i++) {
		if (!set_key(object, term_map_key(t, i), json_at(term_map_value(t, i), depth))) {
			json_decref(object);
			object = NULL;
		}
	}
	return object;
}

static json_t *json_at(const struct term *t, unsigned depth)
{
	if (depth == TERM_JSON_DEPTH_MAX)
		return NULL;
	switch (term_type(t)) {
	case TERM_INT:
		return json_integer(term_int_value(t));
	case TERM_FLOAT:
		return json_real(term_float_value(t));
	case TERM_ATOM:
		return json_of_atom(t);
	case TERM_BINARY:
		return json_of_binary(t);
	case TERM_NIL:
	case TERM_CONS:
		return array_of(t, depth + 1);
	case TERM_MAP:
		return object_of(t, depth + 1);
	default:
		return NULL;
	}
}
/* NOLINTEND(misc-no-recursion) */

json_t *json_of_term(const struct term *t)
{
	return json_at(t, 0);
}
