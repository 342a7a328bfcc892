/* Simulated operators who commit configuration revisions, and the checkers of their guarantees.
 *
 * In each round, they race to commit the next revision through random nodes. Odd revisions grant
 * the operator role, and even ones withdraw it. Clients try to use the role, also at the instant a
 * commit returns, through a load balancer that does not avoid partitioned nodes. */
#ifndef SIM_WORKLOADS_APPLIER_H
#define SIM_WORKLOADS_APPLIER_H

#include "sim/world.h"

struct catalog;

/* Add a tool that needs the operator role to a node's catalog. Returns ST_OK or ST_NOMEM. */
CHECKED enum status appliers_register_tool(struct catalog *catalog);

/* Create the appliers of a run. They are idle unless the plan enables revisions. */
struct appliers *appliers_new(struct world *w);

/* Close their connections and free them. No node may be running. */
void appliers_free(struct appliers *all);

/* Return whether some revision is known to be committed. */
bool appliers_have_committed(const struct world *w);

/* Advance the appliers and run their checks. Called every SIM_NET_TICK_US. */
void appliers_tick(struct world *w);

#endif
