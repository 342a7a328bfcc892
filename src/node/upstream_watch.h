#ifndef NODE_UPSTREAM_WATCH_H
#define NODE_UPSTREAM_WATCH_H

struct node;

/* Raise ALARM_UPSTREAM if any upstream has been failing for at least 10 s, and clear it otherwise.
 * Call after the node's upstream statistics are updated. */
void upstream_watch_update(struct node *n);

#endif
