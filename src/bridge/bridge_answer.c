/* Handling of the HTTP responses and SSE events that the bridge receives from nodes. */
#include <stdio.h>
#include <string.h>

#include "bridge/bridge_operation.h"
#include "mcp/protocol.h"

/* --- Request completion ---------------------------------------------------------------------- */

/* Complete op with its JSON-RPC response and free it. text is the serialized response, which is
 * forwarded unless the request was internal or canceled. */
static void settle(struct bridge *b, struct operation *op, const struct rpc_message *message,
                   struct bytes_view text)
{
	if (op->begins)
		session_opened(b, op, message->result);
	if (op->lists)
		tools_learn(b, op, message->result);
	if (!op->ours && !op->cancelled)
		bridge_say(b, text);
	operation_free(b, op);
}

/* --- Server messages ------------------------------------------------------------------------- */

/* Record a subscription acknowledgment and return true if it is a duplicate. A subscription is
 * acknowledged again each time it moves to another node. */
static bool is_old(struct operation *op, const struct rpc_message *message)
{
	const bool old = op->acknowledged;

	if (!op->listens || message->kind != RPC_NOTIFICATION ||
	    strcmp(message->method, "notifications/subscriptions/acknowledged") != 0)
		return false;
	op->acknowledged = true;
	return old;
}

/* Handle one JSON-RPC message from a node. Returns false if it completed op, which is then
 * freed. */
static bool take_message(struct bridge *b, struct operation *op, struct bytes_view text)
{
	struct rpc_message message;
	const char *rule = "";
	char why[RPC_WHY_MAX];
	json_t *root = rpc_parse_trusted(text.at, text.len, why);
	bool goes_on = true;

	if (root == NULL || rpc_read(root, &message, &rule) != ST_OK) {
		bridge_warn(b, "%s sent what is no message: %s", b->nodes[op->node].url,
		            root == NULL ? why : rule);
	} else if (message.kind != RPC_RESPONSE) {
		if (!is_old(op, &message) && !op->cancelled)
			bridge_say(b, text);
	} else if (op->kind == OPERATION_REQUEST &&
	           (op->ours || json_equal(message.id, op->id) == 1)) {
		settle(b, op, &message, text);
		goes_on = false;
	}
	json_decref(root);
	return goes_on;
}

void answer_stream(struct bridge *b, struct operation *op, const void *bytes, size_t len)
{
	struct cursor from = cursor_of(bytes, len);
	struct bytes_view data;

	while (event_reader_next(&op->events, &from, &data)) {
		op->tries = 0;
		op->served_ms = b->now_ms;
		if (!take_message(b, op, data))
			return;
	}
	if (event_reader_status(&op->events) != ST_OK)
		operation_fail(b, op, RPC_INTERNAL_ERROR, "the answer is too long", NULL);
}

static void tell_change(struct bridge *b, const struct operation *op, const char *method,
                        const char *uri)
{
	json_t *params = json_object();
	struct buf text;

	if (uri != NULL)
		(void)json_object_set_new(params, "uri", json_string(uri));
	if (op->id != NULL)
		(void)json_object_set_new(params, "_meta",
		                          json_pack("{s:O}", MCP_META("subscriptionId"), op->id));
	buf_init(&text, SIZE_MAX);
	rpc_put_call(&text, NULL, method, params);
	bridge_say(b, buf_view(&text));
	buf_close(&text);
}

void answer_catch_up(struct bridge *b, struct operation *op)
{
	static const struct {
		const char *wanted;
		const char *method;
	} lists[] = {
	    {"toolsListChanged", "notifications/tools/list_changed"},
	    {"promptsListChanged", "notifications/prompts/list_changed"},
	    {"resourcesListChanged", "notifications/resources/list_changed"},
	};
	json_t *uris = json_object_get(op->wanted, "resourceSubscriptions");
	const char *name;
	json_t *value;
	size_t i;

	op->missed = false;
	for (i = 0; i < sizeof lists / sizeof lists[0]; i++) {
		if (op->kind == OPERATION_FEED ||
		    json_is_true(json_object_get(op->wanted, lists[i].wanted)))
			tell_change(b, op, lists[i].method, NULL);
	}
	json_array_foreach (uris, i, value)
		tell_change(b, op, "notifications/resources/updated", json_string_value(value));
	if (op->kind != OPERATION_FEED)
		return;
	json_object_foreach (b->session.settings, name, value) {
		if (name[0] != '\0')
			tell_change(b, op, "notifications/resources/updated", name);
	}
}

/* --- Non-streaming responses ----------------------------------------------------------------- */

static const char *remedy(unsigned code)
{
	return code == 401   ? ": ERLMCP_MCP_TOKEN must be the secret that mcp_token names there"
	       : code == 404 ? ": the path of an erlmcp node is /mcp"
	                     : "";
}

/* Convert an HTTP error response into a JSON-RPC error with the request's ID, and free op. */
static void refuse(struct bridge *b, struct operation *op)
{
	char why[RPC_WHY_MAX];
	json_t *root = rpc_parse_trusted(op->answer.base, op->answer.len, why);
	const json_t *error = json_object_get(root, "error");
	const json_t *code = json_object_get(error, "code");
	const char *said = json_string_value(json_object_get(error, "message"));
	char text[1024];

	(void)snprintf(text, sizeof text, "%s answers with HTTP %u%s", b->nodes[op->node].url,
	               op->code, remedy(op->code));
	if (json_is_integer(code) && said != NULL && op->code != 401)
		operation_fail(b, op, (int)json_integer_value(code), said,
		               json_incref(json_object_get(error, "data")));
	else
		operation_fail(b, op, RPC_REFUSED, text, NULL);
	json_decref(root);
}

/* Handle a stream that cannot be resumed because its remaining events no longer exist. May free
 * op. */
static void lose_place(struct bridge *b, struct operation *op)
{
	op->events.last[0] = '\0';
	op->forgotten = true;
	operation_broke(b, op);
}

static void take_refusal(struct bridge *b, struct operation *op)
{
	const bool resumed = op->events.last[0] != '\0';

	switch (op->code) {
	case 502:
	case 504: /* a proxy lost contact with the node */
		op->begun = true;
		operation_broke(b, op);
		break;
	case 429:
	case 503:
		/* A proxy, or a node that is fenced in mid-call, returns 503 after dispatch. */
		op->begun = op->begun || op->code == 503;
		node_failed(b, op->node, NULL);
		operation_broke(b, op);
		break;
	case 404:
		if (op->modern || op->begins || b->session.id[0] == '\0') {
			refuse(b, op);
			break;
		}
		/* A proxy may have delivered an earlier attempt before the session ended. */
		op->begun = true;
		session_lost(b, op);
		if (op->kind == OPERATION_REQUEST)
			operation_broke(b, op);
		else
			operation_free(b, op);
		break;
	default:
		if (op->kind == OPERATION_REQUEST && resumed)
			lose_place(b, op);
		else if (op->kind == OPERATION_FEED && op->code >= 500)
			operation_broke(b, op);
		else if (op->kind == OPERATION_FEED && op->code == 405)
			operation_free(b, op); /* the server offers no GET stream */
		else
			refuse(b, op);
	}
}

void answer_take(struct bridge *b, struct operation *op)
{
	if (op->kind == OPERATION_PROBE) {
		node_probed(b, op);
		operation_free(b, op);
	} else if (op->kind == OPERATION_LEAVE ||
	           (op->kind == OPERATION_NOTE && op->code / 100 == 2)) {
		operation_free(b, op);
	} else if (op->code / 100 != 2) {
		take_refusal(b, op);
	} else if (op->kind == OPERATION_FEED || take_message(b, op, buf_view(&op->answer))) {
		operation_fail(b, op, RPC_INTERNAL_ERROR, "the node's answer is none", NULL);
	}
}
