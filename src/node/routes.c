/* The paths of the HTTP port. Alone in its file, so that a program may have others. */
#include "node/routes.h"
#include "dashboard/dashboard.h"
#include "frontend/probes.h"
#include "gateway/gateway.h"

const struct route node_routes[] = {LIVE_ROUTES, MCP_ROUTES, PROBE_ROUTES, {.path = NULL}};
