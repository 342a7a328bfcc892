/* Paginated fetching of an MCP server's tool, resource and prompt lists. */
#include "mcp/catalog.h"
#include "mcp/client/internal.h"

/* The lists that a server can provide, in the order in which they are fetched. */
static const struct {
	const char *capability; /* capability that the server must declare */
	const char *method;
	const char *key; /* key of the item array in the result */
} lists[] = {
    {"tools", "tools/list", "tools"},
    {"resources", "resources/list", "resources"},
    {"resources", "resources/templates/list", "resourceTemplates"},
    {"prompts", "prompts/list", "prompts"},
};
enum { LIST_COUNT = sizeof lists / sizeof lists[0] };

static void request_page(struct mcp_client *c, int64_t now_ms, json_t *cursor)
{
	json_t *params = json_object();

	if (json_is_string(cursor))
		(void)json_object_set_new(params, "cursor", json_incref(cursor));
	if (client_start_request(c, REQUEST_LIST, lists[c->list_index].method, params,
	                         now_ms + c->config.timeout_ms) == 0)
		client_fail(c, "", status_text(ST_NOMEM));
}

/* Request the next list that the server supports, or emit the results if none remains. */
static void fetch_next_list(struct mcp_client *c, int64_t now_ms)
{
	while (c->list_index < LIST_COUNT &&
	       json_object_get(c->capabilities, lists[c->list_index].capability) == NULL)
		c->list_index++;
	c->pages = 0;
	if (c->list_index < LIST_COUNT) {
		request_page(c, now_ms, NULL);
		return;
	}
	(void)client_emit_event(c, CLIENT_EV_LISTS, c->list_results);
	c->list_results = NULL;
}

void client_fetch_lists(struct mcp_client *c, int64_t now_ms)
{
	c->lists_stale = false;
	c->listed_ms = now_ms;
	c->list_results = json_object();
	for (size_t i = 0; i < LIST_COUNT; i++)
		(void)json_object_set_new(c->list_results, lists[i].key, json_array());
	c->list_index = 0;
	fetch_next_list(c, now_ms);
}

/* Some servers declare capabilities that they do not implement, so "Method not found" counts as an
 * empty list. */
void client_handle_list_page(struct mcp_client *c, int64_t now_ms, const json_t *result,
                             const json_t *error)
{
	json_t *items = json_object_get(c->list_results, lists[c->list_index].key);
	json_t *next = json_object_get(result, "nextCursor");
	json_t *page = json_object_get(result, lists[c->list_index].key);

	if (result == NULL &&
	    json_integer_value(json_object_get(error, "code")) != RPC_METHOD_NOT_FOUND)
		(void)json_object_del(c->list_results, lists[c->list_index].key);
	if (json_is_array(page) && json_array_size(items) <= CATALOG_ENTRIES_MAX)
		(void)json_array_extend(items, page);
	if (json_is_string(next) && ++c->pages < MCP_CLIENT_PAGES_MAX &&
	    json_array_size(items) <= CATALOG_ENTRIES_MAX) {
		request_page(c, now_ms, next);
		return;
	}
	c->list_index++;
	fetch_next_list(c, now_ms);
}
