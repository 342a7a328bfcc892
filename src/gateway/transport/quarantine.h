/* Rejects the requests that the node's quarantine (lib/base/quarantine.h) applies to. Functions
 * that admit a request return false if they have sent a response. HTTP thread only. */
#ifndef GATEWAY_TRANSPORT_QUARANTINE_H
#define GATEWAY_TRANSPORT_QUARANTINE_H

struct mcp_request;

/* Admit an authenticated request unless its user is in quarantine. Its body is not read. */
bool quarantine_admit_user(struct mcp_request *request);

/* Admit a resolved and authorized request unless the node refuses its upstream or instance. */
bool quarantine_admit_target(struct mcp_request *request);

#endif
