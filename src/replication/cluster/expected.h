/* Seed list check: an empty node may only join a cluster that contains one of its seed nodes other
 * than itself.
 *
 * Names and addresses are reused, so a dead member's name may now belong to a node intended for
 * another cluster with the same cookie. The node sends its seed list (ERLMCP_SEED_NODES) in its
 * hello, the members send their member list, and both sides compare the two. If the lists do not
 * overlap, the cluster does not admit the node and the node ignores the cluster's invitations.
 * Either check alone is sufficient. */
#ifndef REPLICATION_CLUSTER_EXPECTED_H
#define REPLICATION_CLUSTER_EXPECTED_H

struct cluster;
struct member;
struct wire_hello;
struct wire_roster;

/* Check whether m, a node that belongs to no cluster yet, is configured for this one: the seed
 * nodes (ERLMCP_SEED_NODES) in its hello message must include a member. Updates m->seed_match and
 * raises an alarm on a mismatch. */
void expected_check_hello(struct cluster *c, struct member *m, const struct wire_hello *hello);

/* Before this node joins a cluster, check that the member list received from m contains one of its
 * seed nodes (ERLMCP_SEED_NODES). Updates m->seed_match and raises an alarm on a mismatch. */
void expected_check_roster(struct cluster *c, struct member *m, const struct wire_roster *roster);

/* Store the names of the reachable members, including this node, in *ret. Unreachable members are
 * omitted because their names may have been reused. */
void expected_build_roster(const struct cluster *c, struct wire_roster *ret);

#endif
