#include "upstream/config/tool_sets.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "mcp/selection.h"
#include "upstream/config/entry.h"
#include "upstream/config/file.h"
#include "upstream/config/layout.h"

enum {
	TOOL_NAME_MAX = 128, /* bytes (MCP specification, "Tool Names") */
	TEXT_MAX = 16 << 10, /* bytes of instructions or a description */
};

/* The state of the validation of one set. */
struct check {
	struct error_list *errors;
	const char *upstream; /* whose selection is being checked, or NULL */
	const char *prefix;   /* of that upstream in this set */
	/* By kind: {NAME: "TOOL of UPSTREAM"} for the names that clients are certain to see. */
	json_t *owners[CATALOG_KINDS];
};

/* Such a name needs no escaping in JSON or a URL. */
static bool is_plain_name(const char *text, size_t min_len, size_t max_len)
{
	size_t len = 0;

	if (text == NULL)
		return false;
	while (text[len] != '\0' &&
	       (isalnum((unsigned char)text[len]) || strchr("_-.", text[len]) != NULL))
		len++;
	return text[len] == '\0' && len >= min_len && len <= max_len;
}

/* known is a list of quoted keys. Returns false if the value is not an object. */
static bool check_keys(const struct check *check, json_t *object, const char *known)
{
	char quoted[80];
	const char *key;
	json_t *value;

	if (!json_is_object(object))
		error_add(check->errors, NULL, "expected an object with the keys %s", known);
	json_object_foreach (object, key, value) {
		(void)snprintf(quoted, sizeof quoted, "\"%.64s\"", key);
		if (is_plain_name(key, 1, TOOL_NAME_MAX) && strstr(known, quoted) != NULL)
			continue;
		error_add(check->errors, key, "unknown key %s", quoted);
		error_add_fix(check->errors, "the keys here are %s", known);
	}
	return json_is_object(object);
}

static void check_text(const struct check *check, const json_t *object, const char *key)
{
	const json_t *text = json_object_get(object, key);

	if (text != NULL && (!json_is_string(text) || json_string_length(text) > TEXT_MAX))
		error_add(check->errors, key, "\"%s\" must be a string of at most 16 KiB", key);
}

static void check_patterns(const struct check *check, const json_t *selection,
                           enum catalog_kind kind)
{
	const json_t *patterns = selection_patterns(selection, kind);
	const char *key = catalog_kind_name(kind);
	ERRORS_IN_MEMBER(check->errors, key);

	if (patterns != NULL && !json_is_array(patterns))
		error_add(check->errors, NULL,
		          "\"%s\" must be an array of patterns, such as [\"*\"]", key);
	for (size_t i = 0; i < json_array_size(patterns); i++) {
		const char *pattern = json_string_value(json_array_get(patterns, i));
		ERRORS_IN_ELEMENT(check->errors, i);

		if (pattern != NULL && pattern_is_complete(pattern))
			continue;
		error_add(check->errors, NULL, "item %zu of \"%s\" is not a complete pattern",
		          i + 1, key);
		error_add_fix(check->errors,
		              "write a string, and escape a literal !, [ or \\ with a backslash");
	}
}

/* Record the name that clients see for a selected entry, unless another entry has it. */
static void claim_name(const struct check *check, const json_t *selection, enum catalog_kind kind,
                       const char *name)
{
	const char *renamed = selection_new_name(selection, kind, name);
	json_t *owner = json_sprintf("\"%s\" of \"%s\"", name, check->upstream);
	char visible[2 * CATALOG_NAME_MAX];
	const json_t *rival;

	(void)snprintf(visible, sizeof visible, "%s%s", renamed == NULL ? check->prefix : "",
	               renamed == NULL ? name : renamed);
	rival = json_object_get(check->owners[kind], visible);
	if (rival != NULL && json_equal(rival, owner) != 1) {
		error_add(check->errors, NULL,
		          "name conflict: \"%.128s\" and %.200s would both be listed as \"%.128s\"",
		          name, json_string_value(rival), visible);
		error_add_fix(check->errors, "rename one of them, or change \"prefix\"");
	}
	(void)json_object_set_new(check->owners[kind], visible, owner);
}

/* What a wildcard matches is not known until the upstream has listed its entries. */
static void claim_literal_names(const struct check *check, const json_t *selection,
                                enum catalog_kind kind)
{
	const json_t *patterns = selection_patterns(selection, kind);
	ERRORS_IN_MEMBER(check->errors, catalog_kind_name(kind));

	for (size_t i = 0; i < json_array_size(patterns); i++) {
		const char *name = json_string_value(json_array_get(patterns, i));
		ERRORS_IN_ELEMENT(check->errors, i);

		if (strpbrk(name, "!*?[\\") == NULL &&
		    selection_includes(selection, kind, check->prefix, name))
			claim_name(check, selection, kind, name);
	}
}

static void check_overrides(const struct check *check, json_t *overrides)
{
	const char *tool;
	json_t *override;
	ERRORS_IN_MEMBER(check->errors, "overrides");

	if (overrides != NULL && !json_is_object(overrides))
		error_add(check->errors, NULL,
		          "\"overrides\" must be an object, such as "
		          "{\"search\": {\"name\": \"search_docs\"}}");
	json_object_foreach (overrides, tool, override) {
		const json_t *name = json_object_get(override, "name");
		ERRORS_IN_MEMBER(check->errors, tool);

		check_keys(check, override, "\"name\", \"title\", \"description\"");
		check_text(check, override, "title");
		check_text(check, override, "description");
		if (name != NULL && !is_plain_name(json_string_value(name), 1, TOOL_NAME_MAX))
			error_add(check->errors, "name",
			          "the new name of \"%.128s\" must be 1 to 128 letters, digits, "
			          "\"_\", \"-\" or \".\"",
			          tool);
	}
}

static void claim_overridden_names(const struct check *check, const json_t *selection)
{
	const char *tool;
	json_t *override;
	ERRORS_IN_MEMBER(check->errors, "overrides");

	json_object_foreach (json_object_get(selection, "overrides"), tool, override) {
		ERRORS_IN_MEMBER(check->errors, tool);

		if (selection_includes(selection, CATALOG_TOOL, check->prefix, tool)) {
			claim_name(check, selection, CATALOG_TOOL, tool);
			continue;
		}
		error_add(check->errors, NULL, "\"%.128s\" has an override, but is not selected",
		          tool);
		error_add_fix(check->errors, "add the upstream's own name for it to \"tools\"");
	}
}

/* check->errors must be empty. */
static void check_selection(struct check *check, const struct upstream_file *file,
                            json_t *selection)
{
	const json_t *prefix = json_object_get(selection, "prefix");
	char *default_prefix;

	if (json_object_get(upstream_config_entries(file->json), check->upstream) == NULL) {
		error_add(check->errors, NULL, "this file has no such upstream");
		error_add_fix(check->errors, "correct or remove the name");
	}
	check_keys(check, selection,
	           "\"tools\", \"prompts\", \"resources\", \"prefix\", \"overrides\"");
	check_patterns(check, selection, CATALOG_TOOL);
	check_patterns(check, selection, CATALOG_PROMPT);
	check_patterns(check, selection, CATALOG_RESOURCE);
	if (prefix != NULL && !is_plain_name(json_string_value(prefix), 0, TOOL_SET_NAME_MAX))
		error_add(check->errors, "prefix",
		          "\"prefix\" must be a string of at most 64 letters, digits, "
		          "\"_\", \"-\" or \".\"");
	check_overrides(check, json_object_get(selection, "overrides"));
	if (check->errors->n > 0) /* the names that clients would see are not known */
		return;
	default_prefix = upstream_config_prefix(file, check->upstream);
	check->prefix = prefix != NULL ? json_string_value(prefix) : default_prefix;
	if (check->prefix == NULL) /* the entry is invalid, and reported as such */
		check->prefix = check->upstream;
	claim_overridden_names(check, selection);
	claim_literal_names(check, selection, CATALOG_TOOL);
	claim_literal_names(check, selection, CATALOG_PROMPT);
	check->prefix = NULL;
	free(default_prefix);
}

static void check_name(const struct upstream_file *file, const char *name,
                       struct error_list *errors)
{
	const json_t *namesake = json_object_get(upstream_config_entries(file->json), name);

	if (!is_plain_name(name, 1, TOOL_SET_NAME_MAX) || name[0] == '.') {
		error_add(errors, NULL,
		          "the name must be 1 to 64 letters, digits, \"_\", \"-\" or "
		          "\".\", and not start with \".\"");
	} else if (strcmp(name, UPSTREAM_RESERVED_NAME) == 0) {
		error_add(errors, NULL, UPSTREAM_RESERVED_MESSAGE);
		error_add_fix(errors, "rename the tool set");
	} else if (namesake != NULL && !upstream_config_is_disabled(namesake)) {
		error_add(errors, NULL, "name conflict: /mcp/%s is the endpoint of an upstream",
		          name);
		error_add_fix(errors, "rename the tool set");
	}
}

/* Return a new copy of a definition, without spaces around the patterns of its selections. */
static json_t *trim_definition(const json_t *definition)
{
	json_t *copy = json_deep_copy(definition);
	const char *upstream;
	json_t *selection;

	json_object_foreach (json_object_get(copy, "upstreams"), upstream, selection) {
		(void)patterns_trim(json_object_get(selection, "tools"));
		(void)patterns_trim(json_object_get(selection, "prompts"));
		(void)patterns_trim(json_object_get(selection, "resources"));
	}
	return copy;
}

void tool_set_check(const struct upstream_file *file, const char *name, json_t *definition,
                    struct error_list *errors)
{
	json_auto_t *trimmed = trim_definition(definition);
	json_t *selections = json_object_get(trimmed, "upstreams");
	json_auto_t *tools = json_object();
	json_auto_t *prompts = json_object();
	struct check check = {.errors = errors,
	                      .owners = {[CATALOG_TOOL] = tools, [CATALOG_PROMPT] = prompts}};
	json_t *selection;

	check_name(file, name, errors);
	if (!check_keys(&check, definition, "\"upstreams\", \"instructions\""))
		return;
	check_text(&check, definition, "instructions");
	if (json_object_size(selections) == 0)
		error_add(errors, "upstreams",
		          "\"upstreams\" must be an object with at least one upstream, "
		          "such as {\"github\": {\"tools\": [\"get_*\"]}}");
	json_object_foreach (selections, check.upstream, selection) {
		AUTO_ERROR_LIST found = {0};
		char label[TOOL_NAME_MAX];
		ERRORS_IN_MEMBER(errors, "upstreams");
		ERRORS_IN_MEMBER(errors, check.upstream);

		check.errors = &found;
		check_selection(&check, file, selection);
		(void)snprintf(label, sizeof label, "\"upstreams\": \"%.64s\"", check.upstream);
		error_add_all(errors, label, &found);
	}
}

void tool_sets_parse(struct upstream_file *file)
{
	json_t *definitions = json_object_get(file->json, TOOL_SETS_KEY);
	char reason[UPSTREAM_REASON_MAX];
	json_t *definition;
	const char *name;

	json_object_foreach (definitions, name, definition) {
		AUTO_ERROR_LIST errors = {0};
		bool valid;

		tool_set_check(file, name, definition, &errors);
		valid = error_list_format(&errors, NULL, reason, sizeof reason) == ST_OK;
		(void)json_object_set_new(valid ? file->tool_sets : file->invalid_tool_sets, name,
		                          valid ? trim_definition(definition) : json_text(reason));
	}
}

json_t *tool_set_selections(const struct upstream_file *file, const char *name)
{
	return name == NULL ? NULL
	                    : json_object_get(json_object_get(file->tool_sets, name), "upstreams");
}
