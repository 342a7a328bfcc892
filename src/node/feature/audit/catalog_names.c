#include "node/feature/audit/catalog_names.h"

#include <stdlib.h>

#include "gateway/core/state.h"
#include "lib/base/json_text.h"
#include "node/api/api.h"
#include "upstream/catalog.h"

static enum status add_entries(json_t *entries, struct catalog_view *view, enum catalog_kind kind)
{
	struct catalog_item *items;
	size_t n;
	const enum status st = catalog_view_items(view, kind, &items, &n);

	if (st != ST_OK)
		return st;
	for (size_t i = 0; i < n; i++) {
		const struct catalog_item *item = &items[i];

		if (item->prefix == NULL)
			continue;
		(void)json_array_append_new(
		    entries, json_pack("{s:s*, s:s, s:s+}", "upstream", item->source->name, "name",
		                       item->entry->name, "client_name", item->prefix, item->name));
	}
	free(items);
	return ST_OK;
}

/* tool_set is NULL for /mcp. */
static enum status add_endpoint(json_t *names, const struct gateway *gw, const char *tool_set)
{
	struct catalog_view view =
	    upstream_set_view(gw->config.upstreams, gw->config.catalog, tool_set);
	enum status st = ST_OK;

	for (size_t i = 0; tool_set == NULL && i < view.n; i++) {
		const struct catalog_source *source = &view.sources[i];

		if (source->name != NULL)
			(void)json_array_append_new(json_object_get(names, "upstreams"),
			                            json_pack("{s:s, s:s}", "name", source->name,
			                                      "prefix", source->prefix));
	}
	for (enum catalog_kind kind = 0; st == ST_OK && kind < CATALOG_KINDS; kind++)
		st = add_entries(json_object_get(names, "entries"), &view, kind);
	free(view.sources);
	return st;
}

void catalog_names_on_request(struct frontend_request *request)
{
	const struct gateway *gw = gateway_of(request->frontend);
	json_t *tool_sets = upstream_set_tool_sets(gw->config.upstreams);
	json_t *names = json_pack("{s:[], s:[]}", "upstreams", "entries");
	AUTO_BUF text = buf_with_limit(API_MEMORY_MAX / 2);
	enum status st = add_endpoint(names, gw, NULL);
	const char *tool_set;
	json_t *selections;

	json_object_foreach (tool_sets, tool_set, selections) {
		if (st == ST_OK)
			st = add_endpoint(names, gw, tool_set);
	}
	json_write(&text, names);
	frontend_reply(request, st == ST_OK ? buf_status(&text) : st, &text);
}
