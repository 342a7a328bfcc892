/* Tracks which node holds the per-client state of stateful simulated tools. This is the ground
 * truth against which placement (gateway/placement.c) is checked. */
#ifndef SIM_WORKLOADS_TOOL_STATE_H
#define SIM_WORKLOADS_TOOL_STATE_H

#include "provider/provider.h"
#include "sim/world.h"

struct tool_states;

/* Create an empty registry of per-client tool state. Release it with tool_states_free(). */
struct tool_states *tool_states_new(void);

/* Free the registry of per-client tool state and all its entries. */
void tool_states_free(struct tool_states *m);
/* Mark all tool state on the node as lost. Called when its process starts. */
void tool_state_reset_node(struct node *node);
/* Create new tool state on `node` for the client identified by `key` (see struct
 * provider_affinity). Fails the run if the client has used earlier state and state_lost is not set.
 */
void tool_state_attach(struct node *node, const struct affinity_key *key, bool state_lost);

/* Discard the tool state that `node` holds for the client identified by `key`, if any. */
void tool_state_detach(struct node *node, const struct affinity_key *key);
/* Record that a call uses a client's tool state on `node`. Returns the state's generation, which is
 * higher for state created later. Fails the run and returns 0 if the node does not hold the
 * state. */
uint64_t tool_state_use(struct node *node, const struct affinity_key *key);

#endif
