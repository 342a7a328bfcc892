/* A member's host is gone, and its name has a new owner: a node that is meant for another cluster
 * and has the same cookie. It expects others than who is here. */
#ifndef SIM_WORKLOADS_FOREIGN_NODE_H
#define SIM_WORKLOADS_FOREIGN_NODE_H

#include "sim/world.h"

/* node dies, and a stranger runs in its place. It expects nodes that this world does not have and,
 * if that is a stranger, the other one; NULL: there is none. */
void stranger_come(struct node *node, const struct node *other);

/* The stranger goes, and the node comes back with what it had. */
void stranger_go(struct node *node);

/* The disk of the node itself, wherever it is now. */
const struct disk *stranger_home(const struct node *node);

/* After each turn of a node: no stranger takes part, whoever would let it. */
void stranger_turn(const struct node *node);

#endif
