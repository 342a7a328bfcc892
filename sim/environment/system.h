/* Callbacks that connect a replica to its simulated operating system and pass its events to the
 * trace and the checkers. */
#ifndef SIM_ENVIRONMENT_SYSTEM_H
#define SIM_ENVIRONMENT_SYSTEM_H

#include "sim/world.h"

/* Return true if a node's shutdown reason indicates that it was removed from the cluster. */
bool system_is_removal_reason(const char *reason);

/* Return the callbacks that give the node's replica a simulated clock, random source, network and
 * identity file. */
struct core_ops system_core_ops(struct node *node);

/* Return the callbacks through which the node's simulated disk triggers faults, wakes the process
 * and notifies the checkers. */
struct disk_ops system_disk_ops(struct node *node);

#endif
