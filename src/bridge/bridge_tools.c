/* Cache of tools/list results, used to determine which tools are read-only and which arguments map
 * to HTTP headers. If an MCP 2026-07-28 client calls a tool without listing it first, the bridge
 * fetches the list transparently. */
#include <string.h>

#include "bridge/bridge_operation.h"

static const json_t *find_tool(const struct bridge *b, const json_t *params)
{
	return json_object_get(b->tools, json_string_value(json_object_get(params, "name")));
}

static void apply_tool_metadata(struct bridge *b, struct operation *op,
                                const struct rpc_message *message)
{
	const json_t *hints = json_object_get(find_tool(b, message->params), "annotations");

	op->mutating = strcmp(message->method, "tools/call") == 0 &&
	               !json_is_true(json_object_get(hints, "readOnlyHint"));
	buf_reset(&op->headers);
	if (op->sessionless)
		mcp_header_append_metadata(&op->headers, message, b->tools);
}

static bool tool_list_pending(const struct bridge *b)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		const struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->is_tools_list && op->internal)
			return true;
	}
	return false;
}

/* Queue an internal tools/list request. Takes ownership of params. */
static void request_tool_list(struct bridge *b, json_t *params)
{
	json_t *root = json_pack("{s:s, s:s, s:s, s:o}", "jsonrpc", "2.0", "id", "tools", "method",
	                         "tools/list", "params", params);
	struct rpc_message message;
	struct operation *op;
	struct buf text;
	const char *reason;

	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, root);
	op = operation_new(b, OPERATION_REQUEST, text.base, text.len);
	op->sessionless = op->is_tools_list = op->internal = true;
	if (rpc_decode(root, &message, &reason) == ST_OK)
		apply_tool_metadata(b, op, &message);
	buf_close(&text);
	json_decref(root);
}

void bridge_prepare_request(struct bridge *b, struct operation *op,
                            const struct rpc_message *message)
{
	apply_tool_metadata(b, op, message);
	op->needs_tools = op->sessionless && op->mutating && find_tool(b, message->params) == NULL;
	if (op->needs_tools && !tool_list_pending(b))
		request_tool_list(
		    b, json_pack("{s:O}", "_meta", json_object_get(message->params, "_meta")));
}

void bridge_cache_tools(struct bridge *b, const struct operation *op, const json_t *result)
{
	json_t *next = json_object_get(result, "nextCursor");
	char reason[RPC_REASON_MAX];
	json_t *tool;
	json_t *root;
	size_t i;

	json_array_foreach (json_object_get(result, "tools"), i, tool) {
		const char *name = json_string_value(json_object_get(tool, "name"));

		if (name != NULL)
			(void)json_object_set(b->tools, name, tool);
	}
	if (!op->internal || next == NULL)
		return;
	root = rpc_parse_trusted(op->text.base, op->text.len, reason);
	tool = json_object_get(root, "params");
	(void)json_object_set(tool, "cursor", next);
	request_tool_list(b, json_incref(tool));
	json_decref(root);
}

void bridge_on_tools_listed(struct bridge *b)
{
	struct queue *pos;
	struct queue *next;

	if (tool_list_pending(b))
		return;
	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);
		struct rpc_message message;
		char reason[RPC_REASON_MAX];
		const char *violation;
		json_t *root;

		if (!op->needs_tools)
			continue;
		op->needs_tools = false;
		root = rpc_parse_trusted(op->text.base, op->text.len, reason);
		if (root != NULL && rpc_decode(root, &message, &violation) == ST_OK)
			apply_tool_metadata(b, op, &message);
		json_decref(root);
	}
}
