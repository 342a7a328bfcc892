/* MCP tools that give an agent the same status reports on this node as erlmcp-admin.
 *
 * Reports are generated on the replica's event loop, and many agents may request them at once
 * during an incident. Each tool therefore has at most one query in flight, and all calls that
 * arrive in the meantime share the next one. No caller receives a report that predates its
 * request. */
#ifndef GATEWAY_CATALOG_ADMIN_TOOLS_H
#define GATEWAY_CATALOG_ADMIN_TOOLS_H

#include "lib/base/status.h"

struct admin_tools;
struct gateway;

/* Add the tools erlmcp_status and erlmcp_explain to the catalog. On success, the caller releases
 * *ret with free(). Returns ST_NOMEM if out of memory. */
CHECKED enum status admin_tools_open(struct gateway *gw, struct admin_tools **ret);

#endif
