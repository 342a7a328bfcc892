#include "gateway/access/rule_fit.h"

#include "lib/base/json_text.h"
#include "mcp/catalog.h"
#include "mcp/payload.h"
#include "mcp/schema_analysis.h"

enum { WORK_PER_DECODED_BYTE = 8 };

static const json_t *last_key(const struct subschema *at)
{
	return json_array_get(at->path, json_array_size(at->path) - 1);
}

static void note_declared(void *arg, const struct subschema *at)
{
	struct tool_signature *tool = arg;

	if (at->is_condition)
		return;
	if (json_array_size(at->path) > 0)
		(void)json_object_set(tool->declared, at->name, at->path);
	if (json_object_size(json_object_get(at->schema, "properties")) > 0)
		(void)json_object_set_new(tool->parents, at->name, json_true());
}

/* An argument whose members are not declared may have any. */
static bool may_have_argument(const struct tool_signature *tool, const json_t *path)
{
	AUTO_BUF name = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < json_array_size(path); i++) {
		buf_printf(&name, "%s%s", i == 0 ? "" : ".",
		           json_string_value(json_array_get(path, i)));
		if (json_object_get(tool->declared, buf_text(&name)) == NULL)
			return false;
		if (json_object_get(tool->parents, buf_text(&name)) == NULL)
			break;
	}
	return true;
}

static void note_constraint(void *arg, const struct subschema *at)
{
	struct rule_fit *fit = arg;

	if (json_is_false(at->schema) || !schema_restricts_value(at->schema) ||
	    json_is_str(last_key(at), SCHEMA_OTHER_PROPERTIES))
		return;
	if (!may_have_argument(fit->tool, at->path))
		(void)json_object_set_new(fit->missing, at->name, json_true());
}

void tool_signature_read(struct tool_signature *tool, const struct catalog_entry *entry,
                         size_t *budget)
{
	json_auto_t *input_schema = NULL;
	json_auto_t *decoded = NULL;
	size_t work_left = RULE_FIT_WORK_MAX;

	if (tool->declared != NULL || *budget == 0)
		return;
	tool->declared = json_object();
	tool->parents = json_object();
	input_schema = payload_member(entry->definition, "inputSchema");
	if (schema_charge(&work_left, WORK_PER_DECODED_BYTE * entry->text.json.len))
		decoded = payload_decode(input_schema, NULL);
	schema_walk(decoded, note_declared, tool, &work_left);
	tool->is_known = decoded != NULL && work_left > 0;
	(void)schema_charge(budget, RULE_FIT_WORK_MAX - work_left);
}

void tool_signature_close(struct tool_signature *tool)
{
	json_decref(tool->declared);
	json_decref(tool->parents);
}

struct rule_fit rule_fit_compute(json_t *arguments, const struct tool_signature *tool,
                                 size_t *budget)
{
	struct rule_fit fit = {.tool = tool};
	size_t work_left = RULE_FIT_WORK_MAX;
	const char *name;
	json_t *path;

	if (!tool->is_known || *budget == 0)
		return fit;
	fit.missing = json_object();
	fit.open = json_object();
	fit.mistyped = json_object();
	json_object_foreach (tool->declared, name, path) {
		enum schema_restriction restriction;

		if (json_object_get(tool->parents, name) != NULL)
			continue;
		restriction = schema_restriction_at(arguments, path, &work_left);
		if (restriction != SCHEMA_RESTRICTED)
			(void)json_object_set_new(fit.open, name, json_true());
		if (restriction == SCHEMA_WRONG_TYPE)
			(void)json_object_set_new(fit.mistyped, name, json_true());
	}
	schema_walk(arguments, note_constraint, &fit, &work_left);
	fit.is_known = work_left > 0;
	(void)schema_charge(budget, RULE_FIT_WORK_MAX - work_left);
	return fit;
}

void rule_fit_close(struct rule_fit *fit)
{
	json_decref(fit->missing);
	json_decref(fit->open);
	json_decref(fit->mistyped);
}

bool rule_fit_is_ineffective(const struct rule_fit *fit)
{
	if (!fit->is_known)
		return false;
	if (json_object_size(fit->mistyped) > 0)
		return true;
	return json_object_size(fit->missing) > 0 && json_object_size(fit->open) > 0;
}
