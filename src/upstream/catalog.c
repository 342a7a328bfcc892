/* The catalog of each upstream: filtering and repairing its lists, and reporting conflicts. */
#include "upstream/catalog.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/patterns.h"
#include "mcp/definition.h"
#include "upstream/internal.h"

enum {
	ALL_LISTS = (1U << UPSTREAM_LIST_KINDS) - 1,
	WARNINGS_MAX = 5,       /* logged for one list, or for one upstream's conflicts */
	REPORT_DELAY_MS = 1000, /* wait this long for the remaining lists before logging */
};

/* --- Entries --------------------------------------------------------------------------------- */

static void mark_read_only(json_t *tool)
{
	if (json_object_get(tool, "annotations") == NULL)
		(void)json_object_set_new(tool, "annotations", json_object());
	(void)json_object_set_new(json_object_get(tool, "annotations"), "readOnlyHint",
	                          json_true());
}

/* Turn a copy of a list item into the definition that clients see. Returns the first defect that
 * was repaired, or NULL. */
static const char *adapt_definition(const struct upstream *up, enum catalog_kind kind,
                                    json_t *definition)
{
	json_t *key = json_object_get(definition, catalog_name_key(kind));
	const char *defect;
	const char *schema_defect = NULL;

	/* "execution" belongs to the experimental tasks of MCP 2025-11-25, which are not
	 * supported. */
	(void)json_object_del(definition, "execution");
	defect = definition_repair(definition);
	if (json_object_get(definition, "name") == NULL) {
		(void)json_object_set(definition, "name", key);
		defect = "name must be a string";
	}
	if (kind == CATALOG_TOOL) {
		schema_defect = definition_repair_input_schema(definition);
		if (patterns_match(json_object_get(up->entry, "readOnly"), json_string_value(key)))
			mark_read_only(definition);
	}
	return defect != NULL ? defect : schema_defect;
}

/* Return whether a tool requires the unsupported experimental tasks of MCP 2025-11-25. */
static bool requires_tasks(const json_t *item)
{
	const char *support =
	    json_string_value(json_object_get(json_object_get(item, "execution"), "taskSupport"));

	return support != NULL && strcmp(support, "required") == 0;
}

void upstream_add_entry(struct upstream *up, struct catalog *catalog, enum catalog_kind kind,
                        json_t *item, unsigned *warnings)
{
	struct catalog_entry_spec spec = {.kind = kind,
	                                  .provider_validates = true,
	                                  .provider = &up->provider,
	                                  .target = json_object_get(item, catalog_name_key(kind))};
	const char *name = json_string_value(spec.target);
	char reason[SCHEMA_REASON_MAX] =
	    "it requires MCP 2025-11-25 tasks, which are not supported";
	const char *defect = NULL;
	enum status st = ST_INVALID;

	if (name != NULL && !upstream_allows(up, kind, name))
		return;
	if (name == NULL) {
		(void)snprintf(reason, sizeof reason, "it has no %s", catalog_name_key(kind));
	} else if (!requires_tasks(item)) {
		spec.definition = json_deep_copy(item);
		defect =
		    spec.definition == NULL ? NULL : adapt_definition(up, kind, spec.definition);
		st = spec.definition == NULL ? ST_NOMEM : catalog_add(catalog, &spec, reason);
		json_decref(spec.definition);
	}
	if ((st == ST_OK && defect == NULL) || warnings == NULL || ++*warnings > WARNINGS_MAX)
		return;
	if (st != ST_OK)
		defect = st == ST_INVALID || st == ST_EXISTS ? reason : status_text(st);
	upstream_log(up, UPSTREAM_LOG_WARNING, "%s entry %.128s %s: %s", catalog_kind_name(kind),
	             name == NULL ? "?" : name,
	             st == ST_OK ? "repaired" : "omitted from the catalog", defect);
}

/* Clients prepend "mcp__SERVER__" to tool names. Several limit the result to 64 bytes and drop all
 * tools if one name is longer. */
static void warn_long_tool_name(const struct upstream *up)
{
	enum { SAFE_NAME_MAX = 40 };
	const struct catalog_entry *entry;
	const char *longest = "";

	for (size_t i = 0; (entry = catalog_at(up->catalog.entries, CATALOG_TOOL, i)) != NULL; i++)
		longest = strlen(entry->name) > strlen(longest) ? entry->name : longest;
	if (longest[0] != '\0' && strlen(up->prefix) + strlen(longest) > SAFE_NAME_MAX)
		upstream_log(
		    up, UPSTREAM_LOG_NOTICE,
		    "tool name %s%.64s has %zu characters; some clients add their own prefix and "
		    "reject names over 64. Set a shorter \"prefix\" for this upstream",
		    up->prefix, longest, strlen(up->prefix) + strlen(longest));
}

static void replace_entries(struct upstream *up, enum catalog_kind kind, json_t *list)
{
	const struct upstream_set_ops *ops = &up->set->ops;
	const size_t before = up->entry_counts[kind];
	unsigned warnings = 0;
	json_t *item;
	size_t i;

	catalog_remove(up->catalog.entries, kind, &up->provider);
	json_array_foreach (list, i, item)
		upstream_add_entry(up, up->catalog.entries, kind, item, &warnings);
	if (warnings > WARNINGS_MAX)
		upstream_log(up, UPSTREAM_LOG_WARNING, "%u more %s entries repaired or omitted",
		             warnings - WARNINGS_MAX, catalog_kind_name(kind));
	up->entry_counts[kind] = catalog_count(up->catalog.entries, kind);
	if (kind == CATALOG_TOOL) {
		warn_long_tool_name(up);
		upstream_warn_unmatched_filters(up, list);
	}
	if (before + up->entry_counts[kind] > 0)
		ops->on_list_changed(
		    ops->arg, &up->provider,
		    catalog_kind_name(kind == CATALOG_TEMPLATE ? CATALOG_RESOURCE : kind));
}

/* --- Updates --------------------------------------------------------------------------------- */

static unsigned unknown_kinds(const struct upstream *up)
{
	unsigned kinds = 0;

	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++)
		kinds |=
		    json_object_get(up->lists, catalog_kind_name(kind)) == NULL ? 1U << kind : 0;
	return kinds;
}

static const char *handshake_version(const json_t *lists)
{
	const json_t *info = json_object_get(json_object_get(lists, "handshake"), "serverInfo");

	return json_string_value(json_object_get(info, "version"));
}

/* Unpinned commands such as `npx -y` can run a different version on each node. */
static void warn_version_mismatch(const struct upstream *up, const char *current)
{
	const char *previous = handshake_version(up->lists);

	if (previous != NULL && current != NULL && strcmp(previous, current) != 0)
		upstream_log(up, UPSTREAM_LOG_NOTICE,
		             "upstream version mismatch (%.64s and %.64s): nodes may list "
		             "different tools. Pin the version in the command",
		             current, previous);
}

static void schedule_report(struct upstream *up)
{
	if (!up->catalog.report_pending)
		up->catalog.changed_ms = upstream_set_now_ms(up->set);
	up->catalog.report_pending = true;
}

/* Merge the members of update into up->lists. A null list keeps its previous contents. Returns true
 * if anything changed. */
static bool merge_lists(struct upstream *up, json_t *update)
{
	bool changed = false;
	const char *key;
	json_t *value;

	warn_version_mismatch(up, handshake_version(update));
	if (up->lists == NULL)
		up->lists = json_object();
	json_object_foreach (update, key, value) {
		const json_t *previous = json_object_get(up->lists, key);

		if (previous != NULL && (json_is_null(value) || json_equal(previous, value) == 1))
			continue;
		changed = true;
		(void)json_object_set(up->lists, key, value);
		for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++) {
			if (strcmp(key, catalog_kind_name(kind)) != 0)
				continue;
			replace_entries(up, kind, value);
			schedule_report(up);
			upstream_recompute_overrides(up);
		}
	}
	return changed;
}

void upstream_update_lists(struct upstream *up, json_t *update)
{
	const struct upstream_set_ops *ops = &up->set->ops;

	if (!up->removed && up->catalog.entries != NULL && merge_lists(up, update))
		ops->publish_lists(ops->arg, &up->provider, up->lists);
}

void upstream_record_handshake(struct instance *inst, const json_t *result)
{
	struct upstream *up = inst->upstream;
	json_t *instructions = json_object_get(result, "instructions");
	json_t *update;

	if (json_string_length(instructions) > UPSTREAM_INSTRUCTIONS_MAX && !inst->assigned)
		upstream_log(up, UPSTREAM_LOG_NOTICE,
		             "ignoring the upstream's instructions: longer than 16 KiB");
	if (json_string_length(instructions) > UPSTREAM_INSTRUCTIONS_MAX ||
	    json_string_length(instructions) == 0 || json_string_value(instructions)[0] == '\0')
		instructions = NULL;
	update =
	    json_pack("{s:b, s:{s:O*, s:O*, s:O*}}", "sessionless", up->sessionless, "handshake",
	              "capabilities", json_object_get(result, "capabilities"), "serverInfo",
	              json_object_get(result, "serverInfo"), "instructions", instructions);
	/* A client's own instance may describe itself in terms of that client. If it is another
	 * version, the catalog is out of date. */
	if (inst->assigned) {
		const char *version = handshake_version(update);
		const char *known = handshake_version(up->lists);

		if (version != NULL && known != NULL && strcmp(version, known) != 0 &&
		    upstream_set_now_ms(up->set) - up->refreshed_ms >= UPSTREAM_REFRESH_MS)
			up->lists_fetched = false;
		warn_version_mismatch(up, version);
		(void)json_object_del(update, "handshake");
	}
	upstream_update_lists(up, update);
	json_decref(update);
}

void upstream_import_lists(struct provider *p, json_t *lists)
{
	struct upstream *up = (struct upstream *)p;

	if (!up->lists_synced)
		up->catalog.synced_ms = upstream_set_now_ms(up->set);
	up->lists_synced = true;
	if (!json_is_object(lists) || up->catalog.entries == NULL)
		return;
	if (up->removed) { /* it may be added again, and these lists are not delivered twice */
		json_decref(up->lists);
		up->lists = json_incref(lists);
		return;
	}
	if (!up->lists_fetched)
		up->sessionless = json_is_true(json_object_get(lists, "sessionless"));
	(void)merge_lists(up, lists);
	/* Only the latest publication is kept, and its sender is still waiting for some lists. */
	if (up->lists_fetched && json_object_size(lists) < json_object_size(up->lists))
		up->set->ops.publish_lists(up->set->ops.arg, p, up->lists);
}

void upstream_rebuild_catalog(struct upstream *up)
{
	up->lists_fetched = false;
	upstream_clear_override_cache(up);
	for (enum catalog_kind kind = 0; up->catalog.entries != NULL && kind < UPSTREAM_LIST_KINDS;
	     kind++)
		replace_entries(up, kind,
		                up->removed ? NULL
		                            : json_object_get(up->lists, catalog_kind_name(kind)));
	if (!up->removed && unknown_kinds(up) != ALL_LISTS)
		schedule_report(up);
	up->set->conflicts_stale = true;
}

void upstream_catalog_open(struct upstream *up)
{
	struct buf *prefix = &up->catalog.uri_prefix;

	buf_init(prefix, SIZE_MAX);
	buf_printf(prefix, "%s", CATALOG_URI_SCHEME);
	for (const unsigned char *at = (const unsigned char *)up->name; *at != '\0'; at++)
		buf_printf(prefix, isalnum(*at) || strchr("-._~", *at) != NULL ? "%c" : "%%%02X",
		           *at);
	buf_u8(prefix, '/');
	if (buf_text(prefix) == NULL || catalog_new(&up->catalog.entries) != ST_OK)
		upstream_log(up, UPSTREAM_LOG_WARNING, "cannot create the catalog: out of memory");
}

void upstream_catalog_close(struct upstream *up)
{
	upstream_clear_override_cache(up);
	catalog_entry_unref(up->catalog.unlisted);
	catalog_free(up->catalog.entries);
	buf_close(&up->catalog.uri_prefix);
}

/* --- Views ----------------------------------------------------------------------------------- */

static bool serves_endpoint(const struct upstream *up, const char *endpoint)
{
	return !up->removed && up->catalog.entries != NULL &&
	       (endpoint == NULL || strcmp(up->name, endpoint) == 0);
}

/* The wait starts once the cluster can be asked, because a cluster-wide instance cannot start any
 * earlier. */
bool upstream_is_starting(const struct upstream *up)
{
	const json_t *seconds = json_object_get(up->entry, "startupWait");
	const int64_t wait_ms = seconds == NULL ? UPSTREAM_STARTUP_WAIT_MS
	                                        : (int64_t)(json_number_value(seconds) * 1000);

	return up->backoff.failures == 0 && wait_ms > 0 &&
	       (!up->lists_synced ||
	        upstream_set_now_ms(up->set) - up->catalog.synced_ms < wait_ms);
}

static bool allows_uri(const struct provider *p, const char *uri)
{
	return upstream_allows((const struct upstream *)p, CATALOG_RESOURCE, uri);
}

static struct catalog_source source_of(struct upstream *up, bool merged)
{
	const json_t *capabilities =
	    json_object_get(json_object_get(up->lists, "handshake"), "capabilities");
	const unsigned unknown = unknown_kinds(up);

	return (struct catalog_source){
	    .name = up->name,
	    .prefix = merged ? up->prefix : "",
	    .uri_prefix = merged ? (const char *)up->catalog.uri_prefix.base : NULL,
	    .catalog = up->catalog.entries,
	    .unknown_kinds = unknown,
	    .starting = unknown != 0 && upstream_is_starting(up),
	    .added_later = merged && up->added_later,
	    .serves_unlisted = json_object_get(capabilities, "resources") != NULL,
	    .provider = &up->provider,
	    .allows_uri = allows_uri};
}

struct catalog_view upstream_set_view(const struct upstream_set *set, const struct catalog *own,
                                      const char *endpoint)
{
	struct catalog_view view = {.budget = CATALOG_MESSAGE_BUDGET};
	const struct queue *head = set == NULL ? NULL : &set->upstreams;
	struct queue *first = set == NULL ? NULL : head->next;
	size_t n = 0;

	for (struct queue *pos = first; pos != head; pos = pos->next)
		n += serves_endpoint(CONTAINER_OF(pos, struct upstream, link), endpoint);
	view.sources = malloc((n + 1) * sizeof *view.sources);
	if (view.sources == NULL)
		return view;
	if (endpoint == NULL)
		view.sources[view.n++] = (struct catalog_source){.prefix = "", .catalog = own};
	for (struct queue *pos = first; pos != head; pos = pos->next) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (!serves_endpoint(up, endpoint))
			continue;
		view.sources[view.n] = source_of(up, endpoint == NULL);
		/* Some servers serve resources without declaring the capability. */
		view.sources[view.n++].serves_unlisted |= n == 1;
	}
	return view;
}

struct provider *upstream_set_find(const struct upstream_set *set, const char *name, size_t len)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &set->upstreams) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (serves_endpoint(up, NULL) && strlen(up->name) == len &&
		    memcmp(up->name, name, len) == 0)
			return &up->provider;
	}
	return NULL;
}

const char *upstream_name(const struct provider *p)
{
	return ((const struct upstream *)p)->name;
}

const char *upstream_prefix(const struct provider *p)
{
	return ((const struct upstream *)p)->prefix;
}

const json_t *upstream_handshake(const struct provider *p)
{
	return json_object_get(((const struct upstream *)p)->lists, "handshake");
}

const struct catalog_entry *upstream_unlisted_entry(struct provider *p, enum catalog_kind kind,
                                                    const char *name, bool read_only)
{
	struct upstream *up = (struct upstream *)p;

	if (!upstream_allows(up, kind, name))
		return NULL;
	catalog_entry_unref(up->catalog.unlisted);
	up->catalog.unlisted = catalog_entry_new_unlisted(kind, name, read_only, p);
	return up->catalog.unlisted;
}

static bool any_upstream(const struct upstream_set *set, const char *endpoint,
                         bool (*predicate)(const struct upstream *up))
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &set->upstreams) {
		const struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (!up->removed && (endpoint == NULL || strcmp(up->name, endpoint) == 0) &&
		    predicate(up))
			return true;
	}
	return false;
}

static bool awaits_handshake(const struct upstream *up)
{
	return upstream_handshake(&up->provider) == NULL && upstream_is_starting(up);
}

bool upstream_set_awaits_handshake(const struct upstream_set *set, const char *endpoint)
{
	return any_upstream(set, endpoint, awaits_handshake);
}

static bool has_user_state(const struct upstream *up)
{
	return up->per_user;
}

bool upstream_set_has_user_state(const struct upstream_set *set, const char *endpoint)
{
	return any_upstream(set, endpoint, has_user_state);
}

static bool awaits_cluster(const struct upstream *up)
{
	return !up->added_later && !up->lists_synced && up->lists == NULL;
}

bool upstream_set_catalog_ready(const struct upstream_set *set)
{
	return !set->unloaded && !any_upstream(set, NULL, awaits_cluster);
}

void upstream_set_append_instructions(const struct upstream_set *set,
                                      bool (*is_visible)(const void *arg, const char *name),
                                      const void *arg, struct buf *b)
{
	struct queue *pos;
	struct queue *next;
	unsigned n = b->len > 0;

	QUEUE_EACH (pos, next, &set->upstreams)
		n += !CONTAINER_OF(pos, struct upstream, link)->removed;
	QUEUE_EACH (pos, next, &set->upstreams) {
		const struct upstream *up = CONTAINER_OF(pos, struct upstream, link);
		const char *text = json_string_value(
		    json_object_get(upstream_handshake(&up->provider), "instructions"));

		if (text == NULL || up->removed || !is_visible(arg, up->name))
			continue;
		buf_printf(b, "%s", b->len > 0 ? "\n\n" : "");
		if (n > 1 && up->prefix[0] != '\0')
			buf_printf(b, "About \"%s\", whose tools begin with \"%s\":\n", up->name,
			           up->prefix);
		else if (n > 1)
			buf_printf(b, "About \"%s\":\n", up->name);
		buf_printf(b, "%s", text);
	}
}

/* --- Reports --------------------------------------------------------------------------------- */

static void log_conflict(const struct upstream *up, const struct catalog_item *item)
{
	const char *name = item->entry->name;
	const char *kind = catalog_kind_name(item->entry->kind);
	const char *rival =
	    item->rival->name == NULL ? "this node's own catalog" : item->rival->name;

	if (item->prefix == NULL)
		upstream_log(
		    up, UPSTREAM_LOG_WARNING,
		    "conflict: %s entry %s%.128s belongs to %.64s and is omitted from /mcp. "
		    "Change \"prefix\" or filter one of them out",
		    kind, up->prefix, name, rival);
	else
		upstream_log(up, UPSTREAM_LOG_WARNING,
		             "conflict: %s entry %.128s overlaps with %.64s and is listed on /mcp "
		             "under %.200s",
		             kind, name, rival, item->prefix);
}

/* Overlapping URIs are not reported, because they stay reachable in qualified form. Neither are
 * names that an upstream has only reserved. */
static void note_name_conflict(const struct upstream *up, const struct catalog_item *item)
{
	if (item->prefix != NULL || (item->rival->unknown_kinds & 1U << item->entry->kind) != 0)
		return;
	(void)snprintf(
	    up->set->name_conflict, sizeof up->set->name_conflict,
	    "%.64s%.64s of %.64s is omitted from /mcp. Change \"prefix\" or filter it out",
	    up->prefix, item->entry->name, up->name);
}

const char *upstream_set_name_conflict(const struct upstream_set *set)
{
	return set->name_conflict[0] == '\0' ? NULL : set->name_conflict;
}

/* Count each upstream's conflicts in new_conflicts. With log set, log those of the upstreams whose
 * count differs from the previous one. */
static void find_conflicts(struct catalog_view *view, enum catalog_kind kind, bool log)
{
	struct catalog_item *items;
	size_t n;

	view->budget = CATALOG_MESSAGE_BUDGET;
	if (catalog_view_items(view, kind, &items, &n) != ST_OK)
		return;
	for (const struct catalog_item *item = items; item < items + n; item++) {
		struct upstream *up = (struct upstream *)item->source->provider;

		/* A rival that is starting has only reserved the name. */
		if (up == NULL || item->rival == NULL ||
		    (item->rival->starting && (item->rival->unknown_kinds & 1U << kind) != 0))
			continue;
		note_name_conflict(up, item);
		if (!log)
			up->catalog.new_conflicts++;
		else if (up->catalog.new_conflicts != up->catalog.conflicts &&
		         up->catalog.logged_conflicts++ < WARNINGS_MAX)
			log_conflict(up, item);
	}
	free(items);
}

static void report_conflicts(struct upstream_set *set)
{
	struct catalog_view view = upstream_set_view(set, set->catalog, NULL);
	struct queue *pos;
	struct queue *next;

	set->name_conflict[0] = '\0';
	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++)
		find_conflicts(&view, kind, false);
	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++)
		find_conflicts(&view, kind, true);
	free(view.sources);
	QUEUE_EACH (pos, next, &set->upstreams) {
		struct upstream_catalog *c = &CONTAINER_OF(pos, struct upstream, link)->catalog;

		c->conflicts = c->new_conflicts;
		c->new_conflicts = c->logged_conflicts = 0;
	}
}

static void log_entry_counts(const struct upstream *up)
{
	const size_t tools = up->entry_counts[CATALOG_TOOL];
	const size_t resources =
	    up->entry_counts[CATALOG_RESOURCE] + up->entry_counts[CATALOG_TEMPLATE];
	const size_t prompts = up->entry_counts[CATALOG_PROMPT];

	upstream_log(up, UPSTREAM_LOG_NOTICE, "%zu tool%s, %zu resource%s, %zu prompt%s", tools,
	             tools == 1 ? "" : "s", resources, resources == 1 ? "" : "s", prompts,
	             prompts == 1 ? "" : "s");
}

void upstream_set_report_catalogs(struct upstream_set *set, int64_t now_ms)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &set->upstreams) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);
		const unsigned unknown = unknown_kinds(up);

		if (!up->catalog.report_pending || (unknown & 1U << CATALOG_TOOL) != 0 ||
		    (unknown != 0 && now_ms - up->catalog.changed_ms < REPORT_DELAY_MS))
			continue;
		up->catalog.report_pending = false;
		set->conflicts_stale = true;
		log_entry_counts(up);
	}
	if (!set->conflicts_stale || now_ms - set->conflicts_checked_ms < REPORT_DELAY_MS)
		return;
	set->conflicts_stale = false;
	set->conflicts_checked_ms = now_ms;
	report_conflicts(set);
}
