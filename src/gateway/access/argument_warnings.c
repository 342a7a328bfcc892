/* Overlaps are found by example: a pattern stands for a name that it matches. The members of an
 * identity provider's groups are unknown, so two such groups count as disjoint. */
#include "gateway/access/argument_warnings.h"

#include "auth/identity/caller.h"
#include "gateway/access/rules.h"
#include "mcp/path_traversal.h"
#include "mcp/schema_lint.h"

/* These bound the time by which a change is delayed. */
enum { EXAMPLES_MAX = 500000, PATTERN_WORK_MAX = 64 << 20 };

/* A rule with "arguments" and one without. */
struct rule_pair {
	struct access_rules *rules;
	const json_t *document;
	size_t index[2];
	size_t examples; /* tried so far, for all pairs */
	size_t pattern_work_left;
};

static json_t *member_of(const struct rule_pair *pair, size_t side, const char *key)
{
	return json_object_get(
	    json_array_get(json_object_get(pair->document, "rules"), pair->index[side]), key);
}

/* Return a new array with the items that the two rules have under key. */
static json_t *join_lists(const struct rule_pair *pair, const char *key)
{
	json_t *items = json_array();

	(void)json_array_extend(items, member_of(pair, 0, key));
	(void)json_array_extend(items, member_of(pair, 1, key));
	return items;
}

static bool both_apply(struct rule_pair *pair, const struct caller *caller)
{
	return ++pair->examples < EXAMPLES_MAX &&
	       access_rules_apply_to(pair->rules, pair->index[0], caller) &&
	       access_rules_apply_to(pair->rules, pair->index[1], caller);
}

static bool share_user(struct rule_pair *pair, const json_t *users, json_t *scopes)
{
	for (size_t i = 0; i < json_array_size(users); i++) {
		const struct caller caller = {
		    .identity = {.user = json_string_value(json_array_get(users, i)),
		                 .scopes = scopes}};

		if (caller.identity.user[0] != '!' && both_apply(pair, &caller))
			return true;
	}
	return false;
}

static bool share_caller(struct rule_pair *pair)
{
	const json_t *local_groups = json_object_get(pair->document, "groups");
	json_auto_t *users = join_lists(pair, "users");
	json_auto_t *groups = join_lists(pair, "groups");
	json_auto_t *scopes = join_lists(pair, "scopes");
	json_t *group;
	size_t i;

	json_array_foreach (groups, i, group) {
		json_auto_t *one = json_pack("[O]", group);
		const struct caller member = {
		    .identity = {.user = "*", .groups = one, .scopes = scopes}};

		if (both_apply(pair, &member) ||
		    share_user(pair, json_object_get(local_groups, json_string_value(group)),
		               scopes))
			return true;
	}
	(void)json_array_append_new(users, json_string("*"));
	return share_user(pair, users, scopes) ||
	       both_apply(pair, &(struct caller){.principal = "anonymous"}) ||
	       both_apply(pair, &(struct caller){.principal = "token"});
}

static bool both_cover(struct rule_pair *pair, const json_t *upstreams, const char *tool)
{
	if (++pair->examples >= EXAMPLES_MAX || tool == NULL || tool[0] == '!')
		return false;
	for (size_t i = 0; i < json_array_size(upstreams); i++) {
		const struct access_target target = {
		    .kind = CATALOG_TOOL,
		    .upstream = json_string_value(json_array_get(upstreams, i)),
		    .name = tool};

		pair->examples++;
		if (access_rules_cover(pair->rules, pair->index[0], &target) &&
		    access_rules_cover(pair->rules, pair->index[1], &target))
			return true;
	}
	return false;
}

/* Return a new string with a name or pattern that both rules grant, or NULL. */
static json_t *find_shared_tool(struct rule_pair *pair, const json_t *upstreams)
{
	json_auto_t *tools = join_lists(pair, "tools");
	json_t *tool;
	size_t i;

	(void)json_array_append_new(tools, json_string("*"));
	json_array_foreach (tools, i, tool) {
		if (both_cover(pair, upstreams, json_string_value(tool)))
			return json_incref(tool);
	}
	/* Neither of "get_*" and "*_issue" matches the other, but both match the two joined. */
	json_array_foreach (tools, i, tool) {
		const char *suffix = json_string_value(tool);

		for (size_t k = 0; suffix[0] == '*' && k < json_array_size(tools) &&
		                   pair->examples < EXAMPLES_MAX;
		     k++) {
			json_auto_t *joined = json_sprintf(
			    "%s%s", json_string_value(json_array_get(tools, k)), suffix + 1);

			if (both_cover(pair, upstreams, json_string_value(joined)))
				return json_incref(joined);
		}
	}
	return NULL;
}

static void warn_about_rule(struct rule_pair *pair, const json_t *upstreams, json_t *warnings)
{
	const size_t n = json_array_size(json_object_get(pair->document, "rules"));
	json_auto_t *findings = json_array();
	json_auto_t *tool = NULL;
	char unused[SCHEMA_REASON_MAX];

	(void)schema_lint(member_of(pair, 0, "arguments"), findings, unused);
	path_traversal_warn(member_of(pair, 0, "arguments"), findings, &pair->pattern_work_left);
	for (size_t i = 0; tool == NULL && i < n && pair->examples++ < EXAMPLES_MAX; i++) {
		pair->index[1] = i;
		if (member_of(pair, 1, "arguments") == NULL && share_caller(pair))
			tool = find_shared_tool(pair, upstreams);
	}
	if (tool != NULL)
		(void)json_array_append_new(
		    findings,
		    json_sprintf(
		        "rule %zu grants \"%s\" to some of the same callers without \"arguments\", "
		        "so they are not restricted: exclude the tool there",
		        pair->index[1] + 1, json_string_value(tool)));
	for (size_t i = 0; i < json_array_size(findings); i++)
		(void)json_array_append_new(
		    warnings, json_sprintf("rule %zu: %s", pair->index[0] + 1,
		                           json_string_value(json_array_get(findings, i))));
}

void argument_warnings_add(const json_t *document, const json_t *upstreams, json_t *warnings)
{
	json_auto_t *copy = json_deep_copy(document);
	struct rule_pair pair = {.document = document, .pattern_work_left = PATTERN_WORK_MAX};
	char error[ACCESS_ERROR_MAX];

	if (access_rules_parse(copy, &pair.rules, error) != ST_OK)
		return;
	for (size_t i = 0; i < json_array_size(json_object_get(document, "rules")); i++) {
		pair.index[0] = i;
		if (member_of(&pair, 0, "arguments") != NULL)
			warn_about_rule(&pair, upstreams, warnings);
	}
	if (pair.examples >= EXAMPLES_MAX)
		(void)json_array_append_new(
		    warnings, json_string("there are too many rules to find all that override "
		                          "\"arguments\": check with `erlmcp-admin can-i`"));
	if (pair.pattern_work_left == 0)
		(void)json_array_append_new(
		    warnings,
		    json_string("there are too many patterns to find all that admit \"..\""));
	access_rules_free(pair.rules);
}
