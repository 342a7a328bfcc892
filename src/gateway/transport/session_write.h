/* MCP requests that modify a session. The response is sent once a quorum has committed the
 * change. */
#ifndef GATEWAY_TRANSPORT_SESSION_WRITE_H
#define GATEWAY_TRANSPORT_SESSION_WRITE_H

#include <stdint.h>

#include <jansson.h>

struct gateway;
struct journal_event;
struct mcp_session;
struct rpc_message;
struct session_id;

/* Handle `initialize`: create a session owned by principal, and respond with its Mcp-Session-Id
 * once it is committed. */
void gateway_handle_initialize(struct gateway *gw, uint64_t connection,
                               const struct rpc_message *message, const char *principal,
                               const char *endpoint);

/* Handle DELETE /mcp: delete the session given by Mcp-Session-Id. Responds with 404 if it does not
 * exist or belongs to another principal. */
void gateway_handle_delete(struct gateway *gw, uint64_t connection,
                           const struct session_id *session, const char *principal);

/* Handle logging/setLevel: store the level in the session and respond once it is committed. */
void gateway_handle_set_level(struct gateway *gw, uint64_t connection, const struct mcp_session *s,
                              const struct rpc_message *message);

/* Handle `initialize` from a legacy SSE client, whose session already exists. Stores the client's
 * capabilities and responds once they are committed. */
void gateway_handle_legacy_initialize(struct gateway *gw, uint64_t connection,
                                      const struct mcp_session *s,
                                      const struct rpc_message *message);

/* Append e to a call's journal on behalf of a client. Once it is committed, respond with an empty
 * result for JSON-RPC request id, or with 202 if id is NULL. */
void gateway_append_client_event(struct gateway *gw, uint64_t connection,
                                 const struct session_id *session, uint32_t stream,
                                 const struct journal_event *e, const json_t *id);

#endif
