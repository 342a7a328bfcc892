/* Detects a leader whose log contradicts an entry that this node knows to be committed.
 *
 * Raft rules that out (Raft thesis, 3.6) unless a disk has lost synced writes, and the message does
 * not show which side is damaged. This node therefore only disputes the leader: it ignores it for
 * the rest of its term, so that the log stays as it is, and does not vote for it for a while, so
 * that a healthy majority can replace it. cluster/conflict.h decides whether this node is fenced.
 */
#ifndef REPLICATION_CONSENSUS_DISPUTE_H
#define REPLICATION_CONSENSUS_DISPUTE_H

#include "replication/consensus/internal.h"

/* Compare a well-formed AppendEntries or InstallSnapshot message, whose term is not stale, with the
 * committed log. Returns true if it must be dropped, because it or an earlier message of this
 * leader and term contradicts that log. */
bool dispute_rejects_leader(struct consensus *c, raft_id from, const struct wire_raft_message *w);

/* Return true if a vote request must be dropped because its sender was disputed recently. */
bool dispute_rejects_candidate(struct consensus *c, raft_id from);

/* Add newly committed terms to c->terms, and end a dispute once an entry of a later term is
 * committed. Call after libraft returns. */
void dispute_track_commit(struct consensus *c);

#endif
