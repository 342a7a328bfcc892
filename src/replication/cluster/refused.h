/* Tracking of members that are running but cannot connect, because one side rejects the handshake
 * (wrong cookie or duplicate name).
 *
 * A rejection looks like a partition but does not heal on its own. Both sides observe it. When
 * cookies differ, the smaller group is reported as misconfigured. */
#ifndef REPLICATION_CLUSTER_REFUSED_H
#define REPLICATION_CLUSTER_REFUSED_H

#include <stdint.h>

#include "replication/cluster/cluster.h"

struct member;

/* Record that a handshake with m was just rejected, by either side, for the given reason. */
void refused_record(struct cluster *c, struct member *m, enum node_refusal reason);

/* Return why connections with m are being rejected, or REFUSAL_NONE if m is connected or there was
 * no rejection within REJECTION_TTL_US. */
enum node_refusal refused_reason(const struct member *m, int64_t now_us);

/* If this node lacks a quorum only because connections are being rejected, return the reason for
 * those rejections. Otherwise return REFUSAL_NONE. */
enum node_refusal refused_quorum_loss_reason(const struct cluster *c, const struct raft_view *raft,
                                             int64_t now_us);

/* Raise or clear the wrong-cookie and duplicate-name alarms, based on recent handshake
 * rejections. */
void refused_update_alarms(struct cluster *c);

#endif
