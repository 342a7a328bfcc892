/* Nodes that compete to refresh one grant (auth/upstream_oauth/grant_refresh.h), a provider that
 * revokes the grant when a refresh token is reused, and the checker of their guarantees. */
#ifndef SIM_WORKLOADS_GRANT_USER_H
#define SIM_WORKLOADS_GRANT_USER_H

#include "sim/world.h"

/* Create the users of a run. They are idle unless the plan enables grants. */
struct grant_users *grant_users_new(struct world *w);

/* Free them, once no node is running. */
void grant_users_free(struct grant_users *all);

/* Run the provider, and start the next requests. Called every SIM_NET_TICK_US. */
void grant_users_tick(struct world *w);

#endif
