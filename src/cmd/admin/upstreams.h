/* The `erlmcp-admin upstreams` command: shows the state of each upstream MCP server on every
 * node. */
#ifndef CMD_ADMIN_UPSTREAMS_H
#define CMD_ADMIN_UPSTREAMS_H

#include <jansson.h>
#include <stdbool.h>

#include "lib/base/buf.h"

struct cli;

/* Run `erlmcp-admin upstreams [--json]`: query all members and print the state of their upstreams.
 * Returns a CLI_* exit code, CLI_FAILED if an upstream has failed, the configuration is invalid or
 * differs between nodes, or no node responded.
 *
 * With `update UPSTREAM`, have all members reinstall its package, and wait for them. Returns
 * CLI_FAILED unless all succeed. */
int upstreams_show(struct cli *c, int argc, char **argv);

/* Append a human-readable report of all upstreams to b. by_node maps each node name to its array of
 * upstreams (format: node/upstreams_json.h), or to null if the node did not respond. Returns false
 * if an upstream has failed on any node, or if no node responded. */
bool upstreams_format_report(json_t *by_node, bool color, struct buf *b);

#endif
