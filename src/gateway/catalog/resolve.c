/* While a user's own list is loading, tools/list waits for 300 ms, and then returns their stored
 * list or else the catalog, under the same rules and pins. Two requests wait up to three seconds
 * instead: a call of an unlisted tool, and tools/list on /mcp/NAME if the user has no stored
 * list. */
#include "gateway/catalog/resolve.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/auth/auth.h"
#include "gateway/catalog/endpoint.h"
#include "gateway/core/digest.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/placement/instance_record.h"
#include "gateway/placement/placement.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/quarantine.h"
#include "mcp/params.h"
#include "mcp/protocol.h"
#include "mcp/selection.h"
#include "replication/replica/ipc.h"
#include "upstream/catalog.h"
#include "upstream/login.h"

/* --- Views ----------------------------------------------------------------------------------- */

static void apply_instance_overrides(const struct gateway *gw, const struct caller *caller,
                                     struct catalog_source *source, struct bytes_view text)
{
	const char *user = caller == NULL ? NULL : caller->identity.user;
	INPUT_SCOPE((struct input_source){.user = user, .upstream = source->name});

	if (quarantine_check_upstream(gw->config.quarantine, source->name, user) == NULL)
		upstream_apply_overrides(source, text);
}

static void apply_overrides(const struct gateway *gw, const struct caller *caller,
                            struct catalog_view *view, const struct ipc_session *stored)
{
	const size_t skip = sizeof MCP_KEY_LISTS - 1;
	struct ipc_session session;
	struct ipc_key key;

	if (stored == NULL)
		return;
	session = *stored;
	while (ipc_next_key(&session, &key)) {
		if (key.name.len <= skip || memcmp(key.name.at, MCP_KEY_LISTS, skip) != 0)
			continue;
		for (struct catalog_source *s = view->sources; s < view->sources + view->n; s++) {
			/* A session's own instance knows better than its user's lister. */
			if (s->overridden != NULL && upstream_needs_login(s->provider) &&
			    !s->provider->affinity->per_user)
				continue;
			if (s->name != NULL && strlen(s->name) == key.name.len - skip &&
			    memcmp(s->name, key.name.at + skip, key.name.len - skip) == 0)
				apply_instance_overrides(gw, caller, s, key.value);
		}
	}
}

static const char *endpoint_name(const struct catalog_client *client)
{
	return client->tool_set != NULL ? client->tool_set : client->endpoint;
}

struct catalog_view catalog_open_view(const struct gateway *gw, const struct catalog_client *client)
{
	struct catalog_view view =
	    upstream_set_view(gw->config.upstreams, gw->config.catalog, endpoint_name(client));

	if (client->sessionless)
		upstream_view_select_sessionless(&view, true);
	apply_overrides(gw, client->caller, &view, client->session);
	apply_overrides(gw, client->caller, &view, client->user);
	return view;
}

/* The lists of such a session may depend on its state, so its instance refreshes them, unless
 * its owner is gone. */
static bool user_has_upstream_session(const struct gateway *gw, const struct catalog_client *client,
                                      struct provider *provider)
{
	json_auto_t *record = NULL;
	struct placement_owner owner;

	if (client->user == NULL || provider->affinity == NULL)
		return false;
	owner = placement_stored_owner(client->user, client->user, provider);
	if (owner.epoch == 0 || !frontend_process_is_available(gw->frontend, owner.process))
		return false;
	record = instance_record_find(*client->user, provider, owner.epoch);
	return json_object_get(record, "session") != NULL;
}

static bool has_own_tools(const struct catalog_source *source)
{
	return source->overridden != NULL && source->overridden->hints != NULL;
}

bool catalog_has_own_tools(const struct gateway *gw, const struct catalog_client *client)
{
	const struct catalog_view view = catalog_open_view(gw, client);
	bool found = false;

	for (const struct catalog_source *s = view.sources; s < view.sources + view.n; s++)
		found = found || has_own_tools(s);
	free(view.sources);
	return found;
}

static void start_loading_tools(const struct gateway *gw, const struct catalog_client *client,
                                const struct catalog_source *source, uint64_t principal)
{
	const char *user = client->caller->identity.user;

	if (auth_is_program(gw, &client->caller->identity))
		return;
	if (!has_own_tools(source))
		upstream_load_tools(source->provider, principal, user, false);
	else if (!user_has_upstream_session(gw, client, source->provider))
		upstream_refresh_tools(source->provider, principal, user);
}

bool catalog_load_own_tools(const struct gateway *gw, const struct catalog_client *client,
                            bool start)
{
	const uint64_t principal = gateway_principal_digest(gw, client->caller->principal);
	const struct catalog_view view = catalog_open_view(gw, client);
	bool is_loading = false;

	for (const struct catalog_source *s = view.sources; s < view.sources + view.n; s++) {
		if (!upstream_needs_login(s->provider))
			continue;
		if (start && endpoint_is_granted(gw, client->caller, s->name))
			start_loading_tools(gw, client, s, principal);
		is_loading = is_loading || upstream_is_loading_tools(s->provider, principal);
	}
	free(view.sources);
	return is_loading;
}

/* --- Targets --------------------------------------------------------------------------------- */

/* What a request refers to. */
struct target {
	enum catalog_kind kind; /* CATALOG_METHOD if it refers to nothing in the catalog */
	const json_t *name;
	bool is_completion;
};

static struct target target_of(const char *method, const json_t *params)
{
	const json_t *ref = json_object_get(params, "ref");

	if (strcmp(method, "tools/call") == 0)
		return (struct target){CATALOG_TOOL, json_object_get(params, "name"), false};
	if (strcmp(method, "prompts/get") == 0)
		return (struct target){CATALOG_PROMPT, json_object_get(params, "name"), false};
	if (strcmp(method, "resources/read") == 0 || strcmp(method, "resources/subscribe") == 0)
		return (struct target){CATALOG_RESOURCE, json_object_get(params, "uri"), false};
	if (strcmp(method, "skills/get") == 0)
		return (struct target){CATALOG_SKILL, json_object_get(params, "uri"), false};
	if (strcmp(method, "completion/complete") != 0)
		return (struct target){CATALOG_METHOD, NULL, false};
	if (json_is_string(json_object_get(ref, "name")))
		return (struct target){CATALOG_PROMPT, json_object_get(ref, "name"), true};
	return (struct target){CATALOG_TEMPLATE, json_object_get(ref, "uri"), true};
}

static struct resolution failure(int code, const char *reason)
{
	return (struct resolution){.code = code, .reason = reason};
}

static struct resolution not_found(enum catalog_kind kind, const struct catalog_route *route)
{
	static const char *const reasons[CATALOG_KINDS] = {[CATALOG_TOOL] = "Unknown tool",
	                                                   [CATALOG_RESOURCE] =
	                                                       "Resource not found",
	                                                   [CATALOG_PROMPT] = "Unknown prompt",
	                                                   [CATALOG_SKILL] = "Unknown skill"};

	if (kind == CATALOG_TOOL && route->source != NULL)
		return failure(RPC_INVALID_PARAMS,
		               "Unknown tool: an upstream has not listed its tools yet. Run "
		               "`erlmcp-admin upstreams` for its state");
	return failure(kind == CATALOG_RESOURCE ? RPC_RESOURCE_NOT_FOUND : RPC_INVALID_PARAMS,
	               reasons[kind]);
}

/* The upstream decides whether a resource exists. On /mcp/NAME, it also decides on tools and
 * prompts, unless a filter could be evaded by a spelling that only the upstream accepts. An
 * unlisted tool counts as mutating. */
static const struct catalog_entry *entry_of(const struct catalog_view *view,
                                            const struct catalog_route *route,
                                            enum catalog_kind kind)
{
	struct provider *only = view->n == 1 ? view->sources[0].provider : NULL;

	if (route->entry != NULL)
		return route->entry;
	if (kind == CATALOG_RESOURCE || kind == CATALOG_TEMPLATE || kind == CATALOG_SKILL)
		return route->source == NULL ? NULL
		                             : upstream_unlisted_entry(route->source->provider,
		                                                       kind, route->name, true);
	if (only == NULL || upstream_has_filter(only, kind) ||
	    strlen(route->name) > CATALOG_NAME_MAX)
		return NULL;
	return upstream_unlisted_entry(only, kind, route->name, kind != CATALOG_TOOL);
}

/* Clients repeat a call of "connect" after the login, when it is no longer listed. */
static void find_connect_tool(const struct catalog_view *view, const char *name,
                              struct catalog_route *route)
{
	for (const struct catalog_source *s = view->sources; s < view->sources + view->n; s++) {
		const size_t len = strlen(s->prefix);

		if (route->entry != NULL || !upstream_needs_login(s->provider) ||
		    strncmp(name, s->prefix, len) != 0 ||
		    strcmp(name + len, UPSTREAM_CONNECT_TOOL) != 0 ||
		    !selection_includes(s->selection, CATALOG_TOOL, s->prefix, name + len))
			continue;
		route->entry = upstream_unlisted_entry(s->provider, CATALOG_TOOL, name + len, true);
		route->source = route->entry == NULL ? NULL : s;
		route->name = name + len;
	}
}

/* *ret_found receives the target's source, if it has one, and its name without the prefix. */
static struct resolution resolve_target(struct catalog_view *view, const struct target *t,
                                        struct catalog_route *ret_found)
{
	const char *name = json_string_value(t->name);
	struct catalog_route route = {.source = NULL};
	struct resolution result = {.entry = NULL};

	if (name == NULL && !t->is_completion)
		return failure(RPC_INVALID_PARAMS,
		               "params must include name, or uri for a resource");
	if (t->kind == CATALOG_RESOURCE && json_string_length(t->name) > CATALOG_URI_MAX)
		return failure(RPC_INVALID_PARAMS, "uri exceeds the limit of 8192 bytes");
	if (name != NULL && strlen(name) == json_string_length(t->name) &&
	    strlen(name) <= CATALOG_URI_MAX) {
		route = catalog_view_find(view, t->kind, name);
		if (t->kind == CATALOG_TOOL && route.source == NULL)
			find_connect_tool(view, name, &route);
		result.entry = entry_of(view, &route, t->kind);
	}
	if (result.entry == NULL && !t->is_completion)
		result = not_found(t->kind, &route);
	else if (result.entry != NULL && t->is_completion && !result.entry->provider_validates)
		result.entry = NULL; /* see lists_send_completion() */
	result.unknown = result.entry == NULL && !t->is_completion;
	result.uses_lists = true;
	result.provisional = route.provisional;
	if (route.source == NULL && result.entry != NULL)
		route.source = &view->sources[0];
	*ret_found = route;
	return result;
}

static bool starts_with_any(const char *method, const char *const *prefixes, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (strncasecmp(method, prefixes[i], strlen(prefixes[i])) == 0)
			return true;
	}
	return false;
}

/* Return whether /mcp/NAME may pass this method on to its upstream. */
static bool may_pass_through(const struct provider *upstream, const char *method)
{
	/* The gateway runs these parts of the protocol itself, in one version or another. */
	static const char *const own[] = {
	    "initialize",       "ping",           "server/discover",        "notifications/",
	    "logging/setLevel", "subscriptions/", "resources/subscribe",    "resources/unsubscribe",
	    "tasks/",           "roots/list",     "sampling/createMessage", "elicitation/create"};
	static const char *const filtered[] = {"tool", "prompt", "resource", "skill", "completion"};

	if (!mcp_method_is_plain(method) || starts_with_any(method, own, ARRAY_LEN(own)))
		return false;
	return !starts_with_any(method, filtered, ARRAY_LEN(filtered)) ||
	       !(upstream_has_filter(upstream, CATALOG_TOOL) ||
	         upstream_has_filter(upstream, CATALOG_PROMPT) ||
	         upstream_has_filter(upstream, CATALOG_RESOURCE));
}

/* mcp/events.h explains why these methods are refused. */
static bool subscribes_to_events(const char *method)
{
	static const char *const subscribing[] = {"events/subscribe", "events/stream"};

	return starts_with_any(method, subscribing, ARRAY_LEN(subscribing));
}

/* Return the kind of upstream entries that a method lists, or CATALOG_METHOD if none. */
static enum catalog_kind listed_kind(const char *method)
{
	static const char *const methods[] = {[CATALOG_TOOL] = "tools/list",
	                                      [CATALOG_RESOURCE] = "resources/list",
	                                      [CATALOG_TEMPLATE] = "resources/templates/list",
	                                      [CATALOG_PROMPT] = "prompts/list"};

	for (size_t kind = 0; kind < ARRAY_LEN(methods); kind++) {
		if (strcmp(methods[kind], method) == 0)
			return (enum catalog_kind)kind;
	}
	return CATALOG_METHOD;
}

/* Resolve a request that names no catalog entry. */
static struct resolution resolve_method(const struct gateway *gw, const struct catalog_view *view,
                                        const struct catalog_client *client, const char *method)
{
	struct provider *upstream =
	    client->endpoint != NULL && view->n == 1 ? view->sources[0].provider : NULL;
	struct resolution result = {.entry = NULL};
	const enum catalog_kind kind = listed_kind(method);

	if (kind != CATALOG_METHOD) {
		result.uses_lists = true;
		result.provisional = catalog_view_is_provisional(view, kind);
	} else if (strcmp(method, "initialize") == 0 || strcmp(method, "server/discover") == 0) {
		result.provisional =
		    gw->config.upstreams != NULL &&
		    upstream_set_awaits_handshake(gw->config.upstreams, endpoint_name(client));
	} else if (strcmp(method, "subscriptions/listen") == 0) {
		result.provisional = catalog_view_is_provisional(view, CATALOG_RESOURCE);
	} else if (subscribes_to_events(method)) {
		result = failure(RPC_METHOD_NOT_FOUND,
		                 "Method not found: this gateway refuses webhook subscriptions "
		                 "and event streams. Poll for events instead");
	} else if (upstream != NULL && may_pass_through(upstream, method)) {
		result.entry = upstream_unlisted_entry(upstream, CATALOG_METHOD, method, false);
	}
	return result;
}

/* --- Access rules ---------------------------------------------------------------------------- */

/* An upstream may accept spellings of a name that an exclusion does not match, so only a caller who
 * may use every tool or prompt can use an unlisted one. The same goes for a completion that could
 * refer to either a prompt or a template. */
static bool may_use_target(const struct gateway *gw, const struct caller *caller,
                           const struct target *t, const struct catalog_route *found,
                           const json_t *params, bool resolved)
{
	const bool by_name = t->kind == CATALOG_TOOL || t->kind == CATALOG_PROMPT;

	if (t->is_completion && by_name &&
	    json_object_get(json_object_get(params, "ref"), "uri") != NULL &&
	    !access_allows_entry(gw, caller, found->source, CATALOG_RESOURCE, NULL))
		return false;
	if (by_name && resolved && found->entry == NULL)
		return access_allows_entry(gw, caller, found->source, t->kind, NULL);
	return access_allows_entry(gw, caller, found->source, t->kind, found->name);
}

/* Give a result the error that an unknown target of the same kind has. */
static void deny(struct resolution *result, const struct target *t)
{
	const struct resolution unknown =
	    t->is_completion || t->kind == CATALOG_METHOD
	        ? failure(0, NULL)
	        : not_found(t->kind, &(struct catalog_route){.source = NULL});

	result->denied = true;
	result->code = unknown.code;
	result->reason = unknown.reason;
}

/* Return the kind of the target that a route names. A skills/get may be passed on as a method. */
static enum catalog_kind routed_kind(const struct target *t, const struct call_route *route)
{
	return t->kind == CATALOG_SKILL && strcmp(route->target, "skills/get") == 0 ? CATALOG_METHOD
	                                                                            : t->kind;
}

struct access_target catalog_access_target(const json_t *root)
{
	const struct call_route route = call_route_get(root);
	const struct target t =
	    target_of(json_opt_str(root, "method"), json_object_get(root, "params"));
	const json_t *arguments = json_object_get(json_object_get(root, "params"), "arguments");
	struct access_target target = {.kind = t.kind,
	                               .name = json_string_value(t.name),
	                               .arguments = arguments != NULL ? arguments : json_null()};

	if (route.upstream != NULL) {
		target.kind = routed_kind(&t, &route);
		target.upstream = route.upstream;
		target.name = route.target;
	}
	return target;
}

/* --- Resolution ------------------------------------------------------------------------------ */

/* Return whether a request for skills is resolved with the catalog. No notification announces that
 * skills have changed, so /mcp/NAME passes it on unless a filter or a rule would be bypassed. */
static bool uses_listed_skills(const struct gateway *gw, const struct catalog_client *client,
                               const struct catalog_view *view, const char *method)
{
	const struct catalog_source *only = view->n == 1 ? view->sources : NULL;

	return client->endpoint == NULL ||
	       (only != NULL && only->has_skills &&
	        !(may_pass_through(only->provider, method) &&
	          access_allows_entry(gw, client->caller, only, CATALOG_METHOD, method)));
}

static struct resolution resolve(const struct gateway *gw, const struct catalog_client *client,
                                 const json_t *root, const char **ret_name)
{
	const char *method = json_opt_str(root, "method");
	const json_t *params = json_object_get(root, "params");
	const json_t *meta = json_object_get(params, "_meta");
	struct target target = target_of(method, params);
	struct catalog_route found = {.name = method};
	struct resolution result;
	struct catalog_view view;

	*ret_name = method;
	/* Some serializers write null for an absent field. */
	if (meta != NULL && !json_is_object(meta) && !json_is_null(meta))
		return failure(RPC_INVALID_PARAMS, "Invalid params: _meta must be an object");
	view = catalog_open_view(gw, client);
	if (target.kind == CATALOG_SKILL && !uses_listed_skills(gw, client, &view, method))
		target.kind = CATALOG_METHOD;
	if (strcmp(method, "skills/list") == 0 && uses_listed_skills(gw, client, &view, method)) {
		result = (struct resolution){.uses_lists = true,
		                             .provisional =
		                                 catalog_view_is_provisional(&view, CATALOG_SKILL)};
	} else if (target.kind == CATALOG_METHOD) {
		result = resolve_method(gw, &view, client, method);
		found.source = result.entry == NULL ? NULL : &view.sources[0];
	} else {
		result = resolve_target(&view, &target, &found);
	}
	if (found.source != NULL &&
	    !may_use_target(gw, client->caller, &target, &found, params, result.entry != NULL))
		deny(&result, &target);
	*ret_name = found.name;
	free(view.sources);
	/* A subscription depends on the lists, but is not a call. MCP 2026-07-28 lacks the method.
	 */
	if (strcmp(method, "resources/subscribe") == 0)
		return (struct resolution){.denied = result.denied,
		                           .uses_lists = result.uses_lists,
		                           .provisional = result.provisional};
	return result;
}

struct resolution catalog_resolve_for(const struct gateway *gw, const struct catalog_client *client,
                                      json_t *root)
{
	struct call_route route = {.upstream = NULL};
	struct resolution result = resolve(gw, client, root, &route.target);

	if (result.entry != NULL && provider_is_upstream(result.entry->provider)) {
		route.upstream = upstream_name(result.entry->provider);
		route.read_only = result.entry->read_only;
	}
	if (!call_route_set(root, &route))
		return failure(RPC_INTERNAL_ERROR, status_text(ST_NOMEM));
	return result;
}

void catalog_make_mutating(struct resolution *result, json_t *root)
{
	const struct catalog_entry *tool = catalog_entry_ref(result->entry);
	struct call_route route = call_route_get(root);

	route.read_only = false;
	result->entry = upstream_reclassify_tool(tool, false);
	catalog_entry_unref(tool);
	if (!call_route_set(root, &route))
		*result = failure(RPC_INTERNAL_ERROR, status_text(ST_NOMEM));
}

static bool is_sessionless(const json_t *root)
{
	const json_t *meta = json_object_get(json_object_get(root, "params"), "_meta");

	return json_object_get(meta, MCP_META("protocolVersion")) != NULL;
}

/* The entry node may have used a client's overrides, or lists that have not reached this node. Its
 * decision stands, subject to this node's filters and access rules. */
static const struct catalog_entry *follow_route(const struct gateway *gw, const json_t *root,
                                                const struct call_route *route)
{
	const struct target target =
	    target_of(json_opt_str(root, "method"), json_object_get(root, "params"));
	const enum catalog_kind kind = routed_kind(&target, route);
	struct catalog_view view = upstream_set_view(gw->config.upstreams, NULL, route->upstream);
	const struct catalog_entry *entry = NULL;

	if (is_sessionless(root))
		upstream_view_select_sessionless(&view, false);
	if (view.n == 1 && kind != CATALOG_METHOD)
		entry = catalog_find(view.sources[0].catalog, kind, route->target);
	if (entry != NULL && kind == CATALOG_TOOL && entry->read_only != route->read_only)
		entry = upstream_reclassify_tool(entry, route->read_only);
	if (view.n == 1 && (entry == NULL || entry->read_only != route->read_only))
		entry = upstream_unlisted_entry(view.sources[0].provider, kind, route->target,
		                                route->read_only);
	free(view.sources);
	return entry;
}

static const struct catalog_entry *resolve_if_allowed(const struct gateway *gw, const json_t *root,
                                                      struct access_target target, int *ret_code,
                                                      const char **ret_reason)
{
	const struct call_context context = call_context_get(root);
	const struct catalog_client client = {.endpoint = context.endpoint,
	                                      .caller = &context.caller};
	const struct call_route route = call_route_get(root);
	struct resolution result =
	    failure(RPC_INVALID_PARAMS, "the upstream is not configured on this node, or its "
	                                "filters there deny the request");
	const char *name;

	if (route.upstream == NULL)
		result = resolve(gw, &client, root, &name);
	else if (access_allows(gw, client.caller, &target))
		result.entry = follow_route(gw, root, &route);
	else
		result.denied = true;
	/* resolve() checks only the name. */
	if (route.upstream == NULL && result.entry != NULL && target.kind == CATALOG_TOOL &&
	    !result.denied) {
		target.name = name;
		if (provider_is_upstream(result.entry->provider))
			target.upstream = upstream_name(result.entry->provider);
		result.denied = !access_allows(gw, client.caller, &target);
	}
	if (result.denied)
		result =
		    failure(RPC_REJECTED,
		            "access denied by the rules of the node that would execute this call");
	*ret_code = result.entry == NULL ? result.code : 0;
	*ret_reason = result.reason;
	return result.entry;
}

const struct catalog_entry *catalog_resolve(const struct gateway *gw, const json_t *root,
                                            int *ret_code, const char **ret_reason)
{
	return resolve_if_allowed(gw, root, catalog_access_target(root), ret_code, ret_reason);
}

const struct catalog_entry *catalog_resolve_name(const struct gateway *gw, const json_t *root)
{
	struct access_target target = catalog_access_target(root);
	const char *reason;
	int code;

	target.arguments = NULL;
	return resolve_if_allowed(gw, root, target, &code, &reason);
}

json_t *gateway_catalog_names(const struct gateway *gw)
{
	struct catalog_view view =
	    catalog_open_view(gw, &(struct catalog_client){.endpoint = NULL});
	json_t *all = json_object();

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		struct catalog_item *items = NULL;
		json_t *names = json_object();
		size_t n = 0;

		view.budget = CATALOG_MESSAGE_BUDGET;
		(void)!catalog_view_items(&view, kind, &items, &n);
		for (size_t i = 0; i < n; i++) {
			json_auto_t *name =
			    items[i].prefix == NULL
			        ? NULL
			        : json_sprintf("%s%s", items[i].prefix, items[i].entry->name);

			(void)json_object_set_new(names, json_string_value(name), json_true());
		}
		free(items);
		(void)json_object_set_new(all, catalog_kind_name(kind), names);
	}
	free(view.sources);
	return all;
}

const struct catalog_entry *catalog_find_own_completion(const struct gateway *gw,
                                                        const struct catalog_client *client,
                                                        const json_t *params)
{
	const struct target t = target_of("completion/complete", params);
	const struct access_target target = {.kind = t.kind, .name = json_string_value(t.name)};

	if (endpoint_name(client) != NULL || target.name == NULL ||
	    !access_allows(gw, client->caller, &target))
		return NULL;
	return catalog_find(gw->config.catalog, t.kind, target.name);
}
