/* Keeps a rolled-back disk from outvoting an intact one.
 *
 * A member that restarts from an old copy of its disk has forgotten entries that it acknowledged.
 * Together with the members that never had them, it can elect a leader that lacks them. If the
 * other members restarted too, nobody remembers what it had stored (admission.h).
 *
 * Such a majority always includes the restarted member. Until it first serves, a node therefore
 * supports no candidate, including itself, while a reachable voter reports a newer log. That voter
 * may be unable to win, so the delay is bounded. Withholding a vote is always safe in Raft. */
#ifndef REPLICATION_CLUSTER_VOTE_DELAY_H
#define REPLICATION_CLUSTER_VOTE_DELAY_H

#include <stdint.h>

struct cluster;
struct raft_view;

/* Start the delay once a quorum is reachable and includes a voter with a longer log than this
 * node's. Called once per cluster_step(). */
void vote_delay_advance(struct cluster *c);

/* Return true if this node must not yet request or grant a vote or pre-vote for a candidate whose
 * log ends at last_index, with an entry of last_term. now_us is CLOCK_BOOTTIME. */
bool vote_delay_applies(const struct cluster *c, const struct raft_view *raft, uint64_t last_term,
                        uint64_t last_index, int64_t now_us);

#endif
