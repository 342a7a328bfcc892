#include "gateway/access/query.h"

#include <stdlib.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/core/state.h"
#include "lib/base/json_text.h"
#include "mcp/payload.h"
#include "upstream/catalog.h"

static bool explain_route(const struct gateway *gw, const struct caller *caller,
                          enum catalog_kind kind, const struct catalog_route *route,
                          const char *arguments, struct buf *b)
{
	json_auto_t *opaque =
	    arguments == NULL
	        ? NULL
	        : payload_new((struct bytes_view){(const uint8_t *)arguments, strlen(arguments)});
	const struct access_target target = {
	    kind,
	    route->source->name,
	    route->name,
	    route->source->provider == NULL ? "" : upstream_prefix(route->source->provider),
	    opaque,
	    0};

	if (arguments != NULL && opaque == NULL) {
		buf_printf(b, "  the arguments are not valid JSON\n");
		return false;
	}
	if (target.upstream == NULL)
		buf_printf(b, "  it is served by the node itself (\"" ACCESS_OWN_PROVIDERS "\")\n");
	else
		buf_printf(b, "  it is \"%s\" of upstream \"%s\"%s\n", target.name, target.upstream,
		           route->entry == NULL ? ", but is not in that upstream's catalog" : "");
	return access_explain(gw, caller, &target, b);
}

static bool explain(const struct gateway *gw, const json_t *query, struct buf *b)
{
	const struct caller caller =
	    caller_of(json_opt_str(query, "principal"), json_object_get(query, "identity"));
	const json_int_t kind = json_get_int(query, "kind");
	const char *name = json_opt_str(query, "name");
	const char *tool_set = json_opt_str(query, "tool_set");
	struct catalog_view view;
	struct catalog_route route = {.source = NULL};
	bool allowed = false;

	if (tool_set != NULL &&
	    upstream_set_find_tool_set(gw->config.upstreams, tool_set) == NULL) {
		buf_printf(b,
		           "  this node serves no such tool set; see `erlmcp-admin upstreams`\n");
		return false;
	}
	view = upstream_set_view(gw->config.upstreams, gw->config.catalog, tool_set);
	access_apply_to_view(gw, &caller, &view.access);
	if (name != NULL && strlen(name) <= CATALOG_URI_MAX && kind >= 0 && kind < CATALOG_KINDS) {
		route = catalog_view_find(&view, (enum catalog_kind)kind, name);
		if (route.source == NULL) {
			upstream_view_select_sessionless(&view, false);
			route = catalog_view_find(&view, (enum catalog_kind)kind, name);
		}
	}
	if (route.source != NULL)
		allowed = explain_route(gw, &caller, (enum catalog_kind)kind, &route,
		                        json_opt_str(query, "arguments"), b);
	else if (route.ambiguous)
		buf_printf(
		    b, "  the apps of several upstreams could mean it. Give it as it is listed\n");
	else if (tool_set != NULL)
		buf_printf(
		    b, "  it is not in this tool set. Give the name as clients of /mcp/%s see it\n",
		    tool_set);
	else
		buf_printf(
		    b,
		    "  it is not in this node's catalog, or the upstream's own filters hide it. "
		    "%s\n",
		    kind == CATALOG_RESOURCE
		        ? "To select an upstream, write " CATALOG_URI_SCHEME "UPSTREAM/URI"
		        : "Give the name as clients of /mcp see it, with the upstream's prefix");
	free(view.sources);
	return allowed;
}

/* Append the groups that the rules file gives a user, as a JSON array. */
static bool list_groups(const struct gateway *gw, const char *user, struct buf *b)
{
	json_auto_t *groups = access_list_groups(gw, &(struct user_identity){.user = user});
	char *text = json_dumps(groups, JSON_COMPACT);
	const bool listed = text != NULL;

	if (listed)
		buf_bytes(b, text, strlen(text));
	free(text);
	return listed;
}

bool access_query_answer(const struct gateway *gw, const char *text, struct buf *b)
{
	json_auto_t *query = json_loads(text, 0, NULL);
	const char *user = json_opt_str(query, "groups_of");

	return user != NULL ? list_groups(gw, user, b) : explain(gw, query, b);
}
