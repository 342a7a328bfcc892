#ifndef NODE_OPERATOR_TOOLS_H
#define NODE_OPERATOR_TOOLS_H

#include "provider/exec_config.h"

struct node;

/* Add the admin tools that the node's configuration enables to its MCP catalog. Returns ST_NOMEM on
 * failure, with a message in errmsg. */
CHECKED enum status operator_tools_add(const struct node *n, char errmsg[EXEC_ERROR_MAX]);

#endif
