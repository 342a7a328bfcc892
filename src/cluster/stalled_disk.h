/* Members whose disks take no entries.
 *
 * Such a member votes, answers and applies what is committed, so that it looks healthy to all
 * others. But what it was sent counts for no majority: with it and one more member lost, nothing
 * can be committed. So every node watches the index that each member has stored, which its
 * heartbeats tell, and whether its disk has space in reserve. */
#ifndef CLUSTER_STALLED_DISK_H
#define CLUSTER_STALLED_DISK_H

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct member;
struct raft_view;

/* Look; raise or clear the alarms. */
void storing_advance(struct cluster *c);

/* True when this member's disk takes entries, as far as is known. */
bool storing_is(const struct member *m, int64_t now_us);

/* The opposite, and sooner: a change of the members must not rest on it. */
bool storing_is_doubted(const struct member *m, int64_t now_us);

/* True when its disk takes nothing and it lacks entries by now: it cannot answer reads, which wait
 * for them, and hears of no call that is forwarded to it. */
bool storing_left_behind(const struct member *m, int64_t now_us);

/* Voters in sight whose disks take entries: a majority of all voters is needed to write. */
unsigned storing_voters(const struct cluster *c, const struct raft_view *raft, int64_t now_us);

#endif
