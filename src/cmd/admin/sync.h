/* `erlmcp-admin cluster sync`: reports each member's replication and snapshot transfer progress. */
#ifndef CMD_ADMIN_SYNC_H
#define CMD_ADMIN_SYNC_H

#include "lib/base/buf.h"

struct cli;

/* Run `erlmcp-admin cluster sync`, which prints replication progress. --watch runs until all
 * members are in sync, --json prints the node's raw report, and --full runs a consistency check
 * first. Returns the exit code: 0 if all members are in sync, 1 if not, and 2 if the local node
 * cannot be queried. */
int sync_command(struct cli *c);

/* Render a `cluster sync` JSON report into the empty buffer b as one line that lists the lagging
 * members, with a progress bar for each snapshot transfer. Returns ST_MALFORMED for an invalid
 * report, otherwise the status of b. */
CHECKED enum status sync_render_progress(const struct buf *json, struct buf *b);

/* Render a `cluster sync` JSON report as a table of each member's replication progress, and append
 * it to b. Returns ST_MALFORMED for an invalid report, otherwise the status of b. */
CHECKED enum status sync_render_table(const struct buf *json, struct buf *b);

#endif
