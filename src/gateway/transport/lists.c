#include "gateway/transport/lists.h"

#include <stdlib.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/state.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "gateway/transport/result.h"
#include "gateway/transport/seen_lists.h"
#include "lib/base/json_text.h"
#include "mcp/capabilities.h"
#include "upstream/catalog/catalog.h"

/* Return whether the upstream of /mcp/NAME is known to lack the capability for a list. */
static bool lacks_capability(const struct catalog_view *view, enum catalog_kind kind)
{
	const json_t *capabilities =
	    view->n == 1 && view->sources[0].provider != NULL && view->sources[0].overrides == NULL
	        ? json_object_get(upstream_handshake_for(view->sources[0].provider,
	                                                 view->sources[0].generation),
	                          "capabilities")
	        : NULL;

	if (capabilities != NULL && kind == CATALOG_SKILL)
		return !view->sources[0].has_skills;
	return capabilities != NULL &&
	       json_object_get(capabilities, catalog_kind_name(catalog_notified_kind(kind))) ==
	           NULL;
}

/* A template is listed if its text matches the resource patterns. */
static struct access_target listed_target(const struct catalog_source *source,
                                          const struct catalog_entry *entry)
{
	return (struct access_target){.kind = entry->kind == CATALOG_TEMPLATE ? CATALOG_RESOURCE
	                                                                      : entry->kind,
	                              .upstream = source->name,
	                              .name = entry->name};
}

/* The operator role grants some of the node's own tools without naming their source. */
static bool is_source_listed(const void *arg, const struct catalog_source *source)
{
	const struct mcp_request *request = arg;

	return source->name == NULL ||
	       access_allows_some(request->gateway, request->caller, source->name);
}

static bool is_listed(const void *arg, const struct catalog_source *source,
                      const struct catalog_entry *entry)
{
	const struct access_target target = listed_target(source, entry);
	const struct mcp_request *request = arg;

	/* The catalog was listed for a host of MCP Apps. */
	if ((request->session.capabilities & CLIENT_CAP_APPS) == 0 && entry->kind == CATALOG_TOOL &&
	    entry->is_app_only)
		return false;
	return access_allows_entry(request->gateway, request->caller, source, target.kind,
	                           target.name);
}

static void label_entry(const void *arg, const struct catalog_source *source,
                        const struct catalog_entry *entry)
{
	const struct access_target target = listed_target(source, entry);
	const struct mcp_request *request = arg;

	request_add_label(request, ACCESS_LABEL_ENTRY, &target);
}

void lists_send(struct response *response, enum catalog_kind kind)
{
	const struct catalog_client client = request_catalog_client(response->request);
	const struct rpc_message *message = &response->request->message;
	const char *cursor = json_opt_str(message->params, "cursor");
	const bool has_session = response->version != MCP_2026_07_28;
	struct catalog_view view = catalog_open_view(response->gateway, &client);
	const bool is_private = client.user != NULL || access_has_rules(response->gateway);
	AUTO_BUF result = buf_with_limit(SIZE_MAX);
	enum status st;

	view.is_source_listed = is_source_listed;
	view.is_listed = is_listed;
	view.on_listed = label_entry;
	view.is_listed_arg = response->request;
	rpc_begin_result(&result, message->id); /* a list can be too large to copy cheaply */
	st = lacks_capability(&view, kind)
	         ? ST_NOT_FOUND
	         : catalog_view_list(&view, kind, cursor, has_session, &result);
	free(view.sources);
	if (st == ST_OK && !has_session) {
		result.len--; /* reopen the object */
		buf_printf(&result, ",\"ttlMs\":%d,\"cacheScope\":\"%s\"}", CACHE_TTL_MS,
		           is_private ? "private" : "public");
	}
	buf_u8(&result, '}');
	if (st == ST_OK && has_session)
		seen_lists_on_list(response->request, kind, cursor == NULL);
	if (st == ST_OK)
		gateway_send_response(response, buf_view(&result));
	else if (st == ST_NOT_FOUND)
		response_send_error(response, has_session ? 200 : 404, message->id,
		                    RPC_METHOD_NOT_FOUND, "Method not found");
	else if (st == ST_INVALID)
		response_send_error(response, 200, message->id, RPC_INVALID_PARAMS,
		                    "Invalid cursor");
	else
		response_send_error(response, 503, message->id, RPC_REJECTED, status_text(st));
}

void lists_send_completion(struct response *response)
{
	enum { VALUES_MAX = 100 }; /* limit from the MCP specification, "Completion" */
	const struct catalog_client client = request_catalog_client(response->request);
	const struct rpc_message *message = &response->request->message;
	const json_t *argument = json_object_get(message->params, "argument");
	const char *prefix = payload_text(json_object_get(argument, "value"));
	const char *name = json_opt_str(argument, "name");
	const struct catalog_entry *entry =
	    catalog_find_own_completion(response->gateway, &client, message->params);
	json_t *values = json_array();
	AUTO_BUF result = buf_with_limit(SIZE_MAX);
	size_t total = 0;
	json_auto_t *value = NULL;
	size_t i;

	if (entry == NULL || prefix == NULL || name == NULL) {
		json_decref(values);
		response_send_error(response, 200, message->id, RPC_INVALID_PARAMS,
		                    "ref must name a prompt or template, and argument must have a "
		                    "name and a value");
		return;
	}
	request_add_label(response->request, ACCESS_LABEL_TARGET,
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
	rpc_put_value(&result, value);
	gateway_send_result(response, message->id, &result);
}
