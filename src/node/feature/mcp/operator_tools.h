/* MCP admin tools that let an agent follow the runbooks. Each one runs the local erlmcp-admin or
 * erlmcp executable through the command provider. */
#ifndef NODE_FEATURE_MCP_OPERATOR_TOOLS_H
#define NODE_FEATURE_MCP_OPERATOR_TOOLS_H

#include <stdbool.h>

#include <jansson.h>

struct node_config;

/* Return the definitions of the read-only and of the mutating tools, as selected, in the format of
 * mcp_tools_file. Returns a new reference, or NULL if out of memory. */
json_t *operator_tools_define(const struct node_config *config, bool read_only, bool mutating);

#endif
