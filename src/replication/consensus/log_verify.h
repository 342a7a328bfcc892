/* Verification of the Raft log directory before libraft loads it.
 *
 * libraft treats any corruption in an open segment as a torn final write and discards what follows.
 * It also falls back to an older snapshot if the newest one's metadata is corrupt. Either could
 * restart a voter without entries that it has acknowledged.
 *
 * Each write holds one batch and starts only after the previous one is durable (log_writer.h). An
 * intact batch after a corrupt one therefore proves that the corrupt one was acknowledged.
 * Corruption with no intact batch after it is a torn write and is truncated. */
#ifndef REPLICATION_CONSENSUS_LOG_VERIFY_H
#define REPLICATION_CONSENSUS_LOG_VERIFY_H

#include <stddef.h>

#include "lib/base/status.h"
#include "replication/consensus/disk_format.h"

/* Check the open segments and snapshot metadata in dir, then repair torn writes and interrupted
 * truncations. Returns ST_CORRUPT, without modifying any file, if acknowledged data is damaged. On
 * any error, errmsg receives the cause, with the file and offset where known. */
CHECKED enum status log_verify_and_repair(const char *dir, char *errmsg, size_t errmsg_size);

#endif
