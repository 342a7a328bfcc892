/* Log conflicts: the cluster has continued without entries that a member knows to be committed,
 * because another member's disk lost them or was restored from an old copy.
 *
 * A member that disputes a leader (consensus/dispute.h) reports that in its hello messages, and
 * every member raises ALARM_LOG_CONFLICT. If that leader serves, a majority shares its log, and the
 * member fences itself until an operator readmits it. A leader without a majority fences nobody.
 * The fenced member neither exits nor resyncs, because its log may be the only copy of acknowledged
 * writes.
 *
 * Fencing at the first contradiction would let one damaged leader fence a healthy majority.
 * Detection compares indexes and terms, because a hash chain would change the log format and the
 * protocol; doc/internals/safety.md lists what that misses. */
#ifndef REPLICATION_CLUSTER_CONFLICT_H
#define REPLICATION_CLUSTER_CONFLICT_H

#include "replication/cluster/internal.h"

/* Return true if this node is fenced because of a log conflict. */
static inline bool conflict_is_fenced(const struct cluster *c)
{
	return c->identity.conflict_index != 0;
}

/* Fence this node if the heartbeat comes from a serving leader that lacks committed entries. Call
 * after view_on_heartbeat(). This sets identity.conflict_index, upon which the caller of
 * cluster_step() must freeze Raft and persist the identity. */
void conflict_on_heartbeat(struct cluster *c, struct member *m,
                           const struct wire_heartbeat *heartbeat);

/* Record what m reports about its log, and raise or clear its alarm. */
void conflict_record(struct cluster *c, struct member *m, struct wire_conflict conflict);

/* Update this node's own report, and forget those that no longer apply. Call in every step. */
void conflict_advance(struct cluster *c);

#endif
