#include "mcp/headers.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/base64.h"
#include "lib/base/json_text.h"
#include "mcp/definition.h"
#include "mcp/footprint.h"
#include "mcp/protocol.h"

static const char base64_prefix[] = "=?base64?";

bool mcp_header_value_is_safe(const char *value)
{
	const size_t len = strlen(value);

	for (size_t i = 0; i < len; i++) {
		if (value[i] < 0x20 || value[i] > 0x7e)
			return false;
	}
	return len == 0 || (value[0] != ' ' && value[len - 1] != ' ' &&
	                    strncasecmp(value, base64_prefix, sizeof base64_prefix - 1) != 0);
}

void mcp_header_append_value(struct buf *b, const char *value)
{
	if (mcp_header_value_is_safe(value)) {
		buf_printf(b, "%s", value);
		return;
	}
	buf_printf(b, "%s", base64_prefix);
	base64_encode(b, value, strlen(value));
	buf_printf(b, "?=");
}

void mcp_header_append(struct buf *b, const char *name, const char *value)
{
	buf_printf(b, "%s: ", name);
	mcp_header_append_value(b, value);
	buf_printf(b, "\n");
}

json_t *mcp_header_arguments(const json_t *arguments)
{
	static const struct payload_shape scalars[] = {{.mode = PAYLOAD_EXACT}};
	static const struct payload_shape shape = {.mode = PAYLOAD_EXACT, .members = scalars};
	json_t *members;
	const char *name;
	json_t *value;

	if (!payload_is_opaque(arguments))
		return json_deep_copy(arguments);
	members = payload_parse(payload_bytes(arguments), &shape, RPC_ENVELOPE_BYTES_MAX, NULL);
	json_object_foreach (members, name, value) {
		if (payload_is_opaque(value) && payload_type(value) == JSON_STRING)
			(void)json_object_set_new(members, name, payload_decode(value, NULL));
	}
	return members;
}

static void append_param_header(struct buf *b, const char *field, const json_t *value)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (value == NULL || json_is_null(value))
		return;
	if (payload_type(value) == JSON_STRING)
		buf_bytes(&text, payload_text(value), json_string_length(value));
	else
		rpc_put_value(&text, value);
	if (buf_text(&text) != NULL)
		mcp_header_append(b, field, buf_text(&text));
}

/* Append an Mcp-Param header for each argument marked x-mcp-header in the tool's schema. */
static void append_param_headers(struct buf *b, const json_t *tool, const json_t *arguments)
{
	json_t *properties = json_object_get(json_object_get(tool, "inputSchema"), "properties");
	json_auto_t *members = NULL;
	const char *name;
	json_t *property;

	json_object_foreach (properties, name, property) {
		const char *label = json_opt_str(property, "x-mcp-header");
		char *field;

		if (label == NULL ||
		    strspn(label, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
		                  "!#$%&'*+-.^_`|~") != strlen(label))
			continue;
		if (members == NULL)
			members = mcp_header_arguments(arguments);
		if (members == NULL)
			return;
		field = xasprintf("Mcp-Param-%s", label);
		append_param_header(b, field, json_object_get(members, name));
		free(field);
	}
}

bool mcp_requires_name_header(const struct rpc_message *message, const char **ret)
{
	static const struct {
		const char *method;
		const char *name;
	} named[] = {{"tools/call", "name"},     {"prompts/get", "name"},
	             {"resources/read", "uri"},  {"tasks/get", "taskId"},
	             {"tasks/update", "taskId"}, {"tasks/cancel", "taskId"}};

	for (size_t i = 0; i < ARRAY_LEN(named); i++) {
		if (strcmp(named[i].method, message->method) != 0)
			continue;
		*ret = json_opt_str(message->params, named[i].name);
		return true;
	}
	return false;
}

void mcp_header_index_tool(json_t *tools, json_t *tool)
{
	const char *name = definition_name(tool, "name");
	json_t *input = json_object_get(tool, "inputSchema");
	const char *key;
	json_t *property;

	json_object_foreach (json_object_get(input, "properties"), key, property) {
		if (json_object_get(property, "x-mcp-header") != NULL &&
		    json_object_get(tools, name) == NULL)
			(void)json_object_set_new(tools, name, footprint_compact(tool));
	}
}

/* Few tools ask for headers, so the others are not decoded. */
void mcp_header_index_tools(json_t *tools, const json_t *result)
{
	enum { PAGE_LEVELS = 2 };
	json_auto_t *page = NULL;
	json_t *item;
	size_t i;

	if (json_object_size(tools) > 0 || payload_may_have_key(result, "x-mcp-header"))
		page = payload_expand(result, PAGE_LEVELS);
	json_array_foreach (json_object_get(page, "tools"), i, item) {
		const bool may_have_headers = payload_may_have_key(item, "x-mcp-header");
		json_auto_t *tool =
		    payload_expand(item, may_have_headers ? PAYLOAD_DEPTH_MAX - PAGE_LEVELS : 1);

		(void)json_object_del(tools, definition_name(tool, "name"));
		mcp_header_index_tool(tools, tool);
	}
}

void mcp_header_append_metadata(struct buf *b, const struct rpc_message *message,
                                const json_t *tools)
{
	const json_t *params = message->params;
	const char *version =
	    json_get_str(json_object_get(params, "_meta"), MCP_META("protocolVersion"));
	const char *name;

	mcp_header_append(b, "MCP-Protocol-Version", version);
	mcp_header_append(b, "Mcp-Method", message->method);
	if (mcp_requires_name_header(message, &name) && name != NULL)
		mcp_header_append(b, "Mcp-Name", name);
	if (strcmp(message->method, "tools/call") == 0) {
		json_auto_t *tool = payload_expand(
		    json_object_get(tools, json_opt_str(params, "name")), PAYLOAD_DEPTH_MAX);

		append_param_headers(b, tool, json_object_get(params, "arguments"));
	}
}
