/* The memory that a server makes its MCP client keep. */
#ifndef MCP_CLIENT_MEMORY_H
#define MCP_CLIENT_MEMORY_H

#include <stddef.h>
#include <stdint.h>

struct mcp_client;

/* Return the heap bytes that the client keeps of its server's messages: the handshake, unfinished
 * lists, and the state of calls and tasks. Events are not counted, so drain them first. */
size_t mcp_client_kept_bytes(const struct mcp_client *c);

/* Free the items of all unfinished lists, and return how many bytes they occupied. Each of those
 * lists fails when its next page arrives, and is retried like any failed list. */
size_t mcp_client_shed_lists(struct mcp_client *c);

/* Who waits for the response to a request. */
enum mcp_request_waiter {
	MCP_WAITER_NONE,   /* it has timed out, failed or been answered */
	MCP_WAITER_CLIENT, /* only the MCP client, as for a list or a canceled call's task */
	MCP_WAITER_CALL,
};

/* Return who waits for the request that was sent with this JSON-RPC ID. */
enum mcp_request_waiter mcp_client_request_waiter(struct mcp_client *c, uint64_t id);

#endif
