/* Simulated clients that subscribe to resources, one for each upstream whose instances are placed.
 *
 * A client subscribes and unsubscribes in bursts, which outnumber the notices that a session
 * retains and start when a node is paused. After each burst it reads a resource, upon which the
 * server reports an update of everything that it is subscribed to. Once the cluster is healthy,
 * each acknowledged change must reach that server, and each update the client's stream. */
#ifndef SIM_WORKLOADS_SUBSCRIBER_H
#define SIM_WORKLOADS_SUBSCRIBER_H

#include "sim/world.h"

/* Create the subscribers of a run. They are idle unless the plan enables resources. */
struct sim_subscribers *sim_subscribers_new(struct world *w);

/* Close the subscribers' connections and free them. No node may be running. */
void sim_subscribers_free(struct sim_subscribers *all);

/* Advance the subscribers and run their check. Called every SIM_NET_TICK_US. */
void sim_subscribers_tick(struct world *w);

/* Return whether a burst has yet to be verified, and the run should continue for that. */
bool sim_subscribers_are_waiting(const struct world *w);

#endif
