/* Resolves requests to catalog entries, and serves the list and completion methods. */
#include <string.h>

#include "gateway/internal.h"

/* Return the prompt or resource template that a completion request refers to, or NULL if there is
 * none. */
static const struct catalog_entry *find_completion_target(const struct gateway *gw,
                                                          const json_t *params)
{
	const json_t *ref = json_object_get(params, "ref");
	const char *name = json_string_value(json_object_get(ref, "name"));
	const char *uri = json_string_value(json_object_get(ref, "uri"));

	if (name != NULL)
		return catalog_find(gw->config.catalog, CATALOG_PROMPT, name);
	return uri == NULL ? NULL : catalog_find(gw->config.catalog, CATALOG_TEMPLATE, uri);
}

const struct catalog_entry *catalog_resolve_resource(const struct gateway *gw, const char *uri)
{
	const struct catalog_entry *entry = catalog_find(gw->config.catalog, CATALOG_RESOURCE, uri);

	return entry != NULL ? entry : catalog_match(gw->config.catalog, uri);
}

const struct catalog_entry *catalog_resolve(const struct gateway *gw, const json_t *root,
                                            int *ret_code, const char **ret_reason)
{
	static const struct {
		const char *method;
		const char *name;
		const char *unknown;
		enum catalog_kind kind;
		int code;
	} methods[] = {
	    {"tools/call", "name", "Unknown tool", CATALOG_TOOL, RPC_INVALID_PARAMS},
	    {"prompts/get", "name", "Unknown prompt", CATALOG_PROMPT, RPC_INVALID_PARAMS},
	    {"resources/read", "uri", "Resource not found", CATALOG_RESOURCE,
	     RPC_RESOURCE_NOT_FOUND},
	    {"skills/get", "uri", "Unknown skill", CATALOG_SKILL, RPC_INVALID_PARAMS},
	};
	const char *method = json_string_value(json_object_get(root, "method"));
	const json_t *params = json_object_get(root, "params");
	const json_t *meta = json_object_get(params, "_meta");
	const char *name;
	size_t i = 0;

	/* Some serializers write null for an absent field. */
	if (meta != NULL && !json_is_object(meta) && !json_is_null(meta)) {
		*ret_code = RPC_INVALID_PARAMS;
		*ret_reason = "Invalid params: _meta must be an object";
		return NULL;
	}
	*ret_code = 0;
	while (i < sizeof methods / sizeof methods[0] && strcmp(methods[i].method, method) != 0)
		i++;
	if (strcmp(method, "completion/complete") == 0) {
		const struct catalog_entry *entry = find_completion_target(gw, params);
		return entry != NULL && entry->provider_validates ? entry : NULL;
	}
	if (i == sizeof methods / sizeof methods[0])
		return NULL;
	name = json_string_value(json_object_get(params, methods[i].name));
	*ret_code = name == NULL ? RPC_INVALID_PARAMS : methods[i].code;
	*ret_reason =
	    name == NULL ? "params must include name, or uri for a resource" : methods[i].unknown;
	if (name == NULL)
		return NULL;
	if (strlen(name) != json_string_length(json_object_get(params, methods[i].name)))
		return NULL; /* the name contains an embedded NUL */
	if (methods[i].kind == CATALOG_RESOURCE && strlen(name) > CATALOG_URI_MAX) {
		*ret_code = RPC_INVALID_PARAMS;
		*ret_reason = "uri exceeds the limit of 8192 bytes";
		return NULL;
	}
	if (methods[i].kind == CATALOG_RESOURCE)
		return catalog_resolve_resource(gw, name);
	return catalog_find(gw->config.catalog, methods[i].kind, name);
}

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

void gateway_handle_list(struct response *r, const struct rpc_message *message,
                         enum catalog_kind kind)
{
	const char *cursor = json_string_value(json_object_get(message->params, "cursor"));
	struct buf result;

	buf_init(&result, SIZE_MAX);
	if (catalog_list(r->gateway->config.catalog, kind, cursor, &result) != ST_OK) {
		response_send_error(r, 200, message->id, RPC_INVALID_PARAMS, "Invalid cursor");
	} else {
		if (r->version == MCP_2026_07_28) {
			result.len--; /* reopen the object */
			buf_printf(&result, ",\"ttlMs\":%d,\"cacheScope\":\"public\"}",
			           CACHE_TTL_MS);
		}
		gateway_send_result(r, message->id, &result);
	}
	buf_close(&result);
}

/* Handle completion/complete: return the values of a prompt or template argument that start with
 * the given prefix. */
void gateway_handle_completion(struct response *r, const struct rpc_message *message)
{
	enum { VALUES_MAX = 100 }; /* limit from the MCP specification, "Completion" */
	const json_t *argument = json_object_get(message->params, "argument");
	const char *prefix = json_string_value(json_object_get(argument, "value"));
	const char *name = json_string_value(json_object_get(argument, "name"));
	const struct catalog_entry *entry = find_completion_target(r->gateway, message->params);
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

/* Every subscription costs a template lookup and a request to its upstream. */
bool gateway_subscriptions_within_limits(const struct gateway *gw, const json_t *uris)
{
	enum { SUBSCRIPTIONS_MAX = 1024 };
	size_t budget = CATALOG_MATCH_BUDGET;
	const json_t *uri;
	size_t i;

	if (json_array_size(uris) > SUBSCRIPTIONS_MAX)
		return false;
	json_array_foreach (uris, i, uri) {
		if (json_string_length(uri) > CATALOG_URI_MAX)
			return false;
		if (json_is_string(uri))
			(void)catalog_match_within(gw->config.catalog, json_string_value(uri),
			                           &budget);
	}
	return budget > 0;
}
