/* Pipeline operations for the protocol versions that have sessions, MCP 2024-11-05 through
 * 2025-11-25. */
#include <stdlib.h>

#include "gateway/call/delivery.h"
#include "gateway/call/eviction.h"
#include "gateway/call/journal.h"
#include "gateway/call/journal_index.h"
#include "gateway/catalog/endpoint.h"
#include "gateway/core/digest.h"
#include "gateway/core/session.h"
#include "gateway/transport/legacy_sse.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "gateway/transport/session_tasks.h"
#include "gateway/transport/subscriber.h"
#include "lib/base/alloc.h"

static bool reject_unknown_session(struct mcp_request *request)
{
	return request_reject(request, 404, RPC_SESSION_NOT_FOUND, "Session not found");
}

/* MCP-Protocol-Version is optional, because the session stores the negotiated version. */
static bool check_version_header(struct mcp_request *request, const struct http_head *head)
{
	const struct http_text *version = http_header(head, "mcp-protocol-version");

	return version == NULL ||
	       mcp_version_parse(version->at, version->len) != MCP_VERSION_NONE ||
	       request_reject(request, 400, RPC_REJECTED,
	                      "Bad Request: MCP-Protocol-Version must be one of 2026-07-28, "
	                      "2025-11-25, 2025-06-18, 2025-03-26, 2024-11-05");
}

/* Copy the Idempotency-Key header into the message, so that it is part of the message's digest. A
 * client that retries with the same key gets the original response
 * (draft-ietf-httpapi-idempotency-key-header). Each message of a batch gets the key; their IDs keep
 * the digests distinct. Returns false if the key is not UTF-8. */
static bool attach_idempotency_key(const struct http_head *head, json_t *root)
{
	const struct http_text *header = http_header(head, MCP_IDEMPOTENCY_KEY);
	json_auto_t *key = header == NULL ? NULL : json_stringn(header->at, header->len);
	const size_t count = json_is_array(root) ? json_array_size(root) : 1;
	bool ok = header == NULL || key != NULL;

	for (size_t i = 0; ok && i < count; i++) {
		json_t *message = json_is_array(root) ? json_array_get(root, i) : root;

		(void)json_object_del(message, MCP_IDEMPOTENCY_KEY);
		if (key != NULL && json_is_object(message))
			ok = json_object_set(message, MCP_IDEMPOTENCY_KEY, key) == 0;
	}
	return ok;
}

/* id is the Mcp-Session-Id header, which HTTP+SSE does not use. */
static bool parse_session_id(struct mcp_request *request, const struct http_head *head,
                             const struct http_text *id)
{
	if (request->legacy_sse)
		return legacy_sse_parse_session(head, &request->session.id);
	return session_id_parse(id->at, id->len, &request->session.id) == ST_OK;
}

static bool check_envelope(struct mcp_request *request, const struct http_head *head)
{
	const struct http_text *id = http_header(head, "mcp-session-id");
	const bool post = request->http_method == HTTP_METHOD_POST;

	if (request->http_method == HTTP_METHOD_GET && !request->legacy_sse &&
	    !http_accepts(head, "text/event-stream"))
		return request_reject(request, 406, RPC_REJECTED,
		                      "Not Acceptable: Accept must include text/event-stream");
	if (post && !request->legacy_sse && !check_version_header(request, head))
		return false;
	request->has_session_id = request->legacy_sse ? post : id != NULL;
	if (request->has_session_id && !parse_session_id(request, head, id))
		return reject_unknown_session(request);
	request->session.id = endpoint_map_session_id(
	    request->gateway, request_endpoint_name(request), &request->session.id);
	if (post && request->has_session_id && !attach_idempotency_key(head, request->root))
		return request_reject(request, 400, RPC_REJECTED,
		                      "Bad Request: Idempotency-Key must be UTF-8");
	return true;
}

/* Another principal's session is indistinguishable from one that does not exist. */
static bool authorize(struct mcp_request *request)
{
	if (!request->has_session_id && (request->method->flags & METHOD_OPENS_SESSION) == 0)
		return request_reject(
		    request, 400, RPC_REJECTED,
		    "missing Mcp-Session-Id header: send initialize to create a session");
	if (request->read && (request->stored == NULL ||
	                      !mcp_session_decode(&request->session.id, *request->stored,
	                                          request->caller->principal, &request->session)))
		return reject_unknown_session(request);
	return true;
}

/* GET reads the session itself, because it responds to a failed read with a reconnection delay
 * instead of an error. DELETE is a conditional write. */
static bool start_read(struct mcp_request *request)
{
	if (!request->has_session_id || request->http_method != HTTP_METHOD_POST)
		return false;
	frontend_read_session(request->gateway->frontend, &request->lookup, &request->session.id,
	                      MCP_KEY_PREFIX, JOURNAL_HEADER_BYTES);
	return true;
}

/* Return whether a mutating request without a key is identical to a call that has no record of its
 * delivery. If so, *ret_stream is that call's journal. */
static bool matches_undelivered_call(const struct mcp_request *request, uint32_t *ret_stream)
{
	const bool may_be_brief =
	    frontend_state_version(request->gateway->frontend) >= STATE_VERSION_0_12;
	AUTO_BUF id = buf_with_limit(SIZE_MAX);

	if (request->entry == NULL || request->entry->read_only || request->stored == NULL ||
	    json_object_get(request->root, MCP_IDEMPOTENCY_KEY) != NULL)
		return false;
	rpc_put_value(&id, request->message.id);
	return buf_status(&id) == ST_OK &&
	       journal_awaits_delivery(*request->stored, buf_view(&id), may_be_brief) &&
	       journal_select_stream(*request->stored,
	                             gateway_json_digest(request->gateway, request->root), false,
	                             ret_stream);
}

/* A request that reads its session again once all deliveries of its predecessor are recorded. */
struct delivery_wait {
	struct delivery_inquiry inquiry;
	struct cleanup cleanup;
	struct mcp_request *request;
	uint32_t stream; /* of the predecessor's journal */
};

static void on_wait_abandoned(struct cleanup *cleanup)
{
	struct delivery_wait *wait = CONTAINER_OF(cleanup, struct delivery_wait, cleanup);

	delivery_inquiry_cancel(&wait->inquiry);
	free(wait);
}

static void on_deliveries_recorded(struct delivery_inquiry *inquiry, bool is_running)
{
	struct delivery_wait *wait = CONTAINER_OF(inquiry, struct delivery_wait, inquiry);

	if (is_running)
		wait->request->resent_stream = wait->stream;
	wait->request->cleanup = NULL;
	(void)start_read(wait->request);
	free(wait);
}

static void await_deliveries(struct mcp_request *request, uint32_t stream)
{
	struct delivery_wait *wait = xcalloc(1, sizeof *wait);

	wait->inquiry.on_done = on_deliveries_recorded;
	wait->cleanup.run = on_wait_abandoned;
	wait->request = request;
	wait->stream = stream;
	request->cleanup = &wait->cleanup;
	request->has_inquired = true;
	delivery_inquiry_start(request->gateway, &wait->inquiry, &request->session.id, stream);
}

/* A request that matches an undelivered call is a resend, unless the record of that delivery is
 * still on its way into the log. A read after a barrier finds a record that has reached the leader,
 * as it usually has. Otherwise the other nodes are asked. */
static bool repeat_read(struct mcp_request *request)
{
	uint32_t stream;

	if (request->has_inquired || !matches_undelivered_call(request, &stream))
		return false;
	if (request->lookup.barrier) {
		await_deliveries(request, stream);
		return true;
	}
	request->lookup.barrier = true;
	return start_read(request);
}

static void send_unresolved(const struct mcp_request *request, struct response *response)
{
	response_send_error(response, 200, request->message.id, request->unresolved_code,
	                    request->unresolved_reason);
}

static bool prepare_call(struct mcp_request *request, struct response *response,
                         uint32_t *ret_stream)
{
	const bool has_key = json_object_get(request->root, MCP_IDEMPOTENCY_KEY) != NULL;
	struct sse_event_id position = {.stream = request->resent_stream, .progress = -1};

	response->task = session_tasks_requested(request) ? TASKS_CREATE : TASKS_NONE;
	journal_evict(request->gateway, &request->session, response->principal, request->stored);
	/* The tool may have become read-only since the call that this request repeats. */
	if (request->resent_stream != 0 ||
	    ((!request->entry->read_only || journal_has_unsettled_mutation(*request->stored)) &&
	     journal_select_stream(*request->stored,
	                           gateway_json_digest(request->gateway, request->root), has_key,
	                           &position.stream))) {
		response_resume_call(response, &request->session, &position,
		                     json_object_get(request->root, "id"));
		return false;
	}
	*ret_stream = request->entry->read_only ? 0 : position.stream;
	return true;
}

const struct protocol_ops session_based_ops = {
    .versions = METHOD_SESSION_BASED,
    .unknown_method_status = 200,
    .check_envelope = check_envelope,
    .authorize = authorize,
    .start_read = start_read,
    .repeat_read = repeat_read,
    .send_unresolved = send_unresolved,
    .prepare_call = prepare_call,
};
