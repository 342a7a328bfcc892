/* MCP clients at the token endpoint, and the checker of its guarantees.
 *
 * Every node receives the same code, or the same refresh token, at once. The identity provider
 * rotates its own refresh token with each recheck. A login is used too briefly for a claim or a
 * grace period to end. */
#ifndef SIM_WORKLOADS_LOGIN_CLIENT_H
#define SIM_WORKLOADS_LOGIN_CLIENT_H

#include "sim/world.h"

/* Create the clients of a run. They are idle unless the plan enables logins. */
struct login_clients *login_clients_new(struct world *w);

/* Start and continue requests. Called every SIM_NET_TICK_US. */
void login_clients_tick(struct world *w);

/* Free the clients, once no node is running. */
void login_clients_free(struct login_clients *all);

#endif
