#include "gateway/transport/handshake.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/auth/digest_key.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/state.h"
#include "gateway/transport/request.h"
#include "lib/base/json_text.h"
#include "mcp/gateway_ids.h"
#include "upstream/catalog.h"

static bool is_text(const json_t *value)
{
	return payload_type(value) == JSON_STRING;
}

/* Return the upstream's capabilities without those that the gateway does not relay. */
static json_t *relayed_capabilities(const json_t *declared, enum mcp_version v)
{
	json_t *capabilities = json_deep_copy(declared);

	(void)json_object_del(capabilities, "tasks");
	(void)json_object_del(json_object_get(capabilities, "extensions"), MCP_META("tasks"));
	if (v > MCP_2025_11_25)
		(void)json_object_del(capabilities, "logging");
	return capabilities;
}

/* Declare tasks in the form of the client's version. */
static json_t *with_tasks(json_t *result, enum mcp_version v)
{
	json_t *capabilities = json_object_get(result, "capabilities");

	if (v > MCP_2025_11_25 && !json_is_object(json_object_get(capabilities, "extensions")))
		(void)json_object_set_new(capabilities, "extensions", json_object());
	if (v > MCP_2025_11_25)
		(void)json_object_set_new(json_object_get(capabilities, "extensions"),
		                          MCP_META("tasks"), json_object());
	else if (v == MCP_2025_11_25)
		(void)json_object_set_new(capabilities, "tasks",
		                          json_pack("{s:{}, s:{}, s:{s:{s:{}}}}", "list", "cancel",
		                                    "requests", "tools", "call"));
	return result;
}

/* Until the upstream's handshake is known, the gateway describes itself. */
static json_t *describe_upstream(const struct provider *upstream, enum mcp_version v)
{
	const json_t *handshake =
	    upstream == NULL ? NULL : upstream_handshake_for(upstream, mcp_generation_of(v));
	const json_t *capabilities = json_object_get(handshake, "capabilities");
	json_t *instructions =
	    upstream == NULL ? NULL : upstream_instructions(upstream, mcp_generation_of(v));
	json_auto_t *info =
	    upstream == NULL ? NULL : upstream_server_info(upstream, mcp_generation_of(v));
	json_t *result = mcp_handshake_result(v, NULL, false);

	if (json_is_object(capabilities))
		(void)json_object_set_new(result, "capabilities",
		                          relayed_capabilities(capabilities, v));
	if (v <= MCP_2025_11_25 && is_text(json_object_get(info, "name")) &&
	    is_text(json_object_get(info, "version")))
		(void)json_object_set(result, "serverInfo", info);
	if (instructions != NULL)
		(void)json_object_set(result, "instructions", instructions);
	if (json_is_object(capabilities) && json_object_get(capabilities, "tasks") == NULL &&
	    !mcp_declares_tasks_extension(capabilities))
		return result;
	return with_tasks(result, v);
}

/* Return whether to include the instructions of an upstream, and label the response if so. */
static bool admit_instructions(const void *arg, const char *upstream)
{
	const struct mcp_request *request = arg;

	if (!access_allows_some(request->gateway, request->caller, upstream))
		return false;
	request_add_label(request, ACCESS_LABEL_INSTRUCTIONS,
	                  &(struct access_target){.kind = CATALOG_METHOD, .upstream = upstream});
	return true;
}

/* Return whether an upstream that the caller may use has skills. */
static bool has_skills(const struct mcp_request *request, enum mcp_version v)
{
	const struct gateway *gw = request->gateway;
	const char *tool_set = request_tool_set(request);
	const struct catalog_view view = catalog_open_view(
	    gw, &(struct catalog_client){.tool_set = tool_set, .sessionless = v > MCP_2025_11_25});
	bool found = false;

	for (size_t i = 0; i < view.n && !found; i++)
		found = view.sources[i].has_skills &&
		        catalog_source_selects(&view.sources[i], CATALOG_SKILL, NULL) &&
		        access_allows_some(gw, request->caller, view.sources[i].name);
	free(view.sources);
	return found;
}

static json_t *describe_endpoint(const struct mcp_request *request, enum mcp_version v)
{
	const struct gateway *gw = request->gateway;
	const char *endpoint = request->endpoint;
	const char *tool_set = request_tool_set(request);
	const bool skills = has_skills(request, v);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_t *result;

	if (endpoint != NULL)
		return describe_upstream(
		    upstream_set_find(gw->config.upstreams, endpoint, strlen(endpoint)), v);
	if (tool_set == NULL && gw->instructions != NULL && admit_instructions(request, NULL))
		buf_printf(&text, "%s", gw->instructions);
	if (gw->config.upstreams != NULL)
		upstream_set_append_instructions(gw->config.upstreams, tool_set, admit_instructions,
		                                 request, &text);
	result = mcp_handshake_result(v, text.len == 0 ? NULL : buf_text(&text), skills);
	return with_tasks(result, v);
}

/* Return the borrowed IDs that an upstream has listed, or NULL. upstream may be NULL. */
static const json_t *ids_of_upstream(const struct provider *upstream)
{
	return upstream == NULL ? NULL : gateway_ids_of(upstream_handshake(upstream));
}

static void add_ids(json_t *ids, const json_t *theirs)
{
	for (size_t i = 0; i < json_array_size(theirs) && json_array_size(ids) < GATEWAY_IDS_MAX;
	     i++) {
		const json_t *id = json_array_get(theirs, i);

		if (json_string_length(id) == GATEWAY_ID_LENGTH &&
		    !json_has_str(ids, json_string_value(id)))
			(void)json_array_append_new(ids, json_string(json_string_value(id)));
	}
}

/* Return a new array with the IDs of this gateway and those that the caller reaches through it. */
static json_t *list_gateway_ids(const struct mcp_request *request)
{
	const struct gateway *gw = request->gateway;
	const char *endpoint = request->endpoint;
	json_t *ids = json_pack("[s]", digest_key_gateway_id(gw));
	struct catalog_view view;

	if (endpoint != NULL) {
		add_ids(ids, ids_of_upstream(upstream_set_find(gw->config.upstreams, endpoint,
		                                               strlen(endpoint))));
		return ids;
	}
	view =
	    catalog_open_view(gw, &(struct catalog_client){.tool_set = request_tool_set(request)});
	for (size_t i = 0; i < view.n; i++) {
		const json_t *theirs = ids_of_upstream(view.sources[i].provider);

		if (theirs != NULL && access_allows_some(gw, request->caller, view.sources[i].name))
			add_ids(ids, theirs);
	}
	free(view.sources);
	return ids;
}

json_t *handshake_result(const struct mcp_request *request, enum mcp_version v)
{
	json_t *result = describe_endpoint(request, v);

	(void)json_object_set_new(result, "_meta",
	                          json_pack("{s:o}", GATEWAY_IDS_KEY, list_gateway_ids(request)));
	return result;
}
