#include "mcp/client/malformed.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "mcp/client/internal.h"
#include "mcp/jsonrpc.h"

enum { QUOTED_LINE_MAX = 100 }; /* bytes of an invalid line that are quoted in a reason */

/* Many servers print a banner or debug output to stdout. Only a flood of it before the handshake
 * shows that the program is not an MCP server. */
static void handle_invalid_line(struct mcp_client *c, const char *line, size_t len)
{
	if (c->state == CLIENT_INITIALIZING && ++c->invalid_lines > MCP_CLIENT_INVALID_LINES_MAX)
		client_fail(c, "server output is not valid JSON-RPC", "");
	else if (len > 0)
		redact_excerpt(c->config.redact, c->config.redact_arg, line, len,
		               client_emit_event(c, CLIENT_EV_INVALID_LINE, NULL)->reason,
		               QUOTED_LINE_MAX + 1);
}

/* Output that only resembles a response to r may be a debug copy of the real one. */
static void reject_response_later(struct request *r, int64_t now_ms, const char *reason)
{
	if (r == NULL || r->rejection != NULL)
		return;
	r->rejection = xstrdup(reason);
	r->reject_at_ms = now_ms + MCP_CLIENT_REJECTION_DELAY_MS;
}

/* A response without a readable ID answers one of the pending requests. It is the one that remains
 * when the others have been answered, unless the transport knows which. Requests with an ID above
 * last_id were sent after it. */
static void reject_unattributed_response(struct mcp_client *c, int64_t now_ms, uint64_t last_id,
                                         const char *reason)
{
	if (c->origin != 0) {
		reject_response_later(client_find_request(c, c->origin), now_ms, reason);
		return;
	}
	c->unattributed_responses++;
	QUEUE_EACH (struct request, r, &c->requests, link) {
		if (r->kind == REQUEST_LISTEN || r->rejection != NULL || r->id > last_id ||
		    client_request_is_unsent(c, r))
			continue;
		reject_response_later(r, now_ms, reason);
		r->is_candidate = true;
	}
}

/* Fail the requests whose malformed response was not followed by a valid one. */
static void expire_rejections(struct mcp_client *c, int64_t now_ms)
{
	size_t candidates = 0;

	QUEUE_EACH (struct request, request, &c->requests, link)
		candidates += request->is_candidate;
	if (c->unattributed_responses > candidates)
		c->unattributed_responses = candidates;
	QUEUE_EACH (const struct request, r, &c->requests, link) {
		if (r->rejection != NULL && now_ms >= r->reject_at_ms &&
		    (!r->is_candidate || candidates == c->unattributed_responses))
			client_reject_response(c, now_ms, r->id, r->rejection);
	}
}

void client_malformed_reject_message(struct mcp_client *c, int64_t now_ms,
                                     struct rpc_outline *outline, const char *reason)
{
	json_auto_t *id = rpc_outline_finish(outline);
	const bool is_message = outline->has_version && !outline->has_prefix;

	if (outline->has_method) {
		if (is_message && id != NULL && !json_is_null(id))
			client_send_error(c, id, RPC_INVALID_REQUEST, reason);
	} else if (is_message && (id == NULL || json_is_null(id)) && outline->has_outcome) {
		reject_unattributed_response(c, now_ms, c->last_id, reason);
	} else if (is_message) {
		client_reject_response(c, now_ms, client_read_own_id(id), reason);
	} else if (outline->has_outcome) {
		reject_response_later(client_find_request_by_id(c, client_read_own_id(id)), now_ms,
		                      reason);
	}
}

static void start_notification_test(struct mcp_client *c, int64_t now_ms, const char *reason)
{
	client_notify(c, c->last_notification, json_incref(c->last_notification_params));
	c->test = (struct notification_test){
	    .ping_id =
	        client_start_request(c, REQUEST_PING, c->sessionless ? "server/discover" : "ping",
	                             json_object(), now_ms + c->config.timeout_ms)};
	(void)snprintf(c->test.reason, sizeof c->test.reason, "%s", reason);
}

static void finish_notification_test(struct mcp_client *c, int64_t now_ms)
{
	if (c->test.verdict_ms == 0 || now_ms < c->test.verdict_ms)
		return;
	reject_unattributed_response(c, now_ms, c->test.ping_id, c->test.reason);
	c->test = (struct notification_test){0};
}

/* Return true if a response without an ID may be the answer to a notification. If a call could fail
 * with `reason` instead, start a test to find out. */
static bool may_answer_notification(struct mcp_client *c, int64_t now_ms, const char *reason)
{
	const size_t recent = c->recent_notifications;

	c->recent_notifications -= recent > 0;
	if (c->test.ping_id != 0) {
		c->answers_notifications = true;
		c->test = (struct notification_test){0};
		return true;
	}
	if (recent == 1 && !c->answers_notifications && client_has_pending_call(c))
		start_notification_test(c, now_ms, reason);
	return recent > 0;
}

/* Handle a complete response whose ID is null or missing. The reason omits the error's message,
 * which may be meant for another client of a shared upstream. */
static void reject_response_without_id(struct mcp_client *c, int64_t now_ms, const json_t *error)
{
	const json_int_t code = json_get_int(error, "code");
	char reason[RPC_REASON_MAX] = "the response has no request ID";

	if (code == RPC_PARSE_ERROR)
		(void)snprintf(reason, sizeof reason,
		               "the upstream reported a parse error without a request ID");
	else if (code != 0)
		(void)snprintf(reason, sizeof reason,
		               "error %" JSON_INTEGER_FORMAT " has no request ID", code);
	if (c->origin != 0 || code == RPC_PARSE_ERROR ||
	    !may_answer_notification(c, now_ms, reason))
		reject_unattributed_response(c, now_ms, c->last_id, reason);
}

/* Follow a JSON object that spans several lines, and fail the request if it is a response. */
static void track_multiline(struct mcp_client *c, int64_t now_ms, struct bytes_view line)
{
	struct rpc_outline *o = &c->multiline;
	const bool begins = line.len > 0 && line.at[0] == '{';
	json_auto_t *id = NULL;

	if (!begins && !c->in_multiline)
		return;
	if (begins)
		*o = (struct rpc_outline){0};
	rpc_outline_feed(o, line);
	c->in_multiline = !o->closed;
	if (begins || !o->closed)
		return;
	id = rpc_outline_finish(o);
	if (o->has_version && o->has_outcome && !o->has_method) {
		if (id == NULL || json_is_null(id))
			reject_response_without_id(c, now_ms, NULL);
		else
			reject_response_later(
			    client_find_request_by_id(c, client_read_own_id(id)), now_ms,
			    "it spans several lines; write each message on one line");
	}
}

/* Quote the text before the first brace. It ends at the first non-ASCII byte, so that it remains
 * valid UTF-8. */
static void describe_prefix(const struct mcp_client *c, struct bytes_view line,
                            char ret[MCP_CLIENT_REASON_MAX])
{
	static const char intro[] = "other output precedes it on the same line: ";
	size_t len = sizeof intro - 1;
	char excerpt[QUOTED_LINE_MAX + 1];

	redact_excerpt(c->config.redact, c->config.redact_arg, (const char *)line.at, line.len,
	               excerpt, sizeof excerpt);
	memcpy(ret, intro, len);
	for (const char *at = excerpt; *at != '\0' && *at != '{' && (uint8_t)*at < 0x7f; at++)
		ret[len++] = (char)(*at < ' ' ? '?' : *at);
	ret[len] = '\0';
}

void client_malformed_reject_line(struct mcp_client *c, int64_t now_ms, struct bytes_view line,
                                  const json_t *root, const char *reason)
{
	const json_t *id = json_object_get(root, "id");
	const json_t *error = json_object_get(root, "error");
	char prefix_reason[MCP_CLIENT_REASON_MAX];
	struct rpc_outline outline = {0};

	rpc_outline_feed(&outline, line);
	if (root == NULL && outline.has_prefix) {
		describe_prefix(c, line, prefix_reason);
		reason = prefix_reason;
	}
	if (!json_is_object(root) || (id != NULL && !json_is_null(id)))
		client_malformed_reject_message(c, now_ms, &outline, reason);
	else if (json_object_get(root, "jsonrpc") != NULL &&
	         json_object_get(root, "method") == NULL &&
	         (error != NULL || json_object_get(root, "result") != NULL))
		reject_response_without_id(c, now_ms, error);
	track_multiline(c, now_ms, line);
	/* A response that is recognizable from its first line has been dealt with above. */
	if (outline.has_version && outline.has_outcome)
		c->in_multiline = false;
	if (c->state != CLIENT_FAILED)
		handle_invalid_line(c, (const char *)line.at, line.len);
}

void client_malformed_tick(struct mcp_client *c, int64_t now_ms)
{
	finish_notification_test(c, now_ms);
	expire_rejections(c, now_ms);
}
