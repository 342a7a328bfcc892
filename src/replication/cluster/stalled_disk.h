/* Detects members that cannot write log entries to disk.
 *
 * Such a member still votes, replies and applies committed entries, so it appears healthy. It does
 * not count toward the commit quorum, however, so one more failure can block all writes. Every node
 * therefore monitors the stored index and the disk space flag in each member's heartbeats.
 *
 * A disk is stalled if its log has been behind for a second without growing. If that keeps the
 * member from applying entries, it rejects clients, and its peers treat it as failed for MCP
 * calls. */
#ifndef REPLICATION_CLUSTER_STALLED_DISK_H
#define REPLICATION_CLUSTER_STALLED_DISK_H

#include <stdint.h>

struct cluster;
struct member;
struct raft_view;

/* Update each member's disk progress from its latest heartbeat, and raise or clear the stalled disk
 * alarms. */
void stalled_disk_check(struct cluster *c);

/* Return true if member m is believed to be able to write its Raft log. Returns false once its disk
 * has been full, or has made no progress on pending entries, for DISK_STALL_US. */
bool member_is_writable(const struct member *m, int64_t now_us);

/* Return true if m's disk has been full or stalled for half of DISK_STALL_US. A membership change
 * must not rely on such a member. */
bool stalled_disk_suspected(const struct member *m, int64_t now_us);

/* Return true if a disk stall has kept m from applying committed entries for APPLY_STALL_US. It
 * then cannot serve reads, which wait for those entries, and does not see calls forwarded to it. */
bool stalled_disk_blocks_apply(const struct member *m, int64_t now_us);

/* Return the number of reachable voters, including this node, that can write to disk. Writes
 * require a majority of all voters. */
unsigned count_writable_voters(const struct cluster *c, const struct raft_view *raft,
                               int64_t now_us);

#endif
