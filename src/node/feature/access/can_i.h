/* The `erlmcp-admin can-i` command: explains an authorization decision of the local node. */
#ifndef NODE_FEATURE_ACCESS_CAN_I_H
#define NODE_FEATURE_ACCESS_CAN_I_H

#include "node/cli/cli.h"

/* A table with that command. */
extern const struct cli_command can_i_commands[];

#endif
