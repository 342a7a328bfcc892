#include "gateway/revision/preview.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/access/tool_check.h"
#include "gateway/access/trimmed_rules.h"
#include "gateway/core/state.h"
#include "gateway/revision/access_diff.h"
#include "gateway/revision/checks.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/printable.h"
#include "upstream/catalog.h"
#include "upstream/check.h"
#include "upstream/reload.h"
#include "upstream/trial.h"

/* A copy of the current or the proposed configuration. */
struct configuration {
	struct catalog_view view;   /* has only names, prefixes, catalogs and unknown kinds */
	json_t *document;           /* of the rules; NULL denies everything */
	struct access_rules *rules; /* NULL if there are none */
};

struct revision_preview {
	struct configuration before;
	struct configuration after; /* borrows the view of before, unless changes_servers */
	bool changes_servers;
	json_t *servers;           /* the proposed document */
	json_t *names;             /* owns the strings of the views */
	struct catalog **catalogs; /* owns their catalogs */
	size_t n_catalogs;
	struct buf server_changes;
	atomic_bool is_canceled;
};

/* --- Servers ---------------------------------------------------------------------------------- */

static bool has_upstream(const struct upstream_set *upstreams, const char *name)
{
	return upstream_set_find(upstreams, name, strlen(name)) != NULL;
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
	const struct upstream_set *current = gw->config.upstreams;
	const struct upstream_set *proposed = upstream_trial_set(trial);
	json_auto_t *skipped = upstream_trial_skipped_additions(trial);

	for (size_t i = 1; i < after->view.n; i++) {
		const struct catalog_source *source = &after->view.sources[i];

		if (!has_upstream(current, source->name))
			buf_printf(ret, "server %s: added%s\n", source->name,
			           knows_tools(source) ? "" : "; its tools are not known yet");
	}
	for (size_t i = 0; i < json_array_size(skipped); i++) {
		buf_printf(ret, "server ");
		printable_text(ret, json_string_value(json_array_get(skipped, i)));
		buf_printf(ret, ": added, but this node cannot start it yet\n");
	}
	for (size_t i = 1; i < before->view.n; i++) {
		const char *name = before->view.sources[i].name;
		const bool stays = has_upstream(proposed, name);

		if (stays && !upstream_trial_restarts(trial, name))
			continue;
		buf_printf(ret, "server %s: %s\n", name, stays ? "restarts" : "removed");
		describe_lost_credentials(gw, name, proposed, ret);
	}
	if (json_equal(upstream_set_tool_sets(current), upstream_set_tool_sets(proposed)) != 1)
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

void revision_preview_server_warnings(const struct gateway *gw, json_t *servers, bool check_all,
                                      struct buf *ret)
{
	json_auto_t *warnings = NULL;

	if (gw->config.upstreams != NULL && json_is_object(servers))
		warnings = upstream_check_warnings(gw->config.upstreams, servers, check_all);
	append_warnings(warnings, ret);
}

static void describe_unmatched_rules(const struct revision_preview *preview, struct buf *ret)
{
	const json_t *document = preview->after.document;
	json_auto_t *warnings = revision_check_rules(document, preview->servers);
	const json_t *list = json_object_get(document, "rules");
	const json_t *rule;
	size_t i;

	append_warnings(warnings, ret);
	json_array_foreach (list, i, rule)
		describe_unmatched_tools(&preview->after.view, rule, i + 1, ret);
}

/* Return a new object whose values are the patterns in the "upstreams" of any rule, and whose keys
 * are their trimmed forms. */
static json_t *collect_upstream_patterns(const json_t *rules)
{
	json_t *patterns = json_object();
	const json_t *rule;
	json_t *pattern;
	size_t i;
	size_t k;

	json_array_foreach (json_object_get(rules, "rules"), i, rule) {
		json_array_foreach (json_object_get(rule, "upstreams"), k, pattern) {
			json_auto_t *trimmed = pattern_trim(json_string_value(pattern));

			(void)json_object_set(patterns, json_string_value(trimmed), pattern);
		}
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

/* --- Copying the configurations -------------------------------------------------------------- */

static const char *copy_name(struct revision_preview *preview, const char *name)
{
	json_t *copy = json_string_nocheck(name);

	(void)json_array_append_new(preview->names, copy);
	return json_string_value(copy);
}

/* Returns false if out of memory. */
static bool copy_view(struct revision_preview *preview, const struct gateway *gw,
                      const struct upstream_set *upstreams, struct catalog_view *ret)
{
	struct catalog **catalogs;

	*ret = upstream_set_view(upstreams, gw->config.catalog, NULL);
	catalogs = xreallocarray(preview->catalogs, preview->n_catalogs + ret->n,
	                         sizeof(struct catalog *));
	preview->catalogs = catalogs;
	for (size_t i = 0; i < ret->n; i++) {
		const struct catalog_source source = ret->sources[i];
		struct catalog *catalog = catalog_copy(source.catalog);

		if (catalog == NULL)
			return false;
		catalogs[preview->n_catalogs++] = catalog;
		ret->sources[i] =
		    (struct catalog_source){.name = copy_name(preview, source.name),
		                            .prefix = copy_name(preview, source.prefix),
		                            .catalog = catalog,
		                            .unknown_kinds = source.unknown_kinds};
	}
	return true;
}

static void copy_rules(struct configuration *config, const json_t *rules)
{
	json_auto_t *copy = json_deep_copy(rules);
	char error[ACCESS_ERROR_MAX];

	if (json_is_null(copy) || access_rules_parse(copy, &config->rules, error) == ST_OK)
		config->document = trimmed_rules(copy);
}

struct revision_preview *revision_preview_new(struct gateway *gw,
                                              const struct upstream_trial *trial,
                                              const json_t *rules)
{
	struct revision_preview *preview = xcalloc(1, sizeof *preview);
	bool is_copied;

	preview->changes_servers = trial != NULL;
	preview->names = json_array();
	preview->servers = json_deep_copy(proposed_servers(gw, trial));
	buf_init(&preview->server_changes, SIZE_MAX);
	copy_rules(&preview->before, access_document(gw));
	copy_rules(&preview->after, rules != NULL ? rules : preview->before.document);
	is_copied = copy_view(preview, gw, gw->config.upstreams, &preview->before.view);
	if (trial == NULL)
		preview->after.view = preview->before.view;
	else if (is_copied)
		is_copied = copy_view(preview, gw, upstream_trial_set(trial), &preview->after.view);
	if (!is_copied) {
		revision_preview_free(preview);
		return NULL;
	}
	if (trial != NULL)
		describe_servers(gw, trial, &preview->before, &preview->after,
		                 &preview->server_changes);
	return preview;
}

void revision_preview_free(struct revision_preview *preview)
{
	if (preview == NULL)
		return;
	for (size_t i = 0; i < preview->n_catalogs; i++)
		catalog_free(preview->catalogs[i]);
	free(preview->catalogs);
	free(preview->before.view.sources);
	if (preview->changes_servers)
		free(preview->after.view.sources);
	access_rules_free(preview->before.rules);
	access_rules_free(preview->after.rules);
	json_decref(preview->before.document);
	json_decref(preview->after.document);
	json_decref(preview->servers);
	json_decref(preview->names);
	buf_close(&preview->server_changes);
	free(preview);
}

/* --- Comparing the copies -------------------------------------------------------------------- */

void revision_preview_cancel(struct revision_preview *preview)
{
	atomic_store(&preview->is_canceled, true);
}

static struct tool_check tool_check_of(const struct revision_preview *preview)
{
	return (struct tool_check){.view = &preview->after.view,
	                           .rules = preview->after.rules,
	                           .in_force = preview->before.rules,
	                           .is_canceled = &preview->is_canceled};
}

bool revision_preview_find_ineffective(const struct revision_preview *preview, struct buf *ret)
{
	const struct tool_check check = tool_check_of(preview);

	return tool_check_find_ineffective(&check, ret);
}

void revision_preview_describe(const struct revision_preview *preview, struct buf *ret,
                               struct buf *ret_warnings)
{
	const struct configuration *before = &preview->before;
	const struct configuration *after = &preview->after;
	struct tool_check check = tool_check_of(preview);
	json_auto_t *warnings = json_array();

	if (atomic_load(&preview->is_canceled))
		return;
	buf_bytes(ret, preview->server_changes.base, preview->server_changes.len);
	access_diff_describe(
	    &(struct access_diff_input){&before->view, before->document, before->rules},
	    &(struct access_diff_input){&after->view, after->document, after->rules}, ret);
	describe_unmatched_rules(preview, ret_warnings);
	/* With other servers, the rules that stay need another look too. */
	if (preview->changes_servers)
		check.in_force = NULL;
	tool_check_warn(&check, warnings);
	append_warnings(warnings, ret_warnings);
}
