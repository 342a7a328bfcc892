/* Pipeline operations for the protocol versions that have sessions, MCP 2024-11-05 through
 * 2025-11-25. */
#include "gateway/call/eviction.h"
#include "gateway/call/journal.h"
#include "gateway/call/journal_index.h"
#include "gateway/call/speculation.h"
#include "gateway/catalog/endpoint.h"
#include "gateway/core/digest.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/transport/legacy_sse.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "gateway/transport/subscriber.h"

static bool reject_unknown_session(struct mcp_request *rq)
{
	return request_reject(rq, 404, RPC_SESSION_NOT_FOUND, "Session not found");
}

/* MCP-Protocol-Version is optional, because the session stores the negotiated version. */
static bool check_version_header(struct mcp_request *rq, const struct http_head *head)
{
	const struct http_text *version = http_header(head, "mcp-protocol-version");

	return version == NULL ||
	       mcp_version_parse(version->at, version->len) != MCP_VERSION_NONE ||
	       request_reject(rq, 400, RPC_REJECTED,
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
	json_t *key = header == NULL ? NULL : json_stringn(header->at, header->len);
	const size_t count = json_is_array(root) ? json_array_size(root) : 1;
	bool ok = header == NULL || key != NULL;

	for (size_t i = 0; ok && i < count; i++) {
		json_t *message = json_is_array(root) ? json_array_get(root, i) : root;

		(void)json_object_del(message, MCP_IDEMPOTENCY_KEY);
		if (key != NULL && json_is_object(message))
			ok = json_object_set(message, MCP_IDEMPOTENCY_KEY, key) == 0;
	}
	json_decref(key);
	return ok;
}

static bool check_envelope(struct mcp_request *rq, const struct http_head *head)
{
	const struct http_text *id = http_header(head, "mcp-session-id");
	const bool post = rq->http_method == HTTP_METHOD_POST;

	if (rq->http_method == HTTP_METHOD_GET && !rq->legacy_sse &&
	    !http_accepts(head, "text/event-stream"))
		return request_reject(rq, 406, RPC_REJECTED,
		                      "Not Acceptable: Accept must include text/event-stream");
	if (post && !rq->legacy_sse && !check_version_header(rq, head))
		return false;
	rq->has_session_id = rq->legacy_sse ? post : id != NULL;
	if (rq->has_session_id &&
	    !(rq->legacy_sse ? legacy_sse_parse_session(head, &rq->session.id)
	                     : session_id_parse(id->at, id->len, &rq->session.id) == ST_OK))
		return reject_unknown_session(rq);
	rq->session.id = endpoint_map_session_id(rq->gateway, rq->endpoint, &rq->session.id);
	if (post && rq->has_session_id && !attach_idempotency_key(head, rq->root))
		return request_reject(rq, 400, RPC_REJECTED,
		                      "Bad Request: Idempotency-Key must be UTF-8");
	return true;
}

/* Another principal's session is indistinguishable from one that does not exist. */
static bool authorize(struct mcp_request *rq)
{
	if (!rq->has_session_id && (rq->method->flags & METHOD_OPENS_SESSION) == 0)
		return request_reject(
		    rq, 400, RPC_REJECTED,
		    "missing Mcp-Session-Id header: send initialize to create a session");
	if (rq->read &&
	    (rq->stored == NULL || !mcp_session_decode(&rq->session.id, *rq->stored,
	                                               rq->caller->principal, &rq->session)))
		return reject_unknown_session(rq);
	return true;
}

/* GET reads the session itself, because it responds to a failed read with a reconnection delay
 * instead of an error. DELETE is a conditional write. */
static bool start_read(struct mcp_request *rq)
{
	if (!rq->has_session_id || rq->http_method != HTTP_METHOD_POST)
		return false;
	frontend_read_session(rq->gateway->frontend, &rq->lookup, &rq->session.id, MCP_KEY_PREFIX,
	                      JOURNAL_HEADER_BYTES);
	return true;
}

static void send_unresolved(const struct mcp_request *rq, struct response *r)
{
	response_send_error(r, 200, rq->message.id, rq->unresolved_code, rq->unresolved_reason);
}

static bool prepare_call(struct mcp_request *rq, struct response *r, uint32_t *ret_stream)
{
	const bool has_key = json_object_get(rq->root, MCP_IDEMPOTENCY_KEY) != NULL;
	struct sse_event_id position = {.progress = -1};

	journal_evict(rq->gateway, &rq->session, r->principal, rq->stored);
	if (speculation_confirm(&rq->speculation, response_subscriber(r), &rq->session, rq->stored))
		return false;
	if (!rq->entry->read_only &&
	    journal_select_stream(*rq->stored, gateway_json_digest(rq->gateway, rq->root), has_key,
	                          &position.stream)) {
		response_resume_call(r, &rq->session, &position);
		return false;
	}
	*ret_stream = position.stream;
	return true;
}

const struct protocol_ops session_based_ops = {
    .versions = METHOD_SESSION_BASED,
    .unknown_method_status = 200,
    .check_envelope = check_envelope,
    .authorize = authorize,
    .start_read = start_read,
    .send_unresolved = send_unresolved,
    .prepare_call = prepare_call,
};
