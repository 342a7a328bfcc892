/* Users of a replicated table, and the checker of its guarantees.
 *
 * Through random nodes, they increment a counter with compare-and-set, and issue codes that expire
 * and that several of them try to redeem at once. Other rows are left to expire, and must be
 * deleted when their lifetime is over and no sooner, whatever the wall clocks say. */
#ifndef SIM_WORKLOADS_TABLE_USER_H
#define SIM_WORKLOADS_TABLE_USER_H

#include "sim/world.h"

/* Create the users of a run. They are idle unless the plan enables keys. Free them with free(),
 * once no node is running. */
struct table_users *table_users_new(struct world *w);

/* Start the next requests. Called every SIM_NET_TICK_US. */
void table_users_tick(struct world *w);

#endif
