/* `erlmcp-admin home list` and `home clear`. They ask the node only for its upstream_home_dir, and
 * work on that in their own process, so that a large or hung directory cannot stall the node. */
#ifndef NODE_FEATURE_HOMES_COMMANDS_H
#define NODE_FEATURE_HOMES_COMMANDS_H

#include "node/cli/cli.h"

/* Control requests. The first returns the directory, and the second audits the deletion of the home
 * that its argument describes. */
#define HOMES_DIRECTORY_REQUEST "home-directory"
#define HOMES_CLEARED_REQUEST   "home-cleared"

/* A table with both commands. */
extern const struct cli_command home_commands[];

#endif
