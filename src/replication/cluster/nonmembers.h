/* Handling of non-members: nodes that want to join, or have not yet learned of their removal.
 *
 * A node that authenticates with the cookie and sends cluster messages is tracked so that an
 * operator can see and admit it, but it does not count toward any decision. An empty node is sent
 * the member list so that it can connect to all members. A removed node is notified by the leader
 * and stops. */
#ifndef REPLICATION_CLUSTER_NONMEMBERS_H
#define REPLICATION_CLUSTER_NONMEMBERS_H

struct cluster;
struct member;
struct wire_removed;
struct wire_roster;

/* Add an unknown node that sent a cluster message to the member table as a non-member. Does nothing
 * if the non-member limit is reached or the table is nearly full. */
void nonmembers_add(struct cluster *c, const char *name);

/* Handle the member list that m sent while this node belongs to no cluster. If it contains one of
 * this node's seed nodes (ERLMCP_SEED_NODES), add the listed nodes to the member table. */
void nonmembers_handle_roster(struct cluster *c, struct member *m,
                              const struct wire_roster *roster);

/* Handle a removal notice from leader m. Stops this node if the notice names its Raft ID. */
void nonmembers_handle_removed(struct cluster *c, struct member *m,
                               const struct wire_removed *removed);

/* Drop non-members that have been disconnected for NONMEMBER_TTL_US. Call only before any action is
 * queued for the current event: it moves member table entries, to which queued actions point. */
void nonmembers_expire(struct cluster *c);

/* Add missing members of the latest Raft configuration to the member table, evicting non-members if
 * it is full. Call only before any action is queued for the current event: it moves entries to
 * which queued actions point. */
void nonmembers_sync_config(struct cluster *c);

/* Send the list of reachable members to m, a node that has not joined a cluster yet. */
void nonmembers_send_roster(struct cluster *c, const struct member *m);

/* Send the periodic join messages. A member sends the member list to nodes that belong to no
 * cluster yet; such a node sends membership requests if ERLMCP_JOIN is set. */
void nonmembers_advance(struct cluster *c);

/* Remove all disconnected non-members from the table of known nodes immediately. Call only before
 * any action is queued for the current event: it moves table entries, to which actions point. */
void nonmembers_drop_disconnected(struct cluster *c);

/* Notify former member m that it was removed, at most once per RESEND_INTERVAL_US. Leader only; the
 * configuration must be committed. */
void nonmembers_send_removed(struct cluster *c, struct member *m);

#endif
