#include "gateway/revision/preview.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/core/state.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/printable.h"
#include "lib/base/spelling.h"
#include "upstream/catalog.h"
#include "upstream/trial.h"

enum { DECISIONS_MAX = 500000 /* bounds the time for which the HTTP thread is busy */ };

/* The current or the proposed configuration. */
struct configuration {
	const struct upstream_set *upstreams;
	struct catalog_view view;
	const json_t *document;     /* of the rules; borrowed; NULL denies everything */
	struct access_rules *rules; /* NULL if there are none */
	size_t decisions;           /* made so far */
};

/* --- Servers ---------------------------------------------------------------------------------- */

static bool has_upstream(const struct configuration *config, const char *name)
{
	return upstream_set_find(config->upstreams, name, strlen(name)) != NULL;
}

static bool knows_tools(const struct catalog_source *source)
{
	return (source->unknown_kinds & 1U << CATALOG_TOOL) == 0;
}

static void describe_lost_credentials(const struct gateway *gw, const char *name,
                                      const struct upstream_set *proposed, struct buf *ret)
{
	for (enum user_credential_kind kind = 0; kind < USER_CREDENTIAL_KINDS; kind++) {
		const struct user_credential_source *source = gw->config.user_credentials[kind];
		const size_t n = source == NULL ? 0 : source->count_lost(name, proposed);

		if (n > 0)
			buf_printf(ret, "  %zu %s%s would stop working\n", n,
			           kind == USER_CREDENTIAL_SECRET ? "stored token" : "connection",
			           n == 1 ? "" : "s");
	}
}

/* The first source of a view is the node itself. */
static void describe_servers(const struct gateway *gw, const struct upstream_trial *trial,
                             const struct configuration *before, const struct configuration *after,
                             struct buf *ret)
{
	for (size_t i = 1; i < after->view.n; i++) {
		const struct catalog_source *source = &after->view.sources[i];

		if (!has_upstream(before, source->name))
			buf_printf(ret, "server %s: added%s\n", source->name,
			           knows_tools(source) ? "" : "; its tools are not known yet");
	}
	for (size_t i = 1; i < before->view.n; i++) {
		const char *name = before->view.sources[i].name;
		const bool stays = has_upstream(after, name);

		if (stays && !upstream_trial_restarts(trial, name))
			continue;
		buf_printf(ret, "server %s: %s\n", name, stays ? "restarts" : "removed");
		describe_lost_credentials(gw, name, after->upstreams, ret);
	}
	if (json_equal(upstream_set_tool_sets(before->upstreams),
	               upstream_set_tool_sets(after->upstreams)) != 1)
		buf_printf(ret, "the tool sets change\n");
}

/* --- Callers ---------------------------------------------------------------------------------- */

/* Add a caller for each of the names of groups or users. A pattern stands for a user whom it
 * matches. */
static void add_callers(json_t *callers, bool are_groups, const json_t *names, json_t *scopes)
{
	for (size_t i = 0; i < json_array_size(names); i++) {
		const char *name = json_string_value(json_array_get(names, i));
		AUTO_BUF label = buf_with_limit(SIZE_MAX);

		name += name[0] == '!';
		buf_printf(&label, "%s %s", are_groups ? "group" : "user", name);
		for (size_t k = 0; k < json_array_size(scopes); k++)
			buf_printf(&label, "%s %s", k == 0 ? " with scope" : "",
			           json_string_value(json_array_get(scopes, k)));
		(void)json_object_set_new(callers, buf_text(&label),
		                          json_pack("{s:s, s:[s*], s:O*}", "user",
		                                    are_groups ? "*" : name, "groups",
		                                    are_groups ? name : NULL, "scopes", scopes));
	}
}

static void collect_callers(json_t *callers, const json_t *document)
{
	json_auto_t *everyone = json_pack("[s]", "*");
	const char *name;
	json_t *value;
	size_t i;

	add_callers(callers, false, everyone, NULL);
	json_array_foreach (json_object_get(document, "rules"), i, value) {
		json_t *scopes = json_object_get(value, "scopes");

		add_callers(callers, false, everyone, scopes);
		add_callers(callers, true, json_object_get(value, "groups"), scopes);
		add_callers(callers, false, json_object_get(value, "users"), scopes);
	}
	json_object_foreach (json_object_get(document, "groups"), name, value)
		add_callers(callers, false, value, NULL);
}

/* Return a new object whose keys are the caller's tools on /mcp. */
static json_t *list_tools(struct configuration *config, const struct caller *caller)
{
	struct access_rules *own = access_rules_select(config->rules, caller);
	json_t *tools = json_object();

	for (size_t i = 0; config->document != NULL && i < config->view.n; i++) {
		const struct catalog_source *source = &config->view.sources[i];
		const struct catalog_entry *tool;

		for (size_t k = 0; (tool = catalog_at(source->catalog, CATALOG_TOOL, k)) != NULL;
		     k++) {
			const struct access_target target = {CATALOG_TOOL, source->name, tool->name,
			                                     source->prefix};
			char name[2 * CATALOG_NAME_MAX];

			config->decisions++;
			(void)snprintf(name, sizeof name, "%s%s", source->prefix, tool->name);
			if (access_rules_allow(own != NULL ? own : config->rules, caller, &target))
				(void)json_object_set_new(tools, name, json_true());
		}
	}
	access_rules_free(own);
	return tools;
}

static void append_difference(const char *verb, json_t *tools, const json_t *except,
                              struct buf *ret)
{
	const size_t start = ret->len;
	const char *name;
	json_t *unused;

	json_object_foreach (tools, name, unused) {
		if (json_object_get(except, name) != NULL)
			continue;
		buf_printf(ret, "%s ", ret->len == start ? verb : ",");
		printable_text(ret, name);
	}
	buf_printf(ret, "%s", ret->len == start ? "" : "\n");
}

/* changes has the labels of callers by the text of their change, so that each is printed once. */
static void compare_caller(struct configuration *before, struct configuration *after,
                           const char *label, const json_t *identity, json_t *changes)
{
	const struct caller caller = {.principal = label,
	                              .identity = {.user = json_opt_str(identity, "user"),
	                                           .groups = json_object_get(identity, "groups"),
	                                           .scopes = json_object_get(identity, "scopes")},
	                              .encoded = json_object_get(identity, "user")};
	json_auto_t *old_tools = list_tools(before, &caller);
	json_auto_t *new_tools = list_tools(after, &caller);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	append_difference("  gains", new_tools, old_tools, &text);
	append_difference("  loses", old_tools, new_tools, &text);
	if (text.len > 0) {
		const char *others = json_opt_str(changes, buf_text(&text));

		(void)json_object_set_new(changes, buf_text(&text),
		                          others == NULL ? json_string(label)
		                                         : json_sprintf("%s, %s", others, label));
	}
}

static void describe_callers(struct configuration *before, struct configuration *after,
                             struct buf *ret)
{
	json_auto_t *callers = json_pack("{s:n, s:n}", "anonymous", "token");
	json_auto_t *changes = json_object();
	const size_t n_rules = json_array_size(json_object_get(before->document, "rules")) +
	                       json_array_size(json_object_get(after->document, "rules"));
	size_t omitted = 0;
	const char *key;
	json_t *value;

	collect_callers(callers, before->document);
	collect_callers(callers, after->document);
	json_object_foreach (callers, key, value) {
		/* Finding a caller's rules and groups compares it with every rule and name. */
		after->decisions += json_object_size(callers) + n_rules;
		if (before->decisions + after->decisions < DECISIONS_MAX)
			compare_caller(before, after, key, value, changes);
		else
			omitted++;
	}
	json_object_foreach (changes, key, value)
		buf_printf(ret, "%s:\n%s", json_string_value(value), key);
	if (omitted > 0)
		buf_printf(ret, "%zu more users and groups were not compared\n", omitted);
	else if (json_object_size(changes) == 0)
		buf_printf(ret, "nobody gains or loses a known tool\n");
}

/* --- Rules that match nothing ----------------------------------------------------------------- */

/* An exclusion also applies with the upstream's prefix. */
static bool may_match_tool(const struct catalog_source *source, const char *pattern, bool excludes)
{
	const struct catalog_entry *tool;
	char prefixed[2 * CATALOG_NAME_MAX];

	for (size_t i = 0; (tool = catalog_at(source->catalog, CATALOG_TOOL, i)) != NULL; i++) {
		(void)snprintf(prefixed, sizeof prefixed, "%s%s", source->prefix, tool->name);
		if (fnmatch(pattern, tool->name, 0) == 0 ||
		    (excludes && fnmatch(pattern, prefixed, 0) == 0) ||
		    upstream_is_connect_tool(tool->definition))
			return true;
	}
	return !knows_tools(source);
}

static void describe_unmatched(const struct catalog_view *view, const json_t *rule, size_t number,
                               const char *key, struct buf *ret)
{
	const json_t *upstreams = json_object_get(rule, "upstreams");
	const json_t *patterns = json_object_get(rule, key);

	for (size_t i = 0; i < json_array_size(patterns); i++) {
		const char *pattern = json_string_value(json_array_get(patterns, i));
		const bool excludes = pattern[0] == '!';
		bool found = false;

		for (size_t k = 0; k < view->n && !found; k++) {
			const char *name = k == 0 ? ACCESS_OWN_PROVIDERS : view->sources[k].name;

			found = patterns == upstreams
			            ? fnmatch(pattern + excludes, name, 0) == 0
			            : patterns_match(upstreams, name) &&
			                  may_match_tool(&view->sources[k], pattern + excludes,
			                                 excludes);
		}
		if (!found)
			buf_printf(ret, "warning: rule %zu: \"%s\" in \"%s\" matches nothing\n",
			           number, pattern, key);
	}
}

static struct configuration open_configuration(const struct gateway *gw,
                                               const struct upstream_set *upstreams,
                                               const json_t *rules)
{
	struct configuration config = {
	    .upstreams = upstreams, .view = upstream_set_view(upstreams, gw->config.catalog, NULL)};
	json_auto_t *copy = json_deep_copy(rules);
	char error[ACCESS_ERROR_MAX];

	if (json_is_null(rules) || access_rules_parse(copy, &config.rules, error) == ST_OK)
		config.document = rules;
	return config;
}

void revision_preview_unmatched(struct gateway *gw, const struct upstream_trial *trial,
                                const json_t *rules, struct buf *ret)
{
	const struct catalog_view view =
	    upstream_set_view(trial != NULL ? upstream_trial_set(trial) : gw->config.upstreams,
	                      gw->config.catalog, NULL);
	const json_t *list = json_object_get(rules != NULL ? rules : access_document(gw), "rules");
	const json_t *rule;
	size_t i;

	json_array_foreach (list, i, rule) {
		describe_unmatched(&view, rule, i + 1, "upstreams", ret);
		describe_unmatched(&view, rule, i + 1, "tools", ret);
	}
	free(view.sources);
}

/* Return a new object whose keys and values are the patterns in the "upstreams" of any rule. */
static json_t *collect_upstream_patterns(const json_t *rules)
{
	json_t *patterns = json_object();
	const json_t *rule;
	json_t *pattern;
	size_t i;
	size_t k;

	json_array_foreach (json_object_get(rules, "rules"), i, rule) {
		json_array_foreach (json_object_get(rule, "upstreams"), k, pattern)
			(void)json_object_set(patterns, json_string_value(pattern), pattern);
	}
	return patterns;
}

/* Short and numbered names resemble each other on purpose. */
static const char *find_misspelled_server(const struct catalog_view *view, const char *pattern)
{
	const size_t len = strlen(pattern);
	const char *meant = NULL;

	if (len < 3 || strchr("0123456789", pattern[len - 1]) != NULL)
		return NULL;
	for (size_t k = 1; k < view->n; k++) {
		if (fnmatch(pattern, view->sources[k].name, 0) == 0)
			return NULL;
		if (spelling_distance(pattern, view->sources[k].name) <= 1)
			meant = view->sources[k].name;
	}
	return meant;
}

const char *revision_preview_find_typo(struct gateway *gw, const struct upstream_trial *trial,
                                       const json_t *rules, const char **ret_meant)
{
	const struct catalog_view view =
	    upstream_set_view(trial != NULL ? upstream_trial_set(trial) : gw->config.upstreams,
	                      gw->config.catalog, NULL);
	json_auto_t *current = collect_upstream_patterns(access_document(gw));
	json_auto_t *proposed = collect_upstream_patterns(rules);
	const char *typo = NULL;
	const char *pattern;
	json_t *value;

	json_object_foreach (proposed, pattern, value) {
		if (typo != NULL || json_object_get(current, pattern) != NULL)
			continue;
		*ret_meant = find_misspelled_server(&view, pattern + (pattern[0] == '!'));
		if (*ret_meant != NULL)
			typo = json_string_value(value);
	}
	free(view.sources);
	return typo;
}

void revision_preview(struct gateway *gw, const struct upstream_trial *trial, json_t *rules,
                      struct buf *ret)
{
	struct configuration before =
	    open_configuration(gw, gw->config.upstreams, access_document(gw));
	struct configuration after =
	    open_configuration(gw, trial != NULL ? upstream_trial_set(trial) : before.upstreams,
	                       rules != NULL ? rules : before.document);

	if (trial != NULL)
		describe_servers(gw, trial, &before, &after, ret);
	describe_callers(&before, &after, ret);
	if (json_object_get(before.document, "signIn") !=
	        json_object_get(after.document, "signIn") &&
	    json_equal(json_object_get(before.document, "signIn"),
	               json_object_get(after.document, "signIn")) != 1)
		buf_printf(ret, "\"signIn\" changes\n");
	revision_preview_unmatched(gw, trial, rules, ret);
	access_rules_free(before.rules);
	access_rules_free(after.rules);
	free(before.view.sources);
	free(after.view.sources);
}
