/* Sessionless requests (MCP 2026-07-28). Each request carries its protocol version and client
 * capabilities.
 *
 * A call that needs client input is kept in the replicated store. The `requestState` token
 * identifies it, so the client can send its input responses to any node. The token is
 * authenticated: it is rejected if it was modified or is sent with a different request. */
#ifndef GATEWAY_TRANSPORT_MODERN_H
#define GATEWAY_TRANSPORT_MODERN_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "gateway/core/session.h"

#include "mcp/resume_token.h"

struct http_head;
struct response;
struct resume_token;
struct rpc_message;

/* Return whether a request is sessionless: it has a protocol version in its _meta, or its
 * MCP-Protocol-Version header is 2026-07-28. */
bool is_modern_request(const struct http_head *head, const struct rpc_message *message);

/* Complete a sessionless request and free r. text is the JSON-RPC response to the request that
 * started the call; it is sent with r's request ID instead. */
void modern_send_response(struct response *r, struct bytes_view text);

/* Send an "input_required" result to a sessionless client and free r. requests is the serialized
 * "inputRequests" object. The journal position (session, stream, event, input_number) is encoded in
 * "requestState", so that any node can resume the call. */
void modern_send_input_required(struct response *r, const struct session_id *session,
                                uint32_t stream, uint64_t event, uint32_t input_number,
                                struct bytes_view requests);

/* Cancel the session read that modern_resume() started for r, if any. Called when r is freed. */
void modern_cancel_resume(struct response *r);

/* Return the ID of the session that holds the journal that a resume token refers to. */
static inline struct session_id modern_token_session(const struct resume_token *token)
{
	struct session_id session;

	memcpy(session.bytes, token->session, sizeof session.bytes);
	return session;
}

/* Send result to a sessionless client, adding the fields that MCP 2026-07-28 requires in every
 * result. Takes ownership of result and frees r. */
void modern_send_result(struct response *r, json_t *result);

/* Continue a sessionless call from a verified requestState or task ID. Reads the token's session
 * asynchronously, then attaches r to the call or sends it the task's status. Copies client and
 * token. Errors are sent to r. */
void modern_resume(struct response *r, const struct mcp_session *client,
                   const struct resume_token *token);

/* Reject a sessionless request with HTTP 400 because the client did not declare the capabilities
 * listed in `required`. Takes ownership of `required` and frees r. */
void modern_send_capability_error(struct response *r, json_t *required);

#endif
