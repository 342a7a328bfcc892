/* Publishes an upstream's tools, prompts and resources in the catalog. */
#include <stdio.h>
#include <string.h>

#include "upstream/internal.h"

/* Return a copy of an upstream's list entry as presented to clients, or NULL if it has no name or
 * is filtered out. */
static json_t *offer_text(const struct server *s, enum offer_kind kind, json_t *entry)
{
	const char *name = json_string_value(json_object_get(entry, catalog_name_key(kind)));
	json_t *text;

	if (name == NULL || (kind == OFFER_TOOL && !server_allows_tool(s, name)))
		return NULL;
	text = json_deep_copy(entry);
	if (kind == OFFER_TOOL || kind == OFFER_PROMPT)
		(void)json_object_set_new(text, "name", json_sprintf("%s%s", s->prefix, name));
	/* "execution" belongs to the experimental tasks of MCP 2025-11-25, which are not
	 * supported. */
	(void)json_object_del(text, "execution");
	if (kind == OFFER_TOOL && server_fits(json_object_get(s->entry, "readOnly"), name)) {
		if (!json_is_object(json_object_get(text, "annotations")))
			(void)json_object_set_new(text, "annotations", json_object());
		(void)json_object_set_new(json_object_get(text, "annotations"), "readOnlyHint",
		                          json_true());
	}
	return text;
}

/* Return whether a tool requires the unsupported experimental tasks of MCP 2025-11-25. */
static bool needs_tasks(const json_t *entry)
{
	const char *support =
	    json_string_value(json_object_get(json_object_get(entry, "execution"), "taskSupport"));

	return support != NULL && strcmp(support, "required") == 0;
}

/* Add one of the upstream's entries to the catalog. Returns false if it is filtered out or
 * rejected. */
static bool add_offer(struct server *s, enum offer_kind kind, json_t *entry, bool hidden)
{
	struct offer_of o = {
	    .kind = kind, .minds_arguments = true, .hidden = hidden, .provider = &s->provider};
	char why[SCHEMA_WHY_MAX] = "it needs tasks as 2025-11-25 had them";
	enum status st = ST_INVALID;

	o.text = offer_text(s, kind, entry);
	if (o.text == NULL)
		return false;
	o.target = json_incref(json_object_get(entry, catalog_name_key(kind)));
	if (!needs_tasks(entry))
		st = catalog_add(s->all->catalog, &o, why);
	if (st != ST_OK && !hidden)
		server_log(s, SERVERS_WARNING, "%s, %.128s: clients do not find it: %s",
		           catalog_kind_name(kind), json_string_value(o.target),
		           st == ST_INVALID || st == ST_EXISTS ? why : status_text(st));
	json_decref(o.target);
	json_decref(o.text);
	return st == ST_OK;
}

/* Clients prepend "mcp__SERVER__" to tool names. Several limit the result to 64 bytes and drop all
 * tools if one name is longer. */
static void measure_name(const struct server *s, const json_t *entry)
{
	enum { GOOD_MAX = 40 };
	const char *name = json_string_value(json_object_get(entry, "name"));
	const size_t len = name == NULL ? 0 : strlen(s->prefix) + strlen(name);

	if (len > GOOD_MAX)
		server_log(s, SERVERS_NOTICE,
		           "%s%.64s has %zu characters, and some clients refuse more than 64 with "
		           "what they put before it: give the server a shorter \"prefix\"",
		           s->prefix, name, len);
}

static void fill(struct server *s, enum offer_kind kind, json_t *list)
{
	json_t *longest = NULL;
	json_t *entry;
	size_t i;

	catalog_remove(s->all->catalog, kind, &s->provider);
	s->found[kind] = 0;
	json_array_foreach (list, i, entry) {
		if (!add_offer(s, kind, entry, false))
			continue;
		s->found[kind]++;
		if (json_string_length(json_object_get(entry, "name")) >
		    json_string_length(json_object_get(longest, "name")))
			longest = entry;
	}
	if (kind == OFFER_TOOL) {
		measure_name(s, longest);
		server_warn_unmatched_filters(s, list);
	}
	json_array_foreach (kind == OFFER_RESOURCE ? s->hidden : NULL, i, entry)
		(void)add_offer(s, kind, entry, true);
}

void server_hide(struct server *s, json_t *resources)
{
	const struct catalog *c = s->all->catalog;
	const size_t n = json_array_size(resources);
	size_t budget = CATALOG_MATCH_BUDGET;

	if (s->hidden == NULL)
		s->hidden = json_array();
	/* The catalog cannot hold more than OFFERS_MAX, and the newest entries are kept. */
	for (size_t i = n > OFFERS_MAX ? n - OFFERS_MAX : 0; i < n; i++) {
		const char *uri =
		    json_string_value(json_object_get(json_array_get(resources, i), "uri"));
		json_t *entry;

		if (uri == NULL || strlen(uri) > OFFER_NAME_MAX ||
		    catalog_find(c, OFFER_RESOURCE, uri) != NULL ||
		    catalog_match_within(c, uri, &budget) != NULL)
			continue;
		/* The URI might belong to another upstream's template that was not compared. */
		if (budget == 0) {
			server_log(s, SERVERS_WARNING,
			           "ignoring %zu resource links: template matching limit reached",
			           n - i);
			break;
		}
		/* Routing needs only the URI; the rest of a link can be megabytes. */
		entry = json_pack("{s:s}", "uri", uri);
		(void)add_offer(s, OFFER_RESOURCE, entry, true);
		(void)json_array_append_new(s->hidden, entry);
	}
	if (json_array_size(s->hidden) <= SERVER_HIDDEN_MAX)
		return;
	while (json_array_size(s->hidden) > SERVER_HIDDEN_MAX / 2)
		(void)json_array_remove(s->hidden, 0);
	fill(s, OFFER_RESOURCE, json_object_get(s->told, "resources"));
}

/* Update the upstream's catalog entries of one kind. Returns true if the list changed. */
static bool take_list(struct server *s, enum offer_kind kind, json_t *list)
{
	const json_t *before = json_object_get(s->told, catalog_kind_name(kind));

	if (json_array_size(list) + json_array_size(before) == 0 || json_equal(list, before) == 1)
		return false;
	fill(s, kind, list);
	return true;
}

/* Unpinned commands such as `npx -y` can run a different version on each node. */
static void compare_version(const struct server *s, const json_t *lists)
{
	const char *before = json_string_value(json_object_get(s->told, "version"));
	const char *now = json_string_value(json_object_get(lists, "version"));

	if (before != NULL && now != NULL && strcmp(before, now) != 0)
		server_log(s, SERVERS_NOTICE,
		           "its versions differ, %.64s and %.64s: clients may find other tools at "
		           "each node. Name the version in the command",
		           now, before);
}

bool server_listed(struct server *s, json_t *lists, bool to_one)
{
	static const enum offer_kind kinds[] = {OFFER_TOOL, OFFER_RESOURCE, OFFER_TEMPLATE,
	                                        OFFER_PROMPT};
	const struct servers_ops *ops = &s->all->ops;
	bool changed = s->told == NULL || json_is_true(json_object_get(s->told, "sessionless")) !=
	                                      json_is_true(json_object_get(lists, "sessionless"));

	compare_version(s, lists);
	if (to_one && s->told != NULL) {
		server_hide(s, json_object_get(lists, "resources"));
		(void)json_object_del(lists, "resources");
	}
	for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
		const char *name = catalog_kind_name(kinds[i]);

		/* A list that is omitted keeps its previous contents. */
		if (json_object_get(lists, name) == NULL)
			(void)json_object_set(lists, name, json_object_get(s->told, name));
		if (!take_list(s, kinds[i], json_object_get(lists, name)))
			continue;
		changed = true;
		ops->changed(ops->arg, kinds[i] == OFFER_TEMPLATE ? "resources" : name);
	}
	json_decref(s->told);
	s->told = json_incref(lists);
	if (changed)
		server_log(s, SERVERS_NOTICE, "%zu tools, %zu resources, %zu prompts",
		           s->found[OFFER_TOOL],
		           s->found[OFFER_RESOURCE] + s->found[OFFER_TEMPLATE],
		           s->found[OFFER_PROMPT]);
	return changed;
}
