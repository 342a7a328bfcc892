/* Whether writes wait, for the flight recorder: a node may serve, and too few disks store. */
#ifndef NODE_COMMIT_WATCH_H
#define NODE_COMMIT_WATCH_H

#include <stdint.h>

struct commit_watch {
	uint64_t commit;  /* at the last look */
	unsigned looks;   /* in a row at which it stood still, with entries behind it */
	int64_t since_us; /* the first of these */
};

struct node;

/* After each of the node's regular looks at its cluster. */
void commit_watch_look(struct node *n, int64_t now_us);

#endif
