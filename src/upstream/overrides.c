/* The lists of a client's own instance, kept as differences from the upstream's catalog. The owner
 * of the instance computes them, and each entry node parses them from the client's session. See
 * upstream/catalog.h. */
#include <stdlib.h>
#include <string.h>

#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"
#include "upstream/catalog.h"
#include "upstream/internal.h"
#include "upstream/transport.h"

enum {
	/* Bytes of differences per list. They are read with each of the client's requests. */
	OVERRIDE_BYTES_MAX = 512 << 10,
	CACHE_BYTES_MAX = 2 << 20, /* serialized size of one upstream's parsed overrides */
	STORE_RETRY_MS = 1000,
	STORE_RETRY_BUSY_MS = 50, /* with calls in flight; less than a tick */
};

/* --- Owner ----------------------------------------------------------------------------------- */

/* Return a new object with the allowed items of a list by name. The first duplicate wins. */
static json_t *index_list(const struct upstream *up, enum catalog_kind kind, json_t *list)
{
	json_t *index = json_object();
	json_t *item;
	size_t i;

	json_array_foreach (list, i, item) {
		const char *name = json_string_value(json_object_get(item, catalog_name_key(kind)));

		if (name != NULL && name[0] != '\0' && strlen(name) <= CATALOG_NAME_MAX &&
		    json_object_get(index, name) == NULL && upstream_allows(up, kind, name))
			(void)json_object_set(index, name, item);
	}
	return index;
}

/* Add value to diff if it fits in *bytes, the total so far. */
static void add_difference(json_t *diff, const char *name, json_t *value, size_t *bytes)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, value);
	*bytes += strlen(name) + text.len + strlen("\"\":,");
	buf_close(&text);
	if (*bytes <= OVERRIDE_BYTES_MAX)
		(void)json_object_set(diff, name, value);
}

/* Return a new object with the items of list that differ from the catalog, and null for those that
 * it lacks. */
static json_t *diff_list(struct upstream *up, enum catalog_kind kind, json_t *list)
{
	json_t *shared_list = json_object_get(up->lists, catalog_kind_name(kind));
	json_t *diff = json_object();
	size_t bytes = 0;
	const char *name;
	json_t *shared;
	json_t *own;
	json_t *item;

	if (json_equal(shared_list, list) == 1)
		return diff;
	shared = index_list(up, kind, shared_list);
	own = index_list(up, kind, list);
	json_object_foreach (own, name, item) {
		if (json_equal(json_object_get(shared, name), item) != 1)
			add_difference(diff, name, item, &bytes);
	}
	json_object_foreach (shared, name, item) {
		if (json_object_get(own, name) == NULL)
			add_difference(diff, name, json_null(), &bytes);
	}
	json_decref(shared);
	json_decref(own);
	if (bytes > OVERRIDE_BYTES_MAX)
		upstream_log(up, UPSTREAM_LOG_WARNING,
		             "a client's %s differ from the catalog by more than 512 KiB; the "
		             "remaining differences are not listed",
		             catalog_kind_name(kind));
	return diff;
}

static void update_overrides(struct instance *inst, enum catalog_kind kind, json_t *list)
{
	struct instance_lists *state = &inst->lists;
	const char *key = catalog_kind_name(kind);
	json_t *diff = diff_list(inst->upstream, kind, list);
	const json_t *previous = json_object_get(state->overrides, key);

	if (state->overrides == NULL)
		state->overrides = json_object();
	if (json_object_size(previous) + json_object_size(diff) > 0 &&
	    json_equal(previous, diff) != 1)
		state->unsaved = true;
	if (json_object_size(diff) > 0)
		(void)json_object_set(state->overrides, key, diff);
	else
		(void)json_object_del(state->overrides, key);
	json_decref(diff);
}

/* Until the tools have arrived, storing would briefly remove the overrides of an earlier process.
 * A detached instance would overwrite those of its successor. */
static bool has_unsaved_overrides(const struct instance *inst)
{
	return inst->lists.unsaved && inst->disposal != INSTANCE_DISCARD &&
	       (inst->lists.received & 1U << CATALOG_TOOL) != 0;
}

/* The results of calls are held until the overrides are stored, so a long delay would make clients
 * wait after the cluster has recovered. */
static bool is_attempt_due(const struct instance *inst, int64_t now_ms)
{
	const int64_t delay_ms = queue_empty(&inst->calls) ? STORE_RETRY_MS : STORE_RETRY_BUSY_MS;

	return inst->lists.failed_ms == 0 || now_ms - inst->lists.failed_ms >= delay_ms;
}

void instance_store_overrides(struct instance *inst, int64_t now_ms)
{
	const struct upstream_set_ops *ops = &inst->upstream->set->ops;
	struct instance_lists *state = &inst->lists;

	if (!has_unsaved_overrides(inst) || state->storing || !is_attempt_due(inst, now_ms))
		return;
	state->unsaved = false;
	state->storing = ops->store_overrides(ops->arg, &inst->upstream->provider, &inst->owner,
	                                      state->overrides);
}

void upstream_overrides_stored(struct provider *p, const struct affinity_key *key, bool retry)
{
	struct upstream *up = (struct upstream *)p;
	struct instance *inst = upstream_find_instance(up, key);
	const int64_t now_ms = upstream_set_now_ms(up->set);

	if (inst == NULL || !inst->assigned)
		return;
	inst->lists.storing = false;
	inst->lists.unsaved = inst->lists.unsaved || retry;
	inst->lists.failed_ms = retry ? now_ms : 0;
	instance_store_overrides(inst, now_ms);
	instance_flush_held_results(inst, now_ms);
	instance_process_events(inst);
}

/* A sessionless upstream has the same lists for all clients, so a difference means that the catalog
 * is out of date. */
static void check_catalog(struct upstream *up, enum catalog_kind kind, json_t *list, bool first)
{
	if (!first && json_equal(json_object_get(up->lists, catalog_kind_name(kind)), list) != 1)
		up->refreshed_ms = upstream_set_now_ms(up->set) - UPSTREAM_REFRESH_MS;
}

void instance_handle_lists(struct instance *inst, json_t *lists)
{
	struct upstream *up = inst->upstream;
	/* With per-user credentials, even a sessionless upstream has different lists for each user.
	 */
	const bool stateless = inst->transport != NULL && !transport_has_state(inst->transport) &&
	                       up->user_templates == NULL;
	const int64_t now_ms = upstream_set_now_ms(up->set);

	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++) {
		json_t *list = json_object_get(lists, catalog_kind_name(kind));

		if (inst->assigned && json_is_array(list) && stateless)
			check_catalog(up, kind, list, (inst->lists.received & 1U << kind) == 0);
		else if (inst->assigned && json_is_array(list))
			update_overrides(inst, kind, list);
		inst->lists.received |= list == NULL ? 0 : 1U << kind;
	}
	if (!inst->assigned) {
		upstream_update_lists(up, lists);
		if (inst->lists.received == (1U << UPSTREAM_LIST_KINDS) - 1)
			up->lists_fetched = true;
	}
	instance_store_overrides(inst, now_ms);
	instance_flush_held_results(inst, now_ms);
}

bool instance_lists_are_changing(struct instance *inst)
{
	const int64_t now_ms = upstream_set_now_ms(inst->upstream->set);

	return (inst->client != NULL && mcp_client_expedite_lists(inst->client, now_ms)) ||
	       inst->lists.storing || has_unsaved_overrides(inst);
}

bool instance_redefines_tools(const struct instance *inst)
{
	const char *name;
	json_t *tool;

	json_object_foreach (json_object_get(inst->lists.overrides, "tools"), name, tool) {
		if (!json_is_null(tool) &&
		    catalog_find(inst->upstream->catalog.entries, CATALOG_TOOL, name) != NULL)
			return true;
	}
	return false;
}

void upstream_recompute_overrides(struct upstream *up)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &up->instances) {
		struct instance *inst = CONTAINER_OF(pos, struct instance, link);

		if (inst->assigned && instance_is_ready(inst) &&
		    (up->user_templates != NULL || transport_has_state(inst->transport)))
			mcp_client_refresh_lists(inst->client);
	}
}

/* --- Entry node ------------------------------------------------------------------------------ */

/* Parsed overrides. Clients with the same capabilities usually have the same ones. */
struct cached_overrides {
	struct cached_overrides *next; /* less recently used */
	json_t *parsed;                /* owned */
	struct catalog *entries;       /* owned */
	size_t len;
	uint8_t text[];
};

static void free_chain(struct cached_overrides **link)
{
	while (*link != NULL) {
		struct cached_overrides *cached = *link;

		*link = cached->next;
		json_decref(cached->parsed);
		catalog_free(cached->entries);
		free(cached);
	}
}

void upstream_clear_override_cache(struct upstream *up)
{
	free_chain(&up->catalog.override_cache);
}

static struct cached_overrides *parse_overrides(struct upstream *up, struct bytes_view text)
{
	struct cached_overrides *cached = calloc(1, sizeof *cached + text.len);

	if (cached == NULL)
		return NULL;
	cached->len = text.len;
	memcpy(cached->text, text.at, text.len);
	cached->parsed = rpc_load(text.at, text.len);
	if (cached->parsed == NULL || catalog_new(&cached->entries) != ST_OK) {
		free_chain(&cached);
		return NULL;
	}
	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++) {
		const char *name;
		json_t *item;

		json_object_foreach (json_object_get(cached->parsed, catalog_kind_name(kind)), name,
		                     item)
			upstream_add_entry(up, cached->entries, kind, item, NULL);
	}
	return cached;
}

void upstream_apply_overrides(struct catalog_source *source, struct bytes_view text)
{
	enum { OVERHEAD = 4096 }; /* charged per cache entry; also bounds the search */
	struct upstream *up = (struct upstream *)source->provider;
	struct cached_overrides **link = &up->catalog.override_cache;
	struct cached_overrides *cached;
	size_t bytes = 0;

	if (text.len == 0)
		return;
	while ((cached = *link) != NULL &&
	       (cached->len != text.len || memcmp(cached->text, text.at, text.len) != 0)) {
		bytes += cached->len + OVERHEAD;
		if (bytes > CACHE_BYTES_MAX)
			free_chain(link);
		else
			link = &cached->next;
	}
	if (cached != NULL)
		*link = cached->next;
	else
		cached = parse_overrides(up, text);
	if (cached == NULL)
		return;
	cached->next = up->catalog.override_cache;
	up->catalog.override_cache = cached;
	source->overridden = cached->parsed;
	source->overrides = cached->entries;
}
