#include "mcp/schema_rules.h"

#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/schema.h"

/* --- Keywords for any type ------------------------------------------------------------------- */

static bool is_whole(const json_t *v)
{
	return json_is_integer(v) ||
	       (json_is_real(v) && floor(json_real_value(v)) == json_real_value(v));
}

static bool is_type(const json_t *v, const char *type)
{
	switch (json_typeof(v)) {
	case JSON_OBJECT:
		return strcmp(type, "object") == 0;
	case JSON_ARRAY:
		return strcmp(type, "array") == 0;
	case JSON_STRING:
		return strcmp(type, "string") == 0;
	case JSON_INTEGER:
	case JSON_REAL:
		return strcmp(type, "number") == 0 || (strcmp(type, "integer") == 0 && is_whole(v));
	case JSON_TRUE:
	case JSON_FALSE:
		return strcmp(type, "boolean") == 0;
	case JSON_NULL:
		return strcmp(type, "null") == 0;
	}
	return false;
}

static bool keeps_type(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                       json_t *value)
{
	const json_t *type;
	size_t i;

	(void)schema;
	if (json_is_string(says))
		return is_type(value, json_string_value(says)) ||
		       check_fails(c, at, "must be %s %s",
		                   strchr("aeio", json_string_value(says)[0]) != NULL ? "an" : "a",
		                   json_string_value(says));
	json_array_foreach (says, i, type) {
		if (json_is_string(type) && is_type(value, json_string_value(type)))
			return true;
	}
	return check_fails(c, at, "has none of the types that it may have");
}

/* NOLINTBEGIN(misc-no-recursion): messages have a greatest depth */
/* Compare numbers by value, so that 1 equals 1.0. */
static bool is_same_number(const json_t *a, const json_t *b)
{
	return json_is_integer(a) && json_is_integer(b)
	           ? json_integer_value(a) == json_integer_value(b)
	           : json_number_value(a) == json_number_value(b);
}

static bool is_equal(struct check *c, json_t *a, json_t *b);

static bool has_equal_parts(struct check *c, json_t *a, json_t *b)
{
	const char *key;
	json_t *part;
	size_t i;

	json_array_foreach (a, i, part) {
		if (i >= json_array_size(b) || !check_charge(c, CHECK_WORK_PER_VALUE) ||
		    !is_equal(c, part, json_array_get(b, i)))
			return false;
	}
	json_object_foreach (a, key, part) {
		json_t *other = json_object_get(b, key);

		if (!check_charge(c, CHECK_WORK_PER_VALUE + strlen(key)) || other == NULL ||
		    !is_equal(c, part, other))
			return false;
	}
	return json_array_size(a) == json_array_size(b) &&
	       json_object_size(a) == json_object_size(b);
}

static bool is_equal(struct check *c, json_t *a, json_t *b)
{
	enum { BYTES_PER_UNIT = 32 }; /* memcmp() is that much faster than a scan */
	const size_t len =
	    json_string_length(a) == json_string_length(b) ? json_string_length(a) : 0;

	if (!check_charge(c, 1 + len / BYTES_PER_UNIT))
		return false;
	if (json_is_number(a) && json_is_number(b))
		return is_same_number(a, b);
	if (json_typeof(a) != json_typeof(b))
		return false;
	return json_is_array(a) || json_is_object(a) ? has_equal_parts(c, a, b)
	                                             : json_equal(a, b) == 1;
}

/* NOLINTEND(misc-no-recursion) */

static bool keeps_enum(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                       json_t *value)
{
	json_t *one;
	char *list;
	size_t i;

	(void)schema;
	json_array_foreach (says, i, one) {
		if (is_equal(c, one, value))
			return true;
	}
	if (c->quiet > 0)
		return false;
	list = json_dumps(says, JSON_COMPACT | JSON_ENCODE_ANY);
	(void)check_fails(c, at, "must be one of %.200s", list == NULL ? "some values" : list);
	free(list);
	return false;
}

static bool keeps_const(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                        json_t *value)
{
	(void)schema;
	return is_equal(c, says, value) ||
	       check_fails(c, at, "must be the one value that is allowed");
}

/* --- Numbers ------------------------------------------------------------------------------ */

/* Return -1, 0 or 1 as a is less than, equal to or greater than b. Exact for two integers, even
 * above 2^53. */
static int compare(const json_t *a, const json_t *b)
{
	if (json_is_integer(a) && json_is_integer(b))
		return (json_integer_value(a) > json_integer_value(b)) -
		       (json_integer_value(a) < json_integer_value(b));
	return (json_number_value(a) > json_number_value(b)) -
	       (json_number_value(a) < json_number_value(b));
}

static bool is_ordered(struct check *c, const struct spot *at, json_t *says, json_t *value,
                       const char *rule)
{
	const bool from_below = strstr(rule, "inimum") != NULL;
	const bool open = rule[0] == 'e';
	int order;

	if (!json_is_number(value) || !json_is_number(says))
		return true;
	order = from_below ? compare(value, says) : compare(says, value);
	return order > 0 || (order == 0 && !open) ||
	       check_fails(c, at, "must be %s %.17g",
	                   from_below ? open ? "more than" : "at least"
	                   : open     ? "less than"
	                              : "at most",
	                   json_number_value(says));
}

#define ORDER(name, keyword)                                                                   \
	static bool name(struct check *c, const struct spot *at, json_t *says, json_t *schema, \
	                 json_t *value)                                                        \
	{                                                                                      \
		(void)schema;                                                                  \
		return is_ordered(c, at, says, value, keyword);                                \
	}
ORDER(keeps_minimum, "minimum")
ORDER(keeps_maximum, "maximum")
ORDER(keeps_exclusive_minimum, "exclusiveMinimum")
ORDER(keeps_exclusive_maximum, "exclusiveMaximum")

static bool keeps_multiple(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                           json_t *value)
{
	double times;

	(void)schema;
	if (!json_is_number(value) || !json_is_number(says) || json_number_value(says) <= 0)
		return true;
	if (json_is_integer(value) && json_is_integer(says))
		return json_integer_value(value) % json_integer_value(says) == 0 ||
		       check_fails(c, at, "must be a multiple of %" JSON_INTEGER_FORMAT,
		                   json_integer_value(says));
	times = json_number_value(value) / json_number_value(says);
	return (isfinite(times) && floor(times) == times) ||
	       check_fails(c, at, "must be a multiple of %.17g", json_number_value(says));
}

/* --- Length and size limits ------------------------------------------------------------------ */

/* Count the code points in a string. Jansson guarantees valid UTF-8. */
static size_t length_of(const json_t *text)
{
	const char *at = json_string_value(text);
	size_t n = 0;

	for (size_t i = 0; i < json_string_length(text); i++)
		n += ((unsigned char)at[i] & 0xc0) != 0x80;
	return n;
}

static bool has_size(struct check *c, const struct spot *at, const json_t *says, size_t size,
                     const char *what)
{
	const bool at_least = what[0] == '+';
	const double limit = json_number_value(says);

	if (!json_is_number(says) || (at_least ? (double)size >= limit : (double)size <= limit))
		return true;
	return check_fails(c, at, "must have at %s %.17g %s", at_least ? "least" : "most", limit,
	                   what + 1);
}

#define SIZE(name, kind, size, what)                                                            \
	static bool name(struct check *c, const struct spot *at, json_t *says, json_t *schema,  \
	                 json_t *value)                                                         \
	{                                                                                       \
		(void)schema;                                                                   \
		return !json_is_##kind(value) || (check_charge(c, json_string_length(value)) && \
		                                  has_size(c, at, says, size(value), what));    \
	}
SIZE(keeps_min_length, string, length_of, "+characters")
SIZE(keeps_max_length, string, length_of, "-characters")
SIZE(keeps_min_items, array, json_array_size, "+items")
SIZE(keeps_max_items, array, json_array_size, "-items")
SIZE(keeps_min_properties, object, json_object_size, "+properties")
SIZE(keeps_max_properties, object, json_object_size, "-properties")

static bool keeps_pattern(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                          json_t *value)
{
	(void)schema;
	return !json_is_string(value) || !json_is_string(says) ||
	       check_pattern(c, json_string_value(says), json_string_value(value),
	                     json_string_length(value)) ||
	       check_fails(c, at, "must match %.200s", json_string_value(says));
}

/* --- Arrays ------------------------------------------------------------------------------- */

/* Validate the leading items against one schema each: prefixItems, or the array form of items
 * before draft 2020-12. */
static bool keeps_prefix(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                         json_t *value)
{
	json_t *one;
	size_t i;

	(void)schema;
	if (!json_is_array(value))
		return true;
	json_array_foreach (says, i, one) {
		const struct spot inner = {.outer = at, .index = i};

		if (i < json_array_size(value) &&
		    !check_value(c, &inner, one, json_array_get(value, i)))
			return false;
	}
	return true;
}

static bool keeps_items(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                        json_t *value)
{
	if (json_is_array(says))
		return keeps_prefix(c, at, says, schema, value);
	if (!json_is_array(value))
		return true;
	for (size_t i = json_array_size(json_object_get(schema, "prefixItems"));
	     i < json_array_size(value); i++) {
		const struct spot inner = {.outer = at, .index = i};

		if (!check_value(c, &inner, says, json_array_get(value, i)))
			return false;
	}
	return true;
}

static bool keeps_contains(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                           json_t *value)
{
	const json_t *min = json_object_get(schema, "minContains");
	const json_t *max = json_object_get(schema, "maxContains");
	json_t *item;
	double n = 0;
	size_t i;

	if (!json_is_array(value))
		return true;
	json_array_foreach (value, i, item)
		n += check_quietly(c, at, says, item);
	if (n < (json_is_number(min) ? json_number_value(min) : 1))
		return check_fails(c, at, "has too few of the items that it must contain");
	return !json_is_number(max) || n <= json_number_value(max) ||
	       check_fails(c, at, "has too many of the items that it must contain");
}

static bool keeps_unique(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                         json_t *value)
{
	(void)schema;
	if (!json_is_array(value) || !json_is_true(says))
		return true;
	for (size_t i = 0; i < json_array_size(value); i++) {
		for (size_t j = 0; j < i; j++) {
			if (!check_step(c))
				return false;
			if (is_equal(c, json_array_get(value, i), json_array_get(value, j)))
				return check_fails(c, at, "items %zu and %zu are the same", j, i);
		}
	}
	return true;
}

/* --- Objects ------------------------------------------------------------------------------ */

static bool keeps_required(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                           json_t *value)
{
	const json_t *name;
	size_t i;

	(void)schema;
	if (!json_is_object(value))
		return true;
	json_array_foreach (says, i, name) {
		if (json_is_string(name) && json_object_get(value, json_string_value(name)) == NULL)
			return check_fails(c, at, "%.200s is missing", json_string_value(name));
	}
	return true;
}

static bool keeps_properties(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                             json_t *value)
{
	const char *name;
	json_t *one;

	(void)schema;
	json_object_foreach (says, name, one) {
		const struct spot inner = {.outer = at, .key = name};
		json_t *property = json_object_get(value, name);

		if (property != NULL && !check_value(c, &inner, one, property))
			return false;
	}
	return true;
}

static bool keeps_patterns(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                           json_t *value)
{
	const char *pattern;
	const char *name;
	json_t *property;
	json_t *one;

	(void)schema;
	json_object_foreach (says, pattern, one) {
		json_object_foreach (value, name, property) {
			const struct spot inner = {.outer = at, .key = name};

			if (c->exhausted)
				return false;
			if (check_pattern(c, pattern, name, strlen(name)) &&
			    !check_value(c, &inner, one, property))
				return false;
		}
	}
	return true;
}

static bool is_named(struct check *c, json_t *schema, const char *name)
{
	const char *pattern;
	json_t *one;

	if (json_object_get(json_object_get(schema, "properties"), name) != NULL)
		return true;
	json_object_foreach (json_object_get(schema, "patternProperties"), pattern, one) {
		if (check_pattern(c, pattern, name, strlen(name)))
			return true;
	}
	return false;
}

static bool keeps_additional(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                             json_t *value)
{
	json_t *property;
	const char *name;

	json_object_foreach (value, name, property) {
		const struct spot inner = {.outer = at, .key = name};

		if (!check_charge(c, CHECK_WORK_PER_VALUE + strlen(name)))
			return false;
		if (is_named(c, schema, name))
			continue;
		if (json_is_false(says))
			return check_fails(c, at, "has no property %.200s", name);
		if (!check_value(c, &inner, says, property))
			return false;
	}
	return true;
}

static bool keeps_names(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                        json_t *value)
{
	json_t *property;
	const char *name;
	bool keeps = true;

	(void)schema;
	json_object_foreach (value, name, property) {
		json_t *text = json_string(name);

		keeps = text != NULL && check_charge(c, strlen(name)) &&
		        check_quietly(c, at, says, text);
		json_decref(text);
		if (!keeps)
			return check_fails(c, at, "must not have a property named %.200s", name);
	}
	return true;
}

static bool keeps_dependent_required(struct check *c, const struct spot *at, json_t *says,
                                     json_t *schema, json_t *value)
{
	const char *name;
	json_t *needs;

	json_object_foreach (says, name, needs) {
		if (json_object_get(value, name) != NULL &&
		    !keeps_required(c, at, needs, schema, value))
			return false;
	}
	return true;
}

static bool keeps_dependent_schemas(struct check *c, const struct spot *at, json_t *says,
                                    json_t *schema, json_t *value)
{
	const char *name;
	json_t *one;

	(void)schema;
	json_object_foreach (says, name, one) {
		if (json_object_get(value, name) != NULL && !check_value(c, at, one, value))
			return false;
	}
	return true;
}

/* --- Schema composition ---------------------------------------------------------------------- */

static bool keeps_all(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                      json_t *value)
{
	json_t *one;
	size_t i;

	(void)schema;
	json_array_foreach (says, i, one) {
		if (!check_value(c, at, one, value))
			return false;
	}
	return true;
}

static size_t count_kept(struct check *c, const struct spot *at, json_t *says, json_t *value,
                         size_t enough)
{
	size_t kept = 0;
	json_t *one;
	size_t i;

	json_array_foreach (says, i, one) {
		if (kept < enough)
			kept += check_quietly(c, at, one, value);
	}
	return kept;
}

static bool keeps_any(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                      json_t *value)
{
	(void)schema;
	return count_kept(c, at, says, value, 1) == 1 ||
	       check_fails(c, at, "fits none of the forms that it may have");
}

static bool keeps_one(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                      json_t *value)
{
	const size_t kept = count_kept(c, at, says, value, 2);

	(void)schema;
	return kept == 1 || check_fails(c, at, "fits %s of the forms of which it must have one",
	                                kept == 0 ? "none" : "several");
}

static bool keeps_not(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                      json_t *value)
{
	(void)schema;
	return !check_quietly(c, at, says, value) ||
	       check_fails(c, at, "has a form that is excluded");
}

static bool keeps_if(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                     json_t *value)
{
	json_t *next = json_object_get(schema, check_quietly(c, at, says, value) ? "then" : "else");

	return next == NULL || check_value(c, at, next, value);
}

static bool keeps_ref(struct check *c, const struct spot *at, json_t *says, json_t *schema,
                      json_t *value)
{
	json_t *target = json_is_string(says) ? check_target(c, json_string_value(says)) : NULL;

	(void)schema;
	return target == NULL || check_value(c, at, target, value);
}

/* Sorted by keyword for bsearch(). */
static const struct rule rules[] = {
    {"$defs", HOLDS_MAP, NULL},
    {"$ref", HOLDS_NONE, keeps_ref},
    {"additionalProperties", HOLDS_SCHEMA, keeps_additional},
    {"allOf", HOLDS_LIST, keeps_all},
    {"anyOf", HOLDS_LIST, keeps_any},
    {"const", HOLDS_NONE, keeps_const},
    {"contains", HOLDS_SCHEMA, keeps_contains},
    {"definitions", HOLDS_MAP, NULL},
    {"dependentRequired", HOLDS_NONE, keeps_dependent_required},
    {"dependentSchemas", HOLDS_MAP, keeps_dependent_schemas},
    {"else", HOLDS_SCHEMA, NULL},
    {"enum", HOLDS_NONE, keeps_enum},
    {"exclusiveMaximum", HOLDS_NONE, keeps_exclusive_maximum},
    {"exclusiveMinimum", HOLDS_NONE, keeps_exclusive_minimum},
    {"if", HOLDS_SCHEMA, keeps_if},
    {"items", HOLDS_SCHEMA, keeps_items},
    {"maxItems", HOLDS_NONE, keeps_max_items},
    {"maxLength", HOLDS_NONE, keeps_max_length},
    {"maxProperties", HOLDS_NONE, keeps_max_properties},
    {"maximum", HOLDS_NONE, keeps_maximum},
    {"minItems", HOLDS_NONE, keeps_min_items},
    {"minLength", HOLDS_NONE, keeps_min_length},
    {"minProperties", HOLDS_NONE, keeps_min_properties},
    {"minimum", HOLDS_NONE, keeps_minimum},
    {"multipleOf", HOLDS_NONE, keeps_multiple},
    {"not", HOLDS_SCHEMA, keeps_not},
    {"oneOf", HOLDS_LIST, keeps_one},
    {"pattern", HOLDS_NONE, keeps_pattern},
    {"patternProperties", HOLDS_PATTERN, keeps_patterns},
    {"prefixItems", HOLDS_LIST, keeps_prefix},
    {"properties", HOLDS_MAP, keeps_properties},
    {"propertyNames", HOLDS_SCHEMA, keeps_names},
    {"required", HOLDS_NONE, keeps_required},
    {"then", HOLDS_SCHEMA, NULL},
    {"type", HOLDS_NONE, keeps_type},
    {"uniqueItems", HOLDS_NONE, keeps_unique},
};

static int by_keyword(const void *keyword, const void *rule)
{
	return strcmp(keyword, ((const struct rule *)rule)->keyword);
}

const struct rule *rule_of(const char *keyword)
{
	return bsearch(keyword, rules, sizeof rules / sizeof rules[0], sizeof rules[0], by_keyword);
}
