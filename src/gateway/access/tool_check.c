/* A server's schema is untrusted, and can change at any time. Rules are therefore rejected only
 * when they are applied. If a later change makes a rule ineffective, the rule stops granting that
 * tool, and the node raises an alarm. */
#include "gateway/access/tool_check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/rule_fit.h"
#include "gateway/access/rules.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "mcp/catalog_view.h"
#include "mcp/schema_analysis.h"
#include "upstream/catalog.h"

/* Work is in the units of mcp/schema_analysis.h. */
enum {
	UPSTREAM_WORK_MAX = 128 << 20, /* bounds the time by which one server delays a change */
	WORK_PER_RULE = 2 << 20,       /* is added to that for each rule that names the server */
	STEP_WORK = 4 << 20,           /* after this much, a step starts no other tool */
	STEP_WORK_MAX = 16 << 20,
	WORK_PER_MATCH = 50,
	NAMES_SHOWN_MAX = 8,
};

/* The kinds of warnings, most serious first. */
enum warning_kind {
	INEFFECTIVE,
	UNCOMPARED,
	MISSING_ARGUMENT,
	UNKNOWN_TOOLS,
	OPEN_ARGUMENT,
	WARNING_KINDS,
	NO_WARNING = WARNING_KINDS
};

static const struct {
	size_t shown_max;
	const char *summary; /* of those that are not shown */
} warning_kinds[WARNING_KINDS] = {
    [INEFFECTIVE] = {100, "a rule does not confine a tool"},
    [UNCOMPARED] = {100, "a server's tools cannot be compared"},
    [MISSING_ARGUMENT] = {100, "a tool does not declare a constrained argument"},
    [UNKNOWN_TOOLS] = {10, "the tools that a rule grants are not known"},
    [OPEN_ARGUMENT] = {10, "a rule leaves some arguments of a tool open"},
};

/* The warnings of one kind. */
struct warnings {
	json_t *shown; /* owned */
	size_t omitted;
};

struct comparison {
	const struct tool_check *check;
	size_t work_left;             /* for this upstream or step */
	size_t inheritance_work_left; /* likewise, for the rules in force */
	struct warnings *warnings; /* by kind; NULL if only the first ineffective rule is wanted */
	json_t *finding;           /* describes that one; owned */
	json_t *uncompared;        /* describes the first tool that could not be compared; owned */
	json_t *unchanged;         /* for each rule, whether it is also in force; owned, or NULL */
	json_t *added_callers;     /* caches adds_callers(); owned, or NULL */
	json_t *shapes;            /* the result of number_shapes(); owned, or NULL */
	size_t index;              /* of the rule that is being compared */
};

/* A tool that is being compared with the rules. */
struct compared_tool {
	struct access_target target;
	struct tool_signature signature;
	/* For each number from number_shapes(), the enum warning_kind of its fit: */
	bool has_kind[ACCESS_RULES_MAX];
	uint8_t kinds[ACCESS_RULES_MAX];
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

static bool is_subset(json_t *names, const json_t *all)
{
	const char *name;
	json_t *unused;

	json_object_foreach (names, name, unused) {
		if (json_object_get(all, name) == NULL)
			return false;
	}
	return true;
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
static json_t *describe_fit(const struct rule_fit *fit, const struct access_target *tool,
                            size_t index)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	buf_printf(&text, "rule %zu: tool \"%s\" of %s ", index + 1, tool->name, tool->upstream);
	if (!fit->is_known) {
		buf_printf(
		    &text,
		    "cannot be compared with \"arguments\": the schemas are too large or too many. "
		    "Check that server's tools yourself");
	} else if (json_object_size(fit->mistyped) > 0) {
		buf_printf(&text, "is not confined: the constraint on ");
		append_names(fit->mistyped, &text);
		buf_printf(&text, " does not apply to its \"type\". Use \"items\" for an array, "
		                  "and \"pattern\" for a string");
	} else if (rule_fit_is_ineffective(fit)) {
		buf_printf(&text, "is not confined: it has no argument ");
		append_names(fit->missing, &text);
		buf_printf(&text, ", and the rule allows any ");
		append_names(fit->open, &text);
		buf_printf(&text, ". Give the tool a rule for its own arguments, or remove it");
	} else if (json_object_size(fit->missing) > 0) {
		buf_printf(&text, "declares no argument ");
		append_names(fit->missing, &text);
		buf_printf(&text, ", so it may ignore that constraint or be impossible to call: "
		                  "check the spelling");
	} else if (json_object_size(fit->open) > 0) {
		buf_printf(&text, "may be called with any ");
		append_names(fit->open, &text);
		buf_printf(&text, ": constrain what is not plain data");
	} else {
		return NULL;
	}
	return buf_text(&text) == NULL ? NULL : json_text(buf_text(&text));
}

/* --- Rules of the same shape ----------------------------------------------------------------- */

static void blank_values(void *arg, const struct subschema *at)
{
	static const char *const keywords[] = {"const",   "enum",    "pattern",
	                                       "minimum", "maximum", "description"};

	(void)arg;
	for (size_t i = 0; i < ARRAY_LEN(keywords); i++) {
		if (json_object_get(at->schema, keywords[i]) != NULL)
			(void)json_object_set_new(at->schema, keywords[i], json_null());
	}
}

/* A fit does not depend on which values a rule allows, and the rules of different teams often
 * differ in nothing else. Return a new array that has, for each rule, the index of the first such
 * rule. */
static json_t *number_shapes(const struct access_rules *rules)
{
	json_auto_t *first = json_object();
	json_t *shapes = json_array();

	for (size_t i = 0; rule_at(rules, i) != NULL; i++) {
		json_t *shape = json_deep_copy(arguments_at(rules, i));
		json_auto_t *own = json_integer((json_int_t)i);
		char *text = json_dumps(shape, JSON_COMPACT);
		size_t work_left = RULE_FIT_WORK_MAX;

		/* A reference could lead into one of the values. */
		if (text != NULL && strstr(text, "$ref") == NULL) {
			free(text);
			schema_walk(shape, blank_values, NULL, &work_left);
			text = json_dumps(shape, JSON_COMPACT);
		}
		if (json_object_get(first, text) == NULL)
			(void)json_object_set(first, text, own);
		(void)json_array_append(shapes, text == NULL ? own : json_object_get(first, text));
		json_decref(shape);
		free(text);
	}
	return shapes;
}

/* --- Rules in force -------------------------------------------------------------------------- */

static bool is_in_force(const struct tool_check *check, size_t index)
{
	const json_t *rule = rule_at(check->rules, index);

	if (json_equal(rule, rule_at(check->in_force, index)) == 1)
		return true;
	for (size_t i = 0; rule_at(check->in_force, i) != NULL; i++) {
		if (json_equal(rule, rule_at(check->in_force, i)) == 1)
			return true;
	}
	return false;
}

static bool is_unchanged(const struct comparison *comparison, size_t index)
{
	return json_is_true(json_array_get(comparison->unchanged, index));
}

/* Return whether other has each of the rule's items under key that are, or are not, exclusions. */
static bool has_items_of(const json_t *other, const json_t *rule, const char *key, bool exclusions)
{
	json_auto_t *set = json_object();
	const json_t *item;
	size_t i;

	json_array_foreach (json_object_get(other, key), i, item)
		(void)json_object_set_new(set, json_string_value(item), json_true());
	json_array_foreach (json_object_get(rule, key), i, item) {
		const char *text = json_string_value(item);

		if ((text[0] == '!') == exclusions && json_object_get(set, text) == NULL)
			return false;
	}
	return true;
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
	const size_t work = WORK_PER_MATCH * (1 + json_array_size(json_object_get(rule, "users")) +
	                                      json_array_size(json_object_get(old_rule, "users")));
	const bool only_removes_users = has_items_of(old_rule, rule, "users", false) &&
	                                has_items_of(rule, old_rule, "users", true) &&
	                                has_items_of(rule, old_rule, "scopes", false);

	if (!only_removes_users) {
		(void)json_array_extend(users, json_object_get(rule, "users"));
		(void)json_array_extend(users, json_object_get(old_rule, "users"));
	}
	for (size_t i = 0; i < json_array_size(users); i++) {
		const char *user = json_string_value(json_array_get(users, i));

		for (size_t k = 0; k <= json_array_size(groups); k++) {
			json_auto_t *group = json_pack("[O*]", json_array_get(groups, k));
			const struct caller caller = {
			    .identity = {.user = user + (user[0] == '!'),
			                 .groups = group,
			                 .scopes = json_object_get(rule, "scopes")}};

			if (!schema_charge(&comparison->inheritance_work_left, work))
				return true;
			if (adds_caller(comparison, old_index, &caller))
				return true;
		}
	}
	return adds_caller(comparison, old_index, &(struct caller){.principal = "anonymous"}) ||
	       adds_caller(comparison, old_index, &(struct caller){.principal = "token"});
}

static bool adds_callers_cached(struct comparison *comparison, size_t old_index)
{
	char key[64];

	(void)snprintf(key, sizeof key, "%zu %zu", comparison->index, old_index);
	if (json_object_get(comparison->added_callers, key) == NULL)
		(void)json_object_set_new(comparison->added_callers, key,
		                          json_boolean(adds_callers(comparison, old_index)));
	return !json_is_false(json_object_get(comparison->added_callers, key));
}

static bool fits_no_worse(const struct rule_fit *fit, const struct rule_fit *old)
{
	return is_subset(fit->missing, old->missing) && is_subset(fit->open, old->open) &&
	       is_subset(fit->mistyped, old->mistyped);
}

/* Return whether a rule in force grants the tool to the same callers, and fits it no better. If a
 * fit is not known, the grant is enough, so that a server's schemas cannot block a withdrawal. */
static bool is_inherited(struct comparison *comparison, const struct access_target *tool,
                         const struct rule_fit *fit)
{
	const struct access_rules *in_force = comparison->check->in_force;
	bool inherited = false;

	for (size_t i = 0; !inherited && rule_at(in_force, i) != NULL; i++) {
		json_t *old_arguments = arguments_at(in_force, i);
		struct rule_fit old;

		if (!schema_charge(&comparison->inheritance_work_left, WORK_PER_MATCH))
			return false;
		if (old_arguments == NULL || !access_rules_cover(in_force, i, tool))
			continue;
		if (adds_callers_cached(comparison, i))
			continue;
		if (!fit->is_known)
			return true;
		old =
		    rule_fit_compute(old_arguments, fit->tool, &comparison->inheritance_work_left);
		inherited = !old.is_known || fits_no_worse(fit, &old);
		rule_fit_close(&old);
	}
	return inherited;
}

/* --- All rules and tools --------------------------------------------------------------------- */

/* Return whether one more warning of this kind is shown, or else count it as omitted. */
static bool count_warning(struct comparison *comparison, enum warning_kind kind)
{
	struct warnings *warnings = &comparison->warnings[kind];

	if (json_array_size(warnings->shown) < warning_kinds[kind].shown_max)
		return true;
	warnings->omitted++;
	return false;
}

static enum warning_kind classify_fit(const struct rule_fit *fit)
{
	if (!fit->is_known)
		return UNCOMPARED;
	if (rule_fit_is_ineffective(fit))
		return INEFFECTIVE;
	if (json_object_size(fit->missing) > 0)
		return MISSING_ARGUMENT;
	return json_object_size(fit->open) > 0 ? OPEN_ARGUMENT : NO_WARNING;
}

/* Return whether such a fit of the current rule is to be described. Otherwise, it may be counted.
 */
static bool needs_description(struct comparison *comparison, enum warning_kind kind)
{
	if (kind == UNCOMPARED)
		return comparison->uncompared == NULL;
	if (comparison->warnings == NULL)
		return kind == INEFFECTIVE;
	if (kind == NO_WARNING)
		return false;
	if (kind != INEFFECTIVE && is_unchanged(comparison, comparison->index))
		return false;
	return count_warning(comparison, kind);
}

static void report_fit(struct comparison *comparison, const struct access_target *tool,
                       const struct rule_fit *fit)
{
	json_t *text;

	if (comparison->warnings == NULL && is_inherited(comparison, tool, fit))
		return;
	text = describe_fit(fit, tool, comparison->index);
	if (!fit->is_known) {
		json_decref(comparison->uncompared);
		comparison->uncompared = text;
	} else if (comparison->warnings == NULL) {
		comparison->finding = text;
	} else {
		(void)json_array_append_new(comparison->warnings[classify_fit(fit)].shown, text);
	}
}

static void compare_rule(struct comparison *comparison, struct compared_tool *tool)
{
	const size_t index = comparison->index;
	const json_t *first = json_array_get(comparison->shapes, index);
	const size_t shape = first == NULL ? index : (size_t)json_integer_value(first);
	const bool is_repeated = tool->has_kind[shape];
	struct rule_fit fit;

	if (is_repeated && !needs_description(comparison, tool->kinds[shape]))
		return;
	fit = rule_fit_compute(arguments_at(comparison->check->rules, index), &tool->signature,
	                       &comparison->work_left);
	tool->has_kind[shape] = true;
	tool->kinds[shape] = (uint8_t)classify_fit(&fit);
	if (is_repeated || needs_description(comparison, tool->kinds[shape]))
		report_fit(comparison, &tool->target, &fit);
	rule_fit_close(&fit);
}

static bool should_continue(const struct comparison *comparison)
{
	if (comparison->check->is_canceled != NULL && atomic_load(comparison->check->is_canceled))
		return false;
	return comparison->finding == NULL &&
	       (comparison->work_left > 0 || comparison->uncompared == NULL);
}

static const char *upstream_of(const struct catalog_source *source)
{
	return source->name != NULL ? source->name : ACCESS_OWN_PROVIDERS;
}

/* Return a new array with the indexes of the rules to compare with the tools of source. */
static json_t *select_rules(const struct comparison *comparison,
                            const struct catalog_source *source)
{
	const struct access_rules *rules = comparison->check->rules;
	json_t *indexes = json_array();

	for (size_t i = 0; rule_at(rules, i) != NULL; i++) {
		if (comparison->warnings == NULL && is_unchanged(comparison, i))
			continue;
		if (arguments_at(rules, i) != NULL &&
		    patterns_match(json_object_get(rule_at(rules, i), "upstreams"),
		                   upstream_of(source)))
			(void)json_array_append_new(indexes, json_integer((json_int_t)i));
	}
	return indexes;
}

static void compare_tool(struct comparison *comparison, const json_t *indexes,
                         const struct catalog_source *source, const struct catalog_entry *entry)
{
	struct compared_tool tool = {.target = {.kind = CATALOG_TOOL,
	                                        .upstream = upstream_of(source),
	                                        .name = entry->name,
	                                        .prefix = source->prefix}};
	const bool needs_operator =
	    source->name == NULL && text_starts_with(entry->name, "erlmcp_");

	if (json_array_size(indexes) == 0 || needs_operator ||
	    upstream_is_connect_tool(entry->definition))
		return;
	for (size_t i = 0; i < json_array_size(indexes) && should_continue(comparison); i++) {
		comparison->index = (size_t)json_integer_value(json_array_get(indexes, i));
		(void)schema_charge(&comparison->work_left, WORK_PER_MATCH);
		if (!access_rules_cover(comparison->check->rules, comparison->index, &tool.target))
			continue;
		tool_signature_read(&tool.signature, entry, &comparison->work_left);
		compare_rule(comparison, &tool);
	}
	tool_signature_close(&tool.signature);
}

static void compare_source(struct comparison *comparison, const struct catalog_source *source)
{
	json_auto_t *indexes = select_rules(comparison, source);
	bool knows_tools = (source->unknown_kinds & 1U << CATALOG_TOOL) == 0;
	const struct catalog_entry *tool;

	comparison->work_left = comparison->inheritance_work_left =
	    UPSTREAM_WORK_MAX + WORK_PER_RULE * json_array_size(indexes);
	for (size_t i = 0; (tool = catalog_at(source->catalog, CATALOG_TOOL, i)) != NULL; i++) {
		if (upstream_is_connect_tool(tool->definition))
			knows_tools = false;
		compare_tool(comparison, indexes, source, tool);
	}
	if (comparison->warnings == NULL)
		return;
	if (comparison->uncompared != NULL && count_warning(comparison, UNCOMPARED))
		(void)json_array_append(comparison->warnings[UNCOMPARED].shown,
		                        comparison->uncompared);
	json_decref(comparison->uncompared);
	comparison->uncompared = NULL;
	for (size_t i = 0; !knows_tools && i < json_array_size(indexes); i++) {
		const size_t index = (size_t)json_integer_value(json_array_get(indexes, i));

		if (!is_unchanged(comparison, index) && count_warning(comparison, UNKNOWN_TOOLS))
			(void)json_array_append_new(
			    comparison->warnings[UNKNOWN_TOOLS].shown,
			    json_sprintf(
			        "rule %zu: the tools of %s are not known, so check yourself that "
			        "\"arguments\" fits each one that the rule grants",
			        index + 1, upstream_of(source)));
	}
}

static void compare_sources(struct comparison *comparison)
{
	const struct tool_check *check = comparison->check;

	comparison->unchanged = json_array();
	comparison->added_callers = json_object();
	comparison->shapes = number_shapes(check->rules);
	for (size_t i = 0; rule_at(check->rules, i) != NULL; i++)
		(void)json_array_append_new(
		    comparison->unchanged,
		    json_boolean(arguments_at(check->rules, i) != NULL && is_in_force(check, i)));
	for (size_t i = 0; i < check->view->n && comparison->finding == NULL; i++)
		compare_source(comparison, &check->view->sources[i]);
}

static void close_comparison(struct comparison *comparison)
{
	json_decref(comparison->finding);
	json_decref(comparison->uncompared);
	json_decref(comparison->unchanged);
	json_decref(comparison->added_callers);
	json_decref(comparison->shapes);
}

/* Return whether the step has passed the last tool of its source. */
static bool scan_source(struct comparison *comparison, struct tool_scan *scan)
{
	const struct catalog_source *source = &comparison->check->view->sources[scan->source];
	json_auto_t *indexes = select_rules(comparison, source);
	const struct catalog_entry *tool;

	while ((tool = catalog_at(source->catalog, CATALOG_TOOL, scan->tool)) != NULL) {
		if (comparison->finding != NULL || scan->work >= STEP_WORK)
			return false;
		compare_tool(comparison, indexes, source, tool);
		scan->work = STEP_WORK_MAX - comparison->work_left;
		scan->tool++;
	}
	return true;
}

bool tool_check_step(const struct tool_check *check, struct tool_scan *scan, struct buf *ret)
{
	struct comparison comparison = {.check = check, .work_left = STEP_WORK_MAX};

	scan->work = 0;
	while (scan->source < check->view->n && scan_source(&comparison, scan)) {
		scan->source++;
		scan->tool = 0;
	}
	if (comparison.uncompared != NULL)
		scan->is_incomplete = true;
	if (comparison.finding != NULL) {
		printable_text(ret, json_string_value(comparison.finding));
		scan->source = check->view->n;
	}
	close_comparison(&comparison);
	return scan->source >= check->view->n;
}

bool tool_check_find_ineffective(const struct tool_check *check, struct buf *ret)
{
	struct comparison comparison = {.check = check};
	json_auto_t *text = NULL;

	compare_sources(&comparison);
	text = json_incref(comparison.finding != NULL ? comparison.finding : comparison.uncompared);
	close_comparison(&comparison);
	if (text != NULL)
		printable_text(ret, json_string_value(text));
	return text != NULL;
}

void tool_check_warn(const struct tool_check *check, json_t *warnings)
{
	struct warnings found[WARNING_KINDS];
	struct comparison comparison = {.check = check, .warnings = found};

	for (size_t kind = 0; kind < WARNING_KINDS; kind++)
		found[kind] = (struct warnings){.shown = json_array()};
	compare_sources(&comparison);
	close_comparison(&comparison);
	for (size_t kind = 0; kind < WARNING_KINDS; kind++) {
		const size_t omitted = found[kind].omitted;

		(void)json_array_extend(warnings, found[kind].shown);
		json_decref(found[kind].shown);
		if (omitted > 0)
			(void)json_array_append_new(warnings,
			                            json_sprintf("in %zu more case%s, %s", omitted,
			                                         omitted == 1 ? "" : "s",
			                                         warning_kinds[kind].summary));
	}
}
