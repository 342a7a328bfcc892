#include "upstream/catalog/overrides.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/catalog_view.h"
#include "upstream/catalog/entries.h"
#include "upstream/config/config.h"
#include "upstream/config/keys.h"
#include "upstream/core/state.h"

enum {
	/* Bytes of differences per list. They are read with each of the client's requests. */
	OVERRIDE_BYTES_MAX = 512 << 10,
	CACHE_BYTES_MAX = 2 << 20, /* serialized size of one upstream's parsed overrides */
};

/* --- Owner ------------------------------------------------------------------------------------ */

/* Return a new object with the allowed items of a list by name. The first duplicate wins. */
static json_t *index_list(const struct upstream *up, enum catalog_kind kind, json_t *list)
{
	json_t *index = json_object();
	json_t *item;
	size_t i;

	json_array_foreach (list, i, item) {
		const char *name = json_opt_str(item, catalog_name_key(kind));

		if (name != NULL && name[0] != '\0' && strlen(name) <= CATALOG_NAME_MAX &&
		    json_object_get(index, name) == NULL && upstream_allows(up->config, kind, name))
			(void)json_object_set(index, name, item);
	}
	return index;
}

/* Add value to diff if it fits in *bytes, the total so far. */
static void add_difference(json_t *diff, const char *name, json_t *value, size_t *bytes)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	rpc_put_value(&text, value);
	*bytes += strlen(name) + text.len + strlen("\"\":,");
	if (*bytes <= OVERRIDE_BYTES_MAX)
		(void)json_object_set(diff, name, value);
}

json_t *overrides_diff(const struct upstream *up, enum catalog_kind kind, json_t *shared_list,
                       json_t *list)
{
	json_t *diff = json_object();
	size_t bytes = 0;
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
			add_difference(diff, name, item, &bytes);
	}
	json_object_foreach (shared, name, item) {
		if (json_object_get(own, name) == NULL)
			add_difference(diff, name, json_null(), &bytes);
	}
	if (bytes > OVERRIDE_BYTES_MAX)
		upstream_log(up->config, UPSTREAM_LOG_WARNING,
		             "a client's %s differ from the catalog by more than 512 KiB; the "
		             "remaining differences are not listed",
		             catalog_kind_name(kind));
	return diff;
}

json_t *overrides_hints(const struct upstream *up, json_t *tools)
{
	json_auto_t *own = index_list(up, CATALOG_TOOL, tools);
	json_t *hints = json_object();
	size_t bytes = 0;
	const char *name;
	json_t *tool;

	json_object_foreach (own, name, tool)
		add_difference(hints, name, json_boolean(catalog_has_read_only_hint(tool)), &bytes);
	return hints;
}

/* --- Entry node ------------------------------------------------------------------------------- */

/* Parsed overrides. Clients with the same capabilities usually have the same ones. */
struct cached_overrides {
	struct cached_overrides *next; /* less recently used */
	json_t *parsed;                /* owned */
	struct catalog *entries;       /* owned */
	bool sessionless;              /* of the source that they were parsed for */
	size_t len;
	uint8_t text[];
};

void override_cache_clear(struct cached_overrides **cache)
{
	while (*cache != NULL) {
		struct cached_overrides *cached = *cache;

		*cache = cached->next;
		json_decref(cached->parsed);
		catalog_free(cached->entries);
		free(cached);
	}
}

/* Make the shared tools that are read-only for the client its own. If the shared list has lost one
 * of its tools since, remove the hints, so that the client's list counts as not loaded. */
static void expand_hints(const struct upstream *up, json_t *overrides, json_t *shared_tools)
{
	json_auto_t *shared = index_list(up, CATALOG_TOOL, shared_tools);
	json_t *own = json_object();
	bool is_complete = true;
	const char *name;
	json_t *hint;

	(void)json_object_update(own, json_object_get(overrides, "tools"));
	json_object_foreach (json_object_get(overrides, OVERRIDES_HINTS), name, hint) {
		if (json_object_get(own, name) != NULL)
			continue;
		is_complete = is_complete && json_object_get(shared, name) != NULL;
		if (json_is_true(hint))
			(void)json_object_set(own, name, json_object_get(shared, name));
	}
	(void)json_object_set_new(overrides, "tools", own);
	if (!is_complete)
		(void)json_object_del(overrides, OVERRIDES_HINTS);
}

static struct cached_overrides *parse_overrides(struct upstream *up, json_t *shared_tools,
                                                struct bytes_view text, bool sessionless)
{
	struct cached_overrides *cached = calloc(1, sizeof *cached + text.len);
	json_t *all;

	if (cached == NULL)
		return NULL;
	cached->len = text.len;
	memcpy(cached->text, text.at, text.len);
	cached->sessionless = sessionless;
	all = rpc_load(text.at, text.len);
	cached->parsed = json_incref(sessionless ? json_object_get(all, "modern") : all);
	json_decref(all);
	if (cached->parsed == NULL || catalog_new(&cached->entries) != ST_OK) {
		override_cache_clear(&cached);
		return NULL;
	}
	if (up->config->needs_login)
		expand_hints(up, cached->parsed, shared_tools);
	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++) {
		const char *name;
		json_t *item;

		json_object_foreach (json_object_get(cached->parsed, catalog_kind_name(kind)), name,
		                     item)
			upstream_add_entry(up, cached->entries, kind, item, true, NULL);
	}
	return cached;
}

void override_cache_apply(struct cached_overrides **cache, struct catalog_source *source,
                          json_t *shared_tools, struct bytes_view text)
{
	enum { OVERHEAD = 4096 }; /* charged per cache entry; also bounds the search */
	struct upstream *up = (struct upstream *)source->provider;
	struct cached_overrides **link = cache;
	struct cached_overrides *cached;
	size_t bytes = 0;

	if (text.len == 0)
		return;
	while ((cached = *link) != NULL &&
	       (cached->sessionless != source->sessionless || cached->len != text.len ||
	        memcmp(cached->text, text.at, text.len) != 0)) {
		bytes += cached->len + OVERHEAD;
		if (bytes > CACHE_BYTES_MAX)
			override_cache_clear(link);
		else
			link = &cached->next;
	}
	if (cached != NULL)
		*link = cached->next;
	else
		cached = parse_overrides(up, shared_tools, text, source->sessionless);
	if (cached == NULL)
		return;
	cached->next = *cache;
	*cache = cached;
	source->overridden = cached->parsed;
	source->overrides = cached->entries;
}
