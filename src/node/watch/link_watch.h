/* Reports what the distribution transport knows about failed connections between members. */
#ifndef NODE_WATCH_LINK_WATCH_H
#define NODE_WATCH_LINK_WATCH_H

#include "lib/base/json.h"

struct node;

/* Raise or clear the alarm about two running peers with one name. Call once per second. */
void link_watch_check(struct node *n);

/* Return a new array with the "node" and "error" of each member that this node cannot reach. */
json_t *link_watch_errors(struct node *n);

#endif
