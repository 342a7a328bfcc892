/* In-memory copies of libraft's record of a snapshot: its index, term, configuration and manifest.
 *
 * A leader sends InstallSnapshot from such a copy, because libraft cannot read a damaged record
 * from disk safely. It aborts if the newest one is missing, and uses uninitialized memory if the
 * read fails or finds none. */
#ifndef REPLICATION_CONSENSUS_SNAPSHOT_RECORD_H
#define REPLICATION_CONSENSUS_SNAPSHOT_RECORD_H

#include <raft.h>

#include "lib/base/status.h"

/* Replace *to, which may be NULL, with a deep copy of a snapshot record that has one buffer. The
 * copy uses libraft's allocator, so libraft can take ownership of it. On ST_NOMEM, *to is
 * unchanged. */
CHECKED enum status snapshot_record_copy(const struct raft_snapshot *from,
                                         struct raft_snapshot **to);

/* Free a snapshot record from snapshot_record_copy() or libraft's disk backend. Accepts NULL. */
void snapshot_record_free(struct raft_snapshot *record);

#endif
