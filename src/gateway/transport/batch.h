/* The response to a JSON-RPC batch (MCP 2025-03-26, "Sending Messages to the Server"). */
#ifndef GATEWAY_TRANSPORT_BATCH_H
#define GATEWAY_TRANSPORT_BATCH_H

#include <stddef.h>

#include "lib/base/status.h"

struct mcp_request;
struct response_sink;

/* Prepare to respond to a batch of n messages, and store one sink per message in ret_sinks. What
 * they receive is combined into the response to the request. */
void batch_open(struct mcp_request *request, size_t n, struct response_sink **ret_sinks);

#endif
