/* Sessionless requests (MCP 2026-07-28). */
#ifndef GATEWAY_TRANSPORT_SESSIONLESS_H
#define GATEWAY_TRANSPORT_SESSIONLESS_H

#include <stdint.h>

#include "gateway/core/session.h"
#include "lib/base/json.h"
#include "mcp/resume_token.h"

struct http_head;
struct response;
struct rpc_message;

/* Return whether a request is sessionless: it has a protocol version in its _meta, or its
 * MCP-Protocol-Version header is 2026-07-28. */
bool is_sessionless_request(const struct http_head *head, const struct rpc_message *message);

/* Return the ID of the session that holds the journal that a resume token refers to. */
static inline struct session_id sessionless_token_session(const struct resume_token *token)
{
	struct session_id session;

	memcpy(session.bytes, token->session, sizeof session.bytes);
	return session;
}

/* Continue a sessionless call from a verified requestState or task ID. Reads the token's session
 * asynchronously, then attaches the response to the call or sends it the task's status. Copies
 * client and token. Errors are sent to the response. */
void sessionless_resume(struct response *response, const struct mcp_session *client,
                        const struct resume_token *token);

/* Reject a sessionless request with HTTP 400 because the client did not declare the capabilities
 * listed in `required`. Takes ownership of `required` and frees the response. */
void sessionless_send_capability_error(struct response *response, json_t *required);

/* Handle subscriptions/listen: stream the requested change notifications on the response. */
void sessionless_listen(struct response *response, const struct rpc_message *message);

/* Handle server/discover and release the response. */
void sessionless_discover(struct response *response);

#endif
