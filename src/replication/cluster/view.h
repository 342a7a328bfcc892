/* This node's view of the cluster: member table, links, failure detector and reachability matrix.
 *
 * A peer is reachable while its heartbeats arrive. After detection_us without one it is
 * unreachable, but not dead, because a timeout cannot distinguish a crash from a partition. A peer
 * is mutually reachable if it also receives this node's heartbeats.
 *
 * Each heartbeat carries the sender's entire matrix, so every node learns the directed reachability
 * graph, including the edges of members that it cannot reach itself. */
#ifndef REPLICATION_CLUSTER_VIEW_H
#define REPLICATION_CLUSTER_VIEW_H

#include <stdint.h>

#include "lib/base/status.h"

struct cluster;
struct member;
struct raft_view;
struct raft_member;
struct wire_heartbeat;

/* Look up a node in the member table by name. Returns NULL if there is no such entry. */
const struct member *view_find(const struct cluster *c, const char *name);

/* Look up a node in the member table by name, for modification. Returns NULL if there is no such
 * entry. */
struct member *view_find_mutable(struct cluster *c, const char *name);

/* Look up the member that matches a Raft configuration entry in both name and Raft ID. Returns NULL
 * if no node currently identifies itself that way, for example because it lost its disk and has a
 * new ID. */
const struct member *view_find_incarnation(const struct cluster *c,
                                           const struct raft_member *entry);

/* Return the member table entry for name, creating it if necessary. expected marks a new entry as
 * one of the nodes configured for bootstrap. Returns NULL if the table is full. */
struct member *view_add(struct cluster *c, const char *name, bool expected);

/* Remove peer m from the member table and the reachability matrix. The table is compacted, which
 * invalidates all pointers into it. */
void view_remove(struct cluster *c, struct member *m);

/* Return true if m's name is in the latest Raft configuration, under any Raft ID. Before bootstrap,
 * return true if m is an expected initial member. */
bool view_is_configured(const struct raft_view *raft, const struct member *m);

/* Return true if the latest Raft configuration contains m under its current name and Raft ID.
 * Before bootstrap, return true if m is an expected initial member. */
bool view_is_member(const struct raft_view *raft, const struct member *m);

/* Record a new connection to peer m, reset the per-connection state, and schedule an immediate
 * hello and heartbeat. epoch numbers the connections; the call is ignored if the same or a newer
 * one is already up. */
void view_link_up(struct cluster *c, struct member *m, uint64_t epoch);

/* Record that connection number epoch to peer m has closed. Ignored unless that is the current
 * connection. */
void view_link_down(struct cluster *c, struct member *m, uint64_t epoch);

/* Process a heartbeat from peer m: update its last contact time, reported state, round-trip time
 * and clock offset, and merge its reachability matrix. */
void view_on_heartbeat(struct cluster *c, struct member *m, const struct wire_heartbeat *heartbeat);

/* Reset the failure detector's derived state: round-trip times, timers, pending membership
 * requests, connectivity alarms and the matrix rows of unreachable peers. Last contact times are
 * kept. */
void view_reset(struct cluster *c);

/* Run the failure detector, and emit a CLUSTER_MEMBER action for each peer that has become
 * reachable or unreachable. */
void view_update_reachability(struct cluster *c);

/* Return the monotonic time in microseconds at which the next peer's heartbeat timeout expires, at
 * most IDLE_TICK_US from now. */
int64_t view_deadline_us(const struct cluster *c);

/* Return the time within which a leadership transfer completes or aborts, in microseconds. */
int64_t view_transfer_interval_us(const struct cluster *c);

/* Return true if the most recently seen process of peer m is known to have exited, as opposed to
 * being merely unreachable. */
bool view_is_dead(const struct cluster *c, const struct member *m);

/* Return true if several heartbeats from peer m are overdue at now_us, so it may be failing. */
bool view_is_late(const struct cluster *c, const struct member *m, int64_t now_us);

/* Return true if the missing heartbeats from peer m are explained by a pause of this process, and
 * so are no evidence that m has failed. */
bool view_missed_while_paused(const struct cluster *c, const struct member *m, int64_t now_us);

/* Return true if this node receives heartbeats from peer m, and m has reported within the failure
 * detection timeout that it receives ours. */
bool view_mutually_reachable(const struct cluster *c, const struct member *m);

/* Return true if the latest Raft configuration contains m as a voter under its current name and
 * Raft ID. Before bootstrap, return true if m is an expected initial member. */
bool view_is_voter(const struct cluster *c, const struct raft_view *raft, const struct member *m);

/* Count the voters that are reachable in both directions, including this node if it is a voter.
 * This is "Reachable nodes" in runbook RB-008. */
unsigned view_reachable_voters(const struct cluster *c, const struct raft_view *raft);
/* Return the quorum for a configuration of n_voters voters, as computed by quorum_needed(). After
 * quorum-loss recovery or a restore from backup, a simple majority suffices until the cluster has
 * grown back to ERLMCP_QUORUM_SIZE voters. A sole voter that may be an old copy is no quorum
 * (growth.h), and neither are all voters of a restored cluster that lacks seeds (restored.h). */
unsigned view_quorum_for(const struct cluster *c, size_t n_voters);

/* Like view_quorum_for(), but for changing the membership, which a restored cluster must do before
 * it serves. */
unsigned view_quorum_for_change(const struct cluster *c, size_t n_voters);

/* Return the number of voters required for a quorum in the latest Raft configuration or, before
 * bootstrap, among the expected initial members. */
unsigned view_current_quorum(const struct cluster *c, const struct raft_view *raft);
/* Return false if this node's ERLMCP_QUORUM_SIZE requires more voters than a Raft majority and too
 * few are reachable. This is checked locally because a leader with a lower setting guarantees only
 * a majority. */
bool view_meets_local_quorum(const struct cluster *c, const struct raft_view *raft);

/* Return true if every other member of the latest Raft configuration is reachable in both
 * directions and has joined the cluster. */
bool view_all_reachable(const struct cluster *c, const struct raft_view *raft);

/* Return an order-independent hash of the set of reachable nodes, including this one. */
uint64_t view_hash(const struct cluster *c);

/* Fill in the connectivity fields of an outgoing heartbeat: which members receive heartbeats from
 * which, as far as this node knows, and a hash of the set of nodes that it can reach. */
void view_fill_heartbeat(const struct cluster *c, struct wire_heartbeat *heartbeat);

#endif
