/* Simulated clusters that grow from one voter (enum plan_growth), with the default quorum size.
 *
 * The first node bootstraps without seeds, while the others already ask to join. FAULT_SEEDS then
 * restarts it with seeds. If a disk fault later takes it back to when it was the only voter, it is
 * an old copy: it leads and commits on its own, so the checkers of Raft's properties leave it out,
 * and CHECK_GROWTH applies instead. */
#ifndef SIM_ENVIRONMENT_GROWTH_H
#define SIM_ENVIRONMENT_GROWTH_H

#include "sim/world.h"

/* Change the settings of a node that has not started yet, if its plan has growth. */
void sim_growth_configure(struct node *node);

/* Give the first node its seeds once that is due, and deal with an old copy. Call periodically. */
void sim_growth_tick(struct world *w);

/* Return true if the node runs on a disk on which it is the only voter, although the cluster has
 * grown. */
bool sim_growth_is_old_copy(const struct node *node);

/* Return the ERLMCP_QUORUM_SIZE that is in effect for the cluster while it has n_voters voters. */
unsigned sim_growth_quorum_size(const struct world *w, size_t n_voters);

/* Return true if the node may lose its disk at any step of the growth, because it is a new node
 * that has never stored a log entry. */
bool sim_growth_is_dispensable(const struct node *node);

/* Return true if the cluster grows and has fewer than three voters, so that no other loss of data
 * is within the fault model. */
bool sim_growth_is_fragile(const struct world *w);

/* Return true while the first node lacks its seeds, or a running node that asks to join is empty.
 */
bool sim_growth_is_pending(const struct world *w);

#endif
