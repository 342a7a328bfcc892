/* Shows a node's status (node/status_json.h) to a person: verdict first, 80 columns. */
#ifndef CLI_STATUS_H
#define CLI_STATUS_H

#include <stdbool.h>
#include <stdio.h>

#include "base/buf.h"

/* Colour only on terminals, and not where NO_COLOR asks for none. */
bool show_colour(FILE *to);

/* True when the status says that the node serves and its HTTP thread is not stalled. */
bool show_serving(const struct buf *json);
/* True when the status says that the HTTP thread of any reachable member is stalled. */
bool show_any_stalled(const struct buf *json);

/* Print the verdict and the members, or everything, on standard output. Returns what
 * show_serving() does. */
bool show_summary(const struct buf *json, bool colour);
bool show_cluster(const struct buf *json, bool colour);

/* The same texts into a buffer, for tests. ST_MALFORMED: not a status. */
CHECKED enum status show_text(const struct buf *json, bool colour, bool everything, struct buf *b);

#endif
