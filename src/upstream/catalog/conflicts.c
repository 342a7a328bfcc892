#include "upstream/catalog/conflicts.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "mcp/catalog.h"
#include "mcp/catalog_view.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/client_limits.h"
#include "upstream/catalog/entries.h"
#include "upstream/catalog/tool_set_status.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"

/* Checks are limited to one per interval on average. A burst is allowed, because upstreams list
 * their entries one after another when a node starts or a revision is applied. */
enum { CHECK_INTERVAL_MS = 1000, CHECK_BURST_MS = 5 * CHECK_INTERVAL_MS };

struct catalog_conflicts {
	bool stale;                        /* a catalog has changed since the last check */
	int64_t charged_until_ms;          /* each check moves it ahead by one interval */
	char example[UPSTREAM_REASON_MAX]; /* see upstream_set_name_conflict() */
	json_t *status;                    /* see upstream_set_catalog_status(); owned */
	const char *own_instructions;      /* borrowed; may be NULL */
};

/* The conflicts of one source of a view. */
struct conflict_count {
	uint32_t found;
	uint32_t logged;
};

struct catalog_conflicts *catalog_conflicts_new(void)
{
	return xcalloc(1, sizeof(struct catalog_conflicts));
}

void catalog_conflicts_free(struct catalog_conflicts *conflicts)
{
	if (conflicts != NULL)
		json_decref(conflicts->status);
	free(conflicts);
}

void catalog_conflicts_invalidate(struct catalog_conflicts *conflicts)
{
	conflicts->stale = true;
}

static void log_conflict(const struct upstream *up, const struct catalog_item *item)
{
	const char *name = item->entry->name;
	const char *kind = catalog_kind_name(item->entry->kind);
	const char *rival =
	    item->rival->name == NULL ? "this node's own catalog" : item->rival->name;

	if (item->prefix == NULL)
		upstream_log(
		    up->config, UPSTREAM_LOG_WARNING,
		    "conflict: %s entry %s%.128s belongs to %.64s and is omitted from /mcp. "
		    "Change \"prefix\" or filter one of them out",
		    kind, up->config->prefix, name, rival);
	else
		upstream_log(up->config, UPSTREAM_LOG_WARNING,
		             "conflict: %s entry %.128s overlaps with %.64s and is listed on /mcp "
		             "under %.200s",
		             kind, name, rival, item->prefix);
}

/* Overlapping URIs are not reported, because they stay reachable in qualified form. Neither are
 * names that an upstream has only reserved. */
static bool loses_name(const struct catalog_item *item)
{
	return item->prefix == NULL && item->rival != NULL &&
	       (item->rival->unknown_kinds & 1U << item->entry->kind) == 0;
}

static void note_name_conflict(const struct upstream *up, const struct catalog_item *item)
{
	if (!loses_name(item))
		return;
	(void)snprintf(
	    up->set->conflicts->example, sizeof up->set->conflicts->example,
	    "%.64s%.64s of %.64s is omitted from /mcp. Change \"prefix\" or filter it out",
	    up->config->prefix, item->entry->name, up->config->name);
}

const char *upstream_set_name_conflict(const struct upstream_set *set)
{
	return set->conflicts->example[0] == '\0' ? NULL : set->conflicts->example;
}

/* Count the conflicts of each source. With log set, instead log those of the upstreams whose
 * count differs from the previous one. */
static void find_conflicts(struct catalog_view *view, enum catalog_kind kind,
                           struct conflict_count *counts, bool log)
{
	struct catalog_item *items;
	size_t n;

	view->budget = CATALOG_MESSAGE_BUDGET;
	if (catalog_view_items(view, kind, &items, &n) != ST_OK)
		return;
	for (const struct catalog_item *item = items; item < items + n; item++) {
		struct upstream *up = (struct upstream *)item->source->provider;
		struct conflict_count *count = &counts[item->source - view->sources];

		/* A rival that is starting has only reserved the name. */
		if (up == NULL || item->rival == NULL ||
		    (item->rival->starting && (item->rival->unknown_kinds & 1U << kind) != 0))
			continue;
		note_name_conflict(up, item);
		if (!log)
			count->found++;
		else if (count->found != up->conflicts && count->logged++ < UPSTREAM_WARNINGS_MAX)
			log_conflict(up, item);
	}
	free(items);
}

static void report_conflicts(struct upstream_set *set)
{
	struct catalog_view view = upstream_set_view(set, set->catalog, NULL);
	struct conflict_count *counts = xcalloc(view.n + 1, sizeof *counts);

	set->conflicts->example[0] = '\0';
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		find_conflicts(&view, kind, counts, false);
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		find_conflicts(&view, kind, counts, true);
	QUEUE_EACH (struct upstream, upstream, &set->upstreams, link)
		upstream->conflicts = 0;
	for (size_t i = 1; i < view.n; i++) /* the first is the node's own catalog */
		((struct upstream *)view.sources[i].provider)->conflicts = counts[i].found;
	free(counts);
	free(view.sources);
}

/* One line covers all entries of a source, because two copies of a server share every name. */
static void describe_omitted(const struct catalog_source *source, const struct catalog_item *items,
                             size_t n, struct buf *ret)
{
	const struct catalog_item *first = NULL;
	size_t count = 0;

	for (size_t i = 0; i < n; i++) {
		if (items[i].source != source || !loses_name(&items[i]))
			continue;
		if (first == NULL)
			first = &items[i];
		count++;
	}
	if (first == NULL)
		return;
	buf_printf(ret,
	           "warning: upstream \"%s\": name conflict: /mcp omits %zu of its %s, because %s "
	           "also has %s",
	           source->name, count, catalog_kind_name(first->entry->kind),
	           first->rival->name == NULL ? "this node's own catalog" : first->rival->name,
	           source->prefix);
	printable_text(ret, first->entry->name);
	buf_printf(ret, "%s; change \"prefix\" or filter one of them out\n",
	           count > 1 ? ", for example" : "");
}

static void describe_tool_set_conflicts(const struct upstream_set *set, struct buf *ret)
{
	json_auto_t *all = tool_sets_inspect(set, NULL);
	const json_t *warning;
	const char *name;
	json_t *status;
	size_t i;

	json_object_foreach (all, name, status) {
		json_array_foreach (json_object_get(status, "warnings"), i, warning) {
			if (i == (size_t)json_get_int(status, "conflicts"))
				break;
			buf_printf(ret, "warning: tool set \"%s\": ", name);
			printable_text(ret, json_string_value(warning));
			buf_u8(ret, '\n');
		}
	}
}

void upstream_set_describe_conflicts(const struct upstream_set *set, struct buf *ret)
{
	struct catalog_view view = upstream_set_view(set, set->catalog, NULL);

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		struct catalog_item *items;
		size_t n;

		view.budget = CATALOG_MESSAGE_BUDGET;
		if (catalog_view_items(&view, kind, &items, &n) != ST_OK)
			continue;
		for (size_t i = 1; i < view.n; i++) /* the first is the node's own catalog */
			describe_omitted(&view.sources[i], items, n, ret);
		free(items);
	}
	free(view.sources);
	describe_tool_set_conflicts(set, ret);
}

static json_t *report_tool_sets(const struct upstream_set *set)
{
	struct catalog_conflicts *conflicts = set->conflicts;
	json_t *all = tool_sets_inspect(set, json_object_get(conflicts->status, "tool_sets"));
	const char *name;
	json_t *status;

	json_object_foreach (all, name, status) {
		if (json_get_int(status, "conflicts") > 0)
			(void)snprintf(conflicts->example, sizeof conflicts->example,
			               "an entry is omitted from tool set %.64s. `erlmcp-admin "
			               "upstreams` names it",
			               name);
	}
	return all;
}

static bool array_contains(const json_t *array, const json_t *value)
{
	for (size_t i = 0; i < json_array_size(array); i++) {
		if (json_equal(json_array_get(array, i), value) == 1)
			return true;
	}
	return false;
}

/* Return a new array of the notes about an upstream's lists, and log those that are new. */
static json_t *report_list_notes(const struct upstream *up, const json_t *logged)
{
	json_auto_t *lines = upstream_describe_lists(up);
	json_t *notes = json_array();
	const char *line;
	json_t *is_defect;

	json_object_foreach (lines, line, is_defect) {
		char text[2 * UPSTREAM_REASON_MAX];
		json_t *note;

		(void)snprintf(text, sizeof text, "%s", line);
		upstream_redact(up->config, text, sizeof text);
		note = json_text(text);
		if (!array_contains(logged, note))
			upstream_log(up->config,
			             json_is_true(is_defect) ? UPSTREAM_LOG_WARNING
			                                     : UPSTREAM_LOG_NOTICE,
			             "%s", line);
		(void)json_array_append_new(notes, note);
	}
	return notes;
}

void upstream_set_count_own_instructions(struct upstream_set *set, const char *text)
{
	set->conflicts->own_instructions = text;
}

json_t *upstream_set_check_client_limits(const struct upstream_set *set)
{
	const struct upstream_set *served = set->served != NULL ? set->served : set;

	return client_limits_check(set, served->conflicts->own_instructions);
}

static void update_status(const struct upstream_set *set)
{
	json_auto_t *previous = set->conflicts->status;
	const json_t *logged = json_object_get(previous, "list_notes");
	json_t *notes = json_object();

	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		const char *name = up->config->name;

		if (!up->removed)
			(void)json_object_set_new(
			    notes, name, report_list_notes(up, json_object_get(logged, name)));
	}
	set->conflicts->status =
	    json_pack("{s:o, s:o, s:o}", "tool_sets", report_tool_sets(set), "list_notes", notes,
	              "client_limits", upstream_set_check_client_limits(set));
}

json_t *upstream_set_catalog_status(const struct upstream_set *set)
{
	return set->conflicts->status;
}

void catalog_conflicts_tick(struct upstream_set *set, int64_t now_ms)
{
	struct catalog_conflicts *conflicts = set->conflicts;

	if (!conflicts->stale || conflicts->charged_until_ms - now_ms > CHECK_BURST_MS)
		return;
	conflicts->stale = false;
	if (conflicts->charged_until_ms < now_ms)
		conflicts->charged_until_ms = now_ms;
	conflicts->charged_until_ms += CHECK_INTERVAL_MS;
	report_conflicts(set);
	update_status(set);
}
