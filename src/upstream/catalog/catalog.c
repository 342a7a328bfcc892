#include "upstream/catalog/catalog.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/budget.h"
#include "lib/base/json_text.h"
#include "mcp/gateway_ids.h"
#include "mcp/list_hash.h"
#include "mcp/payload.h"
#include "mcp/skill.h"
#include "upstream/catalog/entries.h"
#include "upstream/catalog/list_notes.h"
#include "upstream/catalog/mismatches.h"
#include "upstream/catalog/overrides.h"
#include "upstream/catalog/stamps.h"
#include "upstream/config/config.h"
#include "upstream/config/keys.h"
#include "upstream/config/tool_sets.h"
#include "upstream/core/state.h"

enum {
	ALL_LISTS = (1U << CATALOG_KINDS) - 1,
	INSTRUCTIONS_MAX = 16 << 10, /* bytes; sent to every client */
	COMPANION_WAIT_MS = 10000,   /* longest wait for the lists of a possible companion */
	REPORT_DELAY_MS = 1000,      /* wait this long for the remaining lists before logging */
	SLOW_START_MS = 10000,       /* a first start that takes longer is logged */
};

struct upstream_catalog {
	struct upstream_lists lists;
	struct catalog *entries[MCP_GENERATIONS]; /* filtered and repaired, without prefix; owned */
	json_t *notes[MCP_GENERATIONS][CATALOG_KINDS];     /* see list_notes.h; owned */
	json_t *omissions[MCP_GENERATIONS][CATALOG_KINDS]; /* why a list is incomplete; owned */
	bool has_changed;                        /* since upstream_report_catalog() returned true */
	struct buf uri_prefix;                   /* of its qualified URIs; NUL-terminated */
	const struct catalog_entry *unlisted;    /* from upstream_unlisted_entry(); owned */
	struct cached_overrides *override_cache; /* owned */
	bool synced;                             /* see upstream_lists_are_synced() */
	int64_t synced_ms;                       /* when synced was set */
	bool report_pending;                     /* a change has not been logged yet */
	int64_t changed_ms;                      /* when report_pending was set */
	bool slow_start_logged;

	/* Derived from lists by summarize_lists(), because every request needs them. */
	unsigned known_kinds;
	bool has_resources;
	bool has_skills;

	json_t *hashed_entry; /* the configuration from which entry_hash was computed; owned */
	uint64_t entry_hash;
};

static void init_qualifier(struct buf *prefix, const char *name)
{
	buf_init(prefix, SIZE_MAX);
	buf_printf(prefix, CATALOG_URI_SCHEME);
	for (const unsigned char *at = (const unsigned char *)name; *at != '\0'; at++)
		buf_printf(prefix, isalnum(*at) || strchr("-._~", *at) != NULL ? "%c" : "%%%02X",
		           *at);
	buf_u8(prefix, '/');
	(void)buf_text(prefix);
	json_require_memory(prefix);
}

struct upstream_catalog *upstream_catalog_new(const char *name)
{
	struct upstream_catalog *catalog = xcalloc(1, sizeof *catalog);

	catalog->lists.stamps[MCP_GENERATION_SESSION] = json_object();
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++)
		catalog->entries[gen] = catalog_new();
	init_qualifier(&catalog->uri_prefix, name);
	return catalog;
}

void upstream_catalog_free(struct upstream_catalog *catalog)
{
	if (catalog == NULL)
		return;
	upstream_lists_close(&catalog->lists);
	json_decref(catalog->hashed_entry);
	override_cache_clear(&catalog->override_cache);
	catalog_entry_unref(catalog->unlisted);
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
		for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
			json_decref(catalog->notes[gen][kind]);
			json_decref(catalog->omissions[gen][kind]);
		}
		catalog_free(catalog->entries[gen]);
	}
	buf_close(&catalog->uri_prefix);
	free(catalog);
}

/* --- Entries --------------------------------------------------------------------------------- */

static void notify_change(struct upstream *up, enum catalog_kind kind)
{
	const struct upstream_set_ops *ops = &up->set->ops;

	if (!upstream_set_is_trial(up->set))
		ops->on_list_changed(ops->arg, &up->provider,
		                     catalog_kind_name(catalog_notified_kind(kind)));
}

static struct list_set *known_set(const struct upstream *up, enum mcp_generation generation)
{
	return &up->catalog->lists.generations[generation];
}

/* Return a new array of the definitions that clients see, in the order in which they do. */
static json_t *listed_definitions(const struct catalog *entries, enum catalog_kind kind)
{
	json_t *definitions = json_array();

	for (size_t i = 0; i < catalog_count(entries, kind); i++)
		(void)json_array_append(definitions, catalog_at(entries, kind, i)->definition);
	return definitions;
}

/* Clients are notified if the entries differ, which a list in another order does not cause. Returns
 * whether they were. */
static bool replace_entries(struct upstream *up, enum catalog_kind kind, json_t *list,
                            enum mcp_generation generation)
{
	struct catalog *entries = up->catalog->entries[generation];
	json_t **notes = &up->catalog->notes[generation][kind];
	const char *home = json_string_value(upstream_list(up, generation, kind)->home);
	json_auto_t *before = listed_definitions(entries, kind);
	json_auto_t *after = NULL;
	json_t *item;
	size_t i;

	override_cache_clear(&up->catalog->override_cache);
	catalog_remove(entries, kind, &up->provider);
	json_decref(*notes);
	*notes = json_object();
	json_array_foreach (list, i, item)
		upstream_add_entry(up, entries, kind, item, (struct list_origin){.home = home},
		                   *notes);
	if (kind == CATALOG_TOOL)
		upstream_log_trusted_hints(up, entries);
	if (kind == CATALOG_TOOL && generation == MCP_GENERATION_SESSION)
		upstream_warn_unmatched_filters(up->config, list);
	after = listed_definitions(entries, kind);
	if (json_equal(before, after) == 1)
		return false;
	notify_change(up, kind);
	return true;
}

/* --- Updates --------------------------------------------------------------------------------- */

static const json_t *capabilities_of(const struct list_set *lists)
{
	return json_object_get(lists->handshake, "capabilities");
}

static unsigned unknown_kinds(const struct list_set *lists)
{
	unsigned kinds = 0;

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		kinds |= lists->kinds[kind].state == LIST_ABSENT ? 1U << kind : 0;
	/* An upstream without the extension has no skills to list. */
	if (capabilities_of(lists) != NULL && !skill_extension_is_declared(capabilities_of(lists)))
		kinds &= ~(1U << CATALOG_SKILL);
	return kinds;
}

static void summarize_lists(struct upstream_catalog *catalog)
{
	const struct list_set *lists = &catalog->lists.generations[MCP_GENERATION_SESSION];
	const json_t *capabilities = capabilities_of(lists);

	catalog->known_kinds = ALL_LISTS & ~unknown_kinds(lists);
	catalog->has_resources = json_object_get(capabilities, "resources") != NULL;
	catalog->has_skills = skill_extension_is_declared(capabilities);
}

static const char *handshake_version(const json_t *handshake)
{
	return json_opt_str(json_object_get(handshake, "serverInfo"), "version");
}

/* Unpinned commands such as `npx -y` can run a different version on each node. */
static void warn_version_mismatch(const struct upstream *up, const char *current)
{
	const char *previous = handshake_version(upstream_handshake(&up->provider));

	if (previous != NULL && current != NULL && strcmp(previous, current) != 0)
		upstream_log(up->config, UPSTREAM_LOG_NOTICE,
		             "upstream version mismatch (%.64s and %.64s): nodes may list "
		             "different tools. Pin the version in the command",
		             current, previous);
}

static void schedule_report(struct upstream *up)
{
	if (!up->catalog->report_pending)
		up->catalog->changed_ms = upstream_set_now_ms(up->set);
	up->catalog->report_pending = true;
}

/* This and the following functions return whether anything has changed. */
static bool merge_value(json_t **known, json_t *value)
{
	if (value == NULL ||
	    (*known != NULL && (json_is_null(value) || json_equal(*known, value) == 1)))
		return false;
	list_value_replace(known, value);
	return true;
}

static bool merge_fact(enum fact *known, enum fact fact)
{
	if (fact == FACT_UNKNOWN || fact == *known)
		return false;
	*known = fact;
	return true;
}

static bool merge_unknown_members(struct list_set *known, json_t *members)
{
	bool changed = false;
	const char *key;
	json_t *value;

	json_object_foreach (members, key, value) {
		json_t *merged = json_incref(json_object_get(known->unknown, key));

		if (known->unknown == NULL)
			known->unknown = json_object();
		changed |= merge_value(&merged, value);
		(void)json_object_set_new(known->unknown, key, merged);
	}
	return changed;
}

/* The same items with another home count as a change, since they compare differently with pins. */
static bool merge_items(struct list *known, const struct list *update)
{
	const bool loses_home =
	    json_string_length(update->home) == 0 && json_string_length(known->home) > 0;
	const bool gains_home =
	    json_string_length(update->home) > 0 && json_equal(known->home, update->home) != 1;

	if (update->state == LIST_ABSENT ||
	    (update->state == LIST_UNCHANGED && known->state != LIST_ABSENT))
		return false;
	if (!loses_home && !gains_home && json_equal(known->items, update->items) == 1)
		return false;
	known->state = update->state;
	list_value_replace(&known->items, update->items);
	if (loses_home) {
		json_decref(known->home);
		known->home = json_string("");
	}
	return true;
}

static bool merge_generation(struct upstream *up, const struct upstream_lists *lists,
                             enum mcp_generation generation, bool *ret_entries_changed)
{
	const struct list_set *update = &lists->generations[generation];
	struct list_set *known = known_set(up, generation);
	bool changed = merge_value(&known->handshake, update->handshake);

	changed |= merge_unknown_members(known, update->unknown);
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const bool has_new_items = merge_items(&known->kinds[kind], &update->kinds[kind]);

		changed |= merge_value(&known->kinds[kind].home, update->kinds[kind].home);
		if (!has_new_items)
			continue;
		(void)replace_entries(up, kind, known->kinds[kind].items, generation);
		if (generation == MCP_GENERATION_SESSION)
			schedule_report(up);
		changed = *ret_entries_changed = true;
	}
	return changed;
}

/* Sets *ret_entries_changed if a list has changed. */
static bool merge_lists(struct upstream *up, const struct upstream_lists *update,
                        bool *ret_entries_changed)
{
	struct upstream_lists *known = &up->catalog->lists;
	bool changed = merge_value(&known->login, update->login);

	warn_version_mismatch(
	    up, handshake_version(update->generations[MCP_GENERATION_SESSION].handshake));
	changed |= merge_fact(&known->stateless_http, update->stateless_http);
	changed |= merge_fact(&known->has_companion, update->has_companion);
	changed |= merge_generation(up, update, MCP_GENERATION_SESSION, ret_entries_changed);
	if (update->is_dual == FACT_YES) {
		changed |= merge_fact(&known->is_dual, FACT_YES);
		changed |=
		    merge_generation(up, update, MCP_GENERATION_SESSIONLESS, ret_entries_changed);
	} else if (update->is_dual == FACT_NO && upstream_is_dual(up)) {
		known->is_dual = FACT_NO;
		list_set_close(known_set(up, MCP_GENERATION_SESSIONLESS));
		for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
			(void)replace_entries(up, kind, NULL, MCP_GENERATION_SESSIONLESS);
		changed = true;
	}
	if (changed) {
		up->catalog->has_changed = true;
		up->pins_reviewed = false;
	}
	summarize_lists(up->catalog);
	return changed;
}

static void publish_lists(struct upstream *up)
{
	json_auto_t *publication = upstream_lists_encode(&up->catalog->lists);

	if (!upstream_set_is_trial(up->set))
		up->set->ops.publish_lists(up->set->ops.arg, &up->provider, publication);
}

bool upstream_update_lists(struct upstream *up, const struct upstream_lists *update)
{
	const struct upstream_set_ops *ops = &up->set->ops;
	bool entries_changed = false;

	if (up->removed)
		return false;
	list_stamps_advance(&up->catalog->lists, update,
	                    ops->wall_ms == NULL ? 0 : ops->wall_ms(ops->arg));
	if (merge_lists(up, update, &entries_changed))
		publish_lists(up);
	return entries_changed;
}

/* Return a new object with the members of a handshake's result that clients receive. */
static json_t *summarize_handshake(const struct upstream *up, const json_t *result,
                                   const char *home)
{
	json_t *instructions = json_object_get(result, "instructions");
	const bool too_long = payload_stored_bytes(instructions).len > INSTRUCTIONS_MAX;

	if (upstream_config_hides_descriptions(up->config) || too_long ||
	    json_string_length(instructions) == 0 || json_string_value(instructions)[0] == '\0')
		instructions = NULL;
	return json_pack("{s:O*, s:O*, s:O*, s:o*, s:s*, s:o*}", "capabilities",
	                 json_object_get(result, "capabilities"), "serverInfo",
	                 json_object_get(result, "serverInfo"), "instructions", instructions,
	                 "instructionsTooLong", too_long ? json_true() : NULL, "home", home,
	                 "_meta", json_pack("{s:O}", GATEWAY_IDS_KEY, gateway_ids_of(result)));
}

/* A client's own instance may describe itself in terms of that client. */
void upstream_record_discovery(struct upstream *up, const json_t *discovery, const char *home,
                               bool has_client)
{
	struct upstream_lists update = {.is_dual = fact_of(json_is_object(discovery))};
	const bool is_no_longer_dual = discovery != NULL && !has_client && upstream_is_dual(up);

	if (update.is_dual == FACT_NO && !is_no_longer_dual)
		return;
	if (update.is_dual == FACT_YES && !has_client)
		update.generations[MCP_GENERATION_SESSIONLESS].handshake =
		    summarize_handshake(up, discovery, home);
	(void)upstream_update_lists(up, &update);
	upstream_lists_close(&update);
}

void upstream_record_handshake(struct upstream *up, const json_t *result, const char *home,
                               bool has_client)
{
	json_auto_t *handshake = summarize_handshake(up, result, home);
	struct upstream_lists update = {.stateless_http = fact_of(up->stateless_http)};

	/* A client's own instance may describe itself in terms of that client. If it is another
	 * version, the catalog is out of date. */
	if (has_client) {
		const char *version = handshake_version(handshake);
		const char *known = handshake_version(upstream_handshake(&up->provider));

		if (version != NULL && known != NULL && strcmp(version, known) != 0 &&
		    upstream_set_now_ms(up->set) - up->refreshed_ms >= UPSTREAM_REFRESH_MS)
			up->lists_fetched = false;
		warn_version_mismatch(up, version);
	} else {
		update.generations[MCP_GENERATION_SESSION].handshake = handshake;
	}
	(void)upstream_update_lists(up, &update);
}

bool upstream_record_omission(struct upstream *up, const struct list_set *lists,
                              enum mcp_generation generation, const char *reason)
{
	bool has_list = false;

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		json_t **omission = &up->catalog->omissions[generation][kind];

		if (lists->kinds[kind].state != LIST_PRESENT)
			continue;
		has_list = true;
		up->catalog->has_changed |= *omission != NULL || reason[0] != '\0';
		json_decref(*omission);
		*omission = reason[0] == '\0' ? NULL : json_text(reason);
	}
	return has_list;
}

static const json_t *first_tool(const struct upstream *up)
{
	return json_array_get(upstream_list(up, MCP_GENERATION_SESSION, CATALOG_TOOL)->items, 0);
}

/* Return whether lists has the "connect" tool of a node that had yet to receive the real ones. */
static bool is_outdated_placeholder(const struct upstream *up, const struct list_set *lists)
{
	const json_t *known = first_tool(up);
	json_auto_t *placeholder = json_pack("[o]", upstream_connect_tool_new(up));

	if (!up->config->allows_login || known == NULL || upstream_is_connect_tool(known))
		return false;
	return json_equal(lists->kinds[CATALOG_TOOL].items, placeholder) == 1;
}

bool upstream_sync_lists(struct upstream *up, struct upstream_lists *lists)
{
	struct upstream_lists *known = &up->catalog->lists;
	bool entries_changed = false;
	bool is_stale;

	if (!up->catalog->synced)
		up->catalog->synced_ms = upstream_set_now_ms(up->set);
	up->catalog->synced = true;
	if (lists == NULL)
		return false;
	if (!up->removed &&
	    is_outdated_placeholder(up, &lists->generations[MCP_GENERATION_SESSION])) {
		publish_lists(up);
		return false;
	}
	is_stale = list_stamps_filter(known, lists,
	                              up->removed || upstream_is_connect_tool(first_tool(up)));
	if (up->removed) { /* it may be added again, and these lists are not delivered twice */
		upstream_lists_replace(known, lists);
		summarize_lists(up->catalog);
		return false;
	}
	if (!up->lists_fetched)
		up->stateless_http = lists->stateless_http == FACT_YES;
	(void)merge_lists(up, lists, &entries_changed);
	/* Only the latest publication is kept, and its sender lacks some of the current lists. */
	if (is_stale ||
	    (up->lists_fetched && upstream_lists_count(lists) < upstream_lists_count(known)))
		publish_lists(up);
	return entries_changed;
}

void upstream_inherit_lists(struct upstream *up, const struct upstream *from)
{
	if (upstream_lists_count(&from->catalog->lists) == 0)
		return;
	upstream_lists_replace(&up->catalog->lists, &from->catalog->lists);
	summarize_lists(up->catalog);
}

/* Even with the same entries, the settings may change their prefix or a client's overrides. */
static void rebuild_entries(struct upstream *up, enum catalog_kind kind,
                            enum mcp_generation generation)
{
	json_t *list = up->removed ? NULL : upstream_list(up, generation, kind)->items;

	if (!replace_entries(up, kind, list, generation) && json_array_size(list) > 0)
		notify_change(up, kind);
}

bool upstream_share_catalog(struct upstream *up, const struct upstream *from)
{
	struct catalog *entries = catalog_copy(from->catalog->entries[MCP_GENERATION_SESSION]);
	struct catalog *sessionless_entries =
	    catalog_copy(from->catalog->entries[MCP_GENERATION_SESSIONLESS]);

	if (entries == NULL || sessionless_entries == NULL) {
		catalog_free(entries);
		catalog_free(sessionless_entries);
		return false;
	}
	catalog_free(up->catalog->entries[MCP_GENERATION_SESSION]);
	catalog_free(up->catalog->entries[MCP_GENERATION_SESSIONLESS]);
	up->catalog->entries[MCP_GENERATION_SESSION] = entries;
	up->catalog->entries[MCP_GENERATION_SESSIONLESS] = sessionless_entries;
	upstream_lists_replace(&up->catalog->lists, &from->catalog->lists);
	summarize_lists(up->catalog);
	return true;
}

void upstream_rebuild_catalog(struct upstream *up)
{
	up->lists_fetched = false;
	up->pins_reviewed = false;
	mismatches_clear(up);
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		INPUT_SCOPE(upstream_source(up));

		for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++)
			rebuild_entries(up, kind, gen);
	}
	if (!up->removed && (unknown_kinds(known_set(up, MCP_GENERATION_SESSION)) |
	                     1U << CATALOG_SKILL) != ALL_LISTS)
		schedule_report(up);
}

/* --- Views ----------------------------------------------------------------------------------- */

static const json_t *selection_of(const struct upstream *up, const char *endpoint)
{
	return json_object_get(tool_set_selections(up->set->file, endpoint), up->config->name);
}

bool upstream_serves_endpoint(const struct upstream *up, const char *endpoint)
{
	return !up->removed && (endpoint == NULL || strcmp(up->config->name, endpoint) == 0 ||
	                        selection_of(up, endpoint) != NULL);
}

const char *upstream_endpoint_prefix(const struct upstream *up, const char *endpoint)
{
	const json_t *prefix = json_object_get(selection_of(up, endpoint), "prefix");

	return prefix == NULL ? up->config->prefix : json_string_value(prefix);
}

/* The wait starts once the cluster can be asked, because a cluster-wide instance cannot start any
 * earlier. */
bool upstream_is_starting(const struct upstream *up)
{
	const int64_t wait_ms = (int64_t)(up->config->startup_wait_s * 1000);

	return up->backoff.failures == 0 && wait_ms > 0 &&
	       (!up->catalog->synced ||
	        upstream_set_now_ms(up->set) - up->catalog->synced_ms < wait_ms);
}

static bool allows_uri(const struct provider *provider, const char *uri)
{
	return upstream_allows(((const struct upstream *)provider)->config, CATALOG_RESOURCE, uri);
}

bool upstream_set_merges_servers(const struct upstream_set *set, const char *endpoint)
{
	size_t n = 0;

	for (enum catalog_kind kind = 0; endpoint == NULL && kind < CATALOG_KINDS; kind++) {
		if (set->catalog != NULL && catalog_count(set->catalog, kind) > 0)
			n = 1;
	}
	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (upstream_serves_endpoint(up, endpoint) && ++n > 1)
			return true;
	}
	return false;
}

static struct catalog_source source_of(struct upstream *up, bool merged)
{
	const unsigned unknown = ALL_LISTS & ~up->catalog->known_kinds;

	return (struct catalog_source){.name = up->config->name,
	                               .prefix = merged ? up->config->prefix : "",
	                               .uri_prefix = merged ? upstream_uri_prefix(up) : NULL,
	                               .catalog = up->catalog->entries[MCP_GENERATION_SESSION],
	                               .unknown_kinds = unknown,
	                               .starting = unknown != 0 && upstream_is_starting(up),
	                               .added_later = merged && up->added_later,
	                               .serves_unlisted = up->catalog->has_resources,
	                               .has_skills = up->catalog->has_skills,
	                               .provider = &up->provider,
	                               .allows_uri = allows_uri};
}

struct catalog_view upstream_set_view(const struct upstream_set *set, const struct catalog *own,
                                      const char *endpoint)
{
	struct catalog_view view = {.budget = CATALOG_MESSAGE_BUDGET};
	const struct queue *head = set == NULL ? NULL : &set->upstreams;
	struct queue *first = set == NULL ? NULL : head->next;
	const bool is_tool_set = set != NULL && tool_set_selections(set->file, endpoint) != NULL;
	const bool merged = endpoint == NULL || is_tool_set;
	size_t n = 0;

	for (struct queue *pos = first; pos != head; pos = pos->next)
		n += upstream_serves_endpoint(CONTAINER_OF(pos, struct upstream, link), endpoint);
	view.hides_apps = set != NULL && merged && upstream_set_merges_servers(set, endpoint);
	view.sources = xmalloc((n + 1) * sizeof *view.sources);
	if (merged)
		view.sources[view.n++] = (struct catalog_source){
		    .prefix = "", .catalog = own, .selection = is_tool_set ? json_null() : NULL};
	for (struct queue *pos = first; pos != head; pos = pos->next) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (!upstream_serves_endpoint(up, endpoint))
			continue;
		view.sources[view.n] = source_of(up, merged);
		if (is_tool_set) {
			view.sources[view.n].selection = selection_of(up, endpoint);
			view.sources[view.n].prefix = upstream_endpoint_prefix(up, endpoint);
		}
		/* Some servers serve resources without declaring the capability. */
		view.sources[view.n++].serves_unlisted |= n == 1;
	}
	return view;
}

/* Return whether a list that the upstream has sent after initialize has failed in 2026-07-28 or,
 * unless `awaited`, has yet to arrive in it. Its clients then get the lists that work. */
static bool lacks_sessionless_list(const struct upstream *up, bool awaited)
{
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const enum list_state state =
		    upstream_list(up, MCP_GENERATION_SESSIONLESS, kind)->state;
		const bool is_lacking =
		    state == LIST_UNCHANGED || (state == LIST_ABSENT && !awaited);

		if (is_lacking &&
		    upstream_list(up, MCP_GENERATION_SESSION, kind)->state == LIST_PRESENT)
			return true;
	}
	return false;
}

bool upstream_allows_companion(const struct upstream *up)
{
	return up->config->scope == UPSTREAM_SCOPE_NODE && up->config->url == NULL;
}

/* Return whether requests should wait for the lists of a companion that may yet start. */
static bool awaits_companion(const struct upstream *up)
{
	if (!upstream_allows_companion(up) || up->sessionless_wanted_ms == 0 ||
	    up->companion == COMPANION_NONE || up->config->startup_wait_s == 0)
		return false;
	if (up->companion == COMPANION_UNDECIDED)
		return upstream_is_starting(up);
	return upstream_set_now_ms(up->set) - up->sessionless_wanted_ms < COMPANION_WAIT_MS;
}

void upstream_view_select_sessionless(struct catalog_view *view, bool for_client)
{
	for (struct catalog_source *source = view->sources; source < view->sources + view->n;
	     source++) {
		struct upstream *up = (struct upstream *)source->provider;
		const struct list_set *lists;
		bool awaited;

		if (up == NULL)
			continue;
		if (for_client && up->sessionless_wanted_ms == 0)
			up->sessionless_wanted_ms = upstream_set_now_ms(up->set);
		lists = known_set(up, MCP_GENERATION_SESSIONLESS);
		awaited =
		    !source->added_later &&
		    (awaits_companion(up) || (upstream_is_dual(up) && upstream_is_starting(up)));
		if ((!upstream_is_dual(up) && !awaited) || lacks_sessionless_list(up, awaited))
			continue;
		source->generation = MCP_GENERATION_SESSIONLESS;
		source->catalog = up->catalog->entries[MCP_GENERATION_SESSIONLESS];
		source->unknown_kinds = unknown_kinds(lists);
		source->starting =
		    source->unknown_kinds != 0 && (awaited || upstream_is_starting(up));
		source->serves_unlisted |=
		    json_object_get(capabilities_of(lists), "resources") != NULL;
		source->has_skills = skill_extension_is_declared(capabilities_of(lists));
	}
}

bool upstream_serves_sessionless_calls(const struct upstream *up)
{
	return !lacks_sessionless_list(up, true);
}

/* Return whether a call in 2026-07-28 might not match what a client with a session was told. */
static bool depends_on_generation(const struct upstream *up, const struct catalog_entry *entry)
{
	const struct catalog_entry *older = NULL;
	const struct catalog_entry *newer = NULL;

	if (!upstream_is_dual(up))
		return false;
	if (entry->kind != CATALOG_METHOD) {
		older = catalog_find(upstream_entries(up), entry->kind, entry->name);
		newer = catalog_find(up->catalog->entries[MCP_GENERATION_SESSIONLESS], entry->kind,
		                     entry->name);
	}
	if (older == NULL && newer == NULL)
		return lacks_sessionless_list(up, false);
	return older == NULL || newer == NULL ||
	       json_equal(older->definition, newer->definition) != 1;
}

enum mcp_generation upstream_call_generation(const struct upstream *up,
                                             const struct catalog_entry *entry, bool has_session)
{
	if (has_session)
		return depends_on_generation(up, entry) ? MCP_GENERATION_SESSION
		                                        : MCP_GENERATION_ANY;
	return upstream_serves_sessionless_calls(up) ? MCP_GENERATION_SESSIONLESS
	                                             : MCP_GENERATION_SESSION;
}

void upstream_apply_overrides(struct catalog_source *source, struct bytes_view text)
{
	struct upstream *up = (struct upstream *)source->provider;

	override_cache_apply(&up->catalog->override_cache, source,
	                     upstream_list(up, source->generation, CATALOG_TOOL)->items, text);
}

void upstream_trim_overrides(struct upstream *up, int64_t now_ms)
{
	const struct budget *budget = up->set->ops.buffers;
	size_t caches = 1;

	if (up->catalog->override_cache == NULL || budget == NULL)
		return;
	QUEUE_EACH (const struct upstream, other, &up->set->upstreams, link)
		caches += other != up && other->catalog->override_cache != NULL;
	override_cache_trim(&up->catalog->override_cache, budget->stats.limit / caches, now_ms);
}

uint64_t upstream_hash_entry(struct provider *provider)
{
	struct upstream *up = (struct upstream *)provider;
	struct upstream_catalog *catalog = up->catalog;

	if (catalog->hashed_entry != up->config->entry) {
		json_decref(catalog->hashed_entry);
		catalog->hashed_entry = json_incref(up->config->entry);
		catalog->entry_hash = list_hash_json(0, up->config->entry);
	}
	return catalog->entry_hash;
}

const struct catalog *upstream_entries(const struct upstream *up)
{
	return up->catalog->entries[MCP_GENERATION_SESSION];
}

const struct upstream_lists *upstream_lists(const struct upstream *up)
{
	return &up->catalog->lists;
}

const struct list *upstream_list(const struct upstream *up, enum mcp_generation generation,
                                 enum catalog_kind kind)
{
	return &known_set(up, generation)->kinds[kind];
}

bool upstream_is_dual(const struct upstream *up)
{
	return up->catalog->lists.is_dual == FACT_YES;
}

bool upstream_lists_are_synced(const struct upstream *up)
{
	return up->catalog->synced;
}

const char *upstream_uri_prefix(const struct upstream *up)
{
	return (const char *)up->catalog->uri_prefix.base;
}

const json_t *upstream_handshake(const struct provider *provider)
{
	return known_set((const struct upstream *)provider, MCP_GENERATION_SESSION)->handshake;
}

const json_t *upstream_handshake_for(const struct provider *provider,
                                     enum mcp_generation generation)
{
	const json_t *handshake =
	    known_set((const struct upstream *)provider, generation)->handshake;

	return handshake != NULL ? handshake : upstream_handshake(provider);
}

const struct catalog_entry *upstream_unlisted_entry(struct provider *provider,
                                                    enum catalog_kind kind, const char *name,
                                                    bool read_only)
{
	struct upstream *up = (struct upstream *)provider;

	if (!upstream_allows(up->config, kind, name))
		return NULL;
	catalog_entry_unref(up->catalog->unlisted);
	up->catalog->unlisted = catalog_entry_new_unlisted(kind, name, read_only, provider);
	return up->catalog->unlisted;
}

const struct catalog_entry *upstream_reclassify_tool(const struct catalog_entry *tool,
                                                     bool read_only)
{
	struct upstream_catalog *catalog = ((struct upstream *)tool->provider)->catalog;

	catalog_entry_unref(catalog->unlisted);
	catalog->unlisted = catalog_tool_reclassify(tool, read_only);
	return catalog->unlisted;
}

/* --- Reports --------------------------------------------------------------------------------- */

static void log_entry_counts(const struct upstream *up)
{
	const struct catalog *entries = upstream_entries(up);
	const size_t tools = catalog_count(entries, CATALOG_TOOL);
	const size_t resources =
	    catalog_count(entries, CATALOG_RESOURCE) + catalog_count(entries, CATALOG_TEMPLATE);
	const size_t prompts = catalog_count(entries, CATALOG_PROMPT);

	upstream_log(up->config, UPSTREAM_LOG_NOTICE, "%zu tool%s, %zu resource%s, %zu prompt%s",
	             tools, tools == 1 ? "" : "s", resources, resources == 1 ? "" : "s", prompts,
	             prompts == 1 ? "" : "s");
}

/* The user of `erlmcp serve` is watching, and a package manager can be silent for minutes. */
static void log_slow_start(struct upstream *up, int64_t now_ms)
{
	struct upstream_catalog *catalog = up->catalog;
	const bool is_first_start =
	    !up->has_started && up->backoff.failures == 0 && up->n_instances > 0;

	if (!up->set->options.local || !is_first_start || catalog->slow_start_logged)
		return;
	if (!catalog->synced || now_ms - catalog->synced_ms < SLOW_START_MS)
		return;
	catalog->slow_start_logged = true;
	upstream_log(up->config, UPSTREAM_LOG_NOTICE,
	             "still starting; `erlmcp-admin logs %s` shows its output", up->config->name);
}

bool upstream_report_catalog(struct upstream *up, int64_t now_ms)
{
	const bool has_news = up->catalog->report_pending || up->catalog->has_changed;
	unsigned unknown;

	if (!has_news && up->has_started)
		return false;
	unknown = unknown_kinds(known_set(up, MCP_GENERATION_SESSION));
	if ((unknown & 1U << CATALOG_TOOL) != 0)
		log_slow_start(up, now_ms);
	if (!has_news || (unknown & 1U << CATALOG_TOOL) != 0 ||
	    (unknown != 0 && now_ms - up->catalog->changed_ms < REPORT_DELAY_MS))
		return false;
	if (up->catalog->report_pending)
		log_entry_counts(up);
	up->catalog->report_pending = false;
	up->catalog->has_changed = false;
	return true;
}

static void describe_generation_differences(const struct upstream *up, json_t *lines)
{
	json_auto_t *notes = json_object();
	const struct catalog_entry *tool;

	if (!up->stateless_http ||
	    upstream_list(up, MCP_GENERATION_SESSIONLESS, CATALOG_TOOL)->state != LIST_PRESENT)
		return;
	for (size_t i = 0; (tool = catalog_at(upstream_entries(up), CATALOG_TOOL, i)) != NULL;
	     i++) {
		if (depends_on_generation(up, tool))
			list_notes_add(notes, tool->name, false,
			               "defined differently in MCP 2026-07-28, so calls of earlier "
			               "clients keep their version and cannot request input");
	}
	list_notes_format(notes, catalog_kind_name(CATALOG_TOOL), lines);
}

json_t *upstream_describe_lists(const struct upstream *up)
{
	json_t *lines = json_object();
	INPUT_SCOPE(upstream_source(up));

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
			const char *omission = json_string_value(up->catalog->omissions[gen][kind]);

			if (omission != NULL)
				(void)json_object_set_new(lines, omission, json_true());
			list_notes_format(up->catalog->notes[gen][kind], catalog_kind_name(kind),
			                  lines);
		}
	}
	describe_generation_differences(up, lines);
	if (upstream_config_hides_descriptions(up->config))
		(void)json_object_set_new(lines, "descriptions: not shared between users",
		                          json_false());
	if (up->config->instructions != NULL)
		(void)json_object_set_new(lines, "instructions: replaced as configured",
		                          json_false());
	else if (up->config->overrides_instructions)
		(void)json_object_set_new(lines, "instructions: omitted as configured",
		                          json_false());
	else if (json_get_bool(upstream_handshake(&up->provider), "instructionsTooLong"))
		(void)json_object_set_new(
		    lines, "instructions: omitted, because they exceed 16 KiB", json_true());
	return lines;
}
