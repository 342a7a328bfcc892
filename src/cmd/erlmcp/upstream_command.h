/* The `-- COMMAND [ARGUMENT...]` form of `erlmcp serve`, `start`, `foreground` and `restart`. */
#ifndef CMD_ERLMCP_UPSTREAM_COMMAND_H
#define CMD_ERLMCP_UPSTREAM_COMMAND_H

#include "lib/base/json.h"

struct cli;

/* Build an "mcpServers" document with the command in c->args as its only server and no name prefix.
 * The caller owns *ret, which is NULL if there is no command. Returns CLI_OK, or CLI_USAGE after
 * printing an error. */
int upstream_command_parse(const struct cli *c, json_t **ret);

#endif
