#include "erlang/term/term_json.h"

#include <stdbool.h>
#include <string.h>

#include "erlang/term/term.h"
#include "lib/base/arena.h"

/* --- JSON to terms --------------------------------------------------------------------------- */

struct converter {
	struct arena *arena;
	enum term_json_style style;
	unsigned depth;
};

static const struct term *key_to_term(const struct converter *conv, const char *key)
{
	return conv->style == TERM_JSON_ATOM_KEYS ? term_atom(conv->arena, key)
	                                          : term_binary(conv->arena, key, strlen(key));
}

/* NOLINTBEGIN(misc-no-recursion): the depth is limited */
static const struct term *value_to_term(struct converter *conv, const json_t *j);

static const struct term *object_to_map(struct converter *conv, const json_t *j)
{
	const size_t n = json_object_size(j);
	const struct term **keys = arena_alloc(conv->arena, (n + 1) * sizeof(const struct term *));
	const struct term **values =
	    arena_alloc(conv->arena, (n + 1) * sizeof(const struct term *));
	/* Jansson's iterator takes a non-const pointer but does not modify the object.
	 * NOLINTNEXTLINE(performance-no-int-to-ptr) */
	json_t *object = (json_t *)(uintptr_t)j;
	const char *key;
	json_t *value;
	size_t at = 0;

	if (keys == NULL || values == NULL)
		return NULL;
	json_object_foreach (object, key, value) {
		keys[at] = key_to_term(conv, key);
		values[at] = value_to_term(conv, value);
		if (values[at++] == NULL)
			return NULL;
	}
	return term_map(conv->arena, keys, values, n);
}

static const struct term *array_to_list(struct converter *conv, const json_t *j)
{
	const size_t n = json_array_size(j);
	const struct term **items = arena_alloc(conv->arena, (n + 1) * sizeof(const struct term *));

	for (size_t i = 0; items != NULL && i < n; i++) {
		items[i] = value_to_term(conv, json_array_get(j, i));
		if (items[i] == NULL)
			return NULL;
	}
	return items == NULL ? NULL : term_list(conv->arena, items, n);
}

static const struct term *value_to_term(struct converter *conv, const json_t *j)
{
	const struct term *t = NULL;

	if (j == NULL || conv->depth == TERM_JSON_DEPTH_MAX)
		return NULL;
	switch (json_typeof(j)) {
	case JSON_OBJECT:
		conv->depth++;
		t = object_to_map(conv, j);
		conv->depth--;
		return t;
	case JSON_ARRAY:
		conv->depth++;
		t = array_to_list(conv, j);
		conv->depth--;
		return t;
	case JSON_STRING:
		return term_binary(conv->arena, json_string_value(j), json_string_length(j));
	case JSON_INTEGER:
		return term_int(conv->arena, json_integer_value(j));
	case JSON_REAL:
		return term_float(conv->arena, json_real_value(j));
	case JSON_TRUE:
	case JSON_FALSE:
		return term_bool(conv->arena, json_is_true(j));
	default:
		return term_atom(conv->arena,
		                 conv->style == TERM_JSON_ATOM_KEYS ? "undefined" : "null");
	}
}
/* NOLINTEND(misc-no-recursion) */

const struct term *term_from_json(struct arena *a, const json_t *j, enum term_json_style style)
{
	struct converter conv = {.arena = a, .style = style};

	return value_to_term(&conv, j);
}

/* --- Terms to JSON --------------------------------------------------------------------------- */

static json_t *atom_to_json(const struct term *t)
{
	if (term_is_atom(t, "true"))
		return json_true();
	if (term_is_atom(t, "false"))
		return json_false();
	return term_is_atom(t, "null") ? json_null() : json_string(term_atom_text(t));
}

static json_t *binary_to_json(const struct term *t)
{
	const struct term_bytes b = term_binary_bytes(t);

	if (b.len == 0)
		return json_string("");
	return b.tail_bits == 8 ? json_stringn((const char *)b.base, b.len) : NULL;
}

/* NOLINTBEGIN(misc-no-recursion): the depth is limited */
static json_t *subterm_to_json(const struct term *t, unsigned depth);

static json_t *list_to_array(const struct term *t, unsigned depth)
{
	json_t *array = term_length(t) < 0 ? NULL : json_array();

	for (; array != NULL && term_type(t) == TERM_CONS; t = term_tail(t)) {
		/* json_array_append_new() steals the reference even on failure, and fails if the
		 * value is NULL. */
		if (json_array_append_new(array, subterm_to_json(term_head(t), depth)) != 0) {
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

static json_t *map_to_object(const struct term *t, unsigned depth)
{
	json_t *object = json_object();

	for (size_t i = 0; object != NULL && i < term_map_size(t); i++) {
		if (!set_key(object, term_map_key(t, i),
		             subterm_to_json(term_map_value(t, i), depth))) {
			json_decref(object);
			object = NULL;
		}
	}
	return object;
}

static json_t *subterm_to_json(const struct term *t, unsigned depth)
{
	if (depth == TERM_JSON_DEPTH_MAX)
		return NULL;
	switch (term_type(t)) {
	case TERM_INT:
		return json_integer(term_int_value(t));
	case TERM_FLOAT:
		return json_real(term_float_value(t));
	case TERM_ATOM:
		return atom_to_json(t);
	case TERM_BINARY:
		return binary_to_json(t);
	case TERM_NIL:
	case TERM_CONS:
		return list_to_array(t, depth + 1);
	case TERM_MAP:
		return map_to_object(t, depth + 1);
	default:
		return NULL;
	}
}
/* NOLINTEND(misc-no-recursion) */

json_t *term_to_json(const struct term *t)
{
	return subterm_to_json(t, 0);
}
