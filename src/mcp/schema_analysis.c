#include "mcp/schema_analysis.h"

#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "mcp/schema.h"
#include "mcp/schema_rules.h"

enum { WORK_PER_SCHEMA = 200 };

/* The state of a descent into a document. */
struct walk {
	json_t *document;
	size_t *work_left;
	const json_t *ancestors[SCHEMA_DEPTH_MAX];
	size_t depth;
	subschema_cb visit; /* for schema_walk() */
	void *arg;
	const json_t *path; /* for schema_restriction_at() */
	bool checks_types;
};

bool schema_charge(size_t *work_left, size_t work)
{
	*work_left = work < *work_left ? *work_left - work : 0;
	return *work_left > 0;
}

/* After a result of true, the caller must decrement walk->depth. */
static bool enter_schema(struct walk *walk, const json_t *schema)
{
	if (schema == NULL || walk->depth == SCHEMA_DEPTH_MAX)
		return false;
	if (!schema_charge(walk->work_left, WORK_PER_SCHEMA * (1 + json_object_size(schema))))
		return false;
	for (size_t i = 0; i < walk->depth; i++) {
		if (walk->ancestors[i] == schema)
			return false;
	}
	walk->ancestors[walk->depth++] = schema;
	return true;
}

static json_t *follow_reference(const struct walk *walk, const json_t *schema)
{
	const char *reference = json_opt_str(schema, "$ref");

	if (reference == NULL || !schema_charge(walk->work_left, strlen(reference)))
		return NULL;
	return schema_resolve_ref(walk->document, reference);
}

/* --- Visiting subschemas --------------------------------------------------------------------- */

/* The keywords, other than "properties" and "$ref", whose operand is a schema or a list of them. */
static const struct {
	const char *keyword;
	enum { SAME_VALUE, CONDITION, ITEM } role;
} applicators[] = {
    {"allOf", SAME_VALUE}, {"anyOf", SAME_VALUE}, {"oneOf", SAME_VALUE}, {"then", SAME_VALUE},
    {"else", SAME_VALUE},  {"not", CONDITION},    {"if", CONDITION},     {"items", ITEM},
    {"prefixItems", ITEM}, {"contains", ITEM},
};

/* NOLINTBEGIN(misc-no-recursion): limited by SCHEMA_DEPTH_MAX */
static void walk_schema(struct walk *walk, struct subschema at, json_t *schema);

static void walk_property(struct walk *walk, struct subschema at, const char *key, json_t *schema)
{
	json_auto_t *name = NULL;
	json_auto_t *path = NULL;

	if (!schema_charge(walk->work_left, strlen(at.name) + strlen(key)))
		return;
	name = json_sprintf("%s%s%s", at.name, at.name[0] == '\0' ? "" : ".", key);
	path = json_copy(at.path);
	if (name == NULL || json_array_append_new(path, json_string(key)) != 0)
		return;
	at.name = json_string_value(name);
	at.path = path;
	at.outermost = NULL;
	walk_schema(walk, at, schema);
}

static void walk_applicators(struct walk *walk, const struct subschema *parent)
{
	for (size_t i = 0; i < ARRAY_LEN(applicators); i++) {
		json_t *operand = json_object_get(parent->schema, applicators[i].keyword);
		struct subschema at = *parent;

		if (applicators[i].role == CONDITION)
			at.is_condition = true;
		if (applicators[i].role == ITEM)
			at.outermost = NULL;
		if (!json_is_array(operand))
			walk_schema(walk, at, operand);
		for (size_t k = 0; k < json_array_size(operand); k++)
			walk_schema(walk, at, json_array_get(operand, k));
	}
}

static void walk_schema(struct walk *walk, struct subschema at, json_t *schema)
{
	json_t *others = json_object_get(schema, "additionalProperties");
	const char *key;
	json_t *child;

	if (!enter_schema(walk, schema))
		return;
	at.schema = schema;
	if (at.outermost == NULL)
		at.outermost = schema;
	if (schema_charge(walk->work_left, strlen(at.name)))
		walk->visit(walk->arg, &at);
	json_object_foreach (json_object_get(schema, "properties"), key, child)
		walk_property(walk, at, key, child);
	if (json_object_size(others) > 0)
		walk_property(walk, at, SCHEMA_OTHER_PROPERTIES, others);
	json_object_foreach (json_object_get(schema, "dependentSchemas"), key, child)
		walk_schema(walk, at, child);
	walk_applicators(walk, &at);
	walk_schema(walk, at, follow_reference(walk, schema));
	walk->depth--;
}

void schema_walk(json_t *document, subschema_cb visit, void *arg, size_t *work_left)
{
	struct walk walk = {.document = document, .visit = visit, .arg = arg};
	json_auto_t *path = json_array();

	walk.work_left = work_left;
	walk_schema(&walk, (struct subschema){.path = path, .name = ""}, document);
}

/* --- Restrictions ---------------------------------------------------------------------------- */

static bool lists_values(const json_t *schema)
{
	return json_is_false(schema) || json_object_get(schema, "const") != NULL ||
	       json_object_get(schema, "enum") != NULL;
}

static bool has_bound(const json_t *schema)
{
	static const char *const keywords[] = {"minimum", "maximum", "exclusiveMinimum",
	                                       "exclusiveMaximum"};

	for (size_t i = 0; i < ARRAY_LEN(keywords); i++) {
		if (json_object_get(schema, keywords[i]) != NULL)
			return true;
	}
	return false;
}

bool schema_restricts_value(const json_t *schema)
{
	return lists_values(schema) || has_bound(schema) ||
	       json_object_get(schema, "pattern") != NULL || json_object_get(schema, "not") != NULL;
}

/* schema describes the value that the first `level` names of walk->path lead to. */
static bool restricts_path(struct walk *walk, const json_t *schema, size_t level);

static size_t count_restricting(struct walk *walk, const json_t *schemas, size_t level)
{
	size_t n = 0;

	for (size_t i = 0; i < json_array_size(schemas); i++)
		n += restricts_path(walk, json_array_get(schemas, i), level);
	return n;
}

static bool all_restrict(struct walk *walk, const json_t *schemas, size_t level)
{
	return schemas != NULL &&
	       count_restricting(walk, schemas, level) == json_array_size(schemas);
}

static bool restricts_members(struct walk *walk, const json_t *schema, size_t level)
{
	const char *key = json_string_value(json_array_get(walk->path, level));
	const json_t *others = json_object_get(schema, "additionalProperties");
	const json_t *property;

	if (key == NULL)
		return restricts_path(walk, others, level);
	if (!schema_charge(walk->work_left, strlen(key)))
		return false;
	property = json_object_get(json_object_get(schema, "properties"), key);
	return restricts_path(walk, property != NULL ? property : others, level + 1);
}

static bool restricts_items(struct walk *walk, const json_t *schema, size_t level)
{
	const json_t *first_items = json_object_get(schema, "prefixItems");

	if (first_items != NULL && !all_restrict(walk, first_items, level))
		return false;
	return restricts_path(walk, json_object_get(schema, "items"), level);
}

static bool restricts_type(struct walk *walk, const json_t *schema, size_t level,
                           const json_t *type)
{
	if (json_is_str(type, "object"))
		return restricts_members(walk, schema, level);
	if (json_is_str(type, "array"))
		return restricts_items(walk, schema, level);
	if (json_is_str(type, "string"))
		return json_object_get(schema, "pattern") != NULL;
	if (json_is_str(type, "number") || json_is_str(type, "integer"))
		return has_bound(schema);
	return json_is_str(type, "null");
}

static bool restricts_directly(struct walk *walk, const json_t *schema, size_t level)
{
	const json_t *type = json_object_get(schema, "type");
	const bool is_last = level == json_array_size(walk->path);
	json_auto_t *implied = NULL;

	if (lists_values(schema) || json_is_str(type, "null"))
		return true;
	if (is_last && json_object_get(schema, "not") != NULL)
		return true;
	if (!walk->checks_types)
		return (is_last && schema_restricts_value(schema)) ||
		       restricts_members(walk, schema, level) ||
		       restricts_items(walk, schema, level);
	if (type == NULL) {
		implied = schema_implied_types(schema);
		type = implied;
	}
	if (!json_is_array(type))
		return restricts_type(walk, schema, level, type);
	for (size_t i = 0; i < json_array_size(type); i++) {
		if (!restricts_type(walk, schema, level, json_array_get(type, i)))
			return false;
	}
	return json_array_size(type) > 0;
}

static bool restricts_indirectly(struct walk *walk, const json_t *schema, size_t level)
{
	if (restricts_path(walk, follow_reference(walk, schema), level))
		return true;
	if (count_restricting(walk, json_object_get(schema, "allOf"), level) > 0)
		return true;
	if (all_restrict(walk, json_object_get(schema, "anyOf"), level) ||
	    all_restrict(walk, json_object_get(schema, "oneOf"), level))
		return true;
	return restricts_path(walk, json_object_get(schema, "then"), level) &&
	       restricts_path(walk, json_object_get(schema, "else"), level);
}

static bool restricts_path(struct walk *walk, const json_t *schema, size_t level)
{
	bool restricts;

	if (!enter_schema(walk, schema))
		return false;
	restricts =
	    restricts_directly(walk, schema, level) || restricts_indirectly(walk, schema, level);
	walk->depth--;
	return restricts;
}

enum schema_restriction schema_restriction_at(json_t *document, const json_t *path,
                                              size_t *work_left)
{
	struct walk walk = {.document = document, .path = path};

	walk.work_left = work_left;
	if (!restricts_path(&walk, document, 0))
		return SCHEMA_OPEN;
	walk.checks_types = true;
	return restricts_path(&walk, document, 0) ? SCHEMA_RESTRICTED : SCHEMA_WRONG_TYPE;
}

/* NOLINTEND(misc-no-recursion) */
