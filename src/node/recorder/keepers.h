/* Maintains the cluster's memory of who has kept records (telemetry/audit/gap.h). Main loop only.
 *
 * record_keepers_table maps the name of each present or former member to a JSON object with the
 * Unix times "first_ms", "dropped_first_ms", "dropped_last_ms" and "left_ms". A member writes its
 * own row when it first serves, when it returns, and at most once a minute while it drops records.
 * Any member sets "left_ms" in the row of a node that is no longer one. Nothing is written before
 * STATE_VERSION_0_11. */
#ifndef NODE_RECORDER_KEEPERS_H
#define NODE_RECORDER_KEEPERS_H

#include "telemetry/audit/gap.h"

struct node;

/* The state on one node. Zero it before use. */
struct record_keepers {
	struct record_history history; /* read-only; current within 100 ms */
	int64_t check_due_us;          /* set it to 0 when the state or members change */
	int64_t own_since_ms;          /* what this node alone knows of history.first_ms, or 0 */
	int64_t write_due_us;
	int64_t drops_due_us;
	bool writing;
};

/* Read this node's age from its flight recorder. Call it at startup; it blocks on disk I/O. */
void record_keepers_init(struct node *n);

/* Update the history, the gateway's copy of it, and the table, if that is due. Call it on every
 * loop iteration. now_us is monotonic time. */
void record_keepers_tick(struct node *n, int64_t now_us);

#endif
