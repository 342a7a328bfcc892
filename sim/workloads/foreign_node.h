/* Fault in which a member's host name is reassigned to a foreign node: one that has the same
 * cookie, but whose seed list belongs to another cluster. */
#ifndef SIM_WORKLOADS_FOREIGN_NODE_H
#define SIM_WORKLOADS_FOREIGN_NODE_H

#include "sim/world.h"

/* Kill `node` and start a node configured for another cluster under its name. The new seed list
 * names nonexistent nodes, and also `other` if that is a foreign node too. `other` may be NULL.
 * Skipped if the node is down or affected by a conflicting fault. */
void foreign_node_start(struct node *node, const struct node *other);

/* Undo foreign_node_start(): restart the original node with its saved disk and configuration. Does
 * nothing if the node was not replaced. */
void foreign_node_stop(struct node *node);

/* Return the node's own disk: the saved copy while a node from another cluster replaces it,
 * otherwise the disk in use. */
const struct disk *foreign_node_original_disk(const struct node *node);

/* Fail the run if a node configured for another cluster has joined this one or appears in the Raft
 * configuration of `node`. Call after each event loop iteration. */
void foreign_node_check(const struct node *node);

#endif
