/* Headers of requests to MCP servers, and those that say what a body does: MCP 2026-07-28,
 * Streamable HTTP, "Request Metadata". */
#ifndef MCP_HEADERS_H
#define MCP_HEADERS_H

#include <stdbool.h>

#include <jansson.h>

#include "base/buf.h"
#include "mcp/jsonrpc.h"

/* Can this be a header's value as it is? */
bool head_is_plain(const char *value);
/* Append "Name: value\n"; what is not plain is encoded: MCP 2026-07-28, Streamable HTTP, "Value
 * Encoding". */
void head_put(struct buf *b, const char *name, const char *value);
/* Must its header Mcp-Name say what it is about? ret: that; NULL: the body does not. */
bool head_is_named(const struct rpc_message *message, const char **ret);
/* What has to be said of a request of 2026-07-28. tools: by name, as tools/list told them. */
void head_put_message(struct buf *b, const struct rpc_message *message, const json_t *tools);

#endif
