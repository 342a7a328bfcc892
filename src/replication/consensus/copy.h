/* Copies a Raft log directory for inspection, because loading a log with libraft modifies it. */
#ifndef REPLICATION_CONSENSUS_COPY_H
#define REPLICATION_CONSENSUS_COPY_H

#include <stddef.h>

#include "lib/base/status.h"

/* Create the directory `to` and copy the Raft log directory `from` into it. Snapshot chunks are
 * immutable and are hard-linked where possible. On failure, returns a status as for
 * file_errno_to_status() and writes a message naming the file to error; clean up with
 * log_copy_remove(). */
CHECKED enum status log_copy_create(const char *from, const char *to, char *error,
                                    size_t error_size);

/* Remove a copy of a Raft log directory, including "state", its only subdirectory. Returns ST_IO if
 * anything could not be removed. */
CHECKED enum status log_copy_remove(const char *dir);

#endif
