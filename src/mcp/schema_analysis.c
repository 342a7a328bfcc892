#include "mcp/schema_analysis.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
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
	const json_t *path; /* for schema_restricts_path() */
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
	for (size_t i = 0; i < sizeof applicators / sizeof applicators[0]; i++) {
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

bool schema_restricts_value(const json_t *schema)
{
	static const char *const keywords[] = {"pattern",          "minimum",          "maximum",
	                                       "exclusiveMinimum", "exclusiveMaximum", "not"};

	for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++) {
		if (json_object_get(schema, keywords[i]) != NULL)
			return true;
	}
	return lists_values(schema);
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

static bool restricts_directly(struct walk *walk, const json_t *schema, size_t level)
{
	const char *key = json_string_value(json_array_get(walk->path, level));
	const json_t *others = json_object_get(schema, "additionalProperties");
	const json_t *property;

	if (lists_values(schema) || json_is_str(json_object_get(schema, "type"), "null"))
		return true;
	if (key == NULL)
		return schema_restricts_value(schema) || restricts_path(walk, others, level);
	if (!schema_charge(walk->work_left, strlen(key)))
		return false;
	property = json_object_get(json_object_get(schema, "properties"), key);
	return restricts_path(walk, property != NULL ? property : others, level + 1);
}

static bool restricts_indirectly(struct walk *walk, const json_t *schema, size_t level)
{
	const json_t *first_items = json_object_get(schema, "prefixItems");

	if (restricts_path(walk, follow_reference(walk, schema), level))
		return true;
	if (count_restricting(walk, json_object_get(schema, "allOf"), level) > 0)
		return true;
	if (all_restrict(walk, json_object_get(schema, "anyOf"), level) ||
	    all_restrict(walk, json_object_get(schema, "oneOf"), level))
		return true;
	if (restricts_path(walk, json_object_get(schema, "then"), level) &&
	    restricts_path(walk, json_object_get(schema, "else"), level))
		return true;
	if (first_items != NULL && !all_restrict(walk, first_items, level))
		return false;
	return restricts_path(walk, json_object_get(schema, "items"), level);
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

bool schema_restricts_path(json_t *document, const json_t *path, size_t *work_left)
{
	struct walk walk = {.document = document, .path = path};

	walk.work_left = work_left;
	return restricts_path(&walk, document, 0);
}

/* --- Edits ----------------------------------------------------------------------------------- */

static bool has_item(const json_t *list, const json_t *item)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		if (json_equal(json_array_get(list, i), item) == 1)
			return true;
	}
	return false;
}

static bool is_subset(const json_t *some, const json_t *all)
{
	for (size_t i = 0; i < json_array_size(some); i++) {
		if (!has_item(all, json_array_get(some, i)))
			return false;
	}
	return true;
}

/* Return whether the pattern after is before without some alternatives, as ^(b)$ is ^(a|b|c)$. */
static bool drops_alternatives(const char *before, const char *after)
{
	while (*before != '\0') {
		const size_t len = strcspn(before + 1, "|()") + 1;
		const size_t kept = *after == '\0' ? 0 : strcspn(after + 1, "|()") + 1;
		const bool is_same_text =
		    len == kept && memcmp(before + 1, after + 1, len - 1) == 0;
		const bool becomes_first = *before == '|' && *after == '(';

		if (is_same_text && (*before == *after || becomes_first))
			after += kept;
		else if (*before != '|' && before[len] != '|')
			return false;
		before += len;
	}
	return *after == '\0';
}

/* Return whether schema allows each of the values that listing has in "const" or "enum". */
static bool allows_listed_values(json_t *schema, const json_t *listing)
{
	json_t *single = json_object_get(listing, "const");
	json_auto_t *values = single != NULL ? json_pack("[O]", single)
	                                     : json_incref(json_object_get(listing, "enum"));
	json_auto_t *of_list = json_pack("{s:O}", "items", schema);
	char reason[SCHEMA_REASON_MAX];
	struct schema *compiled = NULL;
	bool allows;

	if (values == NULL || schema_new_strict(of_list, &compiled, reason) != ST_OK)
		return false;
	allows = schema_validate(compiled, values, reason);
	schema_free(compiled);
	return allows;
}

static json_t *member_schema(const json_t *schema, const char *keyword, const char *name)
{
	json_t *member = json_object_get(json_object_get(schema, keyword), name);

	return member != NULL ? member : json_object_get(schema, "additionalProperties");
}

static bool members_are_narrowed(const json_t *before, const json_t *after, const char *keyword)
{
	json_auto_t *names = json_copy(json_object_get(before, keyword));
	const char *name;
	json_t *unused;

	(void)json_object_update(names, json_object_get(after, keyword));
	json_object_foreach (names, name, unused) {
		if (!schema_is_narrowed(member_schema(before, keyword, name),
		                        member_schema(after, keyword, name)))
			return false;
	}
	return true;
}

static bool items_are_narrowed(const json_t *before, const json_t *after)
{
	for (size_t i = 0; i < json_array_size(before); i++) {
		if (!schema_is_narrowed(json_array_get(before, i), json_array_get(after, i)))
			return false;
	}
	return json_array_size(before) == json_array_size(after);
}

static bool keyword_is_narrowed(const json_t *before, const json_t *after, const char *keyword)
{
	const struct schema_rule *rule = schema_rule_find(keyword);
	json_t *was = json_object_get(before, keyword);
	json_t *now = json_object_get(after, keyword);
	const bool is_comment = rule == NULL && json_is_string(was);

	if (is_comment || json_equal(was, now) == 1)
		return true;
	if (rule != NULL && rule->subschemas == SUBSCHEMA_MAP)
		return members_are_narrowed(before, after, keyword);
	if (now == NULL)
		return false;
	if (strcmp(keyword, "required") == 0)
		return is_subset(was, now);
	if (strcmp(keyword, "allOf") == 0)
		return is_subset(was, now) || items_are_narrowed(was, now);
	if (strcmp(keyword, "anyOf") == 0 || strcmp(keyword, "oneOf") == 0)
		return is_subset(now, was) || items_are_narrowed(was, now);
	if (strcmp(keyword, "pattern") == 0)
		return drops_alternatives(json_string_value(was), json_string_value(now));
	if (text_starts_with(keyword, "max") || strcmp(keyword, "exclusiveMaximum") == 0)
		return json_number_value(now) <= json_number_value(was);
	if (text_starts_with(keyword, "min") || strcmp(keyword, "exclusiveMinimum") == 0)
		return json_number_value(now) >= json_number_value(was);
	if (strcmp(keyword, "not") == 0)
		return schema_is_narrowed(now, was);
	return rule != NULL && rule->subschemas == SUBSCHEMA_SINGLE && schema_is_narrowed(was, now);
}

bool schema_is_narrowed(json_t *before, json_t *after)
{
	const char *keyword;
	json_t *unused;

	if (before == NULL || json_is_false(after) || allows_listed_values(before, after))
		return true;
	json_object_foreach (before, keyword, unused) {
		if (!keyword_is_narrowed(before, after, keyword))
			return false;
	}
	return !json_is_false(before);
}

/* NOLINTEND(misc-no-recursion) */
