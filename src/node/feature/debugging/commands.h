/* The commands `erlmcp-admin log-level` and `erlmcp-admin in-flight`. */
#ifndef NODE_FEATURE_DEBUGGING_COMMANDS_H
#define NODE_FEATURE_DEBUGGING_COMMANDS_H

#include "node/cli/cli.h"

/* How long a node waits for its HTTP thread to list the calls. The command waits longer, so that it
 * can tell a blocked thread from an unreachable node. */
enum { LISTING_TIMEOUT_US = 2000000 };

/* A table with both commands. */
extern const struct cli_command debugging_commands[];

#endif
