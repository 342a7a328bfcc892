/* The node's side of `erlmcp-admin upstreams restart`. */
#ifndef NODE_FEATURE_MCP_RESTART_H
#define NODE_FEATURE_MCP_RESTART_H

#include "node/api/api.h"

struct frontend_request;

/* For the feature's descriptor. */
extern const struct api_entry restart_functions[];

/* Handle TO_FRONTEND_RESTART_SERVER, whose payload is a name. The reply is empty, or else why the
 * node skips that entry. Its status is ST_NOT_FOUND if there is no such entry. HTTP thread only. */
void restart_on_request(struct frontend_request *request);

#endif
