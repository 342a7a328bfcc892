/* Detection of permanent quorum loss after a majority of the voters have lost their disks.
 *
 * A member that restarts empty is a new incarnation, and the old incarnation's vote is lost with
 * its disk. While a majority of the old voters remain, the leader replaces the lost ones
 * (admission.h). Otherwise the surviving members wait forever for a quorum and the empty ones for
 * admission, so an operator must intervene. */
#ifndef REPLICATION_CLUSTER_DISKS_H
#define REPLICATION_CLUSTER_DISKS_H

struct cluster;

/* Raise or clear the "majority of disks lost" alarm. It is raised only when the loss is certain:
 * unreachable members are assumed to still have their data. Called once per cluster_step(). */
void disks_advance(struct cluster *c);

#endif
