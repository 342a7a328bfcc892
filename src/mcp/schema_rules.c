#include "mcp/schema_rules.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"

/* --- Keywords for any type ------------------------------------------------------------------- */

static bool is_integral(const json_t *v)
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
		return strcmp(type, "number") == 0 ||
		       (strcmp(type, "integer") == 0 && is_integral(v));
	case JSON_TRUE:
	case JSON_FALSE:
		return strcmp(type, "boolean") == 0;
	case JSON_NULL:
		return strcmp(type, "null") == 0;
	}
	return false;
}

static bool validate_type(struct validator *v, const struct value_path *path, json_t *operand,
                          json_t *schema, json_t *value)
{
	const json_t *type;
	size_t i;

	(void)schema;
	if (json_is_string(operand))
		return is_type(value, json_string_value(operand)) ||
		       validator_fail(v, path, "must be %s %s",
		                      strchr("aeio", json_string_value(operand)[0]) != NULL ? "an"
		                                                                            : "a",
		                      json_string_value(operand));
	json_array_foreach (operand, i, type) {
		if (json_is_string(type) && is_type(value, json_string_value(type)))
			return true;
	}
	return validator_fail(v, path, "does not match any of the allowed types");
}

/* NOLINTBEGIN(misc-no-recursion): messages have a depth limit */
/* Compare numbers by value, so that 1 equals 1.0. */
static bool is_same_number(const json_t *a, const json_t *b)
{
	return json_is_integer(a) && json_is_integer(b)
	           ? json_integer_value(a) == json_integer_value(b)
	           : json_number_value(a) == json_number_value(b);
}

static bool is_equal(struct validator *v, json_t *a, json_t *b);

static bool has_equal_children(struct validator *v, json_t *a, json_t *b)
{
	const char *key;
	json_t *child;
	size_t i;

	json_array_foreach (a, i, child) {
		if (i >= json_array_size(b) || !validator_charge(v, SCHEMA_WORK_PER_VALUE) ||
		    !is_equal(v, child, json_array_get(b, i)))
			return false;
	}
	json_object_foreach (a, key, child) {
		json_t *other = json_object_get(b, key);

		if (!validator_charge(v, SCHEMA_WORK_PER_VALUE + strlen(key)) || other == NULL ||
		    !is_equal(v, child, other))
			return false;
	}
	return json_array_size(a) == json_array_size(b) &&
	       json_object_size(a) == json_object_size(b);
}

static bool is_equal(struct validator *v, json_t *a, json_t *b)
{
	enum { BYTES_PER_UNIT = 32 }; /* memcmp() is that much faster than a scan */
	const size_t len =
	    json_string_length(a) == json_string_length(b) ? json_string_length(a) : 0;

	if (!validator_charge(v, 1 + len / BYTES_PER_UNIT))
		return false;
	if (json_is_number(a) && json_is_number(b))
		return is_same_number(a, b);
	if (json_typeof(a) != json_typeof(b))
		return false;
	return json_is_array(a) || json_is_object(a) ? has_equal_children(v, a, b)
	                                             : json_equal(a, b) == 1;
}

/* NOLINTEND(misc-no-recursion) */

static bool validate_enum(struct validator *v, const struct value_path *path, json_t *operand,
                          json_t *schema, json_t *value)
{
	json_t *allowed;
	char *list;
	size_t i;

	(void)schema;
	json_array_foreach (operand, i, allowed) {
		if (is_equal(v, allowed, value))
			return true;
	}
	if (v->quiet > 0)
		return false;
	list = json_dumps(operand, JSON_COMPACT | JSON_ENCODE_ANY);
	(void)validator_fail(v, path, "must be one of %.200s",
	                     list == NULL ? "the enum values" : list);
	free(list);
	return false;
}

static bool validate_const(struct validator *v, const struct value_path *path, json_t *operand,
                           json_t *schema, json_t *value)
{
	char *text;

	(void)schema;
	if (is_equal(v, operand, value))
		return true;
	if (v->quiet > 0)
		return false;
	text = json_dumps(operand, JSON_COMPACT | JSON_ENCODE_ANY);
	(void)validator_fail(v, path, "must equal %.200s", text == NULL ? "the const value" : text);
	free(text);
	return false;
}

/* --- Numbers ------------------------------------------------------------------------------ */

/* Return -1, 0 or 1 as a is less than, equal to or greater than b. Exact for two integers, even
 * above 2^53. */
static int compare_numbers(const json_t *a, const json_t *b)
{
	if (json_is_integer(a) && json_is_integer(b))
		return (json_integer_value(a) > json_integer_value(b)) -
		       (json_integer_value(a) < json_integer_value(b));
	return (json_number_value(a) > json_number_value(b)) -
	       (json_number_value(a) < json_number_value(b));
}

static const char *describe_bound(bool is_minimum, bool exclusive)
{
	if (is_minimum)
		return exclusive ? "more than" : "at least";
	return exclusive ? "less than" : "at most";
}

static bool validate_bound(struct validator *v, const struct value_path *path, json_t *operand,
                           json_t *value, const char *rule)
{
	const bool is_minimum = strstr(rule, "inimum") != NULL;
	const bool exclusive = rule[0] == 'e';
	int order;

	if (!json_is_number(value) || !json_is_number(operand))
		return true;
	order = is_minimum ? compare_numbers(value, operand) : compare_numbers(operand, value);
	return order > 0 || (order == 0 && !exclusive) ||
	       validator_fail(v, path, "must be %s %.17g", describe_bound(is_minimum, exclusive),
	                      json_number_value(operand));
}

#define DEFINE_BOUND_RULE(name, keyword)                                                    \
	static bool name(struct validator *c, const struct value_path *at, json_t *operand, \
	                 json_t *schema, json_t *value)                                     \
	{                                                                                   \
		(void)schema;                                                               \
		return validate_bound(c, at, operand, value, keyword);                      \
	}
DEFINE_BOUND_RULE(validate_minimum, "minimum")
DEFINE_BOUND_RULE(validate_maximum, "maximum")
DEFINE_BOUND_RULE(validate_exclusive_minimum, "exclusiveMinimum")
DEFINE_BOUND_RULE(validate_exclusive_maximum, "exclusiveMaximum")

static bool validate_multiple_of(struct validator *v, const struct value_path *path,
                                 json_t *operand, json_t *schema, json_t *value)
{
	double quotient;

	(void)schema;
	if (!json_is_number(value) || !json_is_number(operand) || json_number_value(operand) <= 0)
		return true;
	if (json_is_integer(value) && json_is_integer(operand))
		return json_integer_value(value) % json_integer_value(operand) == 0 ||
		       validator_fail(v, path, "must be a multiple of %" JSON_INTEGER_FORMAT,
		                      json_integer_value(operand));
	quotient = json_number_value(value) / json_number_value(operand);
	return (isfinite(quotient) && floor(quotient) == quotient) ||
	       validator_fail(v, path, "must be a multiple of %.17g", json_number_value(operand));
}

/* --- Length and size limits ------------------------------------------------------------------ */

/* Count the code points in a string. Jansson guarantees valid UTF-8. */
static size_t utf8_length(const json_t *text)
{
	const char *bytes = json_string_value(text);
	size_t n = 0;

	for (size_t i = 0; i < json_string_length(text); i++)
		n += ((unsigned char)bytes[i] & 0xc0) != 0x80;
	return n;
}

static bool validate_size(struct validator *v, const struct value_path *path, const json_t *operand,
                          size_t size, const char *what)
{
	const bool at_least = what[0] == '+';
	const double limit = json_number_value(operand);
	const bool within_limit = at_least ? (double)size >= limit : (double)size <= limit;

	if (!json_is_number(operand) || within_limit)
		return true;
	return validator_fail(v, path, "must have at %s %.17g %s", at_least ? "least" : "most",
	                      limit, what + 1);
}

#define DEFINE_SIZE_RULE(name, kind, size, what)                                            \
	static bool name(struct validator *c, const struct value_path *at, json_t *operand, \
	                 json_t *schema, json_t *value)                                     \
	{                                                                                   \
		(void)schema;                                                               \
		return !json_is_##kind(value) ||                                            \
		       (validator_charge(c, json_string_length(value)) &&                   \
		        validate_size(c, at, operand, size(value), what));                  \
	}
DEFINE_SIZE_RULE(validate_min_length, string, utf8_length, "+characters")
DEFINE_SIZE_RULE(validate_max_length, string, utf8_length, "-characters")
DEFINE_SIZE_RULE(validate_min_items, array, json_array_size, "+items")
DEFINE_SIZE_RULE(validate_max_items, array, json_array_size, "-items")
DEFINE_SIZE_RULE(validate_min_properties, object, json_object_size, "+properties")
DEFINE_SIZE_RULE(validate_max_properties, object, json_object_size, "-properties")

static bool validate_pattern(struct validator *v, const struct value_path *path, json_t *operand,
                             json_t *schema, json_t *value)
{
	(void)schema;
	return !json_is_string(value) || !json_is_string(operand) ||
	       validator_match_pattern(v, json_string_value(operand), json_string_value(value),
	                               json_string_length(value)) ||
	       validator_fail(v, path, "must match %.200s", json_string_value(operand));
}

/* --- Arrays ------------------------------------------------------------------------------- */

/* Validate the leading items against one schema each: prefixItems, or the array form of items
 * before draft 2020-12. */
static bool validate_prefix_items(struct validator *v, const struct value_path *path,
                                  json_t *operand, json_t *schema, json_t *value)
{
	json_t *subschema;
	size_t i;

	(void)schema;
	if (!json_is_array(value))
		return true;
	json_array_foreach (operand, i, subschema) {
		const struct value_path child_path = {.parent = path, .index = i};

		if (i < json_array_size(value) &&
		    !validator_check(v, &child_path, subschema, json_array_get(value, i)))
			return false;
	}
	return true;
}

static bool validate_items(struct validator *v, const struct value_path *path, json_t *operand,
                           json_t *schema, json_t *value)
{
	if (json_is_array(operand))
		return validate_prefix_items(v, path, operand, schema, value);
	if (!json_is_array(value))
		return true;
	for (size_t i = json_array_size(json_object_get(schema, "prefixItems"));
	     i < json_array_size(value); i++) {
		const struct value_path child_path = {.parent = path, .index = i};

		if (!validator_check(v, &child_path, operand, json_array_get(value, i)))
			return false;
	}
	return true;
}

static bool validate_contains(struct validator *v, const struct value_path *path, json_t *operand,
                              json_t *schema, json_t *value)
{
	const json_t *min = json_object_get(schema, "minContains");
	const json_t *max = json_object_get(schema, "maxContains");
	const double required = json_is_number(min) ? json_number_value(min) : 1;
	json_t *item;
	double n = 0;
	size_t i;

	if (!json_is_array(value))
		return true;
	json_array_foreach (value, i, item)
		n += validator_try(v, path, operand, item);
	if (n < required)
		return validator_fail(v, path, "has too few items matching the contains schema");
	return !json_is_number(max) || n <= json_number_value(max) ||
	       validator_fail(v, path, "has too many items matching the contains schema");
}

static bool validate_unique_items(struct validator *v, const struct value_path *path,
                                  json_t *operand, json_t *schema, json_t *value)
{
	(void)schema;
	if (!json_is_array(value) || !json_is_true(operand))
		return true;
	for (size_t i = 0; i < json_array_size(value); i++) {
		for (size_t j = 0; j < i; j++) {
			if (!validator_step(v))
				return false;
			if (is_equal(v, json_array_get(value, i), json_array_get(value, j)))
				return validator_fail(v, path, "items %zu and %zu are the same", j,
				                      i);
		}
	}
	return true;
}

/* --- Objects ------------------------------------------------------------------------------ */

static bool validate_required(struct validator *v, const struct value_path *path, json_t *operand,
                              json_t *schema, json_t *value)
{
	const json_t *name;
	size_t i;

	(void)schema;
	if (!json_is_object(value))
		return true;
	json_array_foreach (operand, i, name) {
		if (json_is_string(name) && json_object_get(value, json_string_value(name)) == NULL)
			return validator_fail(v, path, "%.200s is missing",
			                      json_string_value(name));
	}
	return true;
}

static bool validate_properties(struct validator *v, const struct value_path *path, json_t *operand,
                                json_t *schema, json_t *value)
{
	const char *name;
	json_t *subschema;

	(void)schema;
	json_object_foreach (operand, name, subschema) {
		const struct value_path child_path = {.parent = path, .key = name};
		json_t *property = json_object_get(value, name);

		if (property != NULL && !validator_check(v, &child_path, subschema, property))
			return false;
	}
	return true;
}

static bool validate_pattern_properties(struct validator *v, const struct value_path *path,
                                        json_t *operand, json_t *schema, json_t *value)
{
	const char *pattern;
	const char *name;
	json_t *property;
	json_t *subschema;

	(void)schema;
	json_object_foreach (operand, pattern, subschema) {
		json_object_foreach (value, name, property) {
			const struct value_path child_path = {.parent = path, .key = name};

			if (v->exhausted)
				return false;
			if (validator_match_pattern(v, pattern, name, strlen(name)) &&
			    !validator_check(v, &child_path, subschema, property))
				return false;
		}
	}
	return true;
}

static bool is_declared_property(struct validator *v, json_t *schema, const char *name)
{
	const char *pattern;
	json_t *subschema;

	if (json_object_get(json_object_get(schema, "properties"), name) != NULL)
		return true;
	json_object_foreach (json_object_get(schema, "patternProperties"), pattern, subschema) {
		if (validator_match_pattern(v, pattern, name, strlen(name)))
			return true;
	}
	return false;
}

static bool validate_additional_properties(struct validator *v, const struct value_path *path,
                                           json_t *operand, json_t *schema, json_t *value)
{
	json_t *property;
	const char *name;

	json_object_foreach (value, name, property) {
		const struct value_path child_path = {.parent = path, .key = name};

		if (!validator_charge(v, SCHEMA_WORK_PER_VALUE + strlen(name)))
			return false;
		if (is_declared_property(v, schema, name))
			continue;
		if (json_is_false(operand))
			return validator_fail(v, path, "unknown property %.200s", name);
		if (!validator_check(v, &child_path, operand, property))
			return false;
	}
	return true;
}

static bool validate_property_names(struct validator *v, const struct value_path *path,
                                    json_t *operand, json_t *schema, json_t *value)
{
	json_t *property;
	const char *name;
	bool valid = true;

	(void)schema;
	json_object_foreach (value, name, property) {
		json_auto_t *text = json_string(name);

		valid = text != NULL && validator_charge(v, strlen(name)) &&
		        validator_try(v, path, operand, text);
		if (!valid)
			return validator_fail(v, path, "must not have a property named %.200s",
			                      name);
	}
	return true;
}

static bool validate_dependent_required(struct validator *v, const struct value_path *path,
                                        json_t *operand, json_t *schema, json_t *value)
{
	const char *name;
	json_t *required;

	json_object_foreach (operand, name, required) {
		if (json_object_get(value, name) != NULL &&
		    !validate_required(v, path, required, schema, value))
			return false;
	}
	return true;
}

static bool validate_dependent_schemas(struct validator *v, const struct value_path *path,
                                       json_t *operand, json_t *schema, json_t *value)
{
	const char *name;
	json_t *subschema;

	(void)schema;
	json_object_foreach (operand, name, subschema) {
		if (json_object_get(value, name) != NULL &&
		    !validator_check(v, path, subschema, value))
			return false;
	}
	return true;
}

/* --- Schema composition ---------------------------------------------------------------------- */

static bool validate_all_of(struct validator *v, const struct value_path *path, json_t *operand,
                            json_t *schema, json_t *value)
{
	json_t *subschema;
	size_t i;

	(void)schema;
	json_array_foreach (operand, i, subschema) {
		if (!validator_check(v, path, subschema, value))
			return false;
	}
	return true;
}

static size_t count_matches(struct validator *v, const struct value_path *path, json_t *operand,
                            json_t *value, size_t limit)
{
	size_t matches = 0;
	json_t *subschema;
	size_t i;

	json_array_foreach (operand, i, subschema) {
		if (matches < limit)
			matches += validator_try(v, path, subschema, value);
	}
	return matches;
}

static bool validate_any_of(struct validator *v, const struct value_path *path, json_t *operand,
                            json_t *schema, json_t *value)
{
	(void)schema;
	return count_matches(v, path, operand, value, 1) == 1 ||
	       validator_fail(v, path, "must match at least one schema in anyOf");
}

static bool validate_one_of(struct validator *v, const struct value_path *path, json_t *operand,
                            json_t *schema, json_t *value)
{
	const size_t matches = count_matches(v, path, operand, value, 2);

	(void)schema;
	return matches == 1 ||
	       validator_fail(v, path, "must match exactly one schema in oneOf, but matches %s",
	                      matches == 0 ? "none" : "several");
}

static bool validate_not(struct validator *v, const struct value_path *path, json_t *operand,
                         json_t *schema, json_t *value)
{
	(void)schema;
	return !validator_try(v, path, operand, value) ||
	       validator_fail(v, path, "must not match the 'not' schema");
}

static bool validate_if(struct validator *v, const struct value_path *path, json_t *operand,
                        json_t *schema, json_t *value)
{
	json_t *next =
	    json_object_get(schema, validator_try(v, path, operand, value) ? "then" : "else");

	return next == NULL || validator_check(v, path, next, value);
}

static bool validate_ref(struct validator *v, const struct value_path *path, json_t *operand,
                         json_t *schema, json_t *value)
{
	json_t *target =
	    json_is_string(operand) ? validator_resolve_ref(v, json_string_value(operand)) : NULL;

	(void)schema;
	return target == NULL || validator_check(v, path, target, value);
}

/* Sorted by keyword for bsearch(). */
static const struct schema_rule rules[] = {
    {"$defs", SUBSCHEMA_MAP, NULL},
    {"$ref", SUBSCHEMA_NONE, validate_ref},
    {"additionalProperties", SUBSCHEMA_SINGLE, validate_additional_properties},
    {"allOf", SUBSCHEMA_LIST, validate_all_of},
    {"anyOf", SUBSCHEMA_LIST, validate_any_of},
    {"const", SUBSCHEMA_NONE, validate_const},
    {"contains", SUBSCHEMA_SINGLE, validate_contains},
    {"definitions", SUBSCHEMA_MAP, NULL},
    {"dependentRequired", SUBSCHEMA_NONE, validate_dependent_required},
    {"dependentSchemas", SUBSCHEMA_MAP, validate_dependent_schemas},
    {"else", SUBSCHEMA_SINGLE, NULL},
    {"enum", SUBSCHEMA_NONE, validate_enum},
    {"exclusiveMaximum", SUBSCHEMA_NONE, validate_exclusive_maximum},
    {"exclusiveMinimum", SUBSCHEMA_NONE, validate_exclusive_minimum},
    {"if", SUBSCHEMA_SINGLE, validate_if},
    {"items", SUBSCHEMA_SINGLE, validate_items},
    {"maxItems", SUBSCHEMA_NONE, validate_max_items},
    {"maxLength", SUBSCHEMA_NONE, validate_max_length},
    {"maxProperties", SUBSCHEMA_NONE, validate_max_properties},
    {"maximum", SUBSCHEMA_NONE, validate_maximum},
    {"minItems", SUBSCHEMA_NONE, validate_min_items},
    {"minLength", SUBSCHEMA_NONE, validate_min_length},
    {"minProperties", SUBSCHEMA_NONE, validate_min_properties},
    {"minimum", SUBSCHEMA_NONE, validate_minimum},
    {"multipleOf", SUBSCHEMA_NONE, validate_multiple_of},
    {"not", SUBSCHEMA_SINGLE, validate_not},
    {"oneOf", SUBSCHEMA_LIST, validate_one_of},
    {"pattern", SUBSCHEMA_NONE, validate_pattern},
    {"patternProperties", SUBSCHEMA_PATTERN_MAP, validate_pattern_properties},
    {"prefixItems", SUBSCHEMA_LIST, validate_prefix_items},
    {"properties", SUBSCHEMA_MAP, validate_properties},
    {"propertyNames", SUBSCHEMA_SINGLE, validate_property_names},
    {"required", SUBSCHEMA_NONE, validate_required},
    {"then", SUBSCHEMA_SINGLE, NULL},
    {"type", SUBSCHEMA_NONE, validate_type},
    {"uniqueItems", SUBSCHEMA_NONE, validate_unique_items},
};

static int compare_keyword(const void *keyword, const void *rule)
{
	return strcmp(keyword, ((const struct schema_rule *)rule)->keyword);
}

const struct schema_rule *schema_rule_find(const char *keyword)
{
	return bsearch(keyword, rules, ARRAY_LEN(rules), sizeof rules[0], compare_keyword);
}
