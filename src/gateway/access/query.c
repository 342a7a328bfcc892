/* The answer is yes if any of the user's API keys is allowed. A user without keys gets the
 * groups and scopes of their latest OAuth login.
 *
 * Without a name, the command lists the user's tools, or with --prompt or --resource, those.
 * The exit status is 1 if there are none or the user is unknown. Like a client's list, it
 * includes tools that are allowed only with some arguments. It comes from the shared catalog,
 * so it lacks tools that only the user's own instance offers, and names the upstreams that may
 * have some. If an upstream's list is not known yet, the command prints a warning and exits
 * with 1. */
#include "gateway/access/query.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/core/state.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/spelling.h"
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
	    0,
	    kind == CATALOG_TOOL ? route->entry : NULL};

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

/* Look a name up for clients with a session, and then for those without. */
static struct catalog_route find_route(struct catalog_view *view, enum catalog_kind kind,
                                       const char *name)
{
	struct catalog_route route = {.source = NULL};

	if (strlen(name) > CATALOG_URI_MAX)
		return route;
	route = catalog_view_find(view, kind, name);
	if (route.source != NULL)
		return route;
	upstream_view_select_sessionless(view, false);
	return catalog_view_find(view, kind, name);
}

static void append_item(struct buf *b, const struct catalog_item *item)
{
	printable_text(b, item->prefix);
	printable_text(b, item->name);
}

/* The name may be misspelled, or lack its prefix. */
static void suggest_name(struct catalog_view *view, enum catalog_kind kind, const char *name,
                         struct buf *b)
{
	struct spelling_search search = spelling_search_for(name);
	const struct catalog_item *meant = NULL;
	struct catalog_item *items;
	size_t n;

	if (catalog_view_items(view, kind, &items, &n) != ST_OK)
		return;
	for (const struct catalog_item *item = items; item < items + n; item++) {
		char listed[SPELLING_WORD_MAX + 1];

		if (item->prefix == NULL)
			continue;
		(void)snprintf(listed, sizeof listed, "%s%s", item->prefix, item->name);
		if (spelling_is_closer(&search, listed))
			meant = item;
		if (spelling_is_closer(&search, item->entry->name))
			meant = item;
	}
	if (meant != NULL) {
		buf_printf(b, "  did you mean ");
		append_item(b, meant);
		buf_printf(b, "?\n");
	}
	free(items);
}

/* Name the upstreams that may offer the caller more. Returns false if a shared list is missing. */
static bool check_lists_known(const struct gateway *gw, const struct caller *caller,
                              const struct catalog_view *view, enum catalog_kind kind,
                              struct buf *b)
{
	bool known = true;

	for (size_t i = 0; i < view->n; i++) {
		const struct catalog_source *source = &view->sources[i];

		if (source->name == NULL || !access_allows_some(gw, caller, source->name))
			continue;
		if ((source->unknown_kinds & 1U << kind) != 0) {
			buf_printf(b, "warning: upstream %s has not listed its %s yet\n",
			           source->name, catalog_kind_name(kind));
			known = false;
		} else if (upstream_set_has_user_state(gw->config.upstreams, source->name)) {
			buf_printf(b, "note: upstream %s may list other %s for this user\n",
			           source->name, catalog_kind_name(kind));
		}
	}
	return known;
}

static bool list_allowed(const struct gateway *gw, const struct caller *caller,
                         struct catalog_view *view, enum catalog_kind kind, struct buf *b)
{
	struct catalog_item *items;
	size_t allowed = 0;
	size_t total = 0;
	size_t n;

	if (catalog_view_items(view, kind, &items, &n) != ST_OK) {
		buf_printf(b, "  the node is out of memory\n");
		return false;
	}
	for (const struct catalog_item *item = items; item < items + n; item++) {
		const struct access_target target = {
		    .kind = kind, .upstream = item->source->name, .name = item->entry->name};

		total += item->prefix != NULL;
		if (item->prefix == NULL || !access_allows(gw, caller, &target))
			continue;
		allowed++;
		buf_printf(b, "  ");
		append_item(b, item);
		buf_printf(b, "\n");
	}
	free(items);
	buf_printf(b, "%zu of %zu %s\n", allowed, total, catalog_kind_name(kind));
	return check_lists_known(gw, caller, view, kind, b) && allowed > 0;
}

static bool explain(const struct gateway *gw, const struct caller *caller,
                    struct catalog_view *view, const json_t *query, struct buf *b)
{
	const enum catalog_kind kind = (enum catalog_kind)json_get_int(query, "kind");
	const char *name = json_get_str(query, "name");
	const char *tool_set = json_opt_str(query, "tool_set");
	const struct catalog_route route = find_route(view, kind, name);

	if (route.source != NULL)
		return explain_route(gw, caller, kind, &route, json_opt_str(query, "arguments"), b);
	if (tool_set != NULL)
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
	if (kind != CATALOG_RESOURCE)
		suggest_name(view, kind, name, b);
	return false;
}

static bool check_access(const struct gateway *gw, const json_t *query, struct buf *b)
{
	const struct caller caller =
	    caller_of(json_opt_str(query, "principal"), json_object_get(query, "identity"));
	const json_int_t kind = json_get_int(query, "kind");
	const char *tool_set = json_opt_str(query, "tool_set");
	struct catalog_view view;
	bool allowed;

	if (query == NULL || kind < 0 || kind >= CATALOG_KINDS) {
		buf_printf(b, "  the query is malformed\n");
		return false;
	}
	if (tool_set != NULL &&
	    upstream_set_find_tool_set(gw->config.upstreams, tool_set) == NULL) {
		buf_printf(b,
		           "  this node serves no such tool set; see `erlmcp-admin upstreams`\n");
		return false;
	}
	view = upstream_set_view(gw->config.upstreams, gw->config.catalog, tool_set);
	view.hides_apps &= tool_set != NULL; /* the rules also apply on /mcp/NAME */
	if (json_object_get(query, "name") == NULL)
		allowed = list_allowed(gw, &caller, &view, (enum catalog_kind)kind, b);
	else
		allowed = explain(gw, &caller, &view, query, b);
	free(view.sources);
	return allowed;
}

/* An upstream whose list is unknown reserves all names with its prefix, even an empty one. */
static bool name_upstream_of(const struct gateway *gw, const char *tool, struct buf *b)
{
	struct catalog_view view =
	    upstream_set_view(gw->config.upstreams, gw->config.catalog, NULL);
	const struct catalog_route route = find_route(&view, CATALOG_TOOL, tool);
	const bool is_upstream = route.source != NULL && route.source->name != NULL;
	const bool found = is_upstream && (route.entry != NULL || route.source->prefix[0] != '\0');

	if (found)
		json_write(b, json_pack("{s:s}", "upstream", route.source->name));
	free(view.sources);
	return found;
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

static bool report_has_rule(const struct gateway *gw, json_t *identity, struct buf *b)
{
	const struct caller caller = caller_of("user", identity);

	json_write(b, json_pack("{s:b}", "has_rule", access_grants_anything(gw, &caller)));
	return true;
}

bool access_query_answer(const struct gateway *gw, const char *text, struct buf *b)
{
	json_auto_t *query = json_loads(text, 0, NULL);
	const char *user = json_opt_str(query, "groups_of");
	const char *tool = json_opt_str(query, "upstream_of");
	json_t *identity = json_object_get(query, "has_rule_for");

	if (identity != NULL)
		return report_has_rule(gw, identity, b);
	if (user != NULL)
		return list_groups(gw, user, b);
	if (tool != NULL)
		return name_upstream_of(gw, tool, b);
	return check_access(gw, query, b);
}
