/* Sets up the node's HTTP port, which serves MCP, metrics and health checks. See
 * doc/reference/http.md. */
#ifndef NODE_HTTP_ENDPOINT_H
#define NODE_HTTP_ENDPOINT_H

#include <stdbool.h>

struct node;

/* Create the MCP gateway and start the HTTP server, unless http_port is 0. Logs an error and
 * returns false if the MCP catalog cannot be loaded or the dashboard cannot be allocated. Failure
 * to listen only logs a warning, and the node continues without HTTP. */
bool node_open_http(struct node *n);
/* Free the MCP gateway, its catalog and providers, and the dashboard. Call only after the HTTP
 * frontend has been freed. */
void node_close_mcp(struct node *n);

#endif
