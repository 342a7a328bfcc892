/* The mark is believed from any address, and is never forwarded to upstreams. "first" is a
 * first attempt, and so is a request without a mark or a key. With a key, an absent or
 * "unknown" mark makes the call unmarked. "direct" counts as "first", or as "unknown" if the
 * request has X-Forwarded-For. Any other value is a resend.
 *
 * A rejected resend gets a tool result with status 200 and "Outcome unknown", as does a running
 * call whose session is deleted or whose user is blocked. There are these exceptions:
 *
 * - A 503 keeps its status, so that the load balancer tries another node. Its text still says
 *   "Outcome unknown".
 * - A read-only tool keeps its status, if the caller is authenticated and may use it.
 * - A malformed request, and one with a forbidden "Host" or "Origin", keeps its status.
 * - If a user is blocked, the stream of a batch or of the HTTP+SSE transport is only closed.
 * - A request for a task gets a JSON-RPC error instead of a tool result.
 * - A batch, a message of the HTTP+SSE transport, and a body that is rejected without being
 *   read get 409 with plain text. To word a rejection, a node reads only bodies with a
 *   Content-Length of up to 64 KiB.
 * - The limits that protect a node from floods apply before it looks for the first attempt:
 *   those on memory, the upload rate and the reserve of connections. A user who is over a limit
 *   may make such lookups at the same rate as cancellations.
 *
 * An unmarked call also gets its result despite a limit, but its rejections keep their status.
 * A client may thus repeat a call that has run. The error ends with "An earlier attempt of this
 * call may have taken effect", unless a confirmed read has found no trace of the call. A denial
 * also has that warning if the caller's permissions may have changed in the last five minutes,
 * through a new revision or a sign-in. A 429 or 503 always has it, because another node may be
 * about to start an earlier attempt.
 *
 * If a client resumes a mutating call after its session, its user's access or its stored result
 * is gone, it gets "Outcome unknown" as the stream's last event. That requires an integer as
 * the JSON-RPC ID, which the official clients use. Other resumptions get 403, 404 or 405.
 *
 * A call's stream stays open when its token expires. If the stream then breaks, a resumption
 * with that token gets 401, and succeeds with a new one. The TypeScript SDK drops Last-Event-ID
 * when it refreshes its token, so its call times out instead. It does not run again. */
#include "gateway/transport/attempt.h"

#include <stdio.h>
#include <string.h>

#include "gateway/call/journal_index.h"
#include "gateway/core/digest.h"
#include "gateway/frontend/tables.h"
#include "gateway/revision/store.h"
#include "gateway/transport/reissue.h"
#include "gateway/transport/request.h"
#include "lib/base/json_text.h"

#define TAG_PREFIX ".c"

/* --- What the request contains --------------------------------------------------------------- */

/* The mark is honored from any address. A false one changes only what its sender is told. */
static enum call_attempt read_mark(const struct http_head *head, bool has_key)
{
	/* A proxy that knows nothing of marks copies its client's into each resend. */
	const bool is_proxied = http_header(head, "x-forwarded-for") != NULL;
	bool says_first = false;
	bool says_unknown = false;

	for (size_t i = 0; i < head->n_headers; i++) {
		const struct http_header *header = &head->headers[i];
		const bool says_direct = http_text_equals(&header->value, "direct");

		if (!http_text_iequals(&header->name, "erlmcp-attempt"))
			continue;
		if (http_text_equals(&header->value, "first") || (says_direct && !is_proxied))
			says_first = true;
		else if (http_text_equals(&header->value, "unknown") || says_direct)
			says_unknown = true;
		else
			return ATTEMPT_RESEND;
	}
	if (!has_key) /* whoever resends requests must add one */
		return ATTEMPT_FIRST;
	return says_first && !says_unknown ? ATTEMPT_FIRST : ATTEMPT_UNMARKED;
}

void attempt_format_tag(const struct mcp_request *request, char ret[ATTEMPT_TAG_SIZE])
{
	const bool is_mutating = request->content == CONTENT_TOOL_CALL && !request->is_read_only;

	ret[0] = '\0';
	if (is_mutating && json_is_integer(request->rpc_id))
		(void)snprintf(ret, ATTEMPT_TAG_SIZE, TAG_PREFIX "%lld",
		               (long long)json_integer_value(request->rpc_id));
}

static void read_tag(struct mcp_request *request, const struct http_text *event_id)
{
	const char *tag = memmem(event_id->at, event_id->len, TAG_PREFIX, strlen(TAG_PREFIX));
	json_auto_t *id = NULL;

	if (tag == NULL || event_id->len >= SSE_EVENT_ID_MAX)
		return;
	tag += strlen(TAG_PREFIX);
	id = rpc_load(tag, (size_t)(event_id->at + event_id->len - tag));
	if (!json_is_integer(id))
		return;
	request->rpc_id = json_incref(id);
	request->content = CONTENT_TOOL_CALL;
	request->dispatched = true;
}

/* No node runs a call that neither names a session nor has the headers of a sessionless one. */
static bool headers_allow_call(const struct mcp_request *request, const struct http_head *head)
{
	const struct http_text *method = http_header(head, "mcp-method");

	if (request->legacy_sse || http_header(head, "mcp-session-id") != NULL)
		return true;
	return method != NULL && http_text_equals(method, "tools/call");
}

static bool is_from_bridge(const struct http_head *head)
{
	static const char product[] = "erlmcp/";
	const struct http_text *agent = http_header(head, "user-agent");

	return agent != NULL && agent->len >= strlen(product) &&
	       memcmp(agent->at, product, strlen(product)) == 0;
}

void attempt_read_headers(struct mcp_request *request, const struct http_head *head)
{
	const struct http_text *event_id = http_header(head, "last-event-id");

	request->has_idempotency_key = http_header(head, MCP_IDEMPOTENCY_KEY) != NULL;
	request->resends_streams = request->has_idempotency_key && is_from_bridge(head);
	request->attempt = read_mark(head, request->has_idempotency_key);
	request->content = CONTENT_OTHER;
	if (head->method == HTTP_METHOD_POST && headers_allow_call(request, head))
		request->content = CONTENT_UNREAD;
	if (request->http_method == HTTP_METHOD_GET && !request->legacy_sse && event_id != NULL)
		read_tag(request, event_id);
}

static bool decode_request(json_t *value, struct rpc_message *ret)
{
	const char *error;

	return rpc_decode(value, ret, &error) == ST_OK && ret->kind == RPC_REQUEST;
}

static enum request_content content_of(const struct mcp_request *request, json_t *value)
{
	struct rpc_message message;

	if (!decode_request(value, &message) || strcmp(message.method, "tools/call") != 0)
		return CONTENT_OTHER;
	if (request->legacy_sse && request->sink == NULL)
		return CONTENT_ENCLOSED_CALL;
	if (payload_is_object(json_object_get(message.params, "task")))
		return CONTENT_TASK_CALL;
	return CONTENT_TOOL_CALL;
}

void attempt_read_message(struct mcp_request *request, json_t *root)
{
	struct rpc_message message;
	json_t *element;
	size_t i;

	if (decode_request(root, &message)) {
		request->rpc_id = json_incref(message.id);
		request->continues_call = request->protocol->versions == METHOD_SESSIONLESS &&
		                          json_opt_str(message.params, "requestState") != NULL;
	}
	if (request->content != CONTENT_UNREAD)
		return;
	request->content = content_of(request, root);
	json_array_foreach (root, i, element) {
		if (content_of(request, element) != CONTENT_OTHER)
			request->content = CONTENT_ENCLOSED_CALL;
	}
}

bool attempt_may_call_tool(const struct mcp_request *request)
{
	return request->content != CONTENT_OTHER && request->content != CONTENT_MUTATING_METHOD;
}

bool attempt_may_repeat_call(const struct mcp_request *request)
{
	return request->attempt != ATTEMPT_FIRST && attempt_may_call_tool(request) &&
	       !request->continues_call;
}

/* --- Whether its call may have run ----------------------------------------------------------- */

static bool has_journal_in_session(const struct mcp_request *request)
{
	uint32_t stream;

	if (!request->has_session_id || request->stored == NULL || request->root == NULL)
		return false;
	return journal_select_stream(*request->stored,
	                             gateway_json_digest(request->gateway, request->root),
	                             request->has_idempotency_key, &stream);
}

/* An attempt that earlier permissions admitted may not have left a trace yet. They follow from the
 * configuration, and from the groups of the user's latest sign-in. */
static bool permissions_may_have_changed(const struct mcp_request *request)
{
	const struct gateway *gw = request->gateway;
	const struct user_identity *identity = &request->caller->identity;
	const int64_t since_ms = frontend_agreed_wall_ms(gw->frontend) - JOURNAL_RETENTION_MS;
	const int64_t loaded_ago_ms =
	    (frontend_now_us(gw->frontend) - revision_loaded_us(gw)) / 1000;

	/* The revision's own time is from another clock, and precedes its loading here. */
	if (revision_replaced_index(gw) != 0 && loaded_ago_ms < JOURNAL_RETENTION_MS)
		return true;
	if (identity->login_id == NULL)
		return false;
	return json_get_int(auth_find_provider_user(gw, identity->user), "signed_in_ms") > since_ms;
}

static enum call_effect find_unmarked_effect(const struct mcp_request *request,
                                             unsigned http_status, int rpc_code)
{
	const bool depends_on_permissions = rpc_code != RPC_SESSION_NOT_FOUND;
	const bool lost_credential = http_status == 401 || http_status == 403;
	/* Another node may have admitted an attempt that has not left its trace yet. */
	const bool depends_on_node = http_status == 429 || http_status == 503;

	if (request->marker_state != MARKER_ABSENT || depends_on_node || lost_credential)
		return EFFECT_UNPROVEN;
	if (depends_on_permissions && permissions_may_have_changed(request))
		return EFFECT_UNPROVEN;
	return EFFECT_UNSTATED;
}

enum call_effect attempt_find_effect(const struct mcp_request *request, unsigned http_status,
                                     int rpc_code)
{
	/* Every attempt of a malformed request gets the same error. */
	const bool is_malformed = request->phase == PHASE_PARSE && http_status != 503;
	const bool is_marked_call =
	    request->attempt == ATTEMPT_RESEND && attempt_may_call_tool(request);

	if (request->content == CONTENT_OTHER || is_malformed)
		return EFFECT_UNSTATED;
	if (request->dispatched)
		return request->is_read_only ? EFFECT_UNSTATED : EFFECT_UNKNOWN;
	if (request->continues_call) /* repeating this request does not start another call */
		return EFFECT_UNPROVEN;
	if (is_marked_call && !request->is_read_only)
		return EFFECT_UNKNOWN;
	if (has_journal_in_session(request))
		return EFFECT_UNPROVEN;
	/* A load balancer marks a reissue as a first attempt, and it arrives while nodes fail. */
	if (http_status == 503 && reissue_is_possible(request))
		return EFFECT_UNPROVEN;
	if (request->attempt == ATTEMPT_FIRST)
		return EFFECT_NONE;
	/* Only its marker tells whether the tool was also read-only at the first attempt. */
	if (request->is_read_only && request->marker_state == MARKER_ABSENT)
		return EFFECT_UNSTATED;
	return find_unmarked_effect(request, http_status, rpc_code);
}
