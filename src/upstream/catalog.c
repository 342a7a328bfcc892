/* Publishes an upstream's tools, prompts and resources in the catalog. */
#include <stdio.h>
#include <string.h>

#include "upstream/internal.h"

/* Return a copy of an upstream's list entry as presented to clients, or NULL if it has no name or
 * is filtered out. */
static json_t *build_definition(const struct upstream *up, enum catalog_kind kind, json_t *entry)
{
	const char *name = json_string_value(json_object_get(entry, catalog_name_key(kind)));
	json_t *definition;

	if (name == NULL || (kind == CATALOG_TOOL && !upstream_allows_tool(up, name)))
		return NULL;
	definition = json_deep_copy(entry);
	if (kind == CATALOG_TOOL || kind == CATALOG_PROMPT)
		(void)json_object_set_new(definition, "name",
		                          json_sprintf("%s%s", up->prefix, name));
	/* "execution" belongs to the experimental tasks of MCP 2025-11-25, which are not
	 * supported. */
	(void)json_object_del(definition, "execution");
	if (kind == CATALOG_TOOL && patterns_match(json_object_get(up->entry, "readOnly"), name)) {
		if (!json_is_object(json_object_get(definition, "annotations")))
			(void)json_object_set_new(definition, "annotations", json_object());
		(void)json_object_set_new(json_object_get(definition, "annotations"),
		                          "readOnlyHint", json_true());
	}
	return definition;
}

/* Return whether a tool requires the unsupported experimental tasks of MCP 2025-11-25. */
static bool requires_tasks(const json_t *entry)
{
	const char *support =
	    json_string_value(json_object_get(json_object_get(entry, "execution"), "taskSupport"));

	return support != NULL && strcmp(support, "required") == 0;
}

/* Add one of the upstream's entries to the catalog. Returns false if it is filtered out or
 * rejected. */
static bool add_entry(struct upstream *up, enum catalog_kind kind, json_t *entry, bool unlisted)
{
	struct catalog_entry_spec o = {.kind = kind,
	                               .provider_validates = true,
	                               .hidden = unlisted,
	                               .provider = &up->provider};
	char reason[SCHEMA_REASON_MAX] =
	    "it requires MCP 2025-11-25 tasks, which are not supported";
	enum status st = ST_INVALID;

	o.definition = build_definition(up, kind, entry);
	if (o.definition == NULL)
		return false;
	o.target = json_incref(json_object_get(entry, catalog_name_key(kind)));
	if (!requires_tasks(entry))
		st = catalog_add(up->set->catalog, &o, reason);
	if (st != ST_OK && !unlisted)
		upstream_log(up, UPSTREAM_LOG_WARNING,
		             "%s entry %.128s omitted from the catalog: %s",
		             catalog_kind_name(kind), json_string_value(o.target),
		             st == ST_INVALID || st == ST_EXISTS ? reason : status_text(st));
	json_decref(o.target);
	json_decref(o.definition);
	return st == ST_OK;
}

/* Clients prepend "mcp__SERVER__" to tool names. Several limit the result to 64 bytes and drop all
 * tools if one name is longer. */
static void warn_long_tool_name(const struct upstream *up, const json_t *entry)
{
	enum { SAFE_NAME_MAX = 40 };
	const char *name = json_string_value(json_object_get(entry, "name"));
	const size_t len = name == NULL ? 0 : strlen(up->prefix) + strlen(name);

	if (len > SAFE_NAME_MAX)
		upstream_log(
		    up, UPSTREAM_LOG_NOTICE,
		    "tool name %s%.64s has %zu characters; some clients add their own prefix and "
		    "reject names over 64. Set a shorter \"prefix\" for this upstream",
		    up->prefix, name, len);
}

static void replace_entries(struct upstream *up, enum catalog_kind kind, json_t *list)
{
	json_t *longest = NULL;
	json_t *entry;
	size_t i;

	catalog_remove(up->set->catalog, kind, &up->provider);
	up->entry_counts[kind] = 0;
	json_array_foreach (list, i, entry) {
		if (!add_entry(up, kind, entry, false))
			continue;
		up->entry_counts[kind]++;
		if (json_string_length(json_object_get(entry, "name")) >
		    json_string_length(json_object_get(longest, "name")))
			longest = entry;
	}
	if (kind == CATALOG_TOOL) {
		warn_long_tool_name(up, longest);
		upstream_warn_unmatched_filters(up, list);
	}
	json_array_foreach (kind == CATALOG_RESOURCE ? up->unlisted : NULL, i, entry)
		(void)add_entry(up, kind, entry, true);
}

void upstream_add_unlisted_resources(struct upstream *up, json_t *resources)
{
	const struct catalog *c = up->set->catalog;
	const size_t n = json_array_size(resources);
	size_t budget = CATALOG_MATCH_BUDGET;

	if (up->unlisted == NULL)
		up->unlisted = json_array();
	/* The catalog cannot hold more than CATALOG_ENTRIES_MAX, and the newest entries are kept.
	 */
	for (size_t i = n > CATALOG_ENTRIES_MAX ? n - CATALOG_ENTRIES_MAX : 0; i < n; i++) {
		const char *uri =
		    json_string_value(json_object_get(json_array_get(resources, i), "uri"));
		json_t *entry;

		if (uri == NULL || strlen(uri) > CATALOG_NAME_MAX ||
		    catalog_find(c, CATALOG_RESOURCE, uri) != NULL ||
		    catalog_match_within(c, uri, &budget) != NULL)
			continue;
		/* The URI might belong to another upstream's template that was not compared. */
		if (budget == 0) {
			upstream_log(up, UPSTREAM_LOG_WARNING,
			             "ignoring %zu resource links: template matching limit reached",
			             n - i);
			break;
		}
		/* Routing needs only the URI; the rest of a link can be megabytes. */
		entry = json_pack("{s:s}", "uri", uri);
		(void)add_entry(up, CATALOG_RESOURCE, entry, true);
		(void)json_array_append_new(up->unlisted, entry);
	}
	if (json_array_size(up->unlisted) <= UPSTREAM_UNLISTED_MAX)
		return;
	while (json_array_size(up->unlisted) > UPSTREAM_UNLISTED_MAX / 2)
		(void)json_array_remove(up->unlisted, 0);
	replace_entries(up, CATALOG_RESOURCE, json_object_get(up->lists, "resources"));
}

/* Update the upstream's catalog entries of one kind. Returns true if the list changed. */
static bool update_list(struct upstream *up, enum catalog_kind kind, json_t *list)
{
	const json_t *previous = json_object_get(up->lists, catalog_kind_name(kind));

	if (json_array_size(list) + json_array_size(previous) == 0 ||
	    json_equal(list, previous) == 1)
		return false;
	replace_entries(up, kind, list);
	return true;
}

/* Unpinned commands such as `npx -y` can run a different version on each node. */
static void warn_version_mismatch(const struct upstream *up, const json_t *lists)
{
	const char *previous = json_string_value(json_object_get(up->lists, "version"));
	const char *current = json_string_value(json_object_get(lists, "version"));

	if (previous != NULL && current != NULL && strcmp(previous, current) != 0)
		upstream_log(up, UPSTREAM_LOG_NOTICE,
		             "upstream version mismatch (%.64s and %.64s): nodes may list "
		             "different tools. Pin the version in the command",
		             current, previous);
}

bool upstream_update_catalog(struct upstream *up, json_t *lists, bool per_client)
{
	static const enum catalog_kind kinds[] = {CATALOG_TOOL, CATALOG_RESOURCE, CATALOG_TEMPLATE,
	                                          CATALOG_PROMPT};
	const struct upstream_set_ops *ops = &up->set->ops;
	bool changed =
	    up->lists == NULL || json_is_true(json_object_get(up->lists, "sessionless")) !=
	                             json_is_true(json_object_get(lists, "sessionless"));

	warn_version_mismatch(up, lists);
	if (per_client && up->lists != NULL) {
		upstream_add_unlisted_resources(up, json_object_get(lists, "resources"));
		(void)json_object_del(lists, "resources");
	}
	for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
		const char *name = catalog_kind_name(kinds[i]);

		/* A list that is omitted keeps its previous contents. */
		if (json_object_get(lists, name) == NULL)
			(void)json_object_set(lists, name, json_object_get(up->lists, name));
		if (!update_list(up, kinds[i], json_object_get(lists, name)))
			continue;
		changed = true;
		ops->on_list_changed(ops->arg, kinds[i] == CATALOG_TEMPLATE ? "resources" : name);
	}
	json_decref(up->lists);
	up->lists = json_incref(lists);
	if (changed)
		upstream_log(up, UPSTREAM_LOG_NOTICE, "%zu tools, %zu resources, %zu prompts",
		             up->entry_counts[CATALOG_TOOL],
		             up->entry_counts[CATALOG_RESOURCE] +
		                 up->entry_counts[CATALOG_TEMPLATE],
		             up->entry_counts[CATALOG_PROMPT]);
	return changed;
}
