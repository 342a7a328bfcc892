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

struct cluster;

/* Whether this process is exempt from the default ERLMCP_QUORUM_SIZE. */
enum growth_state {
	GROWTH_NONE,     /* not eligible, or still listening to its seeds */
	GROWTH_EXEMPT,   /* it is a quorum by itself */
	GROWTH_OUTDATED, /* a peer has shown that it is not the only voter; final */
};

/* Update c->growth. Called once per cluster_step(), after the event is handled and before anything
 * uses the lease. */
void growth_advance(struct cluster *c);

#endif
