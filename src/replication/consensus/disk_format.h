/* Validation of libraft's files before libraft loads them. Performs no I/O. Closed segments are not
 * covered, because libraft checks them adequately.
 *
 * The formats are those of libraft 0.22. All integers are little-endian.
 *   metadataN        format (1), version, term, vote; 8 bytes each, no checksum
 *   open-N           format (1), batches, then zeros up to the preallocated size
 *   snapshot-*.meta  format (1), checksum, configuration index and length, configuration
 *
 * A batch consists of a header checksum, a data checksum, the entry count, a header for each entry
 * (term, type, three zero bytes, length) and the entry data. */
#ifndef REPLICATION_CONSENSUS_DISK_FORMAT_H
#define REPLICATION_CONSENSUS_DISK_FORMAT_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"

enum {
	METADATA_BYTES = 32, /* format, version, term, vote */
	SEGMENT_WORD = 8,    /* alignment of all data in a segment */
	/* size that libraft preallocates for an open segment */
	SEGMENT_BYTES_MAX = 8 * 1024 * 1024,
};

/* Read a 64-bit little-endian integer. */
uint64_t disk_get_u64(const uint8_t *bytes);

/* Write a 64-bit little-endian integer. */
void disk_put_u64(uint8_t *bytes, uint64_t value);

/* Contents of a libraft metadata file: the persistent term and vote. */
struct metadata {
	uint64_t version; /* starts at 1; incremented with each write */
	uint64_t term;
	uint64_t vote; /* Raft ID voted for, or 0 */
};

/* Decode a libraft metadata file. Returns ST_NOT_FOUND if it is too short, which indicates an
 * interrupted first write, or ST_CORRUPT if it is otherwise invalid. */
CHECKED enum status metadata_decode(const uint8_t *bytes, size_t len, struct metadata *ret);

/* Result of scanning an open Raft log segment for corruption. */
struct segment_scan {
	size_t batches;            /* consecutive intact batches from the start */
	uint64_t entries;          /* entries in those batches */
	uint64_t first_index;      /* index of the first of them, or 0 if none records its index */
	size_t valid_len;          /* offset where they end; 0 if the format field is invalid */
	bool dirty;                /* nonzero bytes follow the intact batches */
	bool truncated;            /* dirty, and the end of the file is missing */
	bool has_later_batch;      /* dirty, and an intact batch follows the damage */
	size_t later_batch_offset; /* offset of that batch */
};

/* Scan the contents of an open Raft log segment to find its intact prefix and classify any damage
 * after it. */
void segment_scan(const uint8_t *bytes, size_t len, struct segment_scan *ret);

/* Verify the format, length and checksum of a libraft snapshot-*.meta file. Returns ST_OK or
 * ST_CORRUPT. */
CHECKED enum status snapshot_meta_check(const uint8_t *bytes, size_t len);

#endif
