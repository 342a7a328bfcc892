/* Charges what the node keeps of an instance's messages to the instance's user, in the budget
 * upstream_buffer_bytes_max. "Memory" in doc/internals/architecture.md has the rules, and memory.c
 * lists what is counted where. HTTP thread only. */
#ifndef UPSTREAM_INSTANCE_MEMORY_H
#define UPSTREAM_INSTANCE_MEMORY_H

#include <stddef.h>

struct instance;

/* Measure a running instance whose events have been drained, and update its charge. If that exceeds
 * its user's share or the budget, this or another instance loses its unfinished lists, or its MCP
 * client fails. Returns true if the client of this instance has failed, and so has a new event. */
bool instance_charge_memory(struct instance *inst);

/* Return whether the instance can keep this many more bytes and stay well within the limits. */
bool instance_has_room(const struct instance *inst, size_t bytes);

/* Remove the charge of an instance that has stopped. */
void instance_release_memory(struct instance *inst);

#endif
