/* Bootstrap: the one-time formation of a cluster from empty nodes.
 *
 * Every expected member must be reachable, empty and configured with the same member list. The node
 * with the lowest name then creates the bootstrap record (a random cluster ID, each member's
 * incarnation and the maximum promise duration), persists it and sends it to the others. An empty
 * node that finds its current incarnation in the record also persists it and writes the identical
 * first log entry.
 *
 * Every node that holds the record resends it until the first commit, and no node serves clients
 * before then. It is also resent whenever there is no leader, because the nodes that missed it may
 * be needed to elect one.
 *
 * A record is never modified or proposed twice under one ID, so the two sides of a partition cannot
 * bootstrap separately.
 *
 * A new record is created only if every member reports on its current link that it is empty. If its
 * creator crashes, it sends the same record after restarting. The record is withheld from
 * incarnations that are no longer voters or were ever seen with data. An operator can also
 * bootstrap with a majority of the expected members. */
#ifndef REPLICATION_CLUSTER_BOOTSTRAP_H
#define REPLICATION_CLUSTER_BOOTSTRAP_H

#include <stddef.h>

#include "lib/base/status.h"
#include "replication/cluster/limits.h"

struct cluster;
struct member;
struct wire_bootstrap;
struct wire_hello;

/* Handle a hello message from peer m: record its settings, and raise or clear the alarms for a
 * mismatched list of expected members or an unsupported state version. */
void bootstrap_handle_hello(struct cluster *c, struct member *m, const struct wire_hello *hello);

/* Handle the ID and initial member list of a new cluster, sent by peer m. If this node is eligible
 * to bootstrap and is listed under its current Raft ID, queue the actions that persist the record
 * and bootstrap Raft. Raises an alarm instead if this node's election timeouts exceed the limit in
 * the record. */
void bootstrap_handle_record(struct cluster *c, struct member *m,
                             const struct wire_bootstrap *record);

/* Bootstrap a cluster from the n named members at an operator's request. They must include this
 * node, be reachable, belong to no cluster, and form a quorum of the configured initial members;
 * otherwise an error is returned. In either case, text receives the message for the operator. */
CHECKED enum status bootstrap_with_members(struct cluster *c, const char names[][NODE_NAME_MAX],
                                           size_t n, char text[CHANGE_TEXT_MAX]);

/* Drive cluster bootstrap: exchange hello messages while either end of a link has no cluster
 * identity, create the bootstrap record once all expected members are ready, and send it to those
 * that lack it. Called once per cluster_step(). */
void bootstrap_advance(struct cluster *c);

#endif
