/* MCP requests that modify a session. The response is sent once a quorum has committed the
 * change. */
#ifndef GATEWAY_TRANSPORT_SESSION_WRITE_H
#define GATEWAY_TRANSPORT_SESSION_WRITE_H

#include <stdint.h>

#include "lib/base/json.h"

struct journal_event;
struct mcp_request;
struct session_id;

/* Handle `initialize`: create a session owned by the caller, and respond with its Mcp-Session-Id.
 * An HTTP+SSE client has its session already, so only its capabilities are stored. */
void handle_initialize(struct mcp_request *request);

/* Handle DELETE /mcp. Responds with 404 if the session does not exist or belongs to another
 * principal. */
void handle_delete(struct mcp_request *request);

/* Handle logging/setLevel. */
void handle_set_level(struct mcp_request *request);

/* Handle resources/subscribe or resources/unsubscribe, which also updates the upstream. */
void handle_subscribe(struct mcp_request *request);

/* Handle notifications/roots/list_changed by passing it on to the session's own instances. */
void handle_roots_changed(struct mcp_request *request);

/* Append e to a call's journal on behalf of a client. Once it is committed, respond with an empty
 * result for JSON-RPC request id, or with 202 if id is NULL. If e->sealed is set and this node has
 * no key, respond with 503 instead. */
void append_client_event(struct mcp_request *request, const struct session_id *session,
                         uint32_t stream, const struct journal_event *e, const json_t *id);

#endif
