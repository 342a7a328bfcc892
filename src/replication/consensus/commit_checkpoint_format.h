/* On-disk format of the commit checkpoint: magic, member ID, index, term and checksum. Each is a
 * 64-bit little-endian integer, as in libraft's files. The term history follows, as pairs of index
 * and term with a checksum of their own. That part may be missing. */
#ifndef REPLICATION_CONSENSUS_COMMIT_CHECKPOINT_FORMAT_H
#define REPLICATION_CONSENSUS_COMMIT_CHECKPOINT_FORMAT_H

#include <stddef.h>
#include <stdint.h>

#include "replication/consensus/chunk_disk.h"
#include "replication/consensus/disk_format.h"

enum { COMMIT_CHECKPOINT_BYTES = 40, TERM_HISTORY_BYTES = TERM_HISTORY_MAX * 16 + 8 };

/* Encode a commit checkpoint (a record of a Raft log index known to be committed) in its on-disk
 * format, including the magic number and checksum. */
void commit_checkpoint_encode(const struct commit_checkpoint *checkpoint,
                              uint8_t ret[COMMIT_CHECKPOINT_BYTES]);

/* Decode a commit checkpoint file, which records a Raft log index known to be committed. Returns
 * ST_NOT_FOUND if its length, magic number, checksum, index or term is invalid. */
CHECKED enum status commit_checkpoint_decode(const uint8_t *bytes, size_t len,
                                             struct commit_checkpoint *ret);

/* Encode the second part of the checkpoint file, including its checksum. */
void term_history_encode(const struct term_history *history, uint8_t ret[TERM_HISTORY_BYTES]);

/* Decode the second part of the checkpoint file. *ret is empty if it is missing or corrupt. */
void term_history_decode(const uint8_t *bytes, size_t len, struct term_history *ret);

#endif
