/* Paginated fetching of an MCP server's tool, resource and prompt lists. */
#include "mcp/catalog.h"
#include "mcp/client/internal.h"

/* The lists that a server can provide, in the order in which they are fetched. */
static const struct {
	const char *ability; /* capability that the server must declare */
	const char *method;
	const char *key; /* key of the item array in the result */
} lists[] = {
    {"tools", "tools/list", "tools"},
    {"resources", "resources/list", "resources"},
    {"resources", "resources/templates/list", "resourceTemplates"},
    {"prompts", "prompts/list", "prompts"},
};
enum { LISTS = sizeof lists / sizeof lists[0] };

static void ask_page(struct mcp_client *c, int64_t now_ms, json_t *cursor)
{
	json_t *params = json_object();

	if (json_is_string(cursor))
		(void)json_object_set_new(params, "cursor", json_incref(cursor));
	if (client_ask(c, REQUEST_LIST, lists[c->listing].method, params,
	               now_ms + c->config.patience_ms) == 0)
		client_fail(c, "", status_text(ST_NOMEM));
}

/* Request the next list that the server supports, or emit the results if none remains. */
static void list_next(struct mcp_client *c, int64_t now_ms)
{
	while (c->listing < LISTS &&
	       json_object_get(c->abilities, lists[c->listing].ability) == NULL)
		c->listing++;
	c->pages = 0;
	if (c->listing < LISTS) {
		ask_page(c, now_ms, NULL);
		return;
	}
	(void)client_tell(c, MCP_SERVER_LISTS, c->found);
	c->found = NULL;
}

void client_list(struct mcp_client *c, int64_t now_ms)
{
	c->again = false;
	c->listed_ms = now_ms;
	c->found = json_object();
	for (size_t i = 0; i < LISTS; i++)
		(void)json_object_set_new(c->found, lists[i].key, json_array());
	c->listing = 0;
	list_next(c, now_ms);
}

/* Some servers declare capabilities that they do not implement, so "Method not found" counts as an
 * empty list. */
void client_take_list(struct mcp_client *c, int64_t now_ms, const json_t *result,
                      const json_t *error)
{
	json_t *all = json_object_get(c->found, lists[c->listing].key);
	json_t *next = json_object_get(result, "nextCursor");
	json_t *page = json_object_get(result, lists[c->listing].key);

	if (result == NULL && json_integer_value(json_object_get(error, "code")) != RPC_NO_METHOD)
		(void)json_object_del(c->found, lists[c->listing].key);
	if (json_is_array(page) && json_array_size(all) <= OFFERS_MAX)
		(void)json_array_extend(all, page);
	if (json_is_string(next) && ++c->pages < MCP_CLIENT_PAGES_MAX &&
	    json_array_size(all) <= OFFERS_MAX) {
		ask_page(c, now_ms, next);
		return;
	}
	c->listing++;
	list_next(c, now_ms);
}
