#include "mcp/catalog_view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/text.h"
#include "mcp/apps.h"
#include "mcp/definition.h"
#include "mcp/jsonrpc.h"
#include "mcp/payload.h"
#include "mcp/selection.h"
#include "mcp/skill.h"

enum { RESOURCE_KINDS = 1U << CATALOG_RESOURCE | 1U << CATALOG_TEMPLATE | 1U << CATALOG_SKILL };

/* --- One source ------------------------------------------------------------------------------ */

static bool is_overridden(const struct catalog_source *s, enum catalog_kind kind, const char *name)
{
	return s->overridden != NULL && kind < CATALOG_KINDS &&
	       json_object_get(s->overridden->kinds[kind].items, name) != NULL;
}

static bool hides_name(const struct catalog_source *s, enum catalog_kind kind, const char *name)
{
	return (kind == CATALOG_TOOL || kind == CATALOG_PROMPT) &&
	       !selection_includes(s->selection, kind, s->prefix, name);
}

static const struct catalog_entry *source_find(const struct catalog_source *s,
                                               enum catalog_kind kind, const char *name)
{
	if (hides_name(s, kind, name))
		return NULL;
	return catalog_find(is_overridden(s, kind, name) ? s->overrides : s->catalog, kind, name);
}

/* Return the next entry of the source, or NULL at the end. *position starts at 0. */
static const struct catalog_entry *source_next(const struct catalog_source *s,
                                               enum catalog_kind kind, size_t *position)
{
	const size_t n = catalog_count(s->catalog, kind);
	const struct catalog_entry *entry;

	while (*position < n) {
		entry = catalog_at(s->catalog, kind, (*position)++);
		if (!is_overridden(s, kind, entry->name) && !hides_name(s, kind, entry->name))
			return entry;
	}
	do
		entry =
		    s->overrides == NULL ? NULL : catalog_at(s->overrides, kind, (*position)++ - n);
	while (entry != NULL && hides_name(s, kind, entry->name));
	return entry;
}

static bool is_page_of_selected_tool(const struct catalog_source *s, const char *uri)
{
	const struct catalog_entry *tool;
	size_t position = 0;

	while ((tool = source_next(s, CATALOG_TOOL, &position)) != NULL) {
		if (tool->has_app && apps_tool_links_to(tool->definition, uri))
			return true;
	}
	return false;
}

bool catalog_source_selects(const struct catalog_source *source, enum catalog_kind kind,
                            const char *name)
{
	if (selection_includes(source->selection, kind, source->prefix, name))
		return true;
	if (kind != CATALOG_RESOURCE || !apps_is_page(name))
		return false;
	return is_page_of_selected_tool(source, name) &&
	       patterns_find_exclusion(selection_patterns(source->selection, kind), name) == NULL;
}

static bool source_allows(const struct catalog_source *s, const char *uri)
{
	return s->allows_uri == NULL || s->allows_uri(s->provider, uri);
}

static bool source_is_starting(const struct catalog_source *s, unsigned kinds)
{
	return s->starting && (s->unknown_kinds & kinds) != 0;
}

/* Return a skill whose directory contains uri, or NULL. Its files need not be listed as resources.
 */
static const struct catalog_entry *source_find_skill_of(const struct catalog_source *s,
                                                        const char *uri)
{
	/* too large to clear for each link of a result */
	__attribute__((uninitialized)) char name[CATALOG_NAME_MAX + sizeof SKILL_URI_SUFFIX];
	const struct catalog_entry *skill = NULL;

	for (size_t len = 0;
	     s->has_skills && skill == NULL && len < CATALOG_NAME_MAX && uri[len] != '\0'; len++) {
		if (uri[len] != '/')
			continue;
		(void)snprintf(name, sizeof name, "%.*s" SKILL_URI_SUFFIX, (int)len, uri);
		skill = source_find(s, CATALOG_SKILL, name);
	}
	return skill;
}

/* Return the resource, template or skill of the source that covers uri, or NULL. Each source has
 * its own budget, so that one with expensive templates does not prevent lookups in the others. */
static const struct catalog_entry *source_match(struct catalog_view *view,
                                                const struct catalog_source *s, const char *uri)
{
	const size_t granted =
	    view->budget < CATALOG_MATCH_BUDGET ? view->budget : CATALOG_MATCH_BUDGET;
	const struct catalog_entry *entry = source_find(s, CATALOG_RESOURCE, uri);
	const size_t len = strlen(uri);
	size_t budget = granted;
	size_t position = 0;

	while (entry == NULL && budget > 0) {
		const struct catalog_entry *candidate = source_next(s, CATALOG_TEMPLATE, &position);

		if (candidate == NULL)
			break;
		if (uri_template_match(candidate->name, uri, len, &budget))
			entry = candidate;
	}
	view->budget -= granted - budget;
	if (entry == NULL)
		entry = source_find_skill_of(s, uri);
	return entry != NULL && source_allows(s, uri) ? entry : NULL;
}

/* Return the position of the first entry whose first len bytes do not sort before those of name. */
static size_t skip_smaller_names(const struct catalog *catalog, enum catalog_kind kind,
                                 const char *name, size_t len)
{
	size_t low = 0;

	for (size_t high = catalog_count(catalog, kind); low < high;) {
		const size_t middle = low + (high - low) / 2;

		if (strncmp(catalog_at(catalog, kind, middle)->name, name, len) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* The shared entries are sorted, so only one of them needs a look. A client's own ones follow. */
static bool source_uses_scheme(struct catalog_view *view, const struct catalog_source *s,
                               const char *uri)
{
	const size_t len = strcspn(uri, ":") + 1;

	if (s->has_skills && text_starts_with(uri, "skill:"))
		return true;
	for (enum catalog_kind kind = CATALOG_RESOURCE; kind <= CATALOG_TEMPLATE; kind++) {
		size_t position = skip_smaller_names(s->catalog, kind, uri, len);
		const struct catalog_entry *entry;

		while (view->budget > len && (entry = source_next(s, kind, &position)) != NULL) {
			if (strncmp(entry->name, uri, len) == 0)
				return true;
			view->budget -= len;
			position = MAX(position, catalog_count(s->catalog, kind));
		}
	}
	view->budget = view->budget > len ? view->budget : 0;
	return false;
}

size_t catalog_source_qualifier_length(const struct catalog_source *source, const char *uri)
{
	if (source->uri_prefix != NULL && text_starts_with(uri, source->uri_prefix))
		return strlen(source->uri_prefix);
	return 0;
}

/* --- MCP Apps -------------------------------------------------------------------------------- */

/* entry may be NULL. */
static bool is_only_for_apps(enum catalog_kind kind, const char *name,
                             const struct catalog_entry *entry)
{
	if (kind == CATALOG_RESOURCE || kind == CATALOG_TEMPLATE)
		return apps_is_page(name);
	return kind == CATALOG_TOOL && entry != NULL && entry->is_app_only;
}

static bool source_has_app(struct catalog_view *view, const struct catalog_source *s)
{
	const struct catalog_entry *tool;
	size_t position = 0;

	while ((tool = source_next(s, CATALOG_TOOL, &position)) != NULL) {
		if (tool->has_app)
			return true;
	}
	return source_uses_scheme(view, s, "ui:");
}

/* A page knows nothing of prefixes, or of the names that a tool set has chosen. */
static struct catalog_route find_for_app(struct catalog_view *view, const char *name)
{
	const bool has_one_upstream = view->n == 2; /* the first source is the node's own */
	const struct catalog_source *only = has_one_upstream ? &view->sources[1] : NULL;
	const struct catalog_entry *tool;

	if (only == NULL || view->hides_apps)
		return (struct catalog_route){.name = name};
	tool = source_find(only, CATALOG_TOOL, name);
	if (tool == NULL || !apps_may_call(tool->definition) || !source_has_app(view, only))
		return (struct catalog_route){.name = name};
	return (struct catalog_route){.source = only, .entry = tool, .name = name};
}

/* --- Lookups --------------------------------------------------------------------------------- */

static size_t name_rank(const struct catalog_source *s)
{
	return s->name == NULL ? SIZE_MAX : strlen(s->prefix);
}

static struct catalog_route find_renamed(const struct catalog_view *view, enum catalog_kind kind,
                                         const char *name)
{
	for (const struct catalog_source *s = view->sources; s < view->sources + view->n; s++) {
		const char *original = selection_original_name(s->selection, kind, name);
		const struct catalog_entry *entry =
		    original == NULL ? NULL : source_find(s, kind, original);

		if (entry != NULL || (original != NULL && (s->unknown_kinds & 1U << kind) != 0))
			return (struct catalog_route){.source = s,
			                              .entry = entry,
			                              .name = original,
			                              .provisional = entry == NULL && s->starting};
	}
	return (struct catalog_route){.name = name};
}

/* An upstream whose list is unknown reserves the names with its prefix. Otherwise an upstream with
 * a shorter prefix would receive its calls while it is starting or down. */
static struct catalog_route find_name(const struct catalog_view *view, enum catalog_kind kind,
                                      const char *name)
{
	struct catalog_route best = find_renamed(view, kind, name);

	if (best.source != NULL)
		return best;
	for (const struct catalog_source *s = view->sources; s < view->sources + view->n; s++) {
		const bool tied = best.source != NULL && name_rank(s) == name_rank(best.source);
		const bool outranked = best.source != NULL && name_rank(s) < name_rank(best.source);
		const struct catalog_entry *entry;

		if (!text_starts_with(name, s->prefix) || (tied && best.entry != NULL) || outranked)
			continue;
		if (hides_name(s, kind, name + strlen(s->prefix)) ||
		    selection_new_name(s->selection, kind, name + strlen(s->prefix)) != NULL)
			continue;
		entry = source_find(s, kind, name + strlen(s->prefix));
		if (entry == NULL && (s->unknown_kinds & 1U << kind) == 0)
			continue;
		best = (struct catalog_route){.source = s,
		                              .entry = entry,
		                              .name = name + strlen(s->prefix),
		                              .provisional = (tied && best.provisional) ||
		                                             (entry == NULL && s->starting)};
	}
	return best;
}

static struct catalog_route find_tool(struct catalog_view *view, const char *name)
{
	const struct catalog_route route = find_name(view, CATALOG_TOOL, name);

	return route.source != NULL ? route : find_for_app(view, name);
}

/* Return the only source that could serve an unlisted URI, or NULL if there are none or several. */
static const struct catalog_source *find_only_candidate(struct catalog_view *view, const char *uri,
                                                        bool by_scheme)
{
	const struct catalog_source *found = NULL;

	for (const struct catalog_source *s = view->sources; s < view->sources + view->n; s++) {
		if (!s->serves_unlisted || !source_allows(s, uri))
			continue;
		if (by_scheme && !source_uses_scheme(view, s, uri))
			continue;
		if (found != NULL)
			return NULL;
		found = s;
	}
	return by_scheme && view->budget == 0 ? NULL : found;
}

static const struct catalog_source *find_qualified(const struct catalog_view *view, const char *uri)
{
	if (!text_starts_with(uri, CATALOG_URI_SCHEME))
		return NULL;
	for (const struct catalog_source *s = view->sources; s < view->sources + view->n; s++) {
		if (catalog_source_qualifier_length(s, uri) > 0)
			return s;
	}
	return NULL;
}

/* Return the first source before end that covers uri, or that has this template. */
static struct catalog_route find_listed_uri(struct catalog_view *view, enum catalog_kind kind,
                                            const char *uri, const struct catalog_source *end)
{
	struct catalog_route route = {.name = uri};

	for (const struct catalog_source *s = view->sources; s < end; s++) {
		route.entry = kind == CATALOG_RESOURCE ? source_match(view, s, uri)
		                                       : source_find(s, kind, uri);
		if (route.entry != NULL) {
			route.source = s;
			break;
		}
		route.provisional = route.provisional || source_is_starting(s, RESOURCE_KINDS);
	}
	return route;
}

static struct catalog_route find_uri(struct catalog_view *view, enum catalog_kind kind,
                                     const char *uri)
{
	const struct catalog_source *s = find_qualified(view, uri);
	struct catalog_route route = {.name = uri};

	if (s != NULL) {
		route.name += catalog_source_qualifier_length(s, uri);
		route.source = source_allows(s, route.name) ? s : NULL;
		route.entry = route.source == NULL ? NULL : source_find(s, kind, route.name);
		return route;
	}
	route = find_listed_uri(view, kind, uri, view->sources + view->n);
	if (route.entry != NULL && route.entry->kind == CATALOG_SKILL)
		route.entry = NULL;
	if (route.source == NULL)
		route.source = find_only_candidate(view, uri, false);
	if (route.source == NULL)
		route.source = find_only_candidate(view, uri, true);
	return route;
}

/* The values that complete a template could name excluded resources. */
static bool is_selected_route(const struct catalog_route *route, enum catalog_kind kind)
{
	return catalog_source_selects(route->source, kind, route->name) &&
	       (kind != CATALOG_TEMPLATE ||
	        patterns_find_exclusion(selection_patterns(route->source->selection, kind), NULL) ==
	            NULL);
}

/* A skill belongs to the source that serves its SKILL.md. */
static struct catalog_route find_skill(struct catalog_view *view, const char *uri)
{
	struct catalog_route route = find_uri(view, CATALOG_RESOURCE, uri);

	if (route.source == NULL)
		return route;
	route.entry = source_find(route.source, CATALOG_SKILL, route.name);
	if (route.entry != NULL || route.source->has_skills)
		return route;
	/* A source that is starting may yet declare the extension. */
	route.provisional |= source_is_starting(route.source, 1U << CATALOG_SKILL);
	route.source = NULL;
	return route;
}

struct catalog_route catalog_view_find(struct catalog_view *view, enum catalog_kind kind,
                                       const char *name)
{
	struct catalog_route route;

	if (kind == CATALOG_RESOURCE || kind == CATALOG_TEMPLATE)
		route = find_uri(view, kind, name);
	else if (kind == CATALOG_SKILL)
		route = find_skill(view, name);
	else
		route = kind == CATALOG_TOOL ? find_tool(view, name) : find_name(view, kind, name);
	if (view->hides_apps && is_only_for_apps(kind, route.name, route.entry))
		return (struct catalog_route){.name = name};
	if (route.source == NULL || is_selected_route(&route, kind))
		return route;
	return (struct catalog_route){.name = name, .provisional = route.provisional};
}

bool catalog_view_needs_qualifier(struct catalog_view *view, const struct catalog_source *source,
                                  const char *uri)
{
	struct catalog_route route;

	if (source->uri_prefix == NULL || !source_allows(source, uri))
		return false;
	route = find_uri(view, CATALOG_RESOURCE, uri);
	return route.source != source || route.name != uri || view->budget == 0;
}

/* Return whether a template or skill of the source may cover URIs of a scheme that it does not
 * list.
 */
static bool source_has_open_scheme(const struct catalog_source *s)
{
	const struct catalog_entry *template;
	size_t position = 0;

	while ((template = source_next(s, CATALOG_TEMPLATE, &position)) != NULL) {
		if (template->name[strcspn(template->name, ":{")] == '{')
			return true;
	}
	return s->has_skills;
}

bool catalog_view_owns_scheme(struct catalog_view *view, const struct catalog_source *source,
                              const char *uri)
{
	const size_t len = strcspn(uri, ":");

	if (uri[len] != ':' || strncmp(uri, CATALOG_URI_SCHEME, len + 1) == 0)
		return false;
	if (!source->serves_unlisted || !source_uses_scheme(view, source, uri))
		return false;
	for (const struct catalog_source *s = view->sources; s < view->sources + view->n; s++) {
		if (s != source && (source_uses_scheme(view, s, uri) || source_has_open_scheme(s)))
			return false;
	}
	return view->budget > 0;
}

bool catalog_view_is_provisional(const struct catalog_view *view, enum catalog_kind kind)
{
	for (size_t i = 0; i < view->n; i++) {
		if (!view->sources[i].added_later &&
		    source_is_starting(&view->sources[i], 1U << kind))
			return true;
	}
	return false;
}

/* --- Conflicts ------------------------------------------------------------------------------- */

/* Expand each expression of a template to a placeholder value. */
static void expand_sample(const char *pattern, char ret[CATALOG_NAME_MAX + 1])
{
	while (*pattern != '\0') {
		const char *end = *pattern == '{' ? strchrnul(pattern, '}') : NULL;

		if (end == NULL) {
			*ret++ = *pattern++;
			continue;
		}
		if (strchr("#./;?&", pattern[1]) != NULL && *end != '\0')
			*ret++ = pattern[1];
		*ret++ = '0';
		pattern = end + (*end != '\0');
	}
	*ret = '\0';
}

/* Return whether a template covers one of the source's resources or templates. */
static bool covers_entry_of(struct catalog_view *view, const char *pattern,
                            const struct catalog_source *s)
{
	char sample[CATALOG_NAME_MAX + 1];

	for (enum catalog_kind kind = CATALOG_RESOURCE; kind <= CATALOG_TEMPLATE; kind++) {
		const struct catalog_entry *entry;
		size_t position = 0;

		while (view->budget > 0 && (entry = source_next(s, kind, &position)) != NULL) {
			const char *uri = kind == CATALOG_TEMPLATE ? sample : entry->name;

			if (kind == CATALOG_TEMPLATE)
				expand_sample(entry->name, sample);
			if (uri_template_match(pattern, uri, strlen(uri), &view->budget))
				return true;
			view->budget -= view->budget < strlen(uri) ? view->budget : strlen(uri);
		}
	}
	return false;
}

/* If one file of a skill belongs to another source, the whole skill is qualified. */
static const struct catalog_source *find_skill_rival(struct catalog_view *view,
                                                     const struct catalog_item *item)
{
	const json_t *files = json_object_get(item->entry->definition, "resources");
	const struct catalog_source *rival =
	    find_listed_uri(view, CATALOG_RESOURCE, item->entry->name, item->source).source;

	for (size_t i = 0; rival == NULL && view->budget > 0 && i < json_array_size(files); i++) {
		const char *uri = json_opt_str(json_array_get(files, i), "uri");

		rival = find_listed_uri(view, CATALOG_RESOURCE, uri, item->source).source;
	}
	return rival;
}

static const struct catalog_source *find_uri_rival(struct catalog_view *view,
                                                   const struct catalog_item *item)
{
	const char *uri = item->entry->name;
	char sample[CATALOG_NAME_MAX + 1];
	const struct catalog_source *rival = find_qualified(view, uri);

	if (rival != NULL)
		return rival;
	if (item->entry->kind == CATALOG_RESOURCE)
		return find_listed_uri(view, CATALOG_RESOURCE, uri, item->source).source;
	if (item->entry->kind == CATALOG_SKILL)
		return find_skill_rival(view, item);
	expand_sample(uri, sample);
	rival = find_listed_uri(view, CATALOG_RESOURCE, sample, item->source).source;
	for (const struct catalog_source *s = view->sources; rival == NULL && s < item->source; s++)
		rival = covers_entry_of(view, uri, s) ? s : NULL;
	return rival;
}

/* Set the item's prefix and rival. scratch is working space. */
static void place_item(struct catalog_view *view, struct catalog_item *item, struct buf *scratch)
{
	const enum catalog_kind kind = item->entry->kind;
	const struct catalog_source *s = item->source;
	const char *renamed = selection_new_name(s->selection, kind, item->entry->name);
	struct catalog_route owner;

	item->name = renamed == NULL ? item->entry->name : renamed;
	if (!catalog_source_selects(s, kind, item->entry->name))
		return;
	if (renamed != NULL) { /* the configuration has no two equal names */
		item->prefix = "";
		return;
	}
	if ((RESOURCE_KINDS & 1U << kind) != 0) {
		item->prefix = "";
		if (s->uri_prefix == NULL)
			return;
		item->rival = find_uri_rival(view, item);
		if (item->rival != NULL || view->budget == 0)
			item->prefix = s->uri_prefix;
		return;
	}
	buf_reset(scratch);
	buf_bytes(scratch, s->prefix, strlen(s->prefix));
	buf_bytes(scratch, item->entry->name, strlen(item->entry->name));
	item->prefix = s->prefix;
	if (buf_text(scratch) == NULL)
		return;
	owner = find_name(view, kind, buf_text(scratch));
	if (owner.source != s || owner.entry != item->entry) {
		item->prefix = NULL;
		item->rival = owner.source;
	}
}

/* Return whether find_name() could assign one of the source's names to another source. */
static bool may_lose_names(const struct catalog_view *view, const struct catalog_source *source,
                           enum catalog_kind kind)
{
	const size_t len = strlen(source->prefix);

	for (const struct catalog_source *s = view->sources; s < view->sources + view->n; s++) {
		const struct catalog_entry *entry;
		size_t position = 0;

		if (s->selection != NULL) /* a tool set can give a tool any name */
			return true;
		if (s != source && strncmp(s->prefix, source->prefix, len) == 0)
			return true;
		while (s->name == NULL && (entry = source_next(s, kind, &position)) != NULL) {
			if (strncmp(entry->name, source->prefix, len) == 0)
				return true;
		}
	}
	return false;
}

/* Store the listed entries of the source in items, and return their number. */
static size_t collect_items(struct catalog_view *view, struct catalog_source *source,
                            enum catalog_kind kind, struct catalog_item *items)
{
	/* Most prefixes are unique, and their names need not be compared with every source. */
	struct catalog_view alone = {.sources = source, .n = 1};
	const bool has_rivals =
	    (RESOURCE_KINDS & 1U << kind) != 0 || may_lose_names(view, source, kind);
	struct catalog_view *rivals = has_rivals ? view : &alone;
	AUTO_BUF scratch = buf_with_limit(SIZE_MAX);
	const struct catalog_entry *entry;
	size_t position = 0;
	size_t n = 0;

	while ((entry = source_next(source, kind, &position)) != NULL) {
		struct catalog_item item = {.source = source, .entry = entry};

		if (view->is_listed != NULL && !view->is_listed(view->is_listed_arg, source, entry))
			continue;
		if (has_rivals || source->overrides != NULL) {
			place_item(rivals, &item, &scratch);
		} else { /* the names of one catalog are unique */
			item.prefix = source->prefix;
			item.name = entry->name;
		}
		items[n++] = item;
	}
	return n;
}

enum status catalog_view_items(struct catalog_view *view, enum catalog_kind kind,
                               struct catalog_item **ret, size_t *ret_n)
{
	struct catalog_item *items;
	size_t n = 1; /* malloc(0) may return NULL */

	for (const struct catalog_source *s = view->sources; s < view->sources + view->n; s++)
		n += catalog_count(s->catalog, kind) +
		     (s->overrides == NULL ? 0 : catalog_count(s->overrides, kind));
	items = malloc(n * sizeof *items);
	if (items == NULL)
		return ST_NOMEM;
	n = 0;
	for (struct catalog_source *s = view->sources; s < view->sources + view->n; s++) {
		if (view->is_source_listed == NULL ||
		    view->is_source_listed(view->is_listed_arg, s))
			n += collect_items(view, s, kind, items + n);
	}
	*ret = items;
	*ret_n = n;
	return ST_OK;
}

/* --- Lists ----------------------------------------------------------------------------------- */

/* A cursor is this prefix plus the last name of the previous page, so it stays valid when entries
 * are added or removed. */
static const char cursor_prefix[] = "after:";

/* Compare the concatenation of a and a_rest with that of b and b_rest. */
static int compare_joined(const char *a, const char *a_rest, const char *b, const char *b_rest)
{
	for (;; a++, b++) {
		if (*a == '\0') {
			a = a_rest;
			a_rest = "";
		}
		if (*b == '\0') {
			b = b_rest;
			b_rest = "";
		}
		if (*a != *b || *a == '\0')
			return (unsigned char)*a - (unsigned char)*b;
	}
}

static int compare_items(const void *left, const void *right)
{
	const struct catalog_item *a = left;
	const struct catalog_item *b = right;

	if (a->prefix == b->prefix)
		return strcmp(a->name, b->name);
	return compare_joined(a->prefix, a->name, b->prefix, b->name);
}

static void put_overridden_tool(struct buf *b, const struct catalog_item *item, json_t *override,
                                bool has_session)
{
	json_auto_t *original = has_session
	                            ? definition_for_session_clients(item->entry->definition)
	                            : json_incref(item->entry->definition);
	json_auto_t *tool = json_copy(original);

	if (json_object_update(tool, override) == 0 &&
	    json_object_set_new(tool, "name", json_sprintf("%s%s", item->prefix, item->name)) == 0)
		rpc_put_value(b, tool);
	else
		b->st = ST_NOMEM;
}

static void put_qualified_skill(struct buf *b, const struct catalog_item *item)
{
	json_auto_t *skill = json_copy(item->entry->definition);

	if (json_object_update_new(skill, skill_prefixed_uris(skill, item->prefix)) == 0)
		rpc_put_value(b, skill);
	else
		b->st = ST_NOMEM;
}

static void put_item(struct buf *b, const struct catalog_item *item, bool has_session)
{
	const struct catalog_text *text = has_session && item->entry->session_text.json.len > 0
	                                      ? &item->entry->session_text
	                                      : &item->entry->text;
	json_t *override =
	    selection_override(item->source->selection, item->entry->kind, item->entry->name);

	if (override != NULL) {
		put_overridden_tool(b, item, override, has_session);
		return;
	}
	if (item->entry->kind == CATALOG_SKILL && item->prefix[0] != '\0') {
		put_qualified_skill(b, item);
		return;
	}
	buf_bytes(b, text->json.base, text->name_offset);
	buf_bytes(b, item->prefix, strlen(item->prefix));
	buf_bytes(b, text->json.base + text->name_offset, text->json.len - text->name_offset);
}

/* Apply a merge patch to the definition that is at the end of b, from offset start. */
static void patch_definition(struct buf *b, size_t start, const json_t *patch)
{
	AUTO_BUF patched = buf_with_limit(SIZE_MAX);

	if (buf_status(b) == ST_OK && json_object_size(patch) > 0) {
		payload_patch(&patched, (struct bytes_view){b->base + start, b->len - start},
		              patch);
		b->len = start;
		b->st = buf_status(&patched);
		buf_bytes(b, patched.base, patched.len);
	}
}

static void remove_page_links(struct buf *b, size_t start, const struct catalog_item *item)
{
	json_auto_t *patch = apps_remove_links(item->entry->definition);

	patch_definition(b, start, patch);
}

static void put_cursor(struct buf *b, const struct catalog_item *last)
{
	json_auto_t *cursor = json_sprintf("%s%s%s", cursor_prefix, last->prefix, last->name);

	buf_printf(b, ",\"nextCursor\":");
	if (cursor == NULL)
		b->st = ST_NOMEM;
	else
		rpc_put_value(b, cursor);
}

enum status catalog_view_list(struct catalog_view *view, enum catalog_kind kind, const char *cursor,
                              bool has_session, struct buf *ret)
{
	const size_t start = ret->len;
	struct catalog_item *items;
	size_t visible = 0;
	size_t n;

	if (cursor != NULL && !text_starts_with(cursor, cursor_prefix))
		return ST_INVALID;
	if (catalog_view_items(view, kind, &items, &n) != ST_OK)
		return ST_NOMEM;
	cursor = cursor == NULL ? "" : cursor + strlen(cursor_prefix);
	for (size_t i = 0; i < n; i++) {
		const struct catalog_entry *entry = items[i].entry;

		if (view->hides_apps && is_only_for_apps(kind, entry->name, entry))
			continue;
		if (items[i].prefix != NULL &&
		    compare_joined(items[i].prefix, items[i].name, cursor, "") > 0)
			items[visible++] = items[i];
	}
	qsort(items, visible, sizeof *items, compare_items);
	buf_printf(ret, "{\"%s\":[", catalog_kind_name(kind));
	for (n = 0; n < visible; n++) {
		const size_t item_start = ret->len + (n > 0);

		if (n > 0 && ret->len - start + items[n].entry->text.json.len > CATALOG_PAGE_BYTES)
			break;
		if (n > 0)
			buf_u8(ret, ',');
		put_item(ret, &items[n], has_session);
		if (view->hides_apps && items[n].entry->has_app)
			remove_page_links(ret, item_start, &items[n]);
		if (view->on_listed != NULL)
			view->on_listed(view->is_listed_arg, items[n].source, items[n].entry);
	}
	buf_u8(ret, ']');
	if (n < visible)
		put_cursor(ret, &items[n - 1]);
	buf_u8(ret, '}');
	free(items);
	return buf_status(ret);
}
