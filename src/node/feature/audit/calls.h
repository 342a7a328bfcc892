/* The `erlmcp-admin calls` command: lists the recent calls and denials of all nodes. */
#ifndef NODE_FEATURE_AUDIT_CALLS_H
#define NODE_FEATURE_AUDIT_CALLS_H

#include "node/cli/cli.h"

/* A table with that command and `erlmcp-admin usage`. */
extern const struct cli_command calls_commands[];

#endif
