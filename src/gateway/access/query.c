#include "gateway/access/query.h"

#include <stdlib.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/json_text.h"
#include "upstream/catalog.h"

struct query {
	struct mailbox_message link; /* must be the first member */
	struct gateway *gw;
	uint64_t id;
	char text[];
};

enum status access_query_submit(struct gateway *gw, uint64_t id, const char *text)
{
	const size_t size = strlen(text) + 1;
	struct query *q = malloc(sizeof *q + size);

	if (q == NULL)
		return ST_NOMEM;
	q->gw = gw;
	q->id = id;
	memcpy(q->text, text, size);
	(void)mailbox_push(&gw->access_queries, &q->link);
	return ST_OK;
}

static bool explain_route(const struct gateway *gw, const struct caller *caller,
                          enum catalog_kind kind, const struct catalog_route *route, struct buf *b)
{
	const struct access_target target = {
	    kind, route->source->name, route->name,
	    route->source->provider == NULL ? "" : upstream_prefix(route->source->provider)};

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
		allowed = explain_route(gw, &caller, (enum catalog_kind)kind, &route, b);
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

static void answer_query(struct gateway *gw, const struct query *q, bool is_confirmed)
{
	json_auto_t *query = json_loads(q->text, 0, NULL);
	const char *user = json_opt_str(query, "groups_of");
	struct access_answer answer;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	memset(&answer, 0, sizeof answer);
	buf_bytes(&b, &answer, sizeof answer);
	answer.id = q->id;
	if (is_confirmed)
		answer.allowed = user != NULL ? list_groups(gw, user, &b) : explain(gw, query, &b);
	buf_u8(&b, '\0');
	if (buf_status(&b) == ST_OK) {
		memcpy(b.base, &answer, sizeof answer);
		frontend_notify_node(gw->frontend, FRONTEND_PAGE_ACCESS, b.base, b.len);
	}
}

static void on_confirmed(void *arg, enum status st, uint64_t revision)
{
	struct query *q = arg;

	(void)revision;
	if (!q->gw->closing)
		answer_query(q->gw, q, st == ST_OK);
	free(q);
}

void access_query_tick(struct gateway *gw, access_confirm_fn confirm)
{
	struct mailbox_message *next;

	for (struct mailbox_message *m = mailbox_drain(&gw->access_queries); m != NULL; m = next) {
		next = m->next;
		if (confirm != NULL)
			confirm(gw, on_confirmed, m);
		else
			free(m);
	}
}

void access_query_discard_all(struct gateway *gw)
{
	access_query_tick(gw, NULL);
}
