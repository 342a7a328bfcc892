/* On-disk format of the commit checkpoint: magic, member ID, index, term and checksum. Each is a
 * 64-bit little-endian integer, as in libraft's files. */
#ifndef CONSENSUS_COMMIT_CHECKPOINT_FORMAT_H
#define CONSENSUS_COMMIT_CHECKPOINT_FORMAT_H

#include <stddef.h>
#include <stdint.h>

#include "consensus/chunk_disk.h"
#include "consensus/disk_format.h"

enum { MARK_BYTES = 40 };

/* Encode a commit checkpoint in its on-disk format, including the magic number and checksum. */
void mark_encode(const struct crc *c, const struct commit_mark *mark, uint8_t ret[MARK_BYTES]);

/* Decode a commit checkpoint file. Returns ST_NOT_FOUND if its length, magic number, checksum,
 * index or term is invalid. */
CHECKED enum status mark_decode(const struct crc *c, const uint8_t *bytes, size_t len,
                                struct commit_mark *ret);

#endif
