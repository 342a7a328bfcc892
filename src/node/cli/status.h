/* Renders a node's JSON status (node/status/status_json.h) for an 80-column terminal, starting with
 * its overall state. */
#ifndef NODE_CLI_STATUS_H
#define NODE_CLI_STATUS_H

#include <stdio.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"

/* Return true if output to stream should be colored: it is a terminal and NO_COLOR is not set. */
bool cli_use_color(FILE *stream);

/* Return true if the JSON status reports that the node is ready, as /readyz does. */
bool cli_status_is_serving(const struct buf *json);
/* Return true if a parsed status, or one of its "members", has the state serving or degraded. Such
 * a node votes and has a current view of the cluster, even if it is not ready for clients. */
bool cli_status_has_quorum(const json_t *status);
/* Return true if the JSON status reports a stalled HTTP thread on any reachable member. */
bool cli_status_any_stalled(const struct buf *json);

/* Print the node's state, warnings and member table from its JSON status to stdout. Returns true if
 * the node is serving, as cli_status_is_serving() does. */
bool cli_status_print_summary(const struct buf *json, bool color);

/* Print the full cluster report from a JSON status to stdout, including quorum, Raft state,
 * connectivity and limits. Returns true if the node is serving. */
bool cli_status_print_cluster(const struct buf *json, bool color);

/* Render a JSON status into b: the full cluster report if detailed is true, otherwise the summary.
 * Returns ST_MALFORMED if json is not a status document. Exported for tests. */
CHECKED enum status cli_status_render(const struct buf *json, bool color, bool detailed,
                                      struct buf *b);

/* Return whether a node's status, or a member's report in it, has the alarm with this word. */
bool cli_status_has_alarm(const json_t *status, const char *word);

#endif
