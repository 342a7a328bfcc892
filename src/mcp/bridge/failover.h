/* Node selection for the bridge. It sits between the MCP HTTP transport and the network: requests
 * go to one node for as long as it is available, and then fail over to the next. /readyz probes
 * detect nodes that hang or recover. The transport decides what may be retried. */
#ifndef MCP_BRIDGE_FAILOVER_H
#define MCP_BRIDGE_FAILOVER_H

#include "lib/base/buf.h"
#include "mcp/bridge/bridge.h"
#include "mcp/client/http.h"

struct failover;

/* Create the node list and its transport from a copy of config. Node failures are appended as lines
 * to `warnings`, which must outlive the result. Errors are those of bridge_new(). */
CHECKED enum status failover_new(const struct bridge_config *config, int64_t now_ms,
                                 struct buf *warnings, struct failover **ret);
/* Free the node list and its transport. Accepts NULL. */
void failover_free(struct failover *f);

/* See bridge_set_token(). */
bool failover_set_token(struct failover *f, const char *token);

/* Return the transport, for sending messages. HTTP events, ticks and actions must pass through the
 * functions below instead. */
struct mcp_http *failover_transport(const struct failover *f);
/* Return the MCP URL of the node in use, for error messages. */
const char *failover_current_url(const struct failover *f);

/* Process the response headers of the HTTP request http_id. See mcp_http_on_headers(). */
void failover_on_headers(struct failover *f, int64_t now_ms, uint64_t http_id,
                         const struct mcp_http_headers *headers);
/* Process part of the response body of the HTTP request http_id. See mcp_http_on_body(). */
void failover_on_body(struct failover *f, int64_t now_ms, uint64_t http_id, const void *bytes,
                      size_t len);
/* Report that the HTTP request http_id has finished. See mcp_http_on_complete(). */
void failover_on_complete(struct failover *f, int64_t now_ms, uint64_t http_id, const char *failure,
                          bool sent);
/* Run the transport's timers, schedule probes, and leave nodes whose probe has timed out. */
void failover_tick(struct failover *f, int64_t now_ms);

/* Like mcp_http_next_action(), but HTTP requests have a node's URL and the Authorization header,
 * and include the probes. */
bool failover_next_action(struct failover *f, struct mcp_http_action *ret);

/* Call mcp_http_shut_down() and start deleting the session, trying each node at most once. */
void failover_shut_down(struct failover *f);
/* Return true if the deletion started by failover_shut_down() has not finished. */
bool failover_is_deleting_session(const struct failover *f);

#endif
