/* `erlmcp-admin explain`: reports why a node is in its current state. */
#ifndef CMD_ADMIN_EXPLAIN_H
#define CMD_ADMIN_EXPLAIN_H

#include "lib/base/buf.h"

struct cli;

/* Run `erlmcp-admin explain [NODE] [--json]`, which prints why a node is in its current state.
 * Returns the process exit code. */
int explain_command(struct cli *c);

/* Fetch the JSON explanation of a node's state, from the local node if node is NULL. On CLI_OK,
 * *ret holds the response and the caller must buf_close() it. Otherwise prints an error and returns
 * the exit code. */
int explain_fetch(struct cli *c, const char *node, struct buf *ret);

#endif
