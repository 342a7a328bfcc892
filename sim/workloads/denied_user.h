/* Simulated users who lose their access while their mutating calls are running or being resent.
 *
 * Each user gets an API key, opens a session unless it is sessionless, and makes more calls than
 * its limits allow. Then its key expires or is revoked, it is blocked, its session is deleted, or a
 * revision withdraws its rule (applier.h). It keeps calling for a while before a new user replaces
 * it. Connections break often, so that load balancers and the users themselves resend calls, with
 * and without Erlmcp-Attempt. checkers/outcome.h judges each final response. */
#ifndef SIM_WORKLOADS_DENIED_USER_H
#define SIM_WORKLOADS_DENIED_USER_H

#include "sim/world.h"

/* Prefixes of the names of users whom every second revision excludes, and whom all exclude. */
#define SIM_USER_WITHDRAWN "withdrawn-"
#define SIM_USER_EXCLUDED  "excluded-"

/* Create the users of a run. They are idle unless the plan enables denials. */
struct denied_users *denied_users_new(struct world *w);

/* Close the users' connections and free them. No node may be running. */
void denied_users_free(struct denied_users *all);

/* Advance the users. Called every SIM_NET_TICK_US. */
void denied_users_tick(struct world *w);

#endif
