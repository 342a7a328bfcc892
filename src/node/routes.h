/* The routes of a node's HTTP port. */
#ifndef NODE_ROUTES_H
#define NODE_ROUTES_H

#include "frontend/frontend.h"

/* The node's HTTP routing table, terminated by an entry with a NULL path. */
extern const struct route node_routes[];

#endif
