/* The log as it was handed to a simulated disk, entry by entry, whether written yet or not.
 *
 * Checkers compare logs by their marks: equal marks, equal logs up to there. */
#ifndef SIM_ENVIRONMENT_DISK_SHADOW_H
#define SIM_ENVIRONMENT_DISK_SHADOW_H

#include "sim/environment/disk.h"

/* The mark of the entry behind one with this mark. */
struct disk_mark mark_next(const struct disk_mark *before, const struct raft_entry *e);

void shadow_add(struct disk_shadow *s, const struct disk_mark *mark);
/* As a process finds it: what is durable. */
void shadow_load(struct disk *d);
/* The log up to a snapshot that was or is asked for; zeros: unknown. */
struct disk_mark shadow_snapshot(const struct disk *d, const struct raft_snapshot *snapshot);
/* Whatever libraft asks d->log for is noted first. */
void shadow_wrap(struct disk *d);

/* False: the process is dead. */
bool disk_effect(struct disk *d);

#endif
