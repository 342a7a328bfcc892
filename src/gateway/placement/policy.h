/* Chooses the node for a new instance of a stateful upstream, and for a call to a shared upstream
 * that this node cannot start. Every node advertises to the others,
 * over the peer channel, whether it is draining and whether it can start each of its upstreams.
 *
 * The choice is advisory and may rest on outdated advertisements. placement.c makes it binding. All
 * functions run on the HTTP thread. */
#ifndef GATEWAY_PLACEMENT_POLICY_H
#define GATEWAY_PLACEMENT_POLICY_H

#include <stdint.h>

#include "lib/base/cursor.h"

struct frontend;
struct placement_policy;
struct provider;

/* Create the policy of the node whose HTTP thread is f. */
struct placement_policy *placement_policy_new(struct frontend *f);

/* Free the policy, which may be NULL. */
void placement_policy_free(struct placement_policy *policy);

/* Include a local upstream in the advertisement of the next placement_policy_tick(). Call this on
 * every tick for each upstream. */
void placement_policy_add_upstream(struct placement_policy *policy,
                                   const struct provider *provider);

/* Advertise the upstreams added since the last tick to every peer that has outdated information. */
void placement_policy_tick(struct placement_policy *policy);

/* Determine whether this node accepts new instances, and advertise a change immediately. It does
 * not until its catalog is loaded, nor while it drains, its disk hangs or it cannot encrypt.
 * While its audit log rejects calls, it is only a last resort. */
void placement_policy_update_accepting(struct placement_policy *policy, bool catalog_ready);

/* Return whether this node must refuse mutating calls that another node could run, because it
 * cannot encrypt their outcome or write their audit record. */
bool placement_policy_refuses_writes(const struct placement_policy *policy);

/* Store the advertisement of the process `from`, which starts with PLACEMENT_ADVERTISEMENT. Copies
 * message. Malformed entries count as upstreams that the process does not have. */
void placement_policy_receive(struct placement_policy *policy, uint64_t from,
                              struct bytes_view message);

/* Send the advertisement to a process again, after a reset of the peer channel. */
void placement_policy_on_reset(struct placement_policy *policy, uint64_t process);

/* Return the process that should own a new instance of provider, or run a call to it if it has
 * no affinity. In order of preference, that is a node with
 * room, a node that must stop an idle instance, a node that may retry a cluster-wide upstream, a
 * node whose audit log rejects calls, a draining node, a full node, and a node where the upstream
 * fails to start. This node wins ties;
 * ties between other nodes are broken at random. `avoid` is another process that must not be
 * chosen, or 0.
 *
 * Before it returns another process, this node advertises its current capacity. If the instance
 * cannot start there either, that process therefore does not hand it back. */
uint64_t placement_policy_choose(struct placement_policy *policy, const struct provider *provider,
                                 uint64_t avoid);

/* Return whether this node would take a new instance of provider without reservation, even if it
 * had to stop an idle one. */
bool placement_policy_can_start(const struct placement_policy *policy,
                                const struct provider *provider);

/* Return whether another process serves and would too. One that has just started is believed to. */
bool placement_policy_peer_can_start(const struct placement_policy *policy, uint64_t process,
                                     const struct provider *provider);

/* Return the number of advertisements received, which grows whenever a peer's capacity changes. */
uint64_t placement_policy_count_advertisements(const struct placement_policy *policy);

/* Return true if this node has no room for an instance of provider or fails to start it, and
 * another node is better suited. */
bool placement_policy_should_move(const struct placement_policy *policy,
                                  const struct provider *provider);

/* Return whether a serving peer reports UPSTREAM_NEVER_STARTED for this upstream. */
bool placement_policy_peer_never_started(const struct placement_policy *policy,
                                         const struct provider *provider);

/* Return the best other process to take over an instance of provider, or 0 if all others are
 * draining, full or unable to start it. Nodes whose audit log rejects calls do not relieve each
 * other. */
uint64_t placement_policy_choose_other(const struct placement_policy *policy,
                                       const struct provider *provider);

#endif
