#include "upstream/config/keys.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/spelling.h"
#include "upstream/config/config.h"
#include "upstream/config/entry_keys.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/http.h"
#include "upstream/config/pins.h"
#include "upstream/config/tool_sets.h"
#include "upstream/core/options.h"
#include "upstream/core/state.h"

enum { INSTRUCTIONS_MAX = 16 << 10 }; /* bytes */

/* --- Validation ---------------------------------------------------------------------------- */

static const char *entry_key_name(size_t i)
{
	const struct entry_key *key = &entry_keys[i];

	return key->type == KEY_DISPLAY || key->type == KEY_FOREIGN ? NULL : key->name;
}

static bool is_pattern_list(const json_t *list, bool allow_negation)
{
	const json_t *pattern;
	size_t i;

	json_array_foreach (list, i, pattern) {
		if (!json_is_string(pattern) ||
		    (!allow_negation && json_string_value(pattern)[0] == '!'))
			return false;
	}
	return json_is_array(list);
}

static bool is_number_between(const json_t *value, double min, double max)
{
	return json_is_number(value) && json_number_value(value) >= min &&
	       json_number_value(value) <= max;
}

static void check_value(const struct entry_key *key, const json_t *value, struct error_list *errors)
{
	const char *expected;

	if (key->type == KEY_BOOLEAN && !json_is_boolean(value))
		expected = "true or false, without quotes";
	else if (key->type == KEY_STRING && !json_is_string(value))
		expected = "a string";
	else if ((key->type == KEY_PATTERNS || key->type == KEY_ALLOW_LIST) &&
	         !is_pattern_list(value, true))
		expected = "an array of tool name patterns, such as [\"read_*\"]";
	else if (key->type == KEY_ENTRY_FILTER && !is_pattern_list(value, true))
		expected = "an array of name or URI patterns, such as [\"docs*\"]";
	else if (key->type == KEY_SECONDS && !is_number_between(value, 0, 300))
		expected = "a number of seconds from 0 to 300";
	else if (key->type == KEY_RATE &&
	         !(json_is_integer(value) && is_number_between(value, 1, 1e6)))
		expected = "an integer from 1 to 1000000, without quotes; remove it for no limit";
	else if (key->type == KEY_INSTRUCTIONS && !json_is_boolean(value) &&
	         (!json_is_string(value) || json_string_length(value) > INSTRUCTIONS_MAX))
		expected = "a string of at most 16 KiB, or false to omit the server's instructions";
	else if (key->type == KEY_DENY_LIST && !is_pattern_list(value, false))
		expected = "an array of tool name patterns without \"!\", such as [\"delete_*\"]";
	else
		return;
	error_add(errors, NULL, "\"%s\" must be %s", key->name, expected);
}

#define UNENFORCED "looks like a restriction that would not be enforced"
#define UNENFORCED_FIX \
	"remove it, and use \"tools\" to allow tools or \"disabledTools\" to deny them"

static bool is_comment_key(const char *name)
{
	return strspn(name, "_$/#") > 0;
}

/* Comments, and client settings that only resemble a typo or a restriction. */
static bool is_ignorable_key(const char *name, const json_t *value)
{
	const char *text = json_string_value(value);

	if (strcmp(name, "sandboxEnabled") == 0)
		return json_is_false(value);
	if (strcmp(name, "status") == 0)
		return text != NULL && !upstream_is_valid_scope(text) &&
		       strcasecmp(text, "disabled") != 0 && strcasecmp(text, "inactive") != 0;
	return entry_key_find(entry_keys, name)->type == KEY_FOREIGN || is_comment_key(name);
}

static bool matches_any_case(const char *pattern, const char *text)
{
	return text != NULL && fnmatch(pattern, text, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

static bool has_restrictive_word(const char *text)
{
	static const char *const words[] = {
	    "tool",    "allow",   "deny",      "denied",    "block",     "include",
	    "exclude", "disable", "filter",    "whitelist", "blacklist", "permission",
	    "sandbox", "roots",   "hide",      "hidden",    "restrict",  "forbid",
	    "permit",  "banned",  "guardrail", "rbac"};

	for (size_t i = 0; i < ARRAY_LEN(words); i++) {
		if (strcasestr(text, words[i]) != NULL)
			return true;
	}
	return matches_any_case(
	    "@(acl?(s)|policy|policies|rules|reject?(ed)|expose?(d)|authz|"
	    "auth?([_-])tokens|read?([_-])only|access?([_-])?(control|groups|policy))",
	    text);
}

static bool resembles_restriction(const char *name, const json_t *value)
{
	/* A number is a timeout or a size, as in "tool_timeout_sec". */
	return !json_is_number(value) && has_restrictive_word(name);
}

static bool resembles_rate_limit(const char *name)
{
	return !is_comment_key(name) &&
	       matches_any_case("@(*rate?([_-])limit*|*per?([_-])@(sec|min|hour|day)*|*throttl*|"
	                        "max?([_-])@(calls|requests)|rate|rpm|rps|qps)",
	                        name);
}

/* Inside an ignored value, the keys that erlmcp would otherwise enforce are ignored too. Lists of
 * plugins and rules name the restriction in a value, as in {"action": "deny"}. */
static bool is_nested_restriction(const char *name, const json_t *value)
{
	if (is_ignorable_key(name, value) || json_is_null(value))
		return false;
	if (matches_any_case("@(enabled|?(is)active)", name))
		return !json_is_true(value);
	if (matches_any_case("@(disabled|hidden|read?([_-])only)", name))
		return !json_is_false(value);
	if (matches_any_case("@(prompts|resources)", name))
		return json_is_array(value) || json_is_false(value);
	if (matches_any_case("@(type|kind|mode|action|effect|default|status)", name))
		return json_is_string(value) && has_restrictive_word(json_string_value(value));
	return resembles_restriction(name, value);
}

/* A narrower test, for places that hold many unrelated settings, such as "files.exclude". */
static bool is_tool_filter(const char *name, const json_t *value)
{
	return json_array_size(value) + json_object_size(value) + json_string_length(value) > 0 &&
	       matches_any_case(
	           "?(*.|mcp|global|default)?([_-])@("
	           "tool?(s)?([_-])@(filter|allow|deny|block|whitelist|blacklist|polic|restrict)*|"
	           "@(allow|disallow|deny|denied|block|include|exclude|enable|disable|hidden|"
	           "forbidden)"
	           "?(d|ed)?([_-])tools)",
	           name);
}

/* Return the first key at any depth of value that satisfies test, or NULL. The member
 * skipped, which may be NULL, is not searched.
 * NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static const char *find_nested_key(json_t *value, const json_t *skipped,
                                   bool (*test)(const char *name, const json_t *value))
{
	const char *found = NULL;
	const char *name;
	json_t *member;

	for (size_t i = 0; found == NULL && i < json_array_size(value); i++)
		found = find_nested_key(json_array_get(value, i), skipped, test);
	json_object_foreach (value, name, member) {
		if (found == NULL && member != skipped)
			found = test(name, member) ? name : find_nested_key(member, skipped, test);
	}
	return found;
}

/* key is NULL if name is unknown. Of the known keys, only "oauth" ignores arbitrary members. */
static void check_nested_keys(const struct entry_key *key, const char *name, json_t *value,
                              struct error_list *errors)
{
	const char *nested = NULL;

	if (strcmp(name, "oauth") == 0 || strcmp(name, "_meta") == 0)
		nested = find_nested_key(value, json_object_get(value, "params"), is_tool_filter);
	else if (key == NULL && !is_comment_key(name) && !resembles_restriction(name, value))
		nested = find_nested_key(value, NULL, is_nested_restriction);
	if (nested == NULL)
		return;
	error_add(errors, nested, "\"%.64s\" in \"%.64s\" " UNENFORCED, nested, name);
	error_add_fix(errors, UNENFORCED_FIX);
}

static void check_unknown_key(const struct upstream_config *config, const char *name, json_t *value,
                              struct error_list *errors)
{
	const char *nearest = spelling_nearest(name, entry_key_name, entry_key_count);

	if (strcmp(name, "enforce") == 0 && pins_of(config->entry) != NULL) {
		error_add(errors, NULL, "\"enforce\" has no effect here");
		error_add_fix(errors, "move it into \"pins\"");
		return;
	}
	if (strcmp(name, "auth") == 0 && !json_is_null(value)) {
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, name,
		                     "use \"oauth\" to require each user's login",
		                     "ignoring unknown key \"auth\"");
		return;
	}
	if (nearest == NULL && !resembles_restriction(name, value) && resembles_rate_limit(name)) {
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, name,
		                     "use \"callsPerMinute\" to limit each user's calls",
		                     "ignoring unknown key \"%.64s\", so it limits nothing", name);
		return;
	}
	if (is_ignorable_key(name, value) ||
	    (nearest == NULL && !resembles_restriction(name, value))) {
		upstream_config_warn(config, UPSTREAM_LOG_NOTICE, name, NULL,
		                     "ignoring unknown key \"%.64s\"", name);
		return;
	}
	/* "disallowedTools" is closest to "allowedTools", which would invert the list. */
	if (nearest == NULL || (entry_key_find(entry_keys, nearest)->type == KEY_ALLOW_LIST &&
	                        spelling_distance(name, nearest) != 1)) {
		error_add(errors, NULL, "unknown key \"%.64s\" " UNENFORCED, name);
		error_add_fix(errors, UNENFORCED_FIX);
		return;
	}
	error_add(errors, NULL, "unknown key \"%.64s\"", name);
	error_add_fix(errors, "did you mean \"%s\"?", nearest);
	if (json_object_get(config->entry, nearest) == NULL) {
		check_value(entry_key_find(entry_keys, nearest), value, errors);
		(void)json_object_set(config->entry, nearest, value);
	}
}

/* Serializers write null for an unset field. For an allow list or a switch, null could also mean
 * "none" or "off", so it remains an error there. */
void upstream_remove_null_keys(json_t *entry)
{
	for (size_t i = 0; i < entry_key_count; i++) {
		const struct entry_key *key = &entry_keys[i];
		const bool may_mean_none = key->type == KEY_ALLOW_LIST ||
		                           key->type == KEY_ENTRY_FILTER ||
		                           key->type == KEY_BOOLEAN;

		if (!may_mean_none && key->type != KEY_FOREIGN &&
		    json_is_null(json_object_get(entry, key->name)))
			(void)json_object_del(entry, key->name);
	}
}

/* Log a known key that has no effect with the entry's transport. Clients write empty ones. */
static void log_if_unused(const struct upstream_config *config, const char *name,
                          const json_t *value, const json_t *url)
{
	const enum key_transport needed = entry_key_find(entry_keys, name)->transport;
	const enum key_transport actual = url == NULL ? FOR_COMMAND : FOR_URL;
	const size_t size =
	    json_object_size(value) + json_array_size(value) + json_string_length(value);

	if (needed == FOR_ANY || needed == actual || value == url)
		return;
	if (url == NULL && json_object_get(config->entry, "command") == NULL)
		return;
	if (strcmp(name, "oauth") == 0 && upstream_config_requires_login(config->entry) &&
	    !config->file->set->options.local)
		return; /* it becomes the entry's login_problem */
	if (size == 0 && !json_is_number(value) && !json_is_boolean(value))
		return;
	upstream_config_warn(config, UPSTREAM_LOG_NOTICE, name, "remove it",
	                     "ignoring \"%s\", which has no effect in an entry with a %s", name,
	                     url == NULL ? "command" : "URL");
}

void upstream_check_keys(const struct upstream_config *config, struct error_list *errors)
{
	json_auto_t *written = json_copy(config->entry);
	const char *name;
	json_t *value;

	json_object_foreach (written, name, value) {
		const struct entry_key *key = entry_key_find_own(entry_keys, name);
		const size_t before = errors->n;
		ERRORS_IN_MEMBER(errors, name);

		check_nested_keys(key, name, value, errors);
		if (key != NULL)
			check_value(key, value, errors);
		else if (errors->n == before)
			check_unknown_key(config, name, value, errors);
		if (errors->n == before)
			log_if_unused(config, name, value, upstream_config_url(written));
	}
}

/* Whether name is the camelCase key in any naming style, such as snake_case. */
static bool is_same_key(const char *name, const char *key)
{
	for (; *key != '\0'; name++, key++) {
		if (isupper((unsigned char)*key))
			name += strspn(name, "_-");
		if (strncasecmp(name, key, 1) != 0)
			return false;
	}
	return *name == '\0';
}

/* Rules such as "WebFetch" and "Read(./.env)" name a client's built-in tools. Any other rule, such
 * as "mcp__github" or "*", may apply to an upstream. */
static bool may_deny_mcp_tools(const json_t *rules)
{
	const json_t *item;
	size_t i;

	json_array_foreach (rules, i, item) {
		const char *rule = json_string_value(item);

		if (rule == NULL || !isupper((unsigned char)rule[0]) ||
		    strncasecmp(rule, "mcp", 3) == 0 || strcspn(rule, "_*") < strcspn(rule, "("))
			return true;
	}
	return false;
}

/* Top-level settings of MCP clients that filter servers or tools. */
static const struct client_filter {
	const char *key;
	const char *member; /* NULL if the key itself holds the list */
	bool denies;
	bool names_servers;
} client_filters[] = {
    {"allowMCPServers", NULL, false, true},   {"excludeMCPServers", NULL, true, true},
    {"disabledMcpServers", NULL, true, true}, {"mcp", "allowed", false, true},
    {"mcp", "excluded", true, true},          {"disabledMcpjsonServers", NULL, true, true},
    {"disabledServers", NULL, true, true},    {"deniedMcpServers", NULL, true, true},
    {"allowedMcpServers", NULL, false, true}, {"tools", "exclude", true, false},
    {"disallowedTools", NULL, true, false},
};

/* Return the filter's list if it is in the top-level member with this name and value, or NULL. */
static const json_t *filter_list(const struct client_filter *filter, const char *name,
                                 const json_t *value)
{
	if (!is_same_key(name, filter->key))
		return NULL;
	return filter->member == NULL ? value : json_object_get(value, filter->member);
}

static bool is_unsupported_filter(const struct client_filter *filter, const json_t *list)
{
	if (!filter->names_servers)
		return json_array_size(list) > 0;
	return list != NULL && !json_is_null(list) && !is_pattern_list(list, false);
}

static bool is_global_filter(const char *name, const json_t *value)
{
	for (size_t i = 0; i < entry_key_count; i++) {
		if (is_same_key(name, entry_keys[i].name) &&
		    ((entry_keys[i].type == KEY_ALLOW_LIST && json_is_array(value)) ||
		     (entry_keys[i].type == KEY_DENY_LIST && json_array_size(value) > 0)))
			return true;
	}
	for (size_t i = 0; i < ARRAY_LEN(client_filters); i++) {
		const struct client_filter *filter = &client_filters[i];
		const json_t *list = filter_list(filter, name, value);

		if (is_unsupported_filter(filter, list))
			return true;
	}
	if (strcmp(name, "policy") == 0) /* a hook belongs in an entry */
		return json_object_get(value, "url") != NULL;
	return strcmp(name, "permissions") == 0 &&
	       may_deny_mcp_tools(json_object_get(value, "deny"));
}

/* Clients differ in how they compare names, so a deny list is read in the widest sense and an allow
 * list in the narrowest. */
static bool list_excludes(const json_t *list, bool denies, const char *server)
{
	const json_t *item;
	size_t i;

	json_array_foreach (list, i, item) {
		const char *name = json_string_value(item);

		if (strcmp(name, server) == 0 ||
		    (denies && fnmatch(name, server, FNM_CASEFOLD) == 0))
			return denies;
	}
	return json_is_array(list) && !denies;
}

const char *upstream_config_find_excluder(json_t *file, const char *server)
{
	const char *name;
	json_t *value;

	json_object_foreach (file, name, value) {
		for (size_t i = 0; i < ARRAY_LEN(client_filters); i++) {
			const struct client_filter *filter = &client_filters[i];

			if (filter->names_servers &&
			    list_excludes(filter_list(filter, name, value), filter->denies, server))
				return name;
		}
	}
	return NULL;
}

bool upstream_config_is_server_list(const char *name, const char *member)
{
	for (size_t i = 0; i < ARRAY_LEN(client_filters); i++) {
		const struct client_filter *filter = &client_filters[i];

		if (filter->names_servers && is_same_key(name, filter->key) &&
		    (filter->member == NULL ||
		     (member != NULL && strcmp(filter->member, member) == 0)))
			return true;
	}
	return false;
}

/* Lists of server names are enforced only at the top level. Zed's agent profiles select tools in a
 * nested "context_servers". */
static bool is_nested_global_filter(const char *name, const json_t *value)
{
	for (size_t i = 0; i < ARRAY_LEN(client_filters); i++) {
		if (json_array_size(filter_list(&client_filters[i], name, value)) > 0)
			return true;
	}
	return is_tool_filter(name, value) ||
	       (json_array_size(value) + json_object_size(value) > 0 &&
	        (is_global_filter(name, value) || strcmp(name, "context_servers") == 0));
}

const char *upstream_config_find_global_filter(json_t *file, const json_t *entries)
{
	const char *name;
	json_t *value;

	json_object_foreach (file, name, value) {
		if (value == entries || strcmp(name, TOOL_SETS_KEY) == 0 || is_comment_key(name))
			continue;
		if (is_global_filter(name, value) || is_tool_filter(name, value) ||
		    find_nested_key(value, entries, is_nested_global_filter) != NULL)
			return name;
	}
	return NULL;
}

/* --- Tool filters -------------------------------------------------------------------------- */

/* The pattern that a filter's item denies, or NULL if the item denies nothing. */
static const char *deny_pattern(const struct entry_key *key, const json_t *item)
{
	const char *pattern = json_string_value(item);

	if (key->type == KEY_DENY_LIST)
		return pattern;
	return key->type == KEY_ALLOW_LIST && pattern[0] == '!' ? pattern + 1 : NULL;
}

static bool matches_with_prefix(const char *pattern, const char *prefix, const char *name)
{
	char *prefixed = xasprintf("%s%s", prefix, name);
	const bool matches = fnmatch(pattern, prefixed, 0) == 0;

	free(prefixed);
	return matches;
}

/* Operators copy names from their client, which shows them with the prefix. The upstream's full
 * name counts as one too, so that a shortened default prefix cannot disable a pattern. */
static bool pattern_denies(const struct upstream_config *config, const char *pattern,
                           const char *name)
{
	char full_prefix[UPSTREAM_NAME_MAX + 2];

	(void)snprintf(full_prefix, sizeof full_prefix, "%s_", config->name);
	upstream_sanitize_prefix(full_prefix);
	return fnmatch(pattern, name, 0) == 0 ||
	       matches_with_prefix(pattern, config->prefix, name) ||
	       (json_object_get(config->entry, "prefix") == NULL &&
	        matches_with_prefix(pattern, full_prefix, name));
}

static bool allows_tool(const struct upstream_config *config, const char *name)
{
	for (size_t k = 0; k < entry_key_count; k++) {
		const json_t *list = json_object_get(config->entry, entry_keys[k].name);
		const json_t *item;
		size_t i;

		if (entry_keys[k].type == KEY_ALLOW_LIST && list != NULL &&
		    !patterns_match(list, name))
			return false;
		json_array_foreach (list, i, item) {
			const char *pattern = deny_pattern(&entry_keys[k], item);

			if (pattern != NULL && pattern_denies(config, pattern, name))
				return false;
		}
	}
	return true;
}

static bool allows_prompt(const struct upstream_config *config, const json_t *patterns,
                          const char *name)
{
	const json_t *item;
	size_t i;

	json_array_foreach (patterns, i, item) {
		const char *pattern = json_string_value(item);

		if (pattern[0] == '!' && pattern_denies(config, pattern + 1, name))
			return false;
	}
	return patterns_match(patterns, name);
}

bool upstream_allows(const struct upstream_config *config, enum catalog_kind kind, const char *name)
{
	const json_t *patterns;

	if (kind == CATALOG_METHOD) /* the gateway refuses those that could evade a filter */
		return true;
	switch (catalog_category_of(kind)) {
	case CATEGORY_TOOLS:
		return allows_tool(config, name);
	case CATEGORY_PROMPTS:
		patterns = json_object_get(config->entry, "prompts");
		return patterns == NULL || allows_prompt(config, patterns, name);
	case CATEGORY_RESOURCES:
		patterns = json_object_get(config->entry, "resources");
		return patterns == NULL || patterns_match_uri(patterns, name);
	}
	return false;
}

static bool has_tool_filter(const struct upstream_config *config)
{
	for (size_t k = 0; k < entry_key_count; k++) {
		const json_t *list = json_object_get(config->entry, entry_keys[k].name);

		if ((entry_keys[k].type == KEY_ALLOW_LIST && list != NULL) ||
		    (entry_keys[k].type == KEY_DENY_LIST && json_array_size(list) > 0))
			return true;
	}
	return false;
}

bool upstream_config_has_filter(const struct upstream_config *config, enum catalog_kind kind)
{
	switch (catalog_category_of(kind)) {
	case CATEGORY_TOOLS:
		return config->enforces_pins || has_tool_filter(config);
	case CATEGORY_PROMPTS:
		return config->enforces_pins || json_object_get(config->entry, "prompts") != NULL;
	case CATEGORY_RESOURCES:
		return json_object_get(config->entry, "resources") != NULL;
	}
	return true;
}

static bool pattern_denies_any(const struct upstream_config *config, const char *pattern,
                               const json_t *tools)
{
	const json_t *tool;
	size_t i;

	json_array_foreach (tools, i, tool) {
		const char *name = json_opt_str(tool, "name");

		if (name != NULL && pattern_denies(config, pattern, name))
			return true;
	}
	return false;
}

void upstream_warn_unmatched_filters(const struct upstream_config *config, const json_t *tools)
{
	for (size_t k = 0; k < entry_key_count && json_array_size(tools) > 0; k++) {
		const json_t *list = json_object_get(config->entry, entry_keys[k].name);
		const json_t *item;
		size_t i;

		json_array_foreach (list, i, item) {
			const char *pattern = deny_pattern(&entry_keys[k], item);

			if (pattern != NULL && !pattern_denies_any(config, pattern, tools))
				upstream_log(
				    config, UPSTREAM_LOG_WARNING,
				    "\"%.128s\" in \"%s\" matches no tool; check its spelling",
				    json_string_value(item), entry_keys[k].name);
		}
	}
}
