/* The responses to MCP requests that do not pass authentication. */
#ifndef GATEWAY_TRANSPORT_CHALLENGE_H
#define GATEWAY_TRANSPORT_CHALLENGE_H

#include "gateway/auth/auth.h"

struct mcp_request;

/* Respond to a request that auth_check() has just denied, or to a CORS preflight request. */
void challenge_send_initial(struct mcp_request *request, enum auth_result result);

/* Reject a request because of its credential, for the reason in
 * request->auth. Not for subrequests. */
void challenge_send(struct mcp_request *request, enum auth_result result);

#endif
