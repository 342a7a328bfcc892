/* Qualifies the resource URIs in a result that would not lead back to the upstream that sent them
 * (mcp/catalog_view.h). The URI then carries its own route, so any node can serve it, and nothing
 * about one client's links is stored where another client could see it. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "mcp/jsonrpc.h"
#include "upstream/catalog.h"
#include "upstream/internal.h"

struct link_rewriter {
	struct catalog_view view;
	struct catalog_source *source; /* the upstream that sent the result */
	const char *requested;         /* the URI that was read, as the client sent it, or NULL */
	bool changed;
};

const char *upstream_unqualified_uri(const struct upstream *up, const struct call *c,
                                     const char *uri)
{
	const struct buf *prefix = &up->catalog.uri_prefix;

	if (c->context.endpoint != NULL || uri == NULL ||
	    strncmp(uri, (const char *)prefix->base, prefix->len) != 0)
		return uri;
	return uri + prefix->len;
}

/* Clients open these themselves (MCP specification, "Common URI Schemes"). */
static bool is_external(const struct link_rewriter *w, const char *uri)
{
	return strncasecmp(uri, "https:", 6) == 0 || strncasecmp(uri, "http:", 5) == 0 ||
	       strncasecmp(uri, "data:", 5) == 0 ||
	       (!w->source->serves_unlisted && strncasecmp(uri, "file:", 5) == 0);
}

static bool needs_qualifier(struct link_rewriter *w, const char *uri)
{
	const size_t skip = strlen(w->source->uri_prefix);

	if (w->requested != NULL && strcmp(w->requested, uri) == 0)
		return false;
	if (w->requested != NULL && strncmp(w->requested, w->source->uri_prefix, skip) == 0 &&
	    strcmp(w->requested + skip, uri) == 0)
		return true;
	if (is_external(w, uri) && catalog_view_find(&w->view, CATALOG_RESOURCE, uri).entry == NULL)
		return false;
	return catalog_view_needs_qualifier(&w->view, w->source, uri);
}

static void rewrite_uri(struct link_rewriter *w, json_t *object)
{
	const json_t *value = json_object_get(object, "uri");
	const char *uri = json_string_value(value);

	if (uri == NULL || strlen(uri) != json_string_length(value) ||
	    strlen(uri) > CATALOG_URI_MAX || !needs_qualifier(w, uri))
		return;
	(void)json_object_set_new(object, "uri", json_sprintf("%s%s", w->source->uri_prefix, uri));
	w->changed = true;
}

/* Return a new reference to result, with the links and embedded resources in its array `key`
 * rewritten. */
static json_t *rewrite_items(struct link_rewriter *w, json_t *result, const char *key)
{
	const bool messages = strcmp(key, "messages") == 0;
	json_t *opaque = payload_member(result, key);
	json_t *items = payload_expand(opaque, messages ? 4 : 3);
	json_t *item;
	size_t i;

	json_decref(opaque);
	json_array_foreach (items, i, item) {
		json_t *block = messages ? json_object_get(item, "content") : item;

		rewrite_uri(w, block);
		rewrite_uri(w, json_object_get(block, "resource"));
	}
	if (w->changed)
		return payload_patched(result, json_pack("{s:o}", key, items));
	json_decref(items);
	return json_incref(result);
}

static bool contains(struct bytes_view text, const char *needle)
{
	return memmem(text.at, text.len, needle, strlen(needle)) != NULL;
}

/* A node's only upstream receives every URI that is not qualified. */
static bool is_only_source(const struct upstream *up)
{
	const struct upstream_set *set = up->set;

	return set->upstreams.next == set->upstreams.prev &&
	       catalog_count(set->catalog, CATALOG_RESOURCE) == 0 &&
	       catalog_count(set->catalog, CATALOG_TEMPLATE) == 0;
}

json_t *instance_qualify_links(struct instance *inst, const struct call *c, json_t *result)
{
	static const char *const keys[CATALOG_METHOD + 1] = {[CATALOG_TOOL] = "content",
	                                                     [CATALOG_RESOURCE] = "contents",
	                                                     [CATALOG_TEMPLATE] = "contents",
	                                                     [CATALOG_PROMPT] = "messages"};
	struct upstream *up = inst->upstream;
	const char *key = keys[c->entry->kind];
	struct link_rewriter w = {.requested =
	                              json_string_value(json_object_get(c->params, "uri"))};
	struct buf overrides;

	if (c->context.endpoint != NULL || key == NULL ||
	    (is_only_source(up) && upstream_unqualified_uri(up, c, w.requested) == w.requested) ||
	    !contains(payload_bytes(result), "\"uri\""))
		return json_incref(result);
	if (strcmp(key, "contents") != 0)
		w.requested = NULL;
	w.view = upstream_set_view(up->set, up->set->catalog, NULL);
	for (size_t i = 0; i < w.view.n; i++)
		w.source =
		    w.view.sources[i].provider == &up->provider ? &w.view.sources[i] : w.source;
	buf_init(&overrides, SIZE_MAX);
	if (w.source != NULL && json_object_size(inst->lists.overrides) > 0) {
		rpc_put_value(&overrides, inst->lists.overrides);
		upstream_apply_overrides(w.source, buf_view(&overrides));
	}
	result = w.source == NULL ? json_incref(result) : rewrite_items(&w, result, key);
	buf_close(&overrides);
	free(w.view.sources);
	return result;
}
