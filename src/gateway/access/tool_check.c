#include "gateway/access/tool_check.h"

#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/rules.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "mcp/catalog_view.h"
#include "mcp/payload.h"
#include "mcp/schema_analysis.h"
#include "upstream/catalog.h"

/* Work is in the units of mcp/schema_analysis.h. */
enum {
	WORK_MAX = 128 << 20,    /* bounds the time for which the HTTP thread is busy */
	TOOL_WORK_MAX = 2 << 20, /* so that one tool's schema cannot use all of it */
	WORK_PER_MATCH = 50,
	WORK_PER_DECODED_BYTE = 8,
	NAMES_SHOWN_MAX = 8,
};

struct comparison {
	const struct tool_check *check;
	size_t work_left;
	json_t *warnings;    /* NULL if only the first ineffective rule is wanted */
	struct buf *finding; /* receives that one */
	bool is_found;
	size_t index;      /* of the rule that is being compared */
	bool is_unchanged; /* that rule is also in force */
};

/* How a rule fits a tool. Nested arguments have names such as "files.path". */
struct fit {
	json_t *declared; /* the path of each of the tool's arguments, by its name */
	json_t *parents;  /* its keys are the arguments whose members are declared */
	json_t *missing;  /* its keys are the constrained arguments that the tool lacks */
	json_t *open;     /* its keys are the tool's arguments that are not constrained */
	bool is_known;    /* the tool's schema could be read completely */
};

static json_t *rule_at(const struct access_rules *rules, size_t index)
{
	if (rules == NULL)
		return NULL;
	return json_array_get(json_object_get(access_rules_document(rules), "rules"), index);
}

static json_t *arguments_at(const struct access_rules *rules, size_t index)
{
	return json_object_get(rule_at(rules, index), "arguments");
}

/* --- One rule and one tool ------------------------------------------------------------------- */

static const json_t *last_key(const struct subschema *at)
{
	return json_array_get(at->path, json_array_size(at->path) - 1);
}

static void note_declared(void *arg, const struct subschema *at)
{
	struct fit *fit = arg;

	if (at->is_condition)
		return;
	if (json_array_size(at->path) > 0)
		(void)json_object_set(fit->declared, at->name, at->path);
	if (json_object_size(json_object_get(at->schema, "properties")) > 0)
		(void)json_object_set_new(fit->parents, at->name, json_true());
}

/* An argument whose members are not declared may have any. */
static bool may_have_argument(const struct fit *fit, const json_t *path)
{
	AUTO_BUF name = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < json_array_size(path); i++) {
		buf_printf(&name, "%s%s", i == 0 ? "" : ".",
		           json_string_value(json_array_get(path, i)));
		if (json_object_get(fit->declared, buf_text(&name)) == NULL)
			return false;
		if (json_object_get(fit->parents, buf_text(&name)) == NULL)
			break;
	}
	return true;
}

static void note_missing(void *arg, const struct subschema *at)
{
	struct fit *fit = arg;

	if (!schema_restricts_value(at->schema) ||
	    json_is_str(last_key(at), SCHEMA_OTHER_PROPERTIES))
		return;
	if (!may_have_argument(fit, at->path))
		(void)json_object_set_new(fit->missing, at->name, json_true());
}

/* Release the result with close_fit(). */
static struct fit compute_fit(struct comparison *comparison, json_t *arguments,
                              const struct catalog_entry *tool)
{
	struct fit fit = {json_object(), json_object(), json_object(), json_object(), false};
	json_auto_t *input_schema = payload_member(tool->definition, "inputSchema");
	json_auto_t *decoded = NULL;
	size_t work_left = TOOL_WORK_MAX;
	const char *name;
	json_t *path;

	if (schema_charge(&work_left, WORK_PER_DECODED_BYTE * tool->text.json.len))
		decoded = payload_decode(input_schema, NULL);
	schema_walk(decoded, note_declared, &fit, &work_left);
	schema_walk(arguments, note_missing, &fit, &work_left);
	json_object_foreach (fit.declared, name, path) {
		if (json_object_get(fit.parents, name) == NULL &&
		    !schema_restricts_path(arguments, path, &work_left))
			(void)json_object_set_new(fit.open, name, json_true());
	}
	fit.is_known = decoded != NULL && work_left > 0;
	(void)schema_charge(&comparison->work_left, TOOL_WORK_MAX - work_left);
	return fit;
}

static void close_fit(struct fit *fit)
{
	json_decref(fit->declared);
	json_decref(fit->parents);
	json_decref(fit->missing);
	json_decref(fit->open);
}

static bool is_ineffective(const struct fit *fit)
{
	return fit->is_known && json_object_size(fit->missing) > 0 &&
	       json_object_size(fit->open) > 0;
}

static void append_names(json_t *names, struct buf *ret)
{
	const char *name;
	json_t *unused;
	size_t n = 0;

	json_object_foreach (names, name, unused) {
		if (n < NAMES_SHOWN_MAX)
			buf_printf(ret, "%s\"%.64s\"", n == 0 ? "" : ", ", name);
		n++;
	}
	if (n > NAMES_SHOWN_MAX)
		buf_printf(ret, " and %zu more", n - NAMES_SHOWN_MAX);
}

/* Return a new string, or NULL if the rule fits. */
static json_t *describe_fit(const struct fit *fit, size_t index, const struct access_target *tool)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	buf_printf(&text, "rule %zu: tool \"%s\" of %s ", index + 1, tool->name, tool->upstream);
	if (!fit->is_known) {
		buf_printf(&text, "has a schema that cannot be compared with \"arguments\"");
	} else if (is_ineffective(fit)) {
		buf_printf(&text, "is not confined: it has no argument ");
		append_names(fit->missing, &text);
		buf_printf(&text, ", and the rule allows any ");
		append_names(fit->open, &text);
		buf_printf(&text, ". Give the tool a rule for its own arguments, or remove it");
	} else if (json_object_size(fit->missing) > 0) {
		buf_printf(&text, "declares no argument ");
		append_names(fit->missing, &text);
		buf_printf(&text, ", so it may ignore that constraint");
	} else if (json_object_size(fit->open) > 0) {
		buf_printf(&text, "may be called with any ");
		append_names(fit->open, &text);
		buf_printf(&text, ": constrain what is not plain data");
	} else {
		return NULL;
	}
	return buf_text(&text) == NULL ? NULL : json_text(buf_text(&text));
}

/* --- Rules in force -------------------------------------------------------------------------- */

static bool is_in_force(struct comparison *comparison)
{
	const struct tool_check *check = comparison->check;
	const json_t *rule = rule_at(check->rules, comparison->index);

	if (json_equal(rule, rule_at(check->in_force, comparison->index)) == 1)
		return true;
	for (size_t i = 0; rule_at(check->in_force, i) != NULL; i++) {
		(void)schema_charge(&comparison->work_left, WORK_PER_MATCH);
		if (json_equal(rule, rule_at(check->in_force, i)) == 1)
			return true;
	}
	return false;
}

static bool adds_caller(const struct comparison *comparison, size_t old_index,
                        const struct caller *caller)
{
	return access_rules_apply_to(comparison->check->rules, comparison->index, caller) &&
	       !access_rules_apply_to(comparison->check->in_force, old_index, caller);
}

/* A pattern stands for a user whom it matches. Each is tried alone and in each group. */
static bool adds_callers(struct comparison *comparison, size_t old_index)
{
	const json_t *rule = rule_at(comparison->check->rules, comparison->index);
	const json_t *old_rule = rule_at(comparison->check->in_force, old_index);
	const json_t *groups = json_object_get(rule, "groups");
	json_auto_t *users = json_pack("[s]", "*");

	(void)json_array_extend(users, json_object_get(rule, "users"));
	(void)json_array_extend(users, json_object_get(old_rule, "users"));
	for (size_t i = 0; i < json_array_size(users); i++) {
		const char *user = json_string_value(json_array_get(users, i));

		for (size_t k = 0; k <= json_array_size(groups); k++) {
			json_auto_t *group = json_pack("[O*]", json_array_get(groups, k));
			const struct caller caller = {
			    .identity = {.user = user + (user[0] == '!'),
			                 .groups = group,
			                 .scopes = json_object_get(rule, "scopes")}};

			if (!schema_charge(&comparison->work_left,
			                   WORK_PER_MATCH * json_array_size(users)))
				return false;
			if (adds_caller(comparison, old_index, &caller))
				return true;
		}
	}
	return adds_caller(comparison, old_index, &(struct caller){.principal = "anonymous"}) ||
	       adds_caller(comparison, old_index, &(struct caller){.principal = "token"});
}

/* Return whether a rule in force is ineffective for the tool, and grants at least as much of it. If
 * the work runs out, that is assumed, so that a withdrawal is never blocked. */
static bool is_inherited(struct comparison *comparison, const struct access_target *target,
                         const struct catalog_entry *tool)
{
	const struct tool_check *check = comparison->check;
	json_t *arguments = arguments_at(check->rules, comparison->index);
	bool inherited = false;

	for (size_t i = 0; !inherited && rule_at(check->in_force, i) != NULL; i++) {
		json_t *old_arguments = arguments_at(check->in_force, i);
		struct fit fit;

		if (!schema_charge(&comparison->work_left, WORK_PER_MATCH))
			return true;
		if (old_arguments == NULL || !access_rules_cover(check->in_force, i, target))
			continue;
		if (adds_callers(comparison, i))
			continue;
		fit = compute_fit(comparison, old_arguments, tool);
		inherited = is_ineffective(&fit) && schema_is_narrowed(old_arguments, arguments);
		close_fit(&fit);
	}
	return inherited;
}

/* --- All rules and tools --------------------------------------------------------------------- */

static void compare_tool(struct comparison *comparison, const struct access_target *target,
                         const struct catalog_entry *tool)
{
	struct fit fit = compute_fit(
	    comparison, arguments_at(comparison->check->rules, comparison->index), tool);
	json_auto_t *text = describe_fit(&fit, comparison->index, target);
	const bool ineffective = is_ineffective(&fit);

	close_fit(&fit);
	if (text == NULL)
		return;
	if (comparison->warnings != NULL) {
		if (ineffective || !comparison->is_unchanged)
			(void)json_array_append(comparison->warnings, text);
	} else if (ineffective && !is_inherited(comparison, target, tool)) {
		printable_text(comparison->finding, json_string_value(text));
		comparison->is_found = true;
	}
}

static bool should_continue(struct comparison *comparison)
{
	return !comparison->is_found && schema_charge(&comparison->work_left, WORK_PER_MATCH);
}

static void compare_source(struct comparison *comparison, const struct catalog_source *source)
{
	const struct access_rules *rules = comparison->check->rules;
	const char *upstream = source->name != NULL ? source->name : ACCESS_OWN_PROVIDERS;
	bool knows_tools = (source->unknown_kinds & 1U << CATALOG_TOOL) == 0;
	const struct catalog_entry *tool;

	if (!patterns_match(json_object_get(rule_at(rules, comparison->index), "upstreams"),
	                    upstream))
		return;
	for (size_t i = 0; (tool = catalog_at(source->catalog, CATALOG_TOOL, i)) != NULL; i++) {
		const struct access_target target = {CATALOG_TOOL,   upstream, tool->name,
		                                     source->prefix, NULL,     0};
		const bool needs_operator =
		    source->name == NULL && text_starts_with(tool->name, "erlmcp_");

		if (!should_continue(comparison))
			return;
		if (upstream_is_connect_tool(tool->definition))
			knows_tools = false;
		else if (!needs_operator && access_rules_cover(rules, comparison->index, &target))
			compare_tool(comparison, &target, tool);
	}
	if (!knows_tools && !comparison->is_unchanged && comparison->warnings != NULL)
		(void)json_array_append_new(
		    comparison->warnings,
		    json_sprintf("rule %zu: the tools of %s are not known, so check yourself that "
		                 "\"arguments\" fits each one that the rule grants",
		                 comparison->index + 1, upstream));
}

static void compare_rules(struct comparison *comparison)
{
	const struct tool_check *check = comparison->check;

	for (size_t i = 0; rule_at(check->rules, i) != NULL && should_continue(comparison); i++) {
		if (arguments_at(check->rules, i) == NULL)
			continue;
		comparison->index = i;
		comparison->is_unchanged = is_in_force(comparison);
		if (comparison->is_unchanged && comparison->warnings == NULL)
			continue;
		for (size_t k = 0; k < check->view->n && should_continue(comparison); k++)
			compare_source(comparison, &check->view->sources[k]);
	}
}

bool tool_check_find_ineffective(const struct tool_check *check, struct buf *ret)
{
	struct comparison comparison = {.check = check, .work_left = WORK_MAX, .finding = ret};

	compare_rules(&comparison);
	return comparison.is_found;
}

void tool_check_warn(const struct tool_check *check, json_t *warnings)
{
	struct comparison comparison = {
	    .check = check, .work_left = WORK_MAX, .warnings = warnings};

	compare_rules(&comparison);
	if (comparison.work_left == 0)
		(void)json_array_append_new(
		    warnings,
		    json_sprintf("there are too many rules and tools to compare them all: "
		                 "check the \"arguments\" from rule %zu on yourself",
		                 comparison.index + 1));
}
