/* Shadow log: tracks every entry submitted to a simulated disk, whether or not it is durable yet.
 *
 * Checkers compare logs by fingerprint (struct log_prefix): two logs with the same fingerprint at
 * an index are identical up to that index. */
#ifndef SIM_ENVIRONMENT_DISK_SHADOW_H
#define SIM_ENVIRONMENT_DISK_SHADOW_H

#include "sim/environment/disk.h"

/* Return the fingerprint that results from appending entry e to a log whose fingerprint is
 * *before. */
struct log_prefix log_prefix_extend(const struct log_prefix *before, const struct raft_entry *e);

/* Append the fingerprint of a newly submitted entry to the shadow log. */
void shadow_add(struct disk_shadow *s, const struct log_prefix *prefix);
/* Rebuild the shadow log from the disk's durable entries, as a starting process would find them. */
void shadow_load(struct disk *d);
/* Return the fingerprint of the log up to the snapshot's index, or zeros if it is unknown. */
struct log_prefix shadow_snapshot_prefix(const struct disk *d,
                                         const struct raft_snapshot *snapshot);
/* Wrap the append, truncate and writer_snapshot_put methods of d->log.io so that they update the
 * shadow log first. */
void shadow_install_hooks(struct disk *d);

/* Give the simulator a chance to crash the process before a disk operation. Returns false if the
 * process has crashed, in which case the operation must have no effect. */
bool disk_before_effect(struct disk *d);

#endif
