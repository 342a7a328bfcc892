/* Collects diagnostics from a running node for `erlmcp-admin explain` and `erlmcp-admin
 * timeline`. */
#ifndef NODE_STATUS_EXPLAIN_H
#define NODE_STATUS_EXPLAIN_H

#include <stdint.h>

#include "lib/base/buf.h"

struct core_event;
struct node;

/* Save the cluster state transition ev and the inputs that caused it, for `erlmcp-admin explain`.
 * Call immediately after the transition. */
void node_save_transition(struct node *n, const struct core_event *ev);

/* Append a JSON explanation of the node's current cluster state to b; see explain_json(). Sets the
 * status of b to ST_NOMEM if allocation fails. */
void node_explain_json(struct node *n, struct buf *b);

/* Append the input for `erlmcp-admin timeline` to b: a JSON line with the node's name and clocks,
 * then the flight recorder events since since_ms (Unix time). Returns false if the events cannot be
 * read or appended. */
bool node_dump_flight_recorder(struct node *n, int64_t since_ms, struct buf *b);

#endif
