/* On-disk format of the commit checkpoint: magic, member ID, index, term and checksum. Each is a
 * 64-bit little-endian integer, as in libraft's files. */
#ifndef REPLICATION_CONSENSUS_COMMIT_CHECKPOINT_FORMAT_H
#define REPLICATION_CONSENSUS_COMMIT_CHECKPOINT_FORMAT_H

#include <stddef.h>
#include <stdint.h>

#include "replication/consensus/chunk_disk.h"
#include "replication/consensus/disk_format.h"

enum { COMMIT_CHECKPOINT_BYTES = 40 };

/* Encode a commit checkpoint (a record of a Raft log index known to be committed) in its on-disk
 * format, including the magic number and checksum. */
void commit_checkpoint_encode(const struct crc *c, const struct commit_checkpoint *checkpoint,
                              uint8_t ret[COMMIT_CHECKPOINT_BYTES]);

/* Decode a commit checkpoint file, which records a Raft log index known to be committed. Returns
 * ST_NOT_FOUND if its length, magic number, checksum, index or term is invalid. */
CHECKED enum status commit_checkpoint_decode(const struct crc *c, const uint8_t *bytes, size_t len,
                                             struct commit_checkpoint *ret);

#endif
