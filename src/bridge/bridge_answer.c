/* Handling of the HTTP responses and SSE events that the bridge receives from nodes. */
#include <stdio.h>
#include <string.h>

#include "bridge/bridge_operation.h"
#include "mcp/protocol.h"

/* --- Request completion ---------------------------------------------------------------------- */

/* Complete op with its JSON-RPC response and free it. text is the serialized response, which is
 * forwarded unless the request was internal or canceled. */
static void complete_request(struct bridge *b, struct operation *op,
                             const struct rpc_message *message, struct bytes_view text)
{
	json_t *result = op->is_initialize || op->is_tools_list
	                     ? payload_expand(message->result, PAYLOAD_DEPTH_MAX)
	                     : NULL;

	if (op->is_initialize)
		bridge_session_on_initialize(b, op, result);
	if (op->is_tools_list)
		bridge_cache_tools(b, op, result);
	json_decref(result);
	if (!op->internal && !op->cancelled)
		bridge_send_to_client(b, text);
	operation_free(b, op);
}

/* --- Server messages ------------------------------------------------------------------------- */

/* Record a subscription acknowledgment and return true if it is a duplicate. A subscription is
 * acknowledged again each time it moves to another node. */
static bool check_duplicate_ack(struct operation *op, const struct rpc_message *message)
{
	const bool duplicate = op->acknowledged;

	if (!op->is_listen || message->kind != RPC_NOTIFICATION ||
	    strcmp(message->method, "notifications/subscriptions/acknowledged") != 0)
		return false;
	op->acknowledged = true;
	return duplicate;
}

/* Handle one JSON-RPC message from a node. Returns false if it completed op, which is then
 * freed. */
static bool handle_server_message(struct bridge *b, struct operation *op, struct bytes_view text)
{
	struct rpc_message message;
	const char *violation = "";
	char reason[RPC_REASON_MAX];
	json_t *root = rpc_parse_trusted(text.at, text.len, reason);
	bool pending = true;

	if (root == NULL || rpc_decode(root, &message, &violation) != ST_OK) {
		bridge_warn(b, "%s sent an invalid JSON-RPC message: %s", b->nodes[op->node].url,
		            root == NULL ? reason : violation);
	} else if (message.kind != RPC_RESPONSE) {
		if (!check_duplicate_ack(op, &message) && !op->cancelled)
			bridge_send_to_client(b, text);
	} else if (op->kind == OPERATION_REQUEST &&
	           (op->internal || json_equal(message.id, op->id) == 1)) {
		complete_request(b, op, &message, text);
		pending = false;
	}
	json_decref(root);
	return pending;
}

void bridge_handle_sse(struct bridge *b, struct operation *op, const void *bytes, size_t len)
{
	struct cursor input = cursor_of(bytes, len);
	struct bytes_view data;

	while (sse_parser_next(&op->events, &input, &data)) {
		op->retries = 0;
		op->served_ms = b->now_ms;
		if (!handle_server_message(b, op, data))
			return;
	}
	if (sse_parser_status(&op->events) != ST_OK)
		operation_fail(b, op, RPC_INTERNAL_ERROR, "response is too large", NULL);
}

static void send_change_notification(struct bridge *b, const struct operation *op,
                                     const char *method, const char *uri)
{
	json_t *params = json_object();
	struct buf text;

	if (uri != NULL)
		(void)json_object_set_new(params, "uri", json_string(uri));
	if (op->id != NULL)
		(void)json_object_set_new(params, "_meta",
		                          json_pack("{s:O}", MCP_META("subscriptionId"), op->id));
	buf_init(&text, SIZE_MAX);
	rpc_put_request(&text, NULL, method, params);
	bridge_send_to_client(b, buf_view(&text));
	buf_close(&text);
}

void bridge_notify_missed_changes(struct bridge *b, struct operation *op)
{
	static const struct {
		const char *wanted;
		const char *method;
	} lists[] = {
	    {"toolsListChanged", "notifications/tools/list_changed"},
	    {"promptsListChanged", "notifications/prompts/list_changed"},
	    {"resourcesListChanged", "notifications/resources/list_changed"},
	};
	json_t *uris = json_object_get(op->listen_filter, "resourceSubscriptions");
	const char *name;
	json_t *value;
	size_t i;

	op->missed_events = false;
	for (i = 0; i < sizeof lists / sizeof lists[0]; i++) {
		if (op->kind == OPERATION_STREAM ||
		    json_is_true(json_object_get(op->listen_filter, lists[i].wanted)))
			send_change_notification(b, op, lists[i].method, NULL);
	}
	json_array_foreach (uris, i, value)
		send_change_notification(b, op, "notifications/resources/updated",
		                         json_string_value(value));
	if (op->kind != OPERATION_STREAM)
		return;
	json_object_foreach (b->session.settings, name, value) {
		if (name[0] != '\0')
			send_change_notification(b, op, "notifications/resources/updated", name);
	}
}

/* --- Non-streaming responses ----------------------------------------------------------------- */

static const char *http_error_hint(unsigned code)
{
	return code == 401   ? ": ERLMCP_MCP_TOKEN must match the secret configured with mcp_token "
	                       "on the node"
	       : code == 404 ? ": the MCP endpoint of an erlmcp node is /mcp"
	                     : "";
}

/* Convert an HTTP error response into a JSON-RPC error with the request's ID, and free op. */
static void fail_with_http_error(struct bridge *b, struct operation *op)
{
	char reason[RPC_REASON_MAX];
	json_t *root = rpc_parse_trusted(op->response.base, op->response.len, reason);
	const json_t *error = json_object_get(root, "error");
	const json_t *code = json_object_get(error, "code");
	const char *message = json_string_value(json_object_get(error, "message"));
	char text[1024];

	(void)snprintf(text, sizeof text, "%s returned HTTP %u%s", b->nodes[op->node].url,
	               op->http_status, http_error_hint(op->http_status));
	if (json_is_integer(code) && message != NULL && op->http_status != 401)
		operation_fail(b, op, (int)json_integer_value(code), message,
		               json_incref(json_object_get(error, "data")));
	else
		operation_fail(b, op, RPC_REJECTED, text, NULL);
	json_decref(root);
}

/* Handle a stream that cannot be resumed because its remaining events no longer exist. May free
 * op. */
static void handle_resume_failure(struct bridge *b, struct operation *op)
{
	op->events.last_id[0] = '\0';
	op->journal_lost = true;
	operation_retry(b, op);
}

static void handle_http_error(struct bridge *b, struct operation *op)
{
	const bool resumed = op->events.last_id[0] != '\0';

	switch (op->http_status) {
	case 502:
	case 504: /* a proxy lost contact with the node */
		op->maybe_started = true;
		operation_retry(b, op);
		break;
	case 429:
	case 503:
		/* A proxy, or a node that is fenced in mid-call, returns 503 after dispatch. */
		op->maybe_started = op->maybe_started || op->http_status == 503;
		bridge_mark_node_down(b, op->node, NULL);
		operation_retry(b, op);
		break;
	case 404:
		if (op->sessionless || op->is_initialize || b->session.id[0] == '\0') {
			fail_with_http_error(b, op);
			break;
		}
		/* A proxy may have delivered an earlier attempt before the session ended. */
		op->maybe_started = true;
		bridge_session_reopen(b, op);
		if (op->kind == OPERATION_REQUEST)
			operation_retry(b, op);
		else
			operation_free(b, op);
		break;
	default:
		if (op->kind == OPERATION_REQUEST && resumed)
			handle_resume_failure(b, op);
		else if (op->kind == OPERATION_STREAM && op->http_status >= 500)
			operation_retry(b, op);
		else if (op->kind == OPERATION_STREAM && op->http_status == 405)
			operation_free(b, op); /* the server offers no GET stream */
		else
			fail_with_http_error(b, op);
	}
}

void bridge_handle_response(struct bridge *b, struct operation *op)
{
	if (op->kind == OPERATION_PROBE) {
		bridge_handle_probe(b, op);
		operation_free(b, op);
	} else if (op->kind == OPERATION_END_SESSION ||
	           (op->kind == OPERATION_ONE_WAY && op->http_status / 100 == 2)) {
		operation_free(b, op);
	} else if (op->http_status / 100 != 2) {
		handle_http_error(b, op);
	} else if (op->kind == OPERATION_STREAM ||
	           handle_server_message(b, op, buf_view(&op->response))) {
		operation_fail(b, op, RPC_INTERNAL_ERROR,
		               "the node returned an invalid JSON-RPC response", NULL);
	}
}
