/* HTTP request headers for MCP, including those that mirror fields of the JSON-RPC body (MCP
 * 2026-07-28, Streamable HTTP, "Request Metadata"). */
#ifndef MCP_HEADERS_H
#define MCP_HEADERS_H

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "mcp/jsonrpc.h"

/* Return true if value can be sent in a header without encoding: it is printable ASCII, has no
 * leading or trailing space, and does not start with "=?base64?". */
bool mcp_header_value_is_safe(const char *value);
/* Append value to b, Base64-encoding it if it is empty or not safe in a header (MCP 2026-07-28,
 * Streamable HTTP, "Value Encoding"). No two values yield the same text. */
void mcp_header_append_value(struct buf *b, const char *value);
/* Append "Name: value\n" to b, with the value encoded in the same way. */
void mcp_header_append(struct buf *b, const char *name, const char *value);
/* Return true if the message's method requires an Mcp-Name header. If so, *ret is the name, URI or
 * task ID borrowed from its params, or NULL if that is missing. */
bool mcp_requires_name_header(const struct rpc_message *message, const char **ret);
/* Update tools, the map for mcp_header_append_metadata(), from a tools/list result, which may be
 * opaque or NULL. Only tools with x-mcp-header arguments are kept. */
void mcp_header_index_tools(json_t *tools, const json_t *result);
/* Add one borrowed definition in the same way, unless `tools` already has its name. */
void mcp_header_index_tool(json_t *tools, json_t *tool);
/* Append the headers that MCP 2026-07-28 requires for a request: MCP-Protocol-Version, Mcp-Method
 * and, where applicable, Mcp-Name and Mcp-Param headers. tools maps tool names to their definitions
 * from tools/list. */
void mcp_header_append_metadata(struct buf *b, const struct rpc_message *message,
                                const json_t *tools);
/* Return a new schema with only the properties, at any depth, that x-mcp-header marks with a valid
 * name, and only their types and marks. Returns NULL if there is none. */
json_t *mcp_header_schema(const json_t *schema);
/* Store in *ret the Mcp-Param headers of a call: an array of {"name", "value"}, without the prefix
 * in the name, or NULL if the tool has none. Only strings, numbers and booleans get a header.
 * arguments may be opaque or NULL. Returns false if an object that holds such an argument has too
 * many members, or a duplicate key, which would make the header ambiguous. The caller releases
 * *ret in any case. */
bool mcp_header_params(const json_t *tool, json_t *arguments, json_t **ret);

#endif
