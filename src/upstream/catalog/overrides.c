#include "upstream/catalog/overrides.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/catalog_view.h"
#include "mcp/definition.h"
#include "mcp/footprint.h"
#include "upstream/catalog/entries.h"
#include "upstream/config/config.h"
#include "upstream/config/keys.h"
#include "upstream/core/state.h"

enum {
	/* Bytes of differences per list. They are read with each of the client's requests. */
	OVERRIDE_BYTES_MAX = 512 << 10,
	/* Their footprint when decoded. The densest real schemas grow about 25 times. */
	OVERRIDE_DECODED_MAX = 32 * OVERRIDE_BYTES_MAX,
	CACHE_BYTES_MAX = 32 << 20, /* footprint of one upstream's parsed overrides */
	CACHE_ENTRY_OVERHEAD = CACHE_BYTES_MAX / 1024, /* also bounds the search */
	CACHE_IDLE_MS = 60000,
};

/* --- Owner ------------------------------------------------------------------------------------ */

/* Return a new object with the allowed items of a list by name. The first duplicate wins. */
static json_t *index_list(const struct upstream *up, enum catalog_kind kind, json_t *list)
{
	json_t *index = json_object();
	json_t *item;
	size_t i;

	json_array_foreach (list, i, item) {
		const char *name = definition_name(item, catalog_name_key(kind));

		if (name != NULL && strlen(name) <= CATALOG_NAME_MAX &&
		    json_object_get(index, name) == NULL && upstream_allows(up->config, kind, name))
			(void)json_object_set(index, name, item);
	}
	return index;
}

/* Bytes of the differences of one list. */
struct diff_size {
	size_t serialized;
	size_t decoded;
};

static bool diff_fits(const struct diff_size *size)
{
	return size->serialized <= OVERRIDE_BYTES_MAX && size->decoded <= OVERRIDE_DECODED_MAX;
}

/* Add an opaque copy of value to diff if it fits in *size, the total so far. */
static void add_difference(json_t *diff, const char *name, json_t *value, struct diff_size *size)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	rpc_put_value(&text, value);
	json_require_memory(&text);
	size->serialized += strlen(name) + text.len + strlen("\"\":,");
	size->decoded += footprint_of(value);
	if (diff_fits(size))
		(void)json_object_set_new(diff, name, payload_new(buf_view(&text)));
}

json_t *overrides_diff(const struct upstream *up, enum catalog_kind kind, json_t *shared_list,
                       json_t *list)
{
	json_t *diff = json_object();
	struct diff_size size = {0};
	const char *name;
	json_auto_t *shared = NULL;
	json_auto_t *own = NULL;
	json_t *item;

	if (json_equal(shared_list, list) == 1)
		return diff;
	shared = index_list(up, kind, shared_list);
	own = index_list(up, kind, list);
	json_object_foreach (own, name, item) {
		if (json_equal(json_object_get(shared, name), item) != 1)
			add_difference(diff, name, item, &size);
	}
	json_object_foreach (shared, name, item) {
		if (json_object_get(own, name) == NULL)
			add_difference(diff, name, json_null(), &size);
	}
	if (!diff_fits(&size))
		upstream_log(up->config, UPSTREAM_LOG_WARNING,
		             "a client's %s differ from the catalog by more than 512 KiB, or 16 "
		             "MiB when decoded; the remaining differences are not listed",
		             catalog_kind_name(kind));
	return diff;
}

json_t *overrides_hints(const struct upstream *up, json_t *tools)
{
	json_auto_t *own = index_list(up, CATALOG_TOOL, tools);
	json_t *hints = json_object();
	struct diff_size size = {0};
	const char *name;
	json_t *tool;

	json_object_foreach (own, name, tool)
		add_difference(hints, name, json_boolean(catalog_has_read_only_hint(tool)), &size);
	return hints;
}

/* --- Entry node ------------------------------------------------------------------------------- */

/* Parsed overrides. Clients with the same capabilities usually have the same ones. */
struct cached_overrides {
	struct cached_overrides *next; /* less recently used */
	struct list_set parsed;
	struct catalog *entries;        /* owned */
	enum mcp_generation generation; /* of the source that they were parsed for */
	size_t bytes;                   /* footprint of all of this */
	int64_t used_ms;
	size_t len;
	uint8_t text[] __attribute__((counted_by(len)));
};

void override_cache_clear(struct cached_overrides **cache)
{
	while (*cache != NULL) {
		struct cached_overrides *cached = *cache;

		*cache = cached->next;
		list_set_close(&cached->parsed);
		catalog_free(cached->entries);
		free(cached);
	}
}

void override_cache_trim(struct cached_overrides **cache, size_t bytes_max, int64_t now_ms)
{
	while (*cache != NULL && (*cache)->bytes <= bytes_max &&
	       now_ms - (*cache)->used_ms < CACHE_IDLE_MS) {
		bytes_max -= (*cache)->bytes;
		cache = &(*cache)->next;
	}
	override_cache_clear(cache);
}

/* Make the shared tools that are read-only for the client its own. If the shared list has lost one
 * of its tools since, remove the hints, so that the client's list counts as not loaded. */
static void expand_hints(const struct upstream *up, struct list_set *overrides,
                         json_t *shared_tools)
{
	json_auto_t *shared = index_list(up, CATALOG_TOOL, shared_tools);
	struct list *tools = &overrides->kinds[CATALOG_TOOL];
	json_auto_t *own = json_object();
	bool is_complete = true;
	const char *name;
	json_t *hint;

	(void)json_object_update(own, tools->items);
	json_object_foreach (overrides->hints, name, hint) {
		if (json_object_get(own, name) != NULL)
			continue;
		is_complete = is_complete && json_object_get(shared, name) != NULL;
		if (json_is_true(hint))
			(void)json_object_set(own, name, json_object_get(shared, name));
	}
	list_replace(tools, (struct list){LIST_PRESENT, own, tools->home});
	if (!is_complete)
		json_decrefp(&overrides->hints);
}

/* An entry has its definition decoded, and serialized for up to two generations. Only the client's
 * own items are opaque. Those that do not fit are not listed. */
static void add_cached_entry(struct upstream *up, struct cached_overrides *cached,
                             enum catalog_kind kind, json_t *item)
{
	json_auto_t *definition = NULL;

	if (json_is_null(item) || (payload_is_opaque(item) && cached->bytes > CACHE_BYTES_MAX))
		return;
	definition = payload_expand(item, PAYLOAD_DEPTH_MAX);
	cached->bytes +=
	    sizeof(struct catalog_entry) + footprint_of(definition) + 2 * payload_bytes(item).len;
	if (!payload_is_opaque(item) || cached->bytes <= CACHE_BYTES_MAX)
		upstream_add_entry(
		    up, cached->entries, kind, definition,
		    (struct list_origin){.home = json_string_value(cached->parsed.kinds[kind].home),
		                         .is_own = true},
		    NULL);
}

static struct cached_overrides *parse_overrides(struct upstream *up, json_t *shared_tools,
                                                struct bytes_view text,
                                                enum mcp_generation generation)
{
	struct cached_overrides *cached = calloc(1, sizeof *cached + text.len);
	struct overrides all;
	bool is_valid;

	if (cached == NULL)
		return NULL;
	cached->len = text.len;
	memcpy(cached->text, text.at, text.len);
	cached->generation = generation;
	is_valid = overrides_decode(text, &all);
	cached->parsed = list_set_copy(&all.generations[generation]);
	overrides_close(&all);
	if (!is_valid ||
	    (generation == MCP_GENERATION_SESSIONLESS && list_set_count(&cached->parsed) == 0)) {
		override_cache_clear(&cached);
		return NULL;
	}
	cached->entries = catalog_new();
	cached->bytes = CACHE_ENTRY_OVERHEAD + text.len + list_set_footprint(&cached->parsed);
	if (up->config->needs_login)
		expand_hints(up, &cached->parsed, shared_tools);
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const char *name;
		json_t *item;

		json_object_foreach (cached->parsed.kinds[kind].items, name, item)
			add_cached_entry(up, cached, kind, item);
	}
	upstream_log_trusted_hints(up, cached->entries);
	return cached;
}

/* Unlink and return the cached form of text, or NULL. The cache is in order of last use, so the
 * search also drops the oldest entries once it has passed CACHE_BYTES_MAX. */
static struct cached_overrides *take_cached(struct cached_overrides **link, struct bytes_view text,
                                            enum mcp_generation generation)
{
	for (size_t bytes = 0; *link != NULL; link = &(*link)->next) {
		struct cached_overrides *cached = *link;

		if (cached->generation == generation && cached->len == text.len &&
		    memcmp(cached->text, text.at, text.len) == 0) {
			*link = cached->next;
			return cached;
		}
		bytes += cached->bytes;
		if (bytes > CACHE_BYTES_MAX)
			break;
	}
	override_cache_clear(link);
	return NULL;
}

void override_cache_apply(struct cached_overrides **cache, struct catalog_source *source,
                          json_t *shared_tools, struct bytes_view text)
{
	struct upstream *up = (struct upstream *)source->provider;
	struct cached_overrides *cached;

	if (text.len == 0)
		return;
	cached = take_cached(cache, text, source->generation);
	if (cached == NULL)
		cached = parse_overrides(up, shared_tools, text, source->generation);
	if (cached == NULL)
		return;
	cached->used_ms = upstream_set_now_ms(up->set);
	cached->next = *cache;
	*cache = cached;
	source->overridden = &cached->parsed;
	source->overrides = cached->entries;
}
