#include "gateway/revision/preview.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/access/tool_check.h"
#include "gateway/core/state.h"
#include "gateway/revision/access_diff.h"
#include "gateway/revision/checks.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/printable.h"
#include "upstream/catalog.h"
#include "upstream/check.h"
#include "upstream/reload.h"
#include "upstream/trial.h"

/* The current or the proposed configuration. */
struct configuration {
	const struct upstream_set *upstreams;
	struct catalog_view view;
	const json_t *document;     /* of the rules; borrowed; NULL denies everything */
	struct access_rules *rules; /* NULL if there are none */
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

static void describe_unmatched_tools(const struct catalog_view *view, const json_t *rule,
                                     size_t number, struct buf *ret)
{
	const json_t *upstreams = json_object_get(rule, "upstreams");
	const json_t *patterns = json_object_get(rule, "tools");

	for (size_t i = 0; i < json_array_size(patterns); i++) {
		const char *pattern = json_string_value(json_array_get(patterns, i));
		const bool excludes = pattern[0] == '!';
		bool found = false;

		for (size_t k = 0; k < view->n && !found; k++) {
			const char *name = k == 0 ? ACCESS_OWN_PROVIDERS : view->sources[k].name;

			found = patterns_match(upstreams, name) &&
			        may_match_tool(&view->sources[k], pattern + excludes, excludes);
		}
		if (found)
			continue;
		buf_printf(ret, "warning: rule %zu: \"", number);
		printable_text(ret, pattern);
		buf_printf(ret, "\" in \"tools\" matches nothing\n");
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

static void close_configuration(struct configuration *config)
{
	access_rules_free(config->rules);
	free(config->view.sources);
}

static json_t *proposed_servers(const struct gateway *gw, const struct upstream_trial *trial)
{
	const struct upstream_set *set =
	    trial != NULL ? upstream_trial_set(trial) : gw->config.upstreams;

	return set == NULL ? json_null() : upstream_set_document(set);
}

static void append_warnings(const json_t *warnings, struct buf *ret)
{
	for (size_t i = 0; i < json_array_size(warnings); i++) {
		buf_printf(ret, "warning: ");
		printable_text(ret, json_string_value(json_array_get(warnings, i)));
		buf_printf(ret, "\n");
	}
}

void revision_preview_server_warnings(const struct gateway *gw, json_t *servers, struct buf *ret)
{
	json_auto_t *warnings = NULL;

	if (gw->config.upstreams != NULL && json_is_object(servers))
		warnings = upstream_check_warnings(gw->config.upstreams, servers);
	append_warnings(warnings, ret);
}

static void describe_unmatched_rules(struct gateway *gw, const struct upstream_trial *trial,
                                     const json_t *rules, struct buf *ret)
{
	const struct catalog_view view =
	    upstream_set_view(trial != NULL ? upstream_trial_set(trial) : gw->config.upstreams,
	                      gw->config.catalog, NULL);
	const json_t *document = rules != NULL ? rules : access_document(gw);
	json_auto_t *warnings = revision_check_rules(document, proposed_servers(gw, trial));
	const json_t *list = json_object_get(document, "rules");
	const json_t *rule;
	size_t i;

	append_warnings(warnings, ret);
	json_array_foreach (list, i, rule)
		describe_unmatched_tools(&view, rule, i + 1, ret);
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

const char *revision_preview_find_typo(struct gateway *gw, const struct upstream_trial *trial,
                                       const json_t *rules, const char **ret_meant)
{
	json_auto_t *current = collect_upstream_patterns(access_document(gw));
	json_auto_t *proposed = collect_upstream_patterns(rules);
	const char *typo = NULL;
	const char *pattern;
	json_t *value;

	json_object_foreach (proposed, pattern, value) {
		if (typo != NULL || pattern[0] == '!' || json_object_get(current, pattern) != NULL)
			continue;
		*ret_meant = revision_find_misspelled(proposed_servers(gw, trial), pattern);
		if (*ret_meant != NULL)
			typo = json_string_value(value);
	}
	return typo;
}

bool revision_preview_find_ineffective(struct gateway *gw, const struct upstream_trial *trial,
                                       const json_t *rules, struct buf *ret)
{
	struct configuration before =
	    open_configuration(gw, gw->config.upstreams, access_document(gw));
	struct configuration after = open_configuration(
	    gw, trial != NULL ? upstream_trial_set(trial) : before.upstreams, rules);
	const bool is_found = tool_check_find_ineffective(
	    &(struct tool_check){&after.view, after.rules, before.rules}, ret);

	close_configuration(&before);
	close_configuration(&after);
	return is_found;
}

static void describe_tool_check(const struct configuration *config,
                                const struct access_rules *reviewed, struct buf *ret)
{
	json_auto_t *warnings = json_array();

	tool_check_warn(&(struct tool_check){&config->view, config->rules, reviewed}, warnings);
	append_warnings(warnings, ret);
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
	access_diff_describe(
	    &(struct access_diff_input){&before.view, before.document, before.rules},
	    &(struct access_diff_input){&after.view, after.document, after.rules}, ret);
	describe_unmatched_rules(gw, trial, rules, ret);
	/* With other servers, the rules that stay need another look too. */
	describe_tool_check(&after, trial != NULL ? NULL : before.rules, ret);
	close_configuration(&before);
	close_configuration(&after);
}
