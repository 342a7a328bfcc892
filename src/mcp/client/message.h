/* JSON-RPC messages as they pass between an MCP client and its transport. Each travels with its
 * decoded form, so that no message is parsed twice. */
#ifndef MCP_CLIENT_MESSAGE_H
#define MCP_CLIENT_MESSAGE_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "mcp/jsonrpc.h"
#include "mcp/outline.h"

/* A message for the server. All pointers are borrowed; the transport copies what it keeps. */
struct mcp_outgoing {
	/* The serialized message. On stdio it must end with a newline, which HTTP omits. */
	struct bytes_view text;
	struct rpc_message rpc; /* kind, method, id and params of `text` */
	/* Nonzero number by which the transport refers to this request; 0 for other messages. */
	uint64_t request_id;
	/* When the sender stops waiting for the response, in monotonic time; 0 if unknown. */
	int64_t deadline_ms;
	/* A tools/call without side effects. It may be resent after it reached the server. */
	bool read_only;
	bool is_extension; /* its method is unknown, so it counts as mutating */
	/* Additional HTTP headers, one "Name: value\n" line each, or NULL. Ignored on stdio. */
	const char *headers;
};

/* A message from the server. All pointers are borrowed. */
struct mcp_incoming {
	struct bytes_view text; /* without a line terminator */
	json_t *value;          /* result of rpc_parse(text); NULL if not parsed or invalid */
	uint64_t origin_id;     /* request_id of the request whose HTTP response carried it, or 0 */
	/* Set instead of text if the message exceeded MCP_CLIENT_LINE_MAX and was discarded. */
	struct rpc_outline *oversized;
};

#endif
