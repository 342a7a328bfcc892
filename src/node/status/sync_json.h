/* Renders replication progress as JSON for erlmcp-admin. See doc/operations/consistency.md. */
#ifndef NODE_STATUS_SYNC_JSON_H
#define NODE_STATUS_SYNC_JSON_H

#include "lib/base/buf.h"

struct sync_report;

/* Append the replication progress of all members to b as one JSON object followed by a newline.
 * Performs no I/O. An allocation failure sets the buffer's status to ST_NOMEM. */
void sync_json(const struct sync_report *r, struct buf *b);

#endif
