#include "mcp/definition.h"

#include <ctype.h>
#include <math.h>
#include <string.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "mcp/payload.h"
#include "mcp/schema_portable.h"

const char *definition_name(const json_t *definition, const char *key)
{
	const json_t *name = json_object_get(definition, key);
	const size_t len = json_string_length(name);

	return len > 0 && strlen(json_string_value(name)) == len ? json_string_value(name) : NULL;
}

/* --- Optional members ------------------------------------------------------------------------ */

static bool is_string(const json_t *value)
{
	return payload_type(value) == JSON_STRING;
}

static bool is_object(const json_t *value)
{
	return json_is_object(value);
}

static bool is_array(const json_t *value)
{
	return json_is_array(value);
}

static bool is_boolean(const json_t *value)
{
	return json_is_boolean(value);
}

static bool is_number(const json_t *value)
{
	double number;

	return payload_number(value, &number) && isfinite(number);
}

static bool is_array_of(const json_t *value, bool (*is_valid)(const json_t *item))
{
	const json_t *item;
	size_t i;

	json_array_foreach (value, i, item) {
		if (!is_valid(item))
			return false;
	}
	return json_is_array(value);
}

static bool is_string_array(const json_t *value)
{
	return is_array_of(value, is_string);
}

static bool is_role(const json_t *value)
{
	return json_is_str(value, "user") || json_is_str(value, "assistant");
}

static bool is_audience(const json_t *value)
{
	return is_array_of(value, is_role);
}

static bool is_theme(const json_t *value)
{
	return json_is_str(value, "light") || json_is_str(value, "dark");
}

static bool is_task_support(const json_t *value)
{
	return json_is_str(value, "forbidden") || json_is_str(value, "optional") ||
	       json_is_str(value, "required");
}

static bool is_priority(const json_t *value)
{
	double number;

	return payload_number(value, &number) && number >= 0 && number <= 1;
}

/* In shape, "0" stands for any digit. */
static bool starts_with_shape(const char *text, const char *shape)
{
	for (; *shape != '\0'; text++, shape++) {
		const bool fits_digit = *shape == '0' && isdigit((unsigned char)*text);

		if (!fits_digit && *text != *shape)
			return false;
	}
	return true;
}

static int two_digits(const char *text)
{
	return (text[0] - '0') * 10 + text[1] - '0';
}

/* RFC 3339, 5.6, without leap seconds or lowercase letters. */
static bool is_timestamp(const json_t *value)
{
	static const char shape[] = "0000-00-00T00:00:00";
	const char *text = json_string_value(value);
	const char *zone;

	if (text == NULL || strlen(text) != json_string_length(value) ||
	    !starts_with_shape(text, shape) ||
	    !date_exists(two_digits(text) * 100 + two_digits(text + 2), two_digits(text + 5),
	                 two_digits(text + 8)) ||
	    two_digits(text + 11) > 23 || two_digits(text + 14) > 59 || two_digits(text + 17) > 59)
		return false;
	zone = text + sizeof shape - 1;
	if (starts_with_shape(zone, ".0"))
		zone += 1 + strspn(zone + 1, "0123456789");
	if (*zone != '+' && *zone != '-')
		return strcmp(zone, "Z") == 0;
	return starts_with_shape(zone + 1, "00:00") && zone[6] == '\0' &&
	       two_digits(zone + 1) <= 23 && two_digits(zone + 4) <= 59;
}

/* A list of rules ends with a NULL name. */
struct member_rule {
	const char *name;
	bool (*is_valid)(const json_t *value);
	const char *error;
	const struct member_rule *members; /* rules for the object, or for each item of the array */
	const char *key;                   /* string member that each item must have */
	const char *key_error;
};

static const struct member_rule annotation_rules[] = {
    {"title", is_string, .error = "annotations.title must be a string"},
    {"readOnlyHint", is_boolean, .error = "annotations.readOnlyHint must be true or false"},
    {"destructiveHint", is_boolean, .error = "annotations.destructiveHint must be true or false"},
    {"idempotentHint", is_boolean, .error = "annotations.idempotentHint must be true or false"},
    {"openWorldHint", is_boolean, .error = "annotations.openWorldHint must be true or false"},
    {"audience", is_audience, .error = "annotations.audience must list user, assistant or both"},
    {"priority", is_priority, .error = "annotations.priority must be a number from 0 to 1"},
    {"lastModified", is_timestamp,
     .error = "annotations.lastModified must be a time such as 2025-01-12T15:00:58Z"},
    {.name = NULL},
};

static const struct member_rule execution_rules[] = {
    {"taskSupport", is_task_support,
     .error = "execution.taskSupport must be forbidden, optional or required"},
    {.name = NULL},
};

static const struct member_rule icon_rules[] = {
    {"mimeType", is_string, .error = "the mimeType of an icon must be a string"},
    {"sizes", is_string_array, .error = "the sizes of an icon must be a list of strings"},
    {"theme", is_theme, .error = "the theme of an icon must be light or dark"},
    {.name = NULL},
};

static const struct member_rule argument_rules[] = {
    {"title", is_string, .error = "the title of an argument must be a string"},
    {"description", is_string, .error = "the description of an argument must be a string"},
    {"required", is_boolean, .error = "\"required\" of an argument must be true or false"},
    {.name = NULL},
};

static const struct member_rule definition_rules[] = {
    {"name", is_string, .error = "name must be a string"},
    {"title", is_string, .error = "title must be a string"},
    {"description", is_string, .error = "description must be a string"},
    {"mimeType", is_string, .error = "mimeType must be a string"},
    {"size", is_number, .error = "size must be a number"},
    {"outputSchema", is_object, .error = "outputSchema must be an object"},
    {"execution", is_object, "execution must be an object", .members = execution_rules},
    {"_meta", is_object, .error = "_meta must be an object"},
    {"annotations", is_object, "annotations must be an object", .members = annotation_rules},
    {"icons", is_array, "icons must be a list", icon_rules, "src",
     "each icon must have a src of type string"},
    {"arguments", is_array, "arguments must be a list", argument_rules, "name",
     "each argument must have a name of type string"},
    {.name = NULL},
};

static const char *first_of(const char *error, const char *later)
{
	return error != NULL ? error : later;
}

/* Return the error of the first member that breaks a rule. With repair, remove all that do. */
static const char *apply_rules(json_t *object, const struct member_rule *rule, bool repair)
{
	const char *error = NULL;

	for (; rule->name != NULL; rule++) {
		const json_t *value = json_object_get(object, rule->name);

		if (value == NULL || rule->is_valid(value))
			continue;
		error = first_of(error, rule->error);
		if (repair)
			(void)json_object_del(object, rule->name);
	}
	return error;
}

static const char *apply_item_rules(json_t *array, const struct member_rule *rule, bool repair)
{
	const char *error = NULL;
	size_t kept = 0;
	json_t *item;
	size_t i;

	json_array_foreach (array, i, item) {
		if (!is_string(json_object_get(item, rule->key))) {
			error = first_of(error, rule->key_error);
			continue;
		}
		error = first_of(error, apply_rules(item, rule->members, repair));
		if (repair)
			(void)json_array_set(array, kept++, item);
	}
	while (repair && json_array_size(array) > kept)
		(void)json_array_remove(array, json_array_size(array) - 1);
	return error;
}

static const char *apply_definition_rules(json_t *definition, bool repair)
{
	const char *error = apply_rules(definition, definition_rules, repair);

	for (const struct member_rule *rule = definition_rules; rule->name != NULL; rule++) {
		json_t *value = json_object_get(definition, rule->name);

		if (rule->key != NULL)
			error = first_of(error, apply_item_rules(value, rule, repair));
		else if (rule->members != NULL)
			error = first_of(error, apply_rules(value, rule->members, repair));
	}
	return error;
}

const char *definition_check(json_t *definition)
{
	return apply_definition_rules(definition, false);
}

const char *definition_repair(json_t *definition)
{
	return apply_definition_rules(definition, true);
}

/* --- Schemas --------------------------------------------------------------------------------- */

static const char *repair_properties(json_t *properties)
{
	const char *error = NULL;

	for (void *it = json_object_iter(properties); it != NULL;
	     it = json_object_iter_next(properties, it)) {
		const json_t *schema = json_object_iter_value(it);

		if (payload_is_object(schema) || json_is_boolean(schema))
			continue;
		error = "each of inputSchema.properties must be a schema";
		(void)json_object_iter_set_new(properties, it, json_object());
	}
	return error;
}

const char *definition_repair_input_schema(json_t *tool)
{
	static const struct member_rule rules[] = {
	    {"$schema", is_string, .error = "inputSchema.$schema must be a string"},
	    {"properties", is_object, .error = "inputSchema.properties must be an object"},
	    {"required", is_string_array,
	     .error = "inputSchema.required must be a list of strings"},
	    {.name = NULL},
	};
	json_t *schema = json_object_get(tool, "inputSchema");
	const char *error = NULL;

	if (schema == NULL || json_is_null(schema)) {
		(void)json_object_set_new(tool, "inputSchema",
		                          json_pack("{s:s}", "type", "object"));
		return "inputSchema is missing";
	}
	if (json_is_object(schema) && json_object_get(schema, "type") == NULL) {
		(void)json_object_set_new(schema, "type", json_string("object"));
		error = "inputSchema must have the type object";
	}
	error = first_of(error, apply_rules(schema, rules, true));
	return first_of(error, repair_properties(json_object_get(schema, "properties")));
}

static bool has_boolean_property(json_t *schema)
{
	const char *name;
	json_t *property;

	json_object_foreach (json_object_get(schema, "properties"), name, property) {
		if (json_is_boolean(property))
			return true;
	}
	return false;
}

static void replace_boolean_properties(json_t *schema)
{
	json_t *properties = json_object_get(schema, "properties");

	for (void *it = json_object_iter(properties); it != NULL;
	     it = json_object_iter_next(properties, it)) {
		const json_t *property = json_object_iter_value(it);

		if (json_is_boolean(property))
			(void)json_object_iter_set_new(
			    properties, it,
			    json_is_true(property) ? json_object() : json_pack("{s:{}}", "not"));
	}
}

json_t *definition_for_session_clients(json_t *tool)
{
	json_t *output = json_object_get(tool, "outputSchema");
	const bool returns_object = json_is_str(json_object_get(output, "type"), "object");
	const bool keep_output = output == NULL || (returns_object && schema_is_portable(output));
	json_t *copy;

	if (keep_output && !has_boolean_property(output) &&
	    !has_boolean_property(json_object_get(tool, "inputSchema")))
		return json_incref(tool);
	copy = json_deep_copy(tool);
	if (!keep_output &&
	    !(returns_object && schema_make_portable(json_object_get(copy, "outputSchema"))))
		(void)json_object_del(copy, "outputSchema");
	replace_boolean_properties(json_object_get(copy, "inputSchema"));
	replace_boolean_properties(json_object_get(copy, "outputSchema"));
	return copy;
}
