/* Detection of wall clock skew between members.
 *
 * Cluster correctness does not depend on wall clocks, but logs, certificates and operators do, and
 * a wrong clock is often the first sign of a faulty host. Heartbeats therefore carry the sender's
 * wall clock, and each node raises an alarm for members that deviate from the median. If the clocks
 * are evenly split, it reports those that differ from its own. A node also raises a temporary alarm
 * when its own clock jumps, which works even without peers. If the median jumps by more than an
 * hour, no correct clock may be left to compare with, so that alarm lasts for a day. */
#ifndef REPLICATION_CLUSTER_CLOCKS_H
#define REPLICATION_CLUSTER_CLOCKS_H

#include <stdint.h>

#include "replication/cluster/cluster.h"

struct member;

/* Compare the members' wall clocks and raise or clear ALARM_CLOCK for each. Called once per
 * cluster_step(). */
void clocks_advance(struct cluster *c);

/* Return how far the wall clock of member m is ahead of this node's, in microseconds. The result
 * has error_us == -1 if m is unreachable or the offset has not been measured. */
struct clock_offset clocks_wall_offset(const struct cluster *c, const struct member *m,
                                       int64_t now_us);

/* Return what to add to this node's monotonic time to get the Unix time of the median clock among
 * a majority of members, in microseconds, or 0 until known. It is kept while there is no median. */
int64_t clocks_agreed_wall_offset_us(const struct cluster *c);

#endif
