#ifndef NODE_WATCH_UPSTREAM_WATCH_H
#define NODE_WATCH_UPSTREAM_WATCH_H

struct node;

/* Raise ALARM_UPSTREAM while an upstream has been unable to start for at least 10 s, and
 * ALARM_UPSTREAM_FAILING while one that can start has been failing for that long.
 * Call after the node's upstream statistics are updated. */
void upstream_watch_update(struct node *n);

#endif
