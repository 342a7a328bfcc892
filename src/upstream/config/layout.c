#include "upstream/config/layout.h"

#include <fnmatch.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/spelling.h"
#include "upstream/config/keys.h"
#include "upstream/config/secret_mask.h"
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

enum { LAYOUT_COUNT = ARRAY_LEN(layouts) };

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

void upstream_config_add_for_entry(struct error_list *list, const json_t *file, const char *name,
                                   const char *label, struct error_list *found)
{
	const json_t *entries = upstream_config_entries(file);
	const json_t *entry = json_object_get(entries, name);
	const json_t *command = json_object_get(entry, "command");
	size_t used = 0;

	while (layout_value(file, used) != entries)
		used++;
	for (size_t i = 0; i < found->n; i++) {
		json_t *path = found->items[i].path;
		const json_t *first = json_array_get(path, 0);
		const char *key = json_string_value(first);
		const bool may_be_in_command =
		    json_is_object(command) || json_is_str(first, "args");

		/* Some clients write the arguments and the environment as part of "command". */
		if (key != NULL && json_object_get(entry, key) == NULL && may_be_in_command)
			(void)json_array_insert_new(path, 0, json_string("command"));
		(void)json_array_insert_new(path, 0, json_string(name));
		(void)json_array_insert_new(path, 0, json_string(layouts[used].key));
		if (layouts[used].parent != NULL)
			(void)json_array_insert_new(path, 0, json_string(layouts[used].parent));
	}
	error_add_all(list, label, found);
}

static void report_missing_entries(json_t *file, struct error_list *errors)
{
	const char *key;
	json_t *value;

	json_object_foreach (file, key, value) {
		const char *nearest = spelling_nearest(key, layout_key, LAYOUT_COUNT);

		if (nearest != NULL && strcmp(nearest, key) != 0 && json_is_object(value)) {
			error_add(errors, key, "unknown top-level key \"%.64s\"", key);
			error_add_fix(errors, "did you mean \"%s\"?", nearest);
			return;
		}
	}
	error_add(errors, NULL, "missing top-level object \"mcpServers\" or \"servers\"");
}

void upstream_config_check_top_level(json_t *file, struct error_list *errors)
{
	json_t *entries = upstream_config_entries(file);
	const char *filter = upstream_config_find_global_filter(file, entries);
	const json_t *tool_sets = json_object_get(file, TOOL_SETS_KEY);
	const size_t first = next_used_layout(file, 0);
	const size_t second = next_used_layout(file, first + 1);

	if (entries == NULL) { /* the tests below would take the entries for something else */
		report_missing_entries(file, errors);
		return;
	}
	if (first < LAYOUT_COUNT && second < LAYOUT_COUNT) {
		error_add(
		    errors,
		    layouts[second].parent == NULL ? layouts[second].key : layouts[second].parent,
		    "both %s and %s list servers", layouts[first].label, layouts[second].label);
		error_add_fix(errors, "move all entries into one of them");
		return;
	}
	if (tool_sets != NULL && !json_is_object(tool_sets)) {
		error_add(errors, TOOL_SETS_KEY,
		          "\"" TOOL_SETS_KEY "\" must be an object of tool sets by name");
		error_add_fix(errors, "see doc/guides/tool-sets.md");
	}
	if (filter != NULL) {
		error_add(errors, filter,
		          "the filter in top-level key \"%s\" would not be enforced", filter);
		error_add_fix(errors, "remove it, and set \"tools\", \"disabledTools\" or "
		                      "\"disabled\" in each server's entry");
	}
	if (secret_mask_occurs(file) && !secret_mask_occurs(entries))
		error_add(errors, NULL, SECRET_MASK_MESSAGE);
}

/* --- Ignored keys ---------------------------------------------------------------------------- */

static void add_ignored(struct error_list *ignored, const char *parent, const char *key)
{
	if (parent != NULL) {
		error_add(ignored, key, "ignoring unknown key \"%.64s\" in \"%s\"", key, parent);
		return;
	}
	error_add(ignored, key, "ignoring unknown top-level key \"%.64s\"", key);
	if (spelling_distance(key, TOOL_SETS_KEY) <= 1)
		error_add_fix(ignored, "did you mean \"" TOOL_SETS_KEY "\"?");
}

/* An editor prompts for an input with the members other than "id" and "default". */
static void add_ignored_in_inputs(struct error_list *ignored, const json_t *inputs)
{
	const char *key;
	json_t *value;
	ERRORS_IN_MEMBER(ignored, "inputs");

	for (size_t i = 0; i < json_array_size(inputs); i++) {
		ERRORS_IN_ELEMENT(ignored, i);

		json_object_foreach (json_array_get(inputs, i), key, value) {
			if (fnmatch("@(id|default|type|description|password|options)", key,
			            FNM_EXTMATCH) != 0)
				add_ignored(ignored, "inputs", key);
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

void upstream_config_find_ignored(json_t *file, struct error_list *ignored)
{
	json_t *settings = json_object_get(file, "mcp");
	const char *key;
	json_t *value;

	json_object_foreach (file, key, value) {
		if (strcmp(key, "inputs") == 0 && json_is_array(value))
			add_ignored_in_inputs(ignored, value);
		else if (!holds_entries(file, value) &&
		         !upstream_config_is_server_list(key, NULL) &&
		         !(value == settings && json_is_object(value)) &&
		         strcmp(key, "$schema") != 0 && strcmp(key, TOOL_SETS_KEY) != 0)
			add_ignored(ignored, NULL, key);
	}
	json_object_foreach (settings, key, value) {
		ERRORS_IN_MEMBER(ignored, "mcp");

		if (strcmp(key, "inputs") == 0 && json_object_get(file, key) == NULL)
			add_ignored_in_inputs(ignored, value);
		else if (!holds_entries(file, value) && !upstream_config_is_server_list("mcp", key))
			add_ignored(ignored, "mcp", key);
	}
}
