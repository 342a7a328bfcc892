/* Checksummed copies of libraft's metadata files, so that a bit flip cannot make a node vote twice
 * in one term.
 *
 * Each metadataN has a checksum file, metadataN.seal, with the same version, term and vote. An
 * update writes and syncs the metadata, then the checksum file, and only then is the term or vote
 * sent to peers. After a crash, the newest checksum file therefore matches the newest metadata or
 * is exactly one version behind. In the latter case no peer saw the update, and it is rolled back.
 * A checksum file fits in one sector and is never truncated, and both files exist before the first
 * takes effect.
 *
 * Restoring an old copy of the whole directory is detected by boot counters (cluster/), not
 * here. */
#ifndef REPLICATION_CONSENSUS_METADATA_CHECKSUM_H
#define REPLICATION_CONSENSUS_METADATA_CHECKSUM_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "replication/consensus/disk_format.h"

enum {
	METADATA_CHECKSUM_BYTES = 48, /* magic, version, term, vote, kind, checksum */
	METADATA_ERRMSG_MAX = 240,    /* size of libraft's longest error message */
};

/* Contents of a metadataN.seal file: a CRC-protected copy of the Raft term and vote. */
struct metadata_checksum {
	struct metadata metadata; /* expected contents of metadataN */
	bool placeholder;         /* protects nothing; written only so that both files exist */
};

/* Serialize a copy of the Raft term and vote in the format of a metadataN.seal file, including the
 * magic number and CRC. */
void metadata_checksum_encode(const struct metadata_checksum *record,
                              uint8_t ret[METADATA_CHECKSUM_BYTES]);

/* Parse the contents of a metadataN.seal file, a CRC-protected copy of the Raft term and vote.
 * Returns ST_NOT_FOUND if it is empty or short, as after an interrupted first write, or ST_CORRUPT
 * if it is invalid. */
CHECKED enum status metadata_checksum_decode(const uint8_t *bytes, size_t len,
                                             struct metadata_checksum *ret);

/* Verify the Raft metadata files in dir against their checksum files, and roll back an update whose
 * checksum was never written. Call before libraft reads the directory.
 *
 * *ret receives the metadata that libraft will load (version 0 for a new directory). *has_checksums
 * is false if the checksum files have yet to be written. Returns ST_IO or ST_CORRUPT with the file
 * name in errmsg; on ST_CORRUPT nothing is modified. */
CHECKED enum status metadata_checksum_verify(const char *dir, struct metadata *ret,
                                             bool *has_checksums, char errmsg[METADATA_ERRMSG_MAX]);

/* Write and sync the checksum file for the Raft term and vote that libraft has just stored. Set
 * first if no checksum files exist yet, to create both. On failure, errmsg receives the cause. */
CHECKED enum status metadata_checksum_store(const char *dir, const struct metadata *metadata,
                                            bool first, char errmsg[METADATA_ERRMSG_MAX]);

#endif
