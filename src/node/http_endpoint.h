/* Sets up the node's HTTP port, which serves MCP, metrics and health checks. See
 * doc/reference/http.md. */
#ifndef NODE_HTTP_ENDPOINT_H
#define NODE_HTTP_ENDPOINT_H

struct node;

/* Start the features and the HTTP server, unless http_port is 0. Logs an error and returns false on
 * failure, except that a busy port is only a warning unless n->http_required is set. */
bool node_open_http(struct node *n);
/* Stop the features and free the upstreams. Call only after the HTTP frontend has been freed. */
void node_close_mcp(struct node *n);

#endif
