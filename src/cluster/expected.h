/* Seed list check: an empty node may only join a cluster that contains one of its seed nodes other
 * than itself.
 *
 * Names and addresses are reused, so a dead member's name may now belong to a node intended for
 * another cluster with the same cookie. The node sends its seed list (ERLMCP_SEED_NODES) in its
 * hello, the members send their member list, and both sides compare the two. If the lists do not
 * overlap, the cluster does not admit the node and the node ignores the cluster's invitations.
 * Either check alone is sufficient. */
#ifndef CLUSTER_EXPECTED_H
#define CLUSTER_EXPECTED_H

struct cluster;
struct member;
struct wire_hello;
struct wire_roster;

/* On a member: check that the seed list in the hello from empty node m names a member of this
 * cluster. Updates m->seed_match and raises an alarm on a mismatch. */
void expected_check_hello(struct cluster *c, struct member *m, const struct wire_hello *hello);

/* On an empty node: check that the member list received from m contains one of this node's seeds.
 * Updates m->seed_match and raises an alarm on a mismatch. */
void expected_check_roster(struct cluster *c, struct member *m, const struct wire_roster *roster);

/* Store the names of the reachable members, including this node, in *ret. Unreachable members are
 * omitted because their names may have been reused. */
void expected_build_roster(const struct cluster *c, struct wire_roster *ret);

#endif
