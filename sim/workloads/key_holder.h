/* Simulated users with API keys, and the checker of the revocation guarantee.
 *
 * Each holder repeatedly gets a new key through a random node, uses it, and has it revoked or its
 * user blocked through another. It keeps sending requests, also at the instant the revocation
 * returns, through a load balancer that does not avoid partitioned nodes. */
#ifndef SIM_WORKLOADS_KEY_HOLDER_H
#define SIM_WORKLOADS_KEY_HOLDER_H

#include "sim/world.h"

/* The shared token, which the other MCP clients send in runs with API keys. */
#define SIM_SHARED_TOKEN "token-of-the-simulated-clients"

/* Users whose keys are never revoked. They exist if an upstream has "state": "user". */
enum { SIM_USERS = 2 };

/* Return the Authorization header of one of the SIM_USERS, or NULL until its key is valid. */
const char *key_holders_authorization(const struct world *w, unsigned user);

/* Create the key holders of a run. They are idle unless the plan enables keys. */
struct key_holders *key_holders_new(struct world *w);

/* Close the holders' connections and free them. No node may be running. */
void key_holders_free(struct key_holders *all);

/* Advance the holders and run their checks. Called every SIM_NET_TICK_US. */
void key_holders_tick(struct world *w);

#endif
