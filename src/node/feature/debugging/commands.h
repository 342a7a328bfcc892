/* The commands `erlmcp-admin log-level` and `erlmcp-admin in-flight`. */
#ifndef NODE_FEATURE_DEBUGGING_COMMANDS_H
#define NODE_FEATURE_DEBUGGING_COMMANDS_H

#include "node/cli/cli.h"

/* How long a node waits for its HTTP thread to list the calls. The command waits longer, so that it
 * can tell a blocked thread from an unreachable node. */
enum { LISTING_TIMEOUT_US = 2000000 };

/* A table with both commands. */
extern const struct cli_command debugging_commands[];

/* How long a command waits for a draining node before it calls debugging_print_awaited_calls(). */
enum { AWAITED_CALLS_DELAY_MS = 2500 };

/* Print the local node's unfinished calls to stderr, followed by the line `advice`. Prints nothing
 * if there are none or they cannot be listed. */
void debugging_print_awaited_calls(const struct cli *c, const char *advice);

#endif
