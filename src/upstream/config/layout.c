#include "upstream/config/layout.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/spelling.h"
#include "upstream/config/keys.h"
#include "upstream/config/tool_sets.h"

/* The top-level objects that may hold the server entries. */
static const struct {
	const char *parent; /* NULL if key is at the top level */
	const char *key;
	const char *label; /* for messages */
} layouts[] = {
    {NULL, "servers", "\"servers\""},                 /* VS Code */
    {NULL, "mcpServers", "\"mcpServers\""},           /* most clients */
    {NULL, "context_servers", "\"context_servers\""}, /* Zed */
    {"mcp", "servers", "\"mcp\": {\"servers\"}"},     /* VS Code's settings.json */
    {NULL, "mcp.servers", "\"mcp.servers\""},
};

enum { LAYOUT_COUNT = sizeof layouts / sizeof layouts[0] };

static json_t *layout_value(const json_t *file, size_t i)
{
	return json_object_get(layouts[i].parent == NULL ? file
	                                                 : json_object_get(file, layouts[i].parent),
	                       layouts[i].key);
}

/* Return the index of the first layout from `from` on that has entries, or LAYOUT_COUNT. */
static size_t next_used_layout(const json_t *file, size_t from)
{
	while (from < LAYOUT_COUNT && json_object_size(layout_value(file, from)) == 0)
		from++;
	return from < LAYOUT_COUNT ? from : LAYOUT_COUNT;
}

json_t *upstream_config_entries(const json_t *file)
{
	json_t *found = NULL;

	for (size_t i = 0; i < LAYOUT_COUNT; i++) {
		if (json_is_object(layout_value(file, i)) && json_object_size(found) == 0)
			found = layout_value(file, i);
	}
	return found;
}

static const char *layout_key(size_t i)
{
	return layouts[i].parent == NULL ? layouts[i].key : NULL;
}

static void describe_missing_entries(const char *path, json_t *file,
                                     char reason[UPSTREAM_REASON_MAX])
{
	const char *key;
	json_t *value;

	json_object_foreach (file, key, value) {
		const char *nearest = spelling_nearest(key, layout_key, LAYOUT_COUNT);

		if (nearest != NULL && strcmp(nearest, key) != 0 && json_is_object(value)) {
			(void)snprintf(reason, UPSTREAM_REASON_MAX,
			               "%s: unknown top-level key \"%.64s\" (did you mean \"%s\"?)",
			               path, key, nearest);
			return;
		}
	}
	(void)snprintf(reason, UPSTREAM_REASON_MAX,
	               "%s: missing top-level object \"mcpServers\" or \"servers\"", path);
}

enum status upstream_config_check_top_level(const char *path, json_t *file,
                                            char reason[UPSTREAM_REASON_MAX])
{
	const char *filter =
	    upstream_config_find_global_filter(file, upstream_config_entries(file));
	const json_t *tool_sets = json_object_get(file, TOOL_SETS_KEY);
	const size_t first = next_used_layout(file, 0);
	const size_t second = next_used_layout(file, first + 1);

	if (upstream_config_entries(file) == NULL) {
		describe_missing_entries(path, file, reason);
		return ST_INVALID;
	}
	if (first < LAYOUT_COUNT && second < LAYOUT_COUNT) {
		(void)snprintf(reason, UPSTREAM_REASON_MAX,
		               "%s: both %s and %s list servers; move all entries into one of them",
		               path, layouts[first].label, layouts[second].label);
		return ST_INVALID;
	}
	if (tool_sets != NULL && !json_is_object(tool_sets)) {
		(void)snprintf(reason, UPSTREAM_REASON_MAX,
		               "%s: \"" TOOL_SETS_KEY "\" must be an object of tool sets by name; "
		               "see doc/guides/tool-sets.md",
		               path);
		return ST_INVALID;
	}
	if (filter != NULL) {
		(void)snprintf(
		    reason, UPSTREAM_REASON_MAX,
		    "%s: the filter in top-level key \"%s\" would not be enforced; remove it, and "
		    "set \"tools\", \"disabledTools\" or \"disabled\" in each server's entry",
		    path, filter);
		return ST_INVALID;
	}
	return ST_OK;
}

/* --- Ignored keys ---------------------------------------------------------------------------- */

static void log_ignored(const struct upstream_set_ops *ops, const char *parent, const char *key)
{
	char text[256];

	if (parent == NULL)
		(void)snprintf(text, sizeof text, "ignoring unknown top-level key \"%.64s\"%s", key,
		               spelling_distance(key, TOOL_SETS_KEY) <= 1
		                   ? "; did you mean \"" TOOL_SETS_KEY "\"?"
		                   : "");
	else
		(void)snprintf(text, sizeof text, "ignoring unknown key \"%.64s\" in \"%s\"", key,
		               parent);
	ops->log(ops->arg, UPSTREAM_LOG_NOTICE, text);
}

/* An editor prompts for an input with the members other than "id" and "default". */
static void log_ignored_in_inputs(const struct upstream_set_ops *ops, const json_t *inputs)
{
	const char *key;
	json_t *value;

	for (size_t i = 0; i < json_array_size(inputs); i++) {
		json_object_foreach (json_array_get(inputs, i), key, value) {
			if (fnmatch("@(id|default|type|description|password|options)", key,
			            FNM_EXTMATCH) != 0)
				log_ignored(ops, "inputs", key);
		}
	}
}

static bool holds_entries(const json_t *file, const json_t *value)
{
	for (size_t i = 0; i < LAYOUT_COUNT; i++) {
		if (value == layout_value(file, i) && json_is_object(value))
			return true;
	}
	return false;
}

void upstream_config_log_ignored(json_t *file, const struct upstream_set_ops *ops)
{
	json_t *settings = json_object_get(file, "mcp");
	const char *key;
	json_t *value;

	json_object_foreach (file, key, value) {
		if (strcmp(key, "inputs") == 0 && json_is_array(value))
			log_ignored_in_inputs(ops, value);
		else if (!holds_entries(file, value) &&
		         !upstream_config_is_server_list(key, NULL) &&
		         !(value == settings && json_is_object(value)) &&
		         strcmp(key, "$schema") != 0 && strcmp(key, TOOL_SETS_KEY) != 0)
			log_ignored(ops, NULL, key);
	}
	json_object_foreach (settings, key, value) {
		if (strcmp(key, "inputs") == 0 && json_object_get(file, key) == NULL)
			log_ignored_in_inputs(ops, value);
		else if (!holds_entries(file, value) && !upstream_config_is_server_list("mcp", key))
			log_ignored(ops, "mcp", key);
	}
}
