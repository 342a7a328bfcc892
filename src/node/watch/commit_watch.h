/* Detects a stalled commit index and reports it to the flight recorder. Writes can stall on a
 * serving node if too few members are persisting log entries. */
#ifndef NODE_WATCH_COMMIT_WATCH_H
#define NODE_WATCH_COMMIT_WATCH_H

#include <stdint.h>

/* State for detecting that the Raft commit index has stopped advancing while entries are
 * pending. */
struct commit_watch {
	uint64_t commit;          /* commit index at the last check */
	unsigned stalled_checks;  /* consecutive checks with pending entries and no progress */
	int64_t stalled_since_us; /* time of the first stalled check */
};

struct node;

/* Record a flight recorder event when the commit index has been stalled for one second, and another
 * when the stall ends. Call after each periodic refresh of the node's cluster status. */
void commit_watch_check(struct node *n, int64_t now_us);

#endif
