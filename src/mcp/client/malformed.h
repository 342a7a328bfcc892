/* Handling of server output that is not a valid JSON-RPC message, for mcp/client/client.c. It finds
 * the request that such output belongs to, so that neither side waits for a timeout. */
#ifndef MCP_CLIENT_MALFORMED_H
#define MCP_CLIENT_MALFORMED_H

#include "mcp/client/client.h"
#include "mcp/outline.h"

/* Handle a line that is not a JSON-RPC message because of `reason`. `root` is the parsed line, or
 * NULL if it is not JSON. */
void client_malformed_reject_line(struct mcp_client *c, int64_t now_ms, struct bytes_view line,
                                  const json_t *root, const char *reason);

/* Fail the request that an unusable message belongs to, or respond with an error if the message is
 * itself a request. Finishes `outline`, which has been fed the whole message. */
void client_malformed_reject_message(struct mcp_client *c, int64_t now_ms,
                                     struct rpc_outline *outline, const char *reason);

/* Fail the requests whose malformed response was not followed by a valid one in time. */
void client_malformed_tick(struct mcp_client *c, int64_t now_ms);

#endif
