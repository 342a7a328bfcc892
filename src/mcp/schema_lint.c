#include "mcp/schema_lint.h"

#include <fnmatch.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/spelling.h"
#include "lib/base/text.h"
#include "mcp/schema_rules.h"

/* --- Operands -------------------------------------------------------------------------------- */

enum operand {
	ANY,
	TEXT,
	FLAG,
	NUMBER,
	POSITIVE,
	SIZE,
	LIST,
	MAP,
	SCHEMA,
	TYPES,
	NAMES,
	NAME_LISTS,
	REFERENCE
};

static const char *const operand_descriptions[] = {
    [ANY] = "a value",
    [TEXT] = "a string without NUL",
    [FLAG] = "true or false",
    [NUMBER] = "a number",
    [POSITIVE] = "a number above 0",
    [SIZE] = "an integer of at least 0",
    [LIST] = "an array that is not empty",
    [MAP] = "an object whose values are schemas",
    [SCHEMA] = "a schema: an object, true or false",
    [TYPES] = "string, number, integer, boolean, object, array or null, or an array of those",
    [NAMES] = "an array of property names",
    [NAME_LISTS] = "an object whose values are arrays of property names",
    [REFERENCE] = "\"#\" or \"#/$defs/NAME\"",
};

static const struct keyword {
	const char *name;
	enum operand operand;
	const char *needs; /* a keyword without which this one has no effect */
} keywords[] = {
    {"$comment", TEXT, NULL},
    {"$defs", MAP, NULL},
    {"$ref", REFERENCE, NULL},
    {"additionalProperties", SCHEMA, NULL},
    {"allOf", LIST, NULL},
    {"anyOf", LIST, NULL},
    {"const", ANY, NULL},
    {"contains", SCHEMA, NULL},
    {"definitions", MAP, NULL},
    {"dependentRequired", NAME_LISTS, NULL},
    {"dependentSchemas", MAP, NULL},
    {"description", TEXT, NULL},
    {"else", SCHEMA, "if"},
    {"enum", LIST, NULL},
    {"exclusiveMaximum", NUMBER, NULL},
    {"exclusiveMinimum", NUMBER, NULL},
    {"if", SCHEMA, "then"},
    {"items", SCHEMA, NULL},
    {"maxContains", SIZE, "contains"},
    {"maxItems", SIZE, NULL},
    {"maxLength", SIZE, NULL},
    {"maxProperties", SIZE, NULL},
    {"maximum", NUMBER, NULL},
    {"minContains", SIZE, "contains"},
    {"minItems", SIZE, NULL},
    {"minLength", SIZE, NULL},
    {"minProperties", SIZE, NULL},
    {"minimum", NUMBER, NULL},
    {"multipleOf", POSITIVE, NULL},
    {"not", SCHEMA, NULL},
    {"oneOf", LIST, NULL},
    {"pattern", TEXT, NULL},
    {"prefixItems", LIST, NULL},
    {"properties", MAP, NULL},
    {"required", NAMES, NULL},
    {"then", SCHEMA, "if"},
    {"title", TEXT, NULL},
    {"type", TYPES, NULL},
    {"uniqueItems", FLAG, NULL},
};

static bool is_text(const json_t *value)
{
	return json_is_string(value) &&
	       strlen(json_string_value(value)) == json_string_length(value);
}

static bool is_type_name(const json_t *value)
{
	static const char *const types[] = {"string", "number", "integer", "boolean",
	                                    "object", "array",  "null"};

	for (size_t i = 0; i < ARRAY_LEN(types); i++) {
		if (json_is_str(value, types[i]))
			return true;
	}
	return false;
}

static bool is_array_of(const json_t *list, bool (*accepts)(const json_t *item))
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		if (!accepts(json_array_get(list, i)))
			return false;
	}
	return json_is_array(list);
}

static bool has_name_lists(json_t *map)
{
	const char *name;
	json_t *list;

	json_object_foreach (map, name, list) {
		if (!is_array_of(list, is_text))
			return false;
	}
	return json_is_object(map);
}

/* Any other pointer could lead to a value that has not been checked as a schema. */
static bool is_reference(const char *text)
{
	if (!text_starts_with(text, "#/$defs/") && !text_starts_with(text, "#/definitions/"))
		return strcmp(text, "#") == 0;
	return strchr(text + 2, '/') == strrchr(text, '/');
}

static bool is_operand(json_t *value, enum operand operand)
{
	switch (operand) {
	case ANY:
		return true;
	case TEXT:
		return is_text(value);
	case FLAG:
		return json_is_boolean(value);
	case NUMBER:
		return json_is_number(value);
	case POSITIVE:
		return json_number_value(value) > 0;
	case SIZE:
		return json_is_integer(value) && json_integer_value(value) >= 0;
	case LIST:
		return json_array_size(value) > 0;
	case MAP:
		return json_is_object(value);
	case SCHEMA:
		return json_is_object(value) || json_is_boolean(value);
	case TYPES:
		return is_type_name(value) || is_array_of(value, is_type_name);
	case NAMES:
		return is_array_of(value, is_text);
	case NAME_LISTS:
		return has_name_lists(value);
	case REFERENCE:
		return is_text(value) && is_reference(json_string_value(value));
	}
	return false;
}

/* --- Errors ---------------------------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static bool reject(char *reason, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)vsnprintf(reason, SCHEMA_REASON_MAX, format, args);
	va_end(args);
	return false;
}

static const char *keyword_name(size_t i)
{
	return keywords[i].name;
}

static bool reject_keyword(const char *name, char *reason)
{
	const char *nearest = spelling_nearest(name, keyword_name, ARRAY_LEN(keywords));

	if (strcmp(name, "patternProperties") == 0 || strcmp(name, "propertyNames") == 0)
		return reject(reason,
		              "\"%s\" can be evaded by changing the case of a key: use "
		              "\"properties\" and \"additionalProperties\"",
		              name);
	if (nearest != NULL)
		return reject(reason,
		              "the keyword \"%.64s\" is not enforced: did you mean \"%s\"? The "
		              "names of arguments go under \"properties\"",
		              name, nearest);
	return reject(reason,
	              "the keyword \"%.64s\" is not enforced: remove it, or use \"const\", "
	              "\"enum\" or \"pattern\". The names of arguments go under \"properties\"",
	              name);
}

static bool check_keyword(const json_t *schema, const char *name, json_t *operand, char *reason)
{
	const struct keyword *keyword = keywords;

	while (keyword < keywords + ARRAY_LEN(keywords) && strcmp(keyword->name, name) != 0)
		keyword++;
	if (keyword == keywords + ARRAY_LEN(keywords))
		return reject_keyword(name, reason);
	if (!is_operand(operand, keyword->operand))
		return reject(reason, "\"%s\" must be %s", name,
		              operand_descriptions[keyword->operand]);
	if (strcmp(name, "if") == 0 && json_object_get(schema, "else") != NULL)
		return true;
	return keyword->needs == NULL || json_object_get(schema, keyword->needs) != NULL ||
	       reject(reason, "\"%s\" has no effect alone: add \"%s\"", name, keyword->needs);
}

/* --- Warnings -------------------------------------------------------------------------------- */

/* Return whether every top-level alternative starts with ^ and ends with $. */
static bool is_anchored(const char *pattern)
{
	bool in_class = false;
	bool after_dollar = false;
	int depth = 0;

	for (const char *at = pattern; *at != '\0'; at++) {
		if (*at == '|' && depth == 0 && !in_class && !(after_dollar && at[1] == '^'))
			return false;
		after_dollar = *at == '$';
		if (*at == '\\' && at[1] != '\0')
			at++;
		else if (in_class || *at == '[')
			in_class = *at != ']';
		else
			depth += (*at == '(') - (*at == ')');
	}
	return pattern[0] == '^' && after_dollar;
}

static void add_warnings(json_t *schema, json_t *warnings)
{
	const char *pattern = json_opt_str(schema, "pattern");
	const char *name;
	json_t *property;

	json_object_foreach (json_object_get(schema, "properties"), name, property) {
		const bool has_only_type =
		    json_object_size(property) == 1 && json_object_get(property, "type") != NULL;

		if (json_object_size(property) > 0 && !has_only_type &&
		    !json_has_str(json_object_get(schema, "required"), name))
			(void)json_array_append_new(
			    warnings, json_sprintf("\"%s\" is not in \"required\", so a call can "
			                           "omit it and get the server's default",
			                           name));
	}
	if (pattern != NULL && !is_anchored(pattern))
		(void)json_array_append_new(
		    warnings, json_sprintf("the pattern \"%s\" is not anchored, so it can match "
		                           "part of a value: write ^(...)$",
		                           pattern));
	if (json_object_get(schema, "not") != NULL || json_object_get(schema, "if") != NULL)
		(void)json_array_append_new(
		    warnings, json_string("\"not\" and \"if\" miss other spellings of a value that "
		                          "the server may accept: list what is allowed instead"));
}

/* NOLINTBEGIN(misc-no-recursion): limited by SCHEMA_DEPTH_MAX */
static bool lint_schema(json_t *schema, unsigned depth, json_t *warnings, char *reason);

static bool lint_subschemas(const char *keyword, json_t *operand, unsigned depth, json_t *warnings,
                            char *reason)
{
	const struct schema_rule *rule = schema_rule_find(keyword);
	const char *name;
	json_t *child;
	bool ok = true;
	size_t i;

	if (rule == NULL || rule->subschemas == SUBSCHEMA_NONE)
		return true;
	/* Under "not", anchors and "required" would allow more instead of less. */
	if (rule->subschemas == SUBSCHEMA_SINGLE)
		return lint_schema(operand, depth, strcmp(keyword, "not") == 0 ? NULL : warnings,
		                   reason);
	json_array_foreach (operand, i, child)
		ok = ok && lint_schema(child, depth, warnings, reason);
	json_object_foreach (operand, name, child)
		ok = ok && lint_schema(child, depth, warnings, reason);
	return ok;
}

static bool lint_schema(json_t *schema, unsigned depth, json_t *warnings, char *reason)
{
	const char *keyword;
	json_t *operand;

	if (!is_operand(schema, SCHEMA))
		return reject(reason, "a schema must be an object, true or false: to allow one "
		                      "value, write {\"const\": VALUE}");
	if (depth == SCHEMA_DEPTH_MAX)
		return reject(reason, "the schema is nested too deeply: simplify it");
	json_object_foreach (schema, keyword, operand) {
		if (!check_keyword(schema, keyword, operand, reason) ||
		    !lint_subschemas(keyword, operand, depth + 1, warnings, reason))
			return false;
	}
	if (warnings != NULL)
		add_warnings(schema, warnings);
	return true;
}

static bool is_valid_pattern(json_t *pattern, char *reason)
{
	json_auto_t *document = json_pack("{s:O}", "pattern", pattern);
	struct schema *compiled = NULL;
	const enum status st = schema_new_strict(document, &compiled, reason);

	schema_free(compiled);
	return st == ST_OK;
}

static bool lint_patterns(json_t *schema, unsigned depth, char *reason)
{
	const char *keyword;
	json_t *operand;
	bool ok = true;

	json_object_foreach (depth < SCHEMA_DEPTH_MAX ? schema : NULL, keyword, operand) {
		const struct schema_rule *rule = schema_rule_find(keyword);
		const char *name;
		json_t *child;
		size_t i;

		if (strcmp(keyword, "pattern") == 0 && json_is_string(operand))
			ok = ok && is_valid_pattern(operand, reason);
		if (rule == NULL || rule->subschemas == SUBSCHEMA_NONE)
			continue;
		if (rule->subschemas == SUBSCHEMA_SINGLE) {
			ok = ok && lint_patterns(operand, depth + 1, reason);
			continue;
		}
		json_array_foreach (operand, i, child)
			ok = ok && lint_patterns(child, depth + 1, reason);
		json_object_foreach (operand, name, child)
			ok = ok && lint_patterns(child, depth + 1, reason);
	}
	return ok;
}

/* NOLINTEND(misc-no-recursion) */

bool schema_lint_patterns(json_t *document, char reason[SCHEMA_REASON_MAX])
{
	return lint_patterns(document, 0, reason);
}

/* Return whether a schema says no more than that the arguments are an object. */
static bool is_empty_schema(json_t *schema)
{
	const char *keyword;
	json_t *operand;

	json_object_foreach (schema, keyword, operand) {
		if (strcmp(keyword, "properties") == 0 || strcmp(keyword, "required") == 0) {
			if (json_object_size(operand) > 0 || json_array_size(operand) > 0)
				return false;
		} else if (strcmp(keyword, "type") == 0) {
			if (!json_is_str(operand, "object"))
				return false;
		} else if (fnmatch("@(title|description|$comment|$defs|definitions)", keyword,
		                   FNM_EXTMATCH) != 0) {
			return false;
		}
	}
	return json_is_object(schema);
}

bool schema_lint(json_t *document, json_t *warnings, char reason[SCHEMA_REASON_MAX])
{
	if (warnings != NULL && is_empty_schema(document))
		(void)json_array_append_new(
		    warnings,
		    json_string(
		        "the schema allows any arguments: constrain them under \"properties\", or "
		        "allow none with {\"additionalProperties\": false}"));
	return lint_schema(document, 0, warnings, reason);
}
