/* Decides whether a report over records that each node keeps for itself may lack some. No I/O.
 *
 * A node cannot tell from its own disk that the disk is new, and a removed member cannot speak at
 * all. The cluster therefore remembers since when each name has kept records, and when members left
 * (node/recorder/keepers.h). A node has a gap if what it keeps today begins later than that. The
 * rule is the same for a replaced disk, a restore, rotation, and memory that a restart has emptied.
 * The report itself must add the members that do not respond. All times are Unix times. */
#ifndef TELEMETRY_AUDIT_GAP_H
#define TELEMETRY_AUDIT_GAP_H

#include <stdint.h>

#include "lib/base/json.h"

enum { RECORD_KEEPER_NAME_SIZE = 256, RECORD_GAP_TEXT_SIZE = 400 };

/* The times of the first and the last record that a node has dropped, or 0 if there is none. */
struct dropped_period {
	int64_t first_ms;
	int64_t last_ms;
};

/* What the cluster remembers, as one node sees it. A zeroed value means that it does not know. */
struct record_history {
	int64_t first_ms;              /* since when a node of this name has kept records */
	struct dropped_period dropped; /* by that node, from its audit log */
	int64_t removed_ms;            /* when the latest former member left, or 0 */
	char removed[RECORD_KEEPER_NAME_SIZE];
	unsigned n_members;
};

/* The latest loss of records. A report whose period starts at before_ms or later is not affected.
 */
struct record_gap {
	int64_t before_ms; /* 0 if nothing was lost */
	char why[RECORD_GAP_TEXT_SIZE];
};

/* Return the gap of a node that has all of its own records from kept_since_ms on. */
struct record_gap record_gap_find(const struct record_history *history, const char *node,
                                  int64_t kept_since_ms);

/* Replace *gap with a loss before before_ms, if that is later. Its text is "SUBJECT WHAT TIME". */
void record_gap_extend(struct record_gap *gap, int64_t before_ms, const char *subject,
                       const char *what);

/* Return a gap as a new object {"missing": TEXT, "before_ms": TIME}. Nodes add it to their records
 * if a query has "gaps": true. */
json_t *record_gap_encode(const struct record_gap *gap);

#endif
