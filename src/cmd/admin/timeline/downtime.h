/* Computes how long each node of a timeline did not serve requests. */
#ifndef CMD_ADMIN_TIMELINE_DOWNTIME_H
#define CMD_ADMIN_TIMELINE_DOWNTIME_H

#include <stddef.h>
#include <stdint.h>

struct incident;

/* The time in which one node was starting, syncing, fenced, paused or not running. It has no cause
 * attached, because one period can have several. */
struct downtime {
	int64_t total_us;
	bool ongoing; /* the node was not serving at the end of the timeline */
};

/* Return the downtime after s->since_ms of the node with the given index. The timeline must be
 * sorted. The result is zero for a node without events, whose downtime is unknown. */
struct downtime downtime_of_node(const struct incident *s, size_t node);

#endif
