/* The HTTP routing table. It has its own file so that another executable can link a different
 * one. */
#include "node/routes.h"
#include "dashboard/dashboard.h"
#include "frontend/probes.h"
#include "gateway/gateway.h"
#include "gateway/auth/oauth.h"

const struct route node_routes[] = {
    DASHBOARD_ROUTES, MCP_ROUTES, OAUTH_ROUTES, PROBE_ROUTES, {.path = NULL}};
