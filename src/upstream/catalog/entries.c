#include "upstream/catalog/entries.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/printable.h"
#include "mcp/definition.h"
#include "mcp/note.h"
#include "mcp/payload.h"
#include "mcp/schema_portable.h"
#include "mcp/skill.h"
#include "upstream/catalog/list_notes.h"
#include "upstream/catalog/mismatches.h"
#include "upstream/config/config.h"
#include "upstream/config/keys.h"
#include "upstream/core/state.h"

bool upstream_is_connect_tool(const json_t *definition)
{
	const char *name = json_opt_str(definition, "name");

	return name != NULL && strcmp(name, UPSTREAM_CONNECT_TOOL) == 0 &&
	       json_object_get(json_object_get(definition, "_meta"), "erlmcp/connect") != NULL;
}

json_t *upstream_connect_tool_new(const struct upstream *up)
{
	return json_pack(
	    "{s:s, s:o, s:{s:s}, s:{s:b}, s:{s:b}}", "name", UPSTREAM_CONNECT_TOOL, "description",
	    json_sprintf("Get the link at which the user connects their account at %s. "
	                 "Its tools appear afterward.",
	                 up->config->name),
	    "inputSchema", "type", "object", "annotations", "readOnlyHint", true, "_meta",
	    "erlmcp/connect", true);
}

bool upstream_is_own_connect_tool(const struct upstream *up, const json_t *definition)
{
	json_auto_t *own = up->config->needs_login && upstream_is_connect_tool(definition)
	                       ? upstream_connect_tool_new(up)
	                       : NULL;

	return json_equal(own, definition) == 1;
}

bool upstream_differs_from_pins(struct upstream *up, enum catalog_kind kind, json_t *item,
                                const char *home)
{
	if (kind == CATALOG_PROMPT)
		return mismatches_check(up, PIN_PROMPT, item, home);
	return kind == CATALOG_TOOL && !upstream_is_own_connect_tool(up, item) &&
	       mismatches_check(up, PIN_TOOL, item, home);
}

static bool is_declared_read_only(const struct upstream *up, const char *name)
{
	return patterns_match(up->config->read_only, name);
}

void upstream_log_trusted_hints(struct upstream *up, const struct catalog *catalog)
{
	enum { NAMES_MAX = 10, REMEMBERED_MAX = 4096 };
	AUTO_BUF names = buf_with_limit(SIZE_MAX);
	const struct catalog_entry *tool;
	size_t n = 0;

	if (up->config->pins != NULL || upstream_set_is_trial(up->set))
		return;
	if (up->logged_hints == NULL)
		up->logged_hints = json_object();
	for (size_t i = 0; (tool = catalog_at(catalog, CATALOG_TOOL, i)) != NULL; i++) {
		if (!tool->read_only || is_declared_read_only(up, tool->name) ||
		    upstream_is_own_connect_tool(up, tool->definition) ||
		    json_object_get(up->logged_hints, tool->name) != NULL)
			continue;
		if (json_object_size(up->logged_hints) < REMEMBERED_MAX)
			(void)json_object_set_new(up->logged_hints, tool->name, json_true());
		if (++n <= NAMES_MAX) {
			buf_printf(&names, "%s", n > 1 ? ", " : "");
			printable_text(&names, tool->name);
		}
	}
	if (n > NAMES_MAX)
		buf_printf(&names, " and %zu more", n - NAMES_MAX);
	if (n > 0 && buf_text(&names) != NULL)
		upstream_log(
		    up->config, UPSTREAM_LOG_NOTICE,
		    "the server's readOnlyHint makes calls repeatable (see \"trustHints\"): %s",
		    buf_text(&names));
}

static bool trusts_hint(const struct upstream *up, const json_t *tool, bool is_own)
{
	if (up->config->needs_login && upstream_is_connect_tool(tool))
		return true; /* the gateway answers its calls itself */
	return !up->config->ignores_hints && (is_own || !up->config->needs_login);
}

static void mark_read_only(json_t *tool)
{
	if (json_object_get(tool, "annotations") == NULL)
		(void)json_object_set_new(tool, "annotations", json_object());
	(void)json_object_set_new(json_object_get(tool, "annotations"), "readOnlyHint",
	                          json_true());
}

/* A cluster-wide server gets notes only in a sandbox, which can be enabled after a client lists. */
static bool may_get_notes(const struct upstream_config *config)
{
	if (config->scope == UPSTREAM_SCOPE_CLUSTER)
		return config->url == NULL;
	return !upstream_config_is_shared(config);
}

/* Turn a copy of a list item into the definition that clients see. Returns the first defect that
 * was repaired, or NULL. */
static const char *adapt_definition(const struct upstream *up, enum catalog_kind kind,
                                    json_t *definition, bool is_own, bool differs_from_pins)
{
	json_auto_t *key = json_incref(json_object_get(definition, catalog_name_key(kind)));
	const char *defect;
	const char *schema_defect = NULL;

	if (kind == CATALOG_SKILL) /* clients verify it, so it cannot be repaired */
		return NULL;
	defect = definition_repair(definition);
	if (json_object_get(definition, "name") == NULL) {
		(void)json_object_set(definition, "name", key);
		defect = "name must be a string";
	}
	if (kind == CATALOG_TOOL) {
		schema_defect = definition_repair_input_schema(definition);
		if (may_get_notes(up->config))
			note_declare(definition);
		if (!differs_from_pins && is_declared_read_only(up, json_string_value(key)))
			mark_read_only(definition);
		else if (differs_from_pins || !trusts_hint(up, definition, is_own))
			(void)json_object_del(json_object_get(definition, "annotations"),
			                      "readOnlyHint");
	}
	return defect != NULL ? defect : schema_defect;
}

/* MCP 2025-11-25, "Tool Names". */
static bool is_standard_tool_name(const char *name)
{
	while (isalnum((unsigned char)*name) || *name == '_' || *name == '-' || *name == '.')
		name++;
	return *name == '\0';
}

static void note_tool_compatibility(json_t *notes, const struct catalog_entry *tool)
{
	json_auto_t *adapted = tool->session_text.json.len == 0
	                           ? NULL
	                           : definition_for_session_clients(tool->definition);
	AUTO_BUF change = buf_with_limit(SIZE_MAX);

	if (list_notes_describe_difference(tool->definition, adapted, &change))
		list_notes_add(notes, tool->name, false,
		               "%s for clients of MCP 2025-11-25 and earlier", buf_text(&change));
	if (!is_standard_tool_name(tool->name))
		list_notes_add(notes, tool->name, true,
		               "clients may rename or hide a tool whose name has characters other "
		               "than A-Z, a-z, 0-9, _, - and the period; rename it in a tool set");
	if (schema_has_unknown_type(json_object_get(tool->definition, "inputSchema")))
		list_notes_add(notes, tool->name, true,
		               "clients may hide a tool whose inputSchema has an unknown \"type\", "
		               "such as \"int\" for \"integer\"; correct it in the server");
}

/* Return a new reference to item with the declaration of notes, if the gateway adds one. That is
 * routine, and nothing that an operator could act on. */
static json_t *expected_definition(const struct upstream *up, enum catalog_kind kind, json_t *item)
{
	json_t *copy;

	if (kind != CATALOG_TOOL || !may_get_notes(up->config))
		return json_incref(item);
	if (note_find_room(item) != NOTE_ROOM_DECLARED)
		return json_incref(item);
	copy = json_deep_copy(item);
	note_declare(copy);
	return copy;
}

/* The result is compared with the listed item, so that no other change can go unreported. */
static void note_changes(const struct upstream *up, json_t *notes, json_t *item,
                         const struct catalog_entry *entry, const char *defect)
{
	json_auto_t *expected = expected_definition(up, entry->kind, item);
	AUTO_BUF change = buf_with_limit(SIZE_MAX);

	if (list_notes_describe_difference(expected, entry->definition, &change))
		list_notes_add(notes, entry->name, defect != NULL, "%s%s%s", buf_text(&change),
		               defect == NULL ? "" : ", because ", defect == NULL ? "" : defect);
	if (entry->kind == CATALOG_TOOL)
		note_tool_compatibility(notes, entry);
}

/* name is the item's member `key`, or NULL if it has none. */
static void note_invalid_name(json_t *notes, const char *key, const json_t *name)
{
	AUTO_BUF written = buf_with_limit(SIZE_MAX);

	if (name == NULL) {
		list_notes_add(notes, "?", true, "omitted from the catalog: it has no %s", key);
		return;
	}
	payload_write(&written, name);
	list_notes_add(notes, buf_text(&written) == NULL ? "?" : buf_text(&written), true,
	               "omitted from the catalog: its %s must be a nonempty string of Unicode "
	               "characters other than NUL",
	               key);
}

void upstream_add_entry(struct upstream *up, struct catalog *catalog, enum catalog_kind kind,
                        json_t *item, struct list_origin origin, json_t *notes)
{
	struct catalog_entry_spec spec = {.kind = kind,
	                                  .provider_validates = true,
	                                  .provider = &up->provider,
	                                  .target = json_object_get(item, catalog_name_key(kind))};
	const char *name = definition_name(item, catalog_name_key(kind));
	char reason[SCHEMA_REASON_MAX] = "";
	const char *defect = NULL;
	enum status st = ST_INVALID;
	bool differs;

	if (name == NULL) {
		note_invalid_name(notes, catalog_name_key(kind), spec.target);
		return;
	}
	if (!upstream_allows(up->config, kind, name)) {
		list_notes_add(notes, name, false, "omitted by a filter");
		return;
	}
	differs = upstream_differs_from_pins(up, kind, item, origin.home);
	if (differs && up->config->enforces_pins) {
		list_notes_add(notes, name, false, "withheld by the pins");
		return;
	}
	if (kind == CATALOG_SKILL && skill_check_entry(item) != NULL) {
		(void)snprintf(reason, sizeof reason, "%s", skill_check_entry(item));
	} else {
		spec.definition = json_deep_copy(item);
		defect = adapt_definition(up, kind, spec.definition, origin.is_own, differs);
		st = catalog_add(catalog, &spec, reason);
		json_decref(spec.definition);
	}
	if (st != ST_OK)
		list_notes_add(notes, name, true, "omitted from the catalog: %s",
		               st == ST_INVALID || st == ST_EXISTS ? reason : status_text(st));
	else if (notes != NULL)
		note_changes(up, notes, item, catalog_find(catalog, kind, name), defect);
}
