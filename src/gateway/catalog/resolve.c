/* Resolves requests to catalog entries, and serves the list and completion methods. */
#include "gateway/catalog/resolve.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/core/digest.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/gateway.h"
#include "gateway/placement/placement.h"
#include "gateway/placement/watch.h"
#include "gateway/transport/denial.h"
#include "gateway/transport/legacy_sse.h"
#include "gateway/transport/modern.h"
#include "gateway/transport/response.h"
#include "mcp/params.h"
#include "upstream/catalog.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* --- Views ----------------------------------------------------------------------------------- */

static void apply_overrides(struct catalog_view *view, const struct ipc_session *stored)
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
			if (s->name != NULL && strlen(s->name) == key.name.len - skip &&
			    memcmp(s->name, key.name.at + skip, key.name.len - skip) == 0)
				upstream_apply_overrides(s, key.value);
		}
	}
}

/* The caller frees the view's sources. */
static struct catalog_view open_view(const struct gateway *gw, const struct catalog_client *client)
{
	struct catalog_view view =
	    upstream_set_view(gw->config.upstreams, gw->config.catalog, client->endpoint);

	apply_overrides(&view, client->session);
	apply_overrides(&view, client->user);
	return view;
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
	if (kind == CATALOG_RESOURCE || kind == CATALOG_TEMPLATE)
		return route->source == NULL ? NULL
		                             : upstream_unlisted_entry(route->source->provider,
		                                                       kind, route->name, true);
	if (only == NULL || upstream_has_filter(only, kind) ||
	    strlen(route->name) > CATALOG_NAME_MAX)
		return NULL;
	return upstream_unlisted_entry(only, kind, route->name, kind != CATALOG_TOOL);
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
		result.entry = entry_of(view, &route, t->kind);
	}
	if (result.entry == NULL && !t->is_completion)
		result = not_found(t->kind, &route);
	else if (result.entry != NULL && t->is_completion && !result.entry->provider_validates)
		result.entry = NULL; /* see gateway_handle_completion() */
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

	if (!mcp_method_is_plain(method) || starts_with_any(method, own, COUNT(own)))
		return false;
	return !starts_with_any(method, filtered, COUNT(filtered)) ||
	       !(upstream_has_filter(upstream, CATALOG_TOOL) ||
	         upstream_has_filter(upstream, CATALOG_PROMPT) ||
	         upstream_has_filter(upstream, CATALOG_RESOURCE));
}

/* Return the kind of upstream entries that a method lists, or CATALOG_METHOD if none. */
static enum catalog_kind listed_kind(const char *method)
{
	static const char *const methods[] = {[CATALOG_TOOL] = "tools/list",
	                                      [CATALOG_RESOURCE] = "resources/list",
	                                      [CATALOG_TEMPLATE] = "resources/templates/list",
	                                      [CATALOG_PROMPT] = "prompts/list"};

	for (size_t kind = 0; kind < COUNT(methods); kind++) {
		if (strcmp(methods[kind], method) == 0)
			return (enum catalog_kind)kind;
	}
	return CATALOG_METHOD;
}

/* Resolve a request that names no catalog entry. */
static struct resolution resolve_method(const struct gateway *gw, const struct catalog_view *view,
                                        const char *endpoint, const char *method)
{
	struct provider *upstream =
	    endpoint != NULL && view->n == 1 ? view->sources[0].provider : NULL;
	struct resolution result = {.entry = NULL};
	const enum catalog_kind kind = listed_kind(method);

	if (kind != CATALOG_METHOD) {
		result.uses_lists = true;
		result.provisional = catalog_view_is_provisional(view, kind);
	} else if (strcmp(method, "initialize") == 0 || strcmp(method, "server/discover") == 0) {
		result.provisional = gw->config.upstreams != NULL &&
		                     upstream_set_awaits_handshake(gw->config.upstreams, endpoint);
	} else if (strcmp(method, "subscriptions/listen") == 0) {
		result.provisional = catalog_view_is_provisional(view, CATALOG_RESOURCE);
	} else if (upstream != NULL && may_pass_through(upstream, method)) {
		result.entry = upstream_unlisted_entry(upstream, CATALOG_METHOD, method, false);
	}
	return result;
}

/* --- Access rules ---------------------------------------------------------------------------- */

static bool may_use(const struct gateway *gw, const struct caller *caller,
                    const struct catalog_source *source, enum catalog_kind kind, const char *name)
{
	return access_allows(
	    gw, caller,
	    &(struct access_target){.kind = kind, .upstream = source->name, .name = name});
}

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
	    !may_use(gw, caller, found->source, CATALOG_RESOURCE, NULL))
		return false;
	if (by_name && resolved && found->entry == NULL)
		return may_use(gw, caller, found->source, t->kind, NULL);
	return may_use(gw, caller, found->source, t->kind, found->name);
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

struct access_target catalog_access_target(const json_t *root)
{
	const struct call_route route = call_route_get(root);
	const struct target t = target_of(json_string_value(json_object_get(root, "method")),
	                                  json_object_get(root, "params"));

	if (route.upstream == NULL)
		return (struct access_target){.kind = t.kind, .name = json_string_value(t.name)};
	return (struct access_target){.kind = t.kind == CATALOG_SKILL ? CATALOG_METHOD : t.kind,
	                              .upstream = route.upstream,
	                              .name = route.target};
}

/* --- Resolution ------------------------------------------------------------------------------ */

static struct resolution resolve(const struct gateway *gw, const struct catalog_client *client,
                                 const json_t *root, const char **ret_name)
{
	const char *method = json_string_value(json_object_get(root, "method"));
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
	view = open_view(gw, client);
	if (target.kind == CATALOG_SKILL && client->endpoint != NULL)
		target.kind = CATALOG_METHOD;
	if (target.kind == CATALOG_METHOD) {
		result = resolve_method(gw, &view, client->endpoint, method);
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

/* The entry node may have used a client's overrides, or lists that have not reached this node. Its
 * decision stands, subject to this node's filters and access rules. */
static const struct catalog_entry *follow_route(const struct gateway *gw, const json_t *root,
                                                const struct call_route *route)
{
	const struct target target = target_of(json_string_value(json_object_get(root, "method")),
	                                       json_object_get(root, "params"));
	const enum catalog_kind kind = target.kind == CATALOG_SKILL ? CATALOG_METHOD : target.kind;
	const struct catalog_view view =
	    upstream_set_view(gw->config.upstreams, NULL, route->upstream);
	const struct catalog_entry *entry = NULL;

	if (view.n == 1 && kind != CATALOG_METHOD)
		entry = catalog_find(view.sources[0].catalog, kind, route->target);
	if (view.n == 1 && (entry == NULL || entry->read_only != route->read_only))
		entry = upstream_unlisted_entry(view.sources[0].provider, kind, route->target,
		                                route->read_only);
	free(view.sources);
	return entry;
}

const struct catalog_entry *catalog_resolve(const struct gateway *gw, const json_t *root,
                                            int *ret_code, const char **ret_reason)
{
	const struct call_context context = call_context_get(root);
	const struct catalog_client client = {.endpoint = context.endpoint,
	                                      .caller = &context.caller};
	const struct access_target target = catalog_access_target(root);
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
	if (result.denied)
		result = failure(RPC_REJECTED, ACCESS_OWNER_DENIED_MESSAGE);
	*ret_code = result.entry == NULL ? result.code : 0;
	*ret_reason = result.reason;
	return result.entry;
}

/* --- Lists and completion -------------------------------------------------------------------- */

void gateway_send_result(struct response *r, const json_t *id, const struct buf *result)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_result(&text, id, (struct bytes_view){result->base, result->len});
	if (r->id != NULL)
		modern_send_response(r, (struct bytes_view){text.base, text.len});
	else
		response_send_final(r, NULL, (struct bytes_view){text.base, text.len});
	buf_close(&text);
}

/* Return whether the upstream of /mcp/NAME is known to lack the capability for a list. */
static bool lacks_capability(const struct catalog_view *view, enum catalog_kind kind)
{
	const json_t *capabilities =
	    view->n == 1 && view->sources[0].provider != NULL && view->sources[0].overrides == NULL
	        ? json_object_get(upstream_handshake(view->sources[0].provider), "capabilities")
	        : NULL;

	return capabilities != NULL &&
	       json_object_get(
	           capabilities,
	           catalog_kind_name(kind == CATALOG_TEMPLATE ? CATALOG_RESOURCE : kind)) == NULL;
}

struct lister {
	const struct gateway *gateway;
	const struct caller *caller;
	uint64_t connection;
};

/* A template is listed if its text matches the resource patterns. */
static struct access_target listed_target(const struct catalog_source *source,
                                          const struct catalog_entry *entry)
{
	return (struct access_target){.kind = entry->kind == CATALOG_TEMPLATE ? CATALOG_RESOURCE
	                                                                      : entry->kind,
	                              .upstream = source->name,
	                              .name = entry->name};
}

static bool is_listed(const void *arg, const struct catalog_source *source,
                      const struct catalog_entry *entry)
{
	const struct access_target target = listed_target(source, entry);
	const struct lister *lister = arg;

	return access_allows(lister->gateway, lister->caller, &target);
}

static void label_entry(const void *arg, const struct catalog_source *source,
                        const struct catalog_entry *entry)
{
	const struct access_target target = listed_target(source, entry);
	const struct lister *lister = arg;

	legacy_sse_add_label(lister->connection, LEGACY_LABEL_ENTRY, &target);
}

void gateway_handle_list(struct response *r, const struct catalog_client *client,
                         const struct rpc_message *message, enum catalog_kind kind)
{
	const char *cursor = json_string_value(json_object_get(message->params, "cursor"));
	const bool has_session = r->version != MCP_2026_07_28;
	struct catalog_view view = open_view(r->gateway, client);
	const struct lister lister = {r->gateway, client->caller, r->client.connection};
	const bool is_private = client->user != NULL || access_has_rules(r->gateway) ||
	                        (r->gateway->config.admin_tools && caller_is_user(client->caller));
	struct buf result;
	enum status st;

	view.is_listed = is_listed;
	view.on_listed = label_entry;
	view.is_listed_arg = &lister;
	buf_init(&result, SIZE_MAX);
	st = lacks_capability(&view, kind)
	         ? ST_NOT_FOUND
	         : catalog_view_list(&view, kind, cursor, has_session, &result);
	free(view.sources);
	if (st == ST_OK && !has_session) {
		result.len--; /* reopen the object */
		buf_printf(&result, ",\"ttlMs\":%d,\"cacheScope\":\"%s\"}", CACHE_TTL_MS,
		           is_private ? "private" : "public");
	}
	if (st == ST_OK)
		gateway_send_result(r, message->id, &result);
	else if (st == ST_NOT_FOUND)
		response_send_error(r, has_session ? 200 : 404, message->id, RPC_METHOD_NOT_FOUND,
		                    "Method not found");
	else if (st == ST_INVALID)
		response_send_error(r, 200, message->id, RPC_INVALID_PARAMS, "Invalid cursor");
	else
		response_send_error(r, 503, message->id, RPC_REJECTED, status_text(st));
	buf_close(&result);
}

json_t *gateway_catalog_names(const struct gateway *gw)
{
	struct catalog_view view = open_view(gw, &(struct catalog_client){.endpoint = NULL});
	json_t *all = json_object();

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		struct catalog_item *items = NULL;
		json_t *names = json_object();
		size_t n = 0;

		view.budget = CATALOG_MESSAGE_BUDGET;
		(void)!catalog_view_items(&view, kind, &items, &n);
		for (size_t i = 0; i < n; i++) {
			json_t *name =
			    items[i].prefix == NULL
			        ? NULL
			        : json_sprintf("%s%s", items[i].prefix, items[i].entry->name);

			(void)json_object_set_new(names, json_string_value(name), json_true());
			json_decref(name);
		}
		free(items);
		(void)json_object_set_new(all, catalog_kind_name(kind), names);
	}
	free(view.sources);
	return all;
}

static const struct catalog_entry *find_own_completion_target(const struct response *r,
                                                              const json_t *params)
{
	const struct target t = target_of("completion/complete", params);
	const struct access_target target = {.kind = t.kind, .name = json_string_value(t.name)};

	if (r->endpoint != NULL || target.name == NULL ||
	    !access_allows(r->gateway, access_caller_of(r->gateway, r->client.connection), &target))
		return NULL;
	return catalog_find(r->gateway->config.catalog, t.kind, json_string_value(t.name));
}

/* Handle completion/complete: return the values of a prompt or template argument that start with
 * the given prefix. */
void gateway_handle_completion(struct response *r, const struct rpc_message *message)
{
	enum { VALUES_MAX = 100 }; /* limit from the MCP specification, "Completion" */
	const json_t *argument = json_object_get(message->params, "argument");
	const char *prefix = json_string_value(json_object_get(argument, "value"));
	const char *name = json_string_value(json_object_get(argument, "name"));
	const struct catalog_entry *entry = find_own_completion_target(r, message->params);
	json_t *values = json_array();
	struct buf result;
	size_t total = 0;
	json_t *value;
	size_t i;

	if (entry == NULL || prefix == NULL || name == NULL) {
		json_decref(values);
		response_send_error(r, 200, message->id, RPC_INVALID_PARAMS,
		                    "ref must name a prompt or template, and argument must have a "
		                    "name and a value");
		return;
	}
	legacy_sse_add_label(r->client.connection, LEGACY_LABEL_TARGET,
	                     &(struct access_target){.kind = entry->kind, .name = entry->name});
	json_array_foreach (json_object_get(entry->completions, name), i, value) {
		if (!json_is_string(value) ||
		    strncmp(json_string_value(value), prefix, strlen(prefix)) != 0)
			continue;
		if (total++ < VALUES_MAX)
			(void)json_array_append(values, value);
	}
	value = json_pack("{s:{s:o, s:I, s:b}}", "completion", "values", values, "total",
	                  (json_int_t)total, "hasMore", total > VALUES_MAX);
	buf_init(&result, SIZE_MAX);
	rpc_put_value(&result, value);
	json_decref(value);
	gateway_send_result(r, message->id, &result);
	buf_close(&result);
}

/* --- Subscriptions --------------------------------------------------------------------------- */

enum {
	SUBSCRIPTION_URI_MAX = 255, /* bytes */
	/* Size at which a subscription list is sent. A placement stream retains 64 of them. */
	SUBSCRIPTION_LIST_BYTES = 16 << 10,
};

/* Where a subscription goes. */
struct subscription_route {
	struct provider *upstream; /* NULL if no upstream serves the URI */
	const char *uri;           /* the upstream's; borrowed from the client's */
	bool denied;
};

/* Also appends the subscription's target to ret_target. A denied URI gets the target of an unknown
 * URI. */
static struct subscription_route route_subscription(const struct gateway *gw,
                                                    const struct catalog_client *client,
                                                    const char *uri, struct buf *ret_target)
{
	struct catalog_view view = open_view(gw, client);
	const struct catalog_route found = catalog_view_find(&view, CATALOG_RESOURCE, uri);
	struct subscription_route route = {.uri = found.name};

	if (found.source != NULL) {
		route.upstream = found.source->provider;
		route.denied =
		    !may_use(gw, client->caller, found.source, CATALOG_RESOURCE, found.name);
	}
	free(view.sources);
	if (route.upstream == NULL || route.denied)
		subscriptions_put_target(ret_target, NULL, uri);
	else
		subscriptions_put_target(ret_target, upstream_name(route.upstream), route.uri);
	return route;
}

/* The subscriptions of one request to one upstream. */
struct subscription_batch {
	struct provider *upstream; /* NULL for the node's own providers */
	struct buf list;           /* see watch.h; empty if there is nothing to send */
	bool denied;               /* the access rules deny at least one URI */
};

static void batch_add(struct subscription_batch *batch, const char *principal,
                      const struct subscription_route *route)
{
	batch->denied = batch->denied || route->denied;
	if (route->denied || route->upstream == NULL)
		return;
	if (batch->list.len == 0)
		subscription_list_add(&batch->list, principal);
	subscription_list_add(&batch->list, route->uri);
}

static void batch_send(struct gateway *gw, struct subscription_batch *batch,
                       const struct subscription_request *request)
{
	if (batch->list.len > 0 && buf_status(&batch->list) == ST_OK)
		placement_set_subscriptions(
		    gw,
		    &(struct placement_key){batch->upstream, *request->session,
		                            gateway_affinity_key(batch->upstream, request->session,
		                                                 request->principal)},
		    buf_view(&batch->list), request->subscribe);
	buf_reset(&batch->list);
}

void catalog_set_subscription(struct gateway *gw, const struct catalog_client *client,
                              const struct subscription_request *request, struct buf *ret_target)
{
	const struct subscription_route route =
	    route_subscription(gw, client, request->uri, ret_target);
	struct subscription_batch batch = {.upstream = route.upstream};

	buf_init(&batch.list, SIZE_MAX);
	batch_add(&batch, client->caller->principal, &route);
	batch_send(gw, &batch, request);
	buf_close(&batch.list);
}

/* Return the upstream's batch among the first *n, adding it if necessary. */
static struct subscription_batch *batch_of(struct subscription_batch *batches, size_t *n,
                                           struct provider *upstream)
{
	for (size_t i = 0; i < *n; i++) {
		if (batches[i].upstream == upstream)
			return &batches[i];
	}
	batches[*n].upstream = upstream;
	buf_init(&batches[*n].list, SIZE_MAX);
	return &batches[(*n)++];
}

void catalog_listen(struct response *r, const struct mcp_session *client, const json_t *uris)
{
	const struct catalog_client viewer = {
	    .endpoint = r->endpoint, .caller = access_caller_of(r->gateway, r->client.connection)};
	const struct subscription_request request = {client, r->principal, NULL, true};
	struct subscription_batch *batches = calloc(json_array_size(uris) + 1, sizeof *batches);
	struct buf target;
	size_t n = 0;

	r->targets = json_object();
	buf_init(&target, SIZE_MAX);
	for (size_t i = 0; batches != NULL && i < json_array_size(uris); i++) {
		const char *uri = json_string_value(json_array_get(uris, i));
		struct subscription_batch *batch;
		struct subscription_route route;

		if (uri == NULL)
			continue;
		buf_reset(&target);
		route = route_subscription(r->gateway, &viewer, uri, &target);
		(void)json_object_set_new(r->targets, uri,
		                          json_stringn((const char *)target.base, target.len));
		batch = batch_of(batches, &n, route.upstream);
		batch_add(batch, viewer.caller->principal, &route);
		if (batch->list.len >= SUBSCRIPTION_LIST_BYTES)
			batch_send(r->gateway, batch, &request);
	}
	for (size_t i = 0; i < n; i++) {
		const struct provider *upstream = batches[i].upstream;

		batch_send(r->gateway, &batches[i], &request);
		buf_close(&batches[i].list);
		if (batches[i].denied)
			gateway_record_partial_denial(
			    r->gateway, r->client.connection,
			    upstream == NULL ? NULL : upstream_name(upstream), NULL);
	}
	buf_close(&target);
	free(batches);
}

/* Every subscription costs a template lookup and a request to its upstream. */
bool catalog_subscriptions_within_limits(const struct gateway *gw, const char *endpoint,
                                         const json_t *uris)
{
	enum { SUBSCRIPTIONS_MAX = 1024 };
	struct catalog_view view = open_view(gw, &(struct catalog_client){.endpoint = endpoint});
	bool fits = json_array_size(uris) <= SUBSCRIPTIONS_MAX;

	for (size_t i = 0; fits && i < json_array_size(uris); i++) {
		const json_t *uri = json_array_get(uris, i);

		if (json_is_string(uri) && json_string_length(uri) <= SUBSCRIPTION_URI_MAX)
			(void)catalog_view_find(&view, CATALOG_RESOURCE, json_string_value(uri));
		fits = json_string_length(uri) <= SUBSCRIPTION_URI_MAX && view.budget > 0;
	}
	free(view.sources);
	return fits;
}
