/* The `home` commands of erlmcp-admin. They work on the local upstream_home_dir in their own
 * process, so that a large or hung directory cannot stall the node. */
#ifndef NODE_FEATURE_HOMES_COMMANDS_H
#define NODE_FEATURE_HOMES_COMMANDS_H

#include "node/cli/cli.h"

/* The table of the commands. */
extern const struct cli_command home_commands[];

#endif
