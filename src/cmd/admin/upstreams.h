/* `erlmcp-admin upstreams`: how the MCP servers of others are, at every node. */
#ifndef CMD_ADMIN_UPSTREAMS_H
#define CMD_ADMIN_UPSTREAMS_H

#include <jansson.h>
#include <stdbool.h>

#include "base/buf.h"

struct cli;

int upstreams_show(struct cli *c, int argc, char **argv);

/* told: {NODE: [...], ...}, each as node/upstreams_json.h has it; null: the node does not answer.
 * Appends the page. False: one of them does not work somewhere. */
bool upstreams_text(json_t *told, bool colour, struct buf *b);

#endif
