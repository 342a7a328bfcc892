/* The `erlmcp-admin upstreams` command: shows the state of each upstream MCP server on every
 * node. */
#ifndef CMD_ADMIN_UPSTREAMS_H
#define CMD_ADMIN_UPSTREAMS_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

struct cli;

/* Run `erlmcp-admin upstreams [--json]`: query all members and print the state of their upstreams.
 * Returns a CLI_* exit code, CLI_FAILED if an upstream has failed, the configuration is invalid or
 * differs between nodes, or no node responded.
 *
 * With `update UPSTREAM`, have all members reinstall its package, and wait for them. With
 * `restart UPSTREAM`, have them replace its processes. Returns
 * CLI_FAILED unless all succeed. */
int upstreams_show(struct cli *c);

#endif
