/* The MCP endpoint of a simulated process; the counterpart of node/http_endpoint.c. */
#ifndef SIM_ENVIRONMENT_ENDPOINT_H
#define SIM_ENVIRONMENT_ENDPOINT_H

#include "sim/world.h"

/* Start the MCP endpoint of a simulated node. Called at process start in runs with MCP clients,
 * after the replica has been created. */
void endpoint_open(struct node *node);
/* Return the node's gateway, or NULL if it has none. */
struct gateway *endpoint_gateway(const struct node *node);
/* Notify the endpoint that the replica's event loop completed an iteration. The next one is due by
 * due_us, on the process's clock. */
void endpoint_on_replica_iteration(struct node *node, int64_t due_us);
/* Request node->drain.phase from the endpoint, if any, with a deadline timeout_us from now. */
void endpoint_drain(struct node *node, int64_t timeout_us);
/* Close and free the node's MCP endpoint, if any, when its process exits. Call after the replica is
 * closed and before it is freed. */
void endpoint_close(struct node *node);

#endif
