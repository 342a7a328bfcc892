#ifndef NODE_OPERATOR_TOOLS_H
#define NODE_OPERATOR_TOOLS_H

#include "provider/exec_config.h"

struct node;

/* Add those that its configuration allows to what MCP clients find. ST_NOMEM. */
CHECKED enum status operator_tools_add(const struct node *n, char why[PROGRAMS_WHY_MAX]);

#endif
