/* Detection of partial partitions, in which two running members cannot reach each other. Each
 * appears down to the other, so only a node that reaches both can tell the difference. */
#ifndef REPLICATION_CLUSTER_LINKS_H
#define REPLICATION_CLUSTER_LINKS_H

#include <stdint.h>

struct cluster;
struct cluster_config;
struct member;
struct raft_view;

/* Raise an alarm for running members that persistently cannot reach each other, and clear it once
 * they can. */
void links_update_alarms(struct cluster *c);

/* Return true if another reachable peer reports receiving heartbeats from m. Returns false if m
 * belongs to a different cluster. */
bool links_reachable_via_peer(const struct cluster *c, const struct member *m);
/* Return true if all members are up but an alarm reports a partition between two of them. */
bool links_partially_partitioned(const struct cluster *c, const struct raft_view *raft);

/* Return true if the last links_update_alarms() found two running members that cannot reach each
 * other, even if that has not yet lasted long enough for an alarm. */
bool links_any_cut(const struct cluster *c);

/* Return true if a direction of a link that went silent lead_us microseconds before the opposite
 * direction is the likely place of a one-way loss. Such a loss silences its own direction at once,
 * and the opposite one only when TCP stops sending for lack of acknowledgments. rtt_us is the
 * longest round-trip time to a reachable member, which bounds the error of relayed times. */
bool links_failed_first(const struct cluster_config *config, int64_t lead_us, int64_t rtt_us);

#endif
