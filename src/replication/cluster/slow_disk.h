/* Detects a slow disk on the leader so that leadership can be transferred.
 *
 * An entry commits once a majority has stored it, so the leader's disk is slow if committed entries
 * remain unstored locally for long. If all disks are slow, nothing commits earlier elsewhere and
 * leadership does not move. A single slow follower delays nothing. A leader that knows its disk is
 * hung skips the comparison. */
#ifndef REPLICATION_CLUSTER_SLOW_DISK_H
#define REPLICATION_CLUSTER_SLOW_DISK_H

#include "replication/cluster/internal.h"

/* Reset the slow disk detector, discarding any measurement in progress. */
void slow_disk_init(struct slow_disk *s);

/* Check whether the leader's disk is slow, and raise or clear the alarm. Returns the member to
 * transfer leadership to, or NULL if no transfer is needed or possible. */
const struct member *slow_disk_check(struct cluster *c);

#endif
