#include "mcp/headers.h"

#include <string.h>
#include <strings.h>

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
	/* libcurl and some proxies drop a header without a value. */
	if (value[0] != '\0' && mcp_header_value_is_safe(value)) {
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

/* Decode one level of an object. Strings are decoded; containers and unusual numbers stay opaque.
 * Returns a new reference, or NULL if it has too many members or a duplicate key. */
static json_t *decode_members(const json_t *arguments)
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

static bool is_header_name(const char *label)
{
	return label != NULL && label[0] != '\0' &&
	       strspn(label, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	                     "!#$%&'*+-.^_`|~") == strlen(label);
}

/* NOLINTNEXTLINE(misc-no-recursion): decoded schemas have at most PAYLOAD_DEPTH_MAX levels */
json_t *mcp_header_schema(const json_t *schema)
{
	const char *label = json_opt_str(schema, "x-mcp-header");
	json_t *kept = NULL;
	const char *name;
	json_t *property;

	json_object_foreach (json_object_get(schema, "properties"), name, property) {
		json_t *reduced = mcp_header_schema(property);

		if (reduced == NULL)
			continue;
		if (kept == NULL)
			kept = json_object();
		(void)json_object_set_new(kept, name, reduced);
	}
	if (!is_header_name(label))
		label = NULL;
	if (label == NULL && kept == NULL)
		return NULL;
	return json_pack("{s:O*, s:s*, s:o*}", "type", json_object_get(schema, "type"),
	                 "x-mcp-header", label, "properties", kept);
}

/* Append to params what `value` contributes under a result of mcp_header_schema(). */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as that schema */
static bool collect_params(const json_t *schema, json_t *value, json_t *params)
{
	json_t *label = json_object_get(schema, "x-mcp-header");
	json_t *properties = json_object_get(schema, "properties");
	json_auto_t *members = NULL;
	const char *name;
	json_t *property;

	if (payload_type(value) == JSON_NULL || payload_type(value) == JSON_ARRAY)
		return true;
	if (!payload_is_object(value)) {
		if (label != NULL)
			(void)json_array_append_new(
			    params, json_pack("{s:O, s:O}", "name", label, "value", value));
		return true;
	}
	if (properties == NULL)
		return true;
	members = decode_members(value);
	if (members == NULL)
		return false;
	json_object_foreach (properties, name, property) {
		if (!collect_params(property, json_object_get(members, name), params))
			return false;
	}
	return true;
}

bool mcp_header_params(const json_t *tool, json_t *arguments, json_t **ret)
{
	json_auto_t *schema = mcp_header_schema(json_object_get(tool, "inputSchema"));

	*ret = schema == NULL ? NULL : json_array();
	return schema == NULL || collect_params(schema, arguments, *ret);
}

static void append_param_header(struct buf *b, const json_t *param)
{
	const json_t *value = json_object_get(param, "value");
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (payload_type(value) == JSON_STRING)
		buf_bytes(&text, payload_text(value), json_string_length(value));
	else
		rpc_put_value(&text, value);
	if (buf_text(&text) == NULL)
		return;
	buf_printf(b, "Mcp-Param-");
	mcp_header_append(b, json_get_str(param, "name"), buf_text(&text));
}

static void append_param_headers(struct buf *b, const json_t *tool, json_t *arguments)
{
	json_auto_t *params = NULL;

	if (!mcp_header_params(tool, arguments, &params))
		return;
	for (size_t i = 0; i < json_array_size(params); i++)
		append_param_header(b, json_array_get(params, i));
}

bool mcp_requires_name_header(const struct rpc_message *message, const char **ret)
{
	static const struct {
		const char *method;
		const char *name;
	} named[] = {{"tools/call", "name"},       {"prompts/get", "name"},
	             {"resources/read", "uri"},    {"tasks/get", "taskId"},
	             {"tasks/update", "taskId"},   {"tasks/cancel", "taskId"},
	             {"events/poll", "name"},      {"events/stream", "name"},
	             {"events/subscribe", "name"}, {"events/unsubscribe", "name"}};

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
	json_auto_t *schema = mcp_header_schema(json_object_get(tool, "inputSchema"));

	if (schema != NULL && json_object_get(tools, name) == NULL)
		(void)json_object_set_new(tools, name, footprint_compact(tool));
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
