/* What tools remember for their clients, and at which node: the truth that placement is checked
 * against (gateway/placement.c). */
#ifndef SIM_WORKLOADS_TOOL_STATE_H
#define SIM_WORKLOADS_TOOL_STATE_H

#include "provider/provider.h"
#include "sim/world.h"

struct memories;

struct memories *memories_new(void);
void memories_free(struct memories *m);
/* Its process is new, and remembers nothing. */
void memory_begin(struct node *node);
/* As struct provider_memory has it. */
void memory_arrive(struct node *node, const struct call_owner *c, bool forgot);
void memory_leave(struct node *node, const struct call_owner *c);
/* A call works with it. Returns which one it is: later ones have greater numbers. */
uint64_t memory_use(struct node *node, const struct call_owner *c);

#endif
