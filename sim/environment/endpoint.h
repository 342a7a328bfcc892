/* MCP on a simulated process: what node/http_endpoint.c does in production. */
#ifndef SIM_ENVIRONMENT_ENDPOINT_H
#define SIM_ENVIRONMENT_ENDPOINT_H

#include "sim/world.h"

/* When the process starts, in worlds that have MCP clients; its replica is there. */
void endpoint_open(struct node *node);
/* The replica's loop turned, and has to do so again by then, on the process's clock. */
void endpoint_turned(struct node *node, int64_t due_us);
/* The process is gone; its replica has closed, and is not freed yet. */
void endpoint_close(struct node *node);

#endif
