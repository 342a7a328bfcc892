/* Growth of a single node into a cluster.
 *
 * Once a node has seeds, ERLMCP_QUORUM_SIZE defaults to 3, which would fence the only voter before
 * it could admit a second one. That voter is therefore exempt from the default if its seeds name
 * other nodes. Such a node cannot bootstrap alone, so losing its disk creates no second cluster.
 *
 * An old copy of its disk also shows one voter, although the cluster may have grown since. The node
 * therefore listens to its seeds first, and gives up the exemption if one has moved on without it.
 * See doc/internals/decisions/0007-members.md. */
#ifndef REPLICATION_CLUSTER_GROWTH_H
#define REPLICATION_CLUSTER_GROWTH_H

#include <stdbool.h>

struct cluster;
struct cursor;
struct member;

/* Whether this process is exempt from the default ERLMCP_QUORUM_SIZE. */
enum growth_state {
	GROWTH_NONE,     /* not eligible, still listening to its seeds, or in doubt */
	GROWTH_EXEMPT,   /* it is a quorum by itself */
	GROWTH_OUTDATED, /* a peer has shown that it is not the only voter; final */
};

/* Update c->growth. Called once per cluster_step(), after the event is handled and before anything
 * uses the lease. */
void growth_advance(struct cluster *c);

/* Return true if this node is a sole voter whose cluster may have grown without it. Such a node
 * tells no peer that it was removed, and treats any other serving leader as a log conflict. */
bool growth_may_be_old_copy(const struct cluster *c);

/* Return true if heartbeats to m must omit this node's lease. A member of the real majority would
 * take it as proof that its own log is the conflicting one (conflict.h). Only during a step. */
bool growth_hides_lease(const struct cluster *c, const struct member *m);

/* End the exemption if this message, from a node of another cluster, shows that a seed serves. */
void growth_on_foreign_message(struct cluster *c, const struct member *m, struct cursor *body);

#endif
