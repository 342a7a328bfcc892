#include "upstream/catalog/tool_set_status.h"

#include <fnmatch.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "mcp/catalog_view.h"
#include "mcp/selection.h"
#include "upstream/catalog/catalog.h"
#include "upstream/config/file.h"
#include "upstream/core/state.h"

enum { WARNINGS_MAX = 16 }; /* per set */

#define UNMATCHED_FORMAT                                                                 \
	"\"%.128s\" in \"%s\" matches nothing that %.64s lists; use the upstream's own " \
	"names, without a prefix"

PRINTF(2, 3) static void add_warning(json_t *warnings, const char *format, ...)
{
	char text[UPSTREAM_REASON_MAX];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(text, sizeof text, format, args);
	va_end(args);
	(void)json_array_append_new(warnings, json_text(text));
}

static void cut_warnings(json_t *warnings)
{
	const size_t n = json_array_size(warnings);

	if (n <= WARNINGS_MAX)
		return;
	while (json_array_size(warnings) > WARNINGS_MAX)
		(void)json_array_remove(warnings, json_array_size(warnings) - 1);
	add_warning(warnings, "and %zu more; fix the first %d to see them", n - WARNINGS_MAX,
	            WARNINGS_MAX);
}

/* A pattern also counts if it names URIs that a template covers. */
static bool matches_list(const struct catalog_source *source, enum catalog_kind kind,
                         const char *glob, const char *prefix)
{
	size_t budget = CATALOG_MATCH_BUDGET;
	char name[2 * CATALOG_NAME_MAX];
	const struct catalog_entry *entry;

	for (size_t i = 0; (entry = catalog_at(source->catalog, kind, i)) != NULL; i++) {
		(void)snprintf(name, sizeof name, "%s%s", prefix, entry->name);
		if (fnmatch(glob, name, 0) == 0 ||
		    (kind == CATALOG_TEMPLATE &&
		     uri_template_match(entry->name, glob, strlen(glob), &budget)))
			return true;
	}
	return (source->unknown_kinds & 1U << kind) != 0;
}

/* Return whether the pattern matches an entry of the source, or may once its lists are known. */
static bool may_match(const struct catalog_source *source, enum catalog_kind kind,
                      const char *pattern)
{
	const char *glob = pattern + (pattern[0] == '!');

	if (matches_list(source, kind, glob, ""))
		return true;
	if (kind == CATALOG_RESOURCE)
		return matches_list(source, CATALOG_TEMPLATE, glob, "");
	return glob != pattern && matches_list(source, kind, glob, source->prefix);
}

/* The two sources are one upstream, as clients of each protocol generation see it. */
static void find_unmatched(const struct catalog_source *source,
                           const struct catalog_source *sessionless, json_t *warnings)
{
	static const enum catalog_kind kinds[] = {CATALOG_TOOL, CATALOG_PROMPT, CATALOG_RESOURCE};
	json_t *overrides = json_object_get(source->selection, "overrides");
	const char *name;
	json_t *value;
	size_t i;

	for (size_t k = 0; k < ARRAY_LEN(kinds); k++) {
		json_array_foreach (selection_patterns(source->selection, kinds[k]), i, value) {
			name = json_string_value(value);
			if (!may_match(source, kinds[k], name) &&
			    !may_match(sessionless, kinds[k], name))
				add_warning(warnings, UNMATCHED_FORMAT, name,
				            catalog_kind_name(kinds[k]), source->name);
		}
	}
	json_object_foreach (overrides, name, value) {
		if ((source->unknown_kinds & 1U << CATALOG_TOOL) == 0 &&
		    catalog_find(source->catalog, CATALOG_TOOL, name) == NULL &&
		    catalog_find(sessionless->catalog, CATALOG_TOOL, name) == NULL)
			add_warning(warnings, UNMATCHED_FORMAT, name, "overrides", source->name);
	}
}

/* Return the number of entries that clients see, and add those that lose their name to
 * *conflicts. An upstream whose list is unknown has only reserved a name. */
static int count_entries(struct catalog_view *view, enum catalog_kind kind, json_t *warnings,
                         int *conflicts)
{
	struct catalog_item *items;
	int visible = 0;
	size_t n;

	view->budget = CATALOG_MESSAGE_BUDGET;
	if (catalog_view_items(view, kind, &items, &n) != ST_OK)
		return 0;
	for (const struct catalog_item *item = items; item < items + n; item++) {
		visible += item->prefix != NULL;
		if (item->prefix != NULL || item->rival == NULL ||
		    (item->rival->unknown_kinds & 1U << kind) != 0)
			continue;
		++*conflicts;
		add_warning(warnings,
		            "name conflict: %s entry %.128s of %.64s is omitted, because an entry "
		            "of %.64s has its name; rename or exclude one of them",
		            catalog_kind_name(kind), item->entry->name, item->source->name,
		            item->rival->name);
	}
	free(items);
	return visible;
}

static json_t *inspect_tool_set(const struct upstream_set *set, const char *name)
{
	struct catalog_view view = upstream_set_view(set, set->catalog, name);
	struct catalog_view sessionless = upstream_set_view(set, set->catalog, name);
	json_t *warnings = json_array();
	int counts[CATALOG_KINDS] = {0};
	int conflicts = 0;

	for (enum catalog_kind kind = 0; kind <= CATALOG_PROMPT; kind++)
		counts[kind] = count_entries(&view, kind, warnings, &conflicts);
	upstream_view_select_sessionless(&sessionless, false);
	for (size_t i = 1; i < view.n && i < sessionless.n; i++) /* the first is the node's own */
		find_unmatched(&view.sources[i], &sessionless.sources[i], warnings);
	cut_warnings(warnings);
	free(sessionless.sources);
	free(view.sources);
	return json_pack("{s:i, s:i, s:i, s:i, s:o}", "tools", counts[CATALOG_TOOL], "resources",
	                 counts[CATALOG_RESOURCE] + counts[CATALOG_TEMPLATE], "prompts",
	                 counts[CATALOG_PROMPT], "conflicts", conflicts, "warnings", warnings);
}

static void log_new_warnings(const struct upstream_set *set, const char *name,
                             const json_t *warnings, const json_t *logged)
{
	char text[2 * UPSTREAM_REASON_MAX];

	for (size_t i = 0; i < json_array_size(warnings); i++) {
		const json_t *warning = json_array_get(warnings, i);
		size_t k = 0;

		while (k < json_array_size(logged) &&
		       json_equal(warning, json_array_get(logged, k)) != 1)
			k++;
		if (k < json_array_size(logged))
			continue;
		(void)snprintf(text, sizeof text, "tool set %s: %s", name,
		               json_string_value(warning));
		set->ops.log(set->ops.arg, UPSTREAM_LOG_WARNING, text);
	}
}

json_t *tool_sets_inspect(const struct upstream_set *set, const json_t *previous)
{
	json_t *all = json_object();
	const char *name;
	json_t *value;

	json_object_foreach (set->file->tool_sets, name, value) {
		json_t *status = inspect_tool_set(set, name);

		log_new_warnings(set, name, json_object_get(status, "warnings"),
		                 json_object_get(json_object_get(previous, name), "warnings"));
		(void)json_object_set_new(all, name, status);
	}
	json_object_foreach (set->file->invalid_tool_sets, name, value)
		(void)json_object_set_new(all, name, json_pack("{s:O}", "error", value));
	return all;
}
