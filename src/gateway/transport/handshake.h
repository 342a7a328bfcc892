/* How an endpoint describes itself to a client. */
#ifndef GATEWAY_TRANSPORT_HANDSHAKE_H
#define GATEWAY_TRANSPORT_HANDSHAKE_H

#include "lib/base/json.h"
#include "mcp/protocol.h"

struct mcp_request;

/* Build the result of `initialize` or server/discover for protocol version v. /mcp has the
 * instructions of the gateway and the upstreams that the caller may use, and /mcp/NAME describes
 * its upstream. Returns a new reference. */
json_t *handshake_result(const struct mcp_request *request, enum mcp_version v);

#endif
