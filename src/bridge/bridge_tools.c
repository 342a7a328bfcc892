/* Cache of tools/list results, used to determine which tools are read-only and which arguments map
 * to HTTP headers. If an MCP 2026-07-28 client calls a tool without listing it first, the bridge
 * fetches the list transparently. */
#include <string.h>

#include "bridge/bridge_operation.h"

static const json_t *find_tool(const struct bridge *b, const json_t *params)
{
	return json_object_get(b->tools, json_string_value(json_object_get(params, "name")));
}

static void describe(struct bridge *b, struct operation *op, const struct rpc_message *message)
{
	const json_t *hints = json_object_get(find_tool(b, message->params), "annotations");

	op->changes = strcmp(message->method, "tools/call") == 0 &&
	              !json_is_true(json_object_get(hints, "readOnlyHint"));
	buf_reset(&op->headers);
	if (op->modern)
		head_put_message(&op->headers, message, b->tools);
}

static bool is_listing(const struct bridge *b)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		const struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->lists && op->ours)
			return true;
	}
	return false;
}

/* Queue an internal tools/list request. Takes ownership of params. */
static void ask_for_list(struct bridge *b, json_t *params)
{
	json_t *root = json_pack("{s:s, s:s, s:s, s:o}", "jsonrpc", "2.0", "id", "tools", "method",
	                         "tools/list", "params", params);
	struct rpc_message message;
	struct operation *op;
	struct buf text;
	const char *why;

	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, root);
	op = operation_new(b, OPERATION_REQUEST, text.base, text.len);
	op->modern = op->lists = op->ours = true;
	if (rpc_read(root, &message, &why) == ST_OK)
		describe(b, op, &message);
	buf_close(&text);
	json_decref(root);
}

void tools_describe(struct bridge *b, struct operation *op, const struct rpc_message *message)
{
	describe(b, op, message);
	op->waits = op->modern && op->changes && find_tool(b, message->params) == NULL;
	if (op->waits && !is_listing(b))
		ask_for_list(
		    b, json_pack("{s:O}", "_meta", json_object_get(message->params, "_meta")));
}

void tools_learn(struct bridge *b, const struct operation *op, const json_t *result)
{
	json_t *next = json_object_get(result, "nextCursor");
	char why[RPC_WHY_MAX];
	json_t *tool;
	json_t *root;
	size_t i;

	json_array_foreach (json_object_get(result, "tools"), i, tool) {
		const char *name = json_string_value(json_object_get(tool, "name"));

		if (name != NULL)
			(void)json_object_set(b->tools, name, tool);
	}
	if (!op->ours || next == NULL)
		return;
	root = rpc_parse_trusted(op->text.base, op->text.len, why);
	tool = json_object_get(root, "params");
	(void)json_object_set(tool, "cursor", next);
	ask_for_list(b, json_incref(tool));
	json_decref(root);
}

void tools_listed(struct bridge *b)
{
	struct queue *pos;
	struct queue *after;

	if (is_listing(b))
		return;
	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);
		struct rpc_message message;
		char why[RPC_WHY_MAX];
		const char *rule;
		json_t *root;

		if (!op->waits)
			continue;
		op->waits = false;
		root = rpc_parse_trusted(op->text.base, op->text.len, why);
		if (root != NULL && rpc_read(root, &message, &rule) == ST_OK)
			describe(b, op, &message);
		json_decref(root);
	}
}
