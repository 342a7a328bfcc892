#include "upstream/catalog/links.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "mcp/catalog.h"
#include "mcp/catalog_view.h"
#include "upstream/catalog/catalog.h"
#include "upstream/core/state.h"

struct link_rewriter {
	struct catalog_view view;
	struct catalog_source *source; /* the upstream that sent the result */
	const char *requested;         /* the URI that was read, as the client sent it, or NULL */
	bool changed;
};

const char *upstream_unqualified_uri(const struct upstream *up, const struct call *call,
                                     const char *uri)
{
	const char *prefix = upstream_uri_prefix(up);

	if (call->context.endpoint != NULL || uri == NULL ||
	    strncmp(uri, prefix, strlen(prefix)) != 0)
		return uri;
	return uri + strlen(prefix);
}

/* Clients open these themselves (MCP specification, "Common URI Schemes"). */
static bool is_external(const struct link_rewriter *rewriter, const char *uri)
{
	return strncasecmp(uri, "https:", 6) == 0 || strncasecmp(uri, "http:", 5) == 0 ||
	       strncasecmp(uri, "data:", 5) == 0 ||
	       (!rewriter->source->serves_unlisted && strncasecmp(uri, "file:", 5) == 0);
}

static bool needs_qualifier(struct link_rewriter *rewriter, const char *uri)
{
	const size_t skip = strlen(rewriter->source->uri_prefix);

	if (rewriter->requested != NULL && strcmp(rewriter->requested, uri) == 0)
		return false;
	if (rewriter->requested != NULL &&
	    strncmp(rewriter->requested, rewriter->source->uri_prefix, skip) == 0 &&
	    strcmp(rewriter->requested + skip, uri) == 0)
		return true;
	if (is_external(rewriter, uri) &&
	    catalog_view_find(&rewriter->view, CATALOG_RESOURCE, uri).entry == NULL)
		return false;
	return catalog_view_needs_qualifier(&rewriter->view, rewriter->source, uri);
}

static void rewrite_uri(struct link_rewriter *rewriter, json_t *object)
{
	const json_t *value = json_object_get(object, "uri");
	const char *uri = json_string_value(value);

	if (uri == NULL || strlen(uri) != json_string_length(value) ||
	    strlen(uri) > CATALOG_URI_MAX || !needs_qualifier(rewriter, uri))
		return;
	(void)json_object_set_new(object, "uri",
	                          json_sprintf("%s%s", rewriter->source->uri_prefix, uri));
	rewriter->changed = true;
}

/* Return a new reference to result, with the links and embedded resources in its array `key`
 * rewritten. */
static json_t *rewrite_items(struct link_rewriter *rewriter, json_t *result, const char *key)
{
	const bool messages = strcmp(key, "messages") == 0;
	json_t *opaque = payload_member(result, key);
	json_t *items = payload_expand(opaque, messages ? 4 : 3);
	json_t *item;
	size_t i;

	json_decref(opaque);
	json_array_foreach (items, i, item) {
		json_t *block = messages ? json_object_get(item, "content") : item;

		rewrite_uri(rewriter, block);
		rewrite_uri(rewriter, json_object_get(block, "resource"));
	}
	if (rewriter->changed)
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

json_t *upstream_qualify_links(const struct upstream *up, const json_t *overrides,
                               const struct call *call, json_t *result)
{
	static const char *const keys[CATALOG_METHOD + 1] = {[CATALOG_TOOL] = "content",
	                                                     [CATALOG_RESOURCE] = "contents",
	                                                     [CATALOG_TEMPLATE] = "contents",
	                                                     [CATALOG_PROMPT] = "messages"};
	const char *key = keys[call->entry->kind];
	struct link_rewriter rewriter = {
	    .requested = json_string_value(json_object_get(call->params, "uri"))};
	struct buf text;

	if (call->context.endpoint != NULL || key == NULL ||
	    (is_only_source(up) &&
	     upstream_unqualified_uri(up, call, rewriter.requested) == rewriter.requested) ||
	    !contains(payload_bytes(result), "\"uri\""))
		return json_incref(result);
	if (strcmp(key, "contents") != 0)
		rewriter.requested = NULL;
	rewriter.view = upstream_set_view(up->set, up->set->catalog, NULL);
	if (call->session == 0)
		upstream_view_select_modern(&rewriter.view);
	for (size_t i = 0; i < rewriter.view.n; i++)
		rewriter.source = rewriter.view.sources[i].provider == &up->provider
		                      ? &rewriter.view.sources[i]
		                      : rewriter.source;
	buf_init(&text, SIZE_MAX);
	if (rewriter.source != NULL && json_object_size(overrides) > 0) {
		rpc_put_value(&text, overrides);
		upstream_apply_overrides(rewriter.source, buf_view(&text));
	}
	result =
	    rewriter.source == NULL ? json_incref(result) : rewrite_items(&rewriter, result, key);
	buf_close(&text);
	free(rewriter.view.sources);
	return result;
}
