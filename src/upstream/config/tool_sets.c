#include "upstream/config/tool_sets.h"

#include <ctype.h>
#include <stdarg.h>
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
	char *reason;
	const char *upstream; /* whose selection is being checked, or NULL */
	const char *prefix;   /* of that upstream in this set */
	/* By kind: {NAME: "TOOL of UPSTREAM"} for the names that clients are certain to see. */
	json_t *owners[CATALOG_KINDS];
};

/* Format an error message. Returns false. */
PRINTF(2, 3) static bool invalid(const struct check *check, const char *format, ...)
{
	const size_t len = check->upstream == NULL
	                       ? 0
	                       : (size_t)snprintf(check->reason, UPSTREAM_REASON_MAX,
	                                          "\"upstreams\": \"%.64s\": ", check->upstream);
	va_list args;

	va_start(args, format);
	(void)vsnprintf(check->reason + len, UPSTREAM_REASON_MAX - len, format, args);
	va_end(args);
	return false;
}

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

/* known is a list of quoted keys. */
static bool check_keys(const struct check *check, json_t *object, const char *known)
{
	char quoted[80];
	const char *key;
	json_t *value;

	if (!json_is_object(object))
		return invalid(check, "expected an object with the keys %s", known);
	json_object_foreach (object, key, value) {
		(void)snprintf(quoted, sizeof quoted, "\"%.64s\"", key);
		if (!is_plain_name(key, 1, TOOL_NAME_MAX) || strstr(known, quoted) == NULL)
			return invalid(check, "unknown key %s; the keys here are %s", quoted,
			               known);
	}
	return true;
}

static bool check_text(const struct check *check, const json_t *object, const char *key)
{
	const json_t *text = json_object_get(object, key);

	return text == NULL || (json_is_string(text) && json_string_length(text) <= TEXT_MAX) ||
	       invalid(check, "\"%s\" must be a string of at most 16 KiB", key);
}

static bool check_patterns(const struct check *check, const json_t *selection,
                           enum catalog_kind kind)
{
	const json_t *patterns = selection_patterns(selection, kind);

	if (patterns != NULL && !json_is_array(patterns))
		return invalid(check, "\"%s\" must be an array of patterns, such as [\"*\"]",
		               catalog_kind_name(kind));
	for (size_t i = 0; i < json_array_size(patterns); i++) {
		const char *pattern = json_string_value(json_array_get(patterns, i));

		if (pattern == NULL || !pattern_is_complete(pattern))
			return invalid(
			    check,
			    "item %zu of \"%s\" is not a complete pattern; write a string, "
			    "and escape a literal !, [ or \\ with a backslash",
			    i + 1, catalog_kind_name(kind));
	}
	return true;
}

/* Record the name that clients see for a selected entry, unless another entry has it. */
static bool claim_name(const struct check *check, const json_t *selection, enum catalog_kind kind,
                       const char *name)
{
	const char *renamed = selection_new_name(selection, kind, name);
	json_t *owner = json_sprintf("\"%s\" of \"%s\"", name, check->upstream);
	char visible[2 * CATALOG_NAME_MAX];
	const json_t *rival;
	bool available;

	(void)snprintf(visible, sizeof visible, "%s%s", renamed == NULL ? check->prefix : "",
	               renamed == NULL ? name : renamed);
	rival = json_object_get(check->owners[kind], visible);
	available = rival == NULL || json_equal(rival, owner) == 1 ||
	            invalid(check,
	                    "name conflict: \"%.128s\" and %.200s would both be listed as "
	                    "\"%.128s\"; rename one of them, or change \"prefix\"",
	                    name, json_string_value(rival), visible);
	(void)json_object_set_new(check->owners[kind], visible, owner);
	return available;
}

/* What a wildcard matches is not known until the upstream has listed its entries. */
static bool claim_literal_names(const struct check *check, const json_t *selection,
                                enum catalog_kind kind)
{
	const json_t *patterns = selection_patterns(selection, kind);

	for (size_t i = 0; i < json_array_size(patterns); i++) {
		const char *name = json_string_value(json_array_get(patterns, i));

		if (strpbrk(name, "!*?[\\") == NULL &&
		    selection_includes(selection, kind, check->prefix, name) &&
		    !claim_name(check, selection, kind, name))
			return false;
	}
	return true;
}

static bool check_overrides(const struct check *check, const json_t *selection)
{
	json_t *overrides = json_object_get(selection, "overrides");
	const char *tool;
	json_t *override;

	if (overrides != NULL && !json_is_object(overrides))
		return invalid(check, "\"overrides\" must be an object, such as "
		                      "{\"search\": {\"name\": \"search_docs\"}}");
	json_object_foreach (overrides, tool, override) {
		const json_t *name = json_object_get(override, "name");

		if (!check_keys(check, override, "\"name\", \"title\", \"description\"") ||
		    !check_text(check, override, "title") ||
		    !check_text(check, override, "description"))
			return false;
		if (name != NULL && !is_plain_name(json_string_value(name), 1, TOOL_NAME_MAX))
			return invalid(
			    check,
			    "the new name of \"%.128s\" must be 1 to 128 letters, digits, "
			    "\"_\", \"-\" or \".\"",
			    tool);
		if (!selection_includes(selection, CATALOG_TOOL, check->prefix, tool))
			return invalid(check,
			               "\"%.128s\" has an override, but is not selected; add the "
			               "upstream's own name for it to \"tools\"",
			               tool);
		if (!claim_name(check, selection, CATALOG_TOOL, tool))
			return false;
	}
	return true;
}

static bool check_selection(struct check *check, const struct upstream_file *file,
                            json_t *selection)
{
	const json_t *prefix = json_object_get(selection, "prefix");
	char *default_prefix;
	bool valid;

	if (json_object_get(upstream_config_entries(file->json), check->upstream) == NULL)
		return invalid(check, "this file has no such upstream; correct or remove the name");
	if (!check_keys(check, selection,
	                "\"tools\", \"prompts\", \"resources\", \"prefix\", \"overrides\"") ||
	    !check_patterns(check, selection, CATALOG_TOOL) ||
	    !check_patterns(check, selection, CATALOG_PROMPT) ||
	    !check_patterns(check, selection, CATALOG_RESOURCE))
		return false;
	if (prefix != NULL && !is_plain_name(json_string_value(prefix), 0, TOOL_SET_NAME_MAX))
		return invalid(check, "\"prefix\" must be a string of at most 64 letters, digits, "
		                      "\"_\", \"-\" or \".\"");
	default_prefix = upstream_config_prefix(file, check->upstream);
	check->prefix = prefix != NULL ? json_string_value(prefix) : default_prefix;
	if (check->prefix == NULL) /* the entry is invalid, and reported as such */
		check->prefix = check->upstream;
	valid = check_overrides(check, selection) &&
	        claim_literal_names(check, selection, CATALOG_TOOL) &&
	        claim_literal_names(check, selection, CATALOG_PROMPT);
	check->prefix = NULL;
	free(default_prefix);
	return valid;
}

static bool check_definition(struct check *check, const struct upstream_file *file,
                             const char *name, json_t *definition)
{
	const json_t *namesake = json_object_get(upstream_config_entries(file->json), name);
	json_t *selections = json_object_get(definition, "upstreams");
	json_t *selection;

	if (!is_plain_name(name, 1, TOOL_SET_NAME_MAX) || name[0] == '.')
		return invalid(check, "the name must be 1 to 64 letters, digits, \"_\", \"-\" or "
		                      "\".\", and not start with \".\"");
	if (strcmp(name, UPSTREAM_RESERVED_NAME) == 0)
		return invalid(check, UPSTREAM_RESERVED_MESSAGE "; rename the tool set");
	if (namesake != NULL && !upstream_config_is_disabled(namesake))
		return invalid(check,
		               "name conflict: /mcp/%s is the endpoint of an upstream; rename the "
		               "tool set",
		               name);
	if (!check_keys(check, definition, "\"upstreams\", \"instructions\"") ||
	    !check_text(check, definition, "instructions"))
		return false;
	if (json_object_size(selections) == 0)
		return invalid(check, "\"upstreams\" must be an object with at least one upstream, "
		                      "such as {\"github\": {\"tools\": [\"get_*\"]}}");
	json_object_foreach (selections, check->upstream, selection) {
		if (!check_selection(check, file, selection))
			return false;
	}
	return true;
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

enum status tool_set_check(const struct upstream_file *file, const char *name, json_t *definition,
                           char reason[UPSTREAM_REASON_MAX])
{
	struct check check = {
	    .reason = reason,
	    .owners = {[CATALOG_TOOL] = json_object(), [CATALOG_PROMPT] = json_object()}};
	json_auto_t *trimmed = trim_definition(definition);
	const bool valid = check_definition(&check, file, name, trimmed);

	json_decref(check.owners[CATALOG_TOOL]);
	json_decref(check.owners[CATALOG_PROMPT]);
	return valid ? ST_OK : ST_INVALID;
}

void tool_sets_parse(struct upstream_file *file)
{
	json_t *definitions = json_object_get(file->json, TOOL_SETS_KEY);
	char reason[UPSTREAM_REASON_MAX];
	json_t *definition;
	const char *name;

	json_object_foreach (definitions, name, definition) {
		const bool valid = tool_set_check(file, name, definition, reason) == ST_OK;

		(void)json_object_set_new(valid ? file->tool_sets : file->invalid_tool_sets, name,
		                          valid ? trim_definition(definition) : json_text(reason));
	}
}

json_t *tool_set_selections(const struct upstream_file *file, const char *name)
{
	return name == NULL ? NULL
	                    : json_object_get(json_object_get(file->tool_sets, name), "upstreams");
}
