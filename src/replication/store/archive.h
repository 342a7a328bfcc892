/* Backup file format: the whole store at one log index. Performs no I/O.
 *
 *   header  "ERLMCPBK", u32 format version (2), u32 body length, body, u64 checksum
 *   body    u64 cluster ID, u64 last command index, u64 state digest, u64 sessions,
 *           u64 Unix time in ms, u32 state version, u32 maximum promise in ms,
 *           u16 length, node name
 *   record  u32 kind, u32 chunk, u64 length, u64 checksum of the data, data
 *
 * Integers are big-endian and checksums are XXH3-64. Records of kind 1 hold the snapshot's nonempty
 * chunks (snapshot.h) in ascending order. The last record, of kind 2, holds the manifest, whose
 * index and digest must match the header.
 *
 * Each record has a type, a length and a checksum, so a truncated or corrupt file is rejected with
 * the offset of the error. A file in another format is reported as such. */
#ifndef REPLICATION_STORE_ARCHIVE_H
#define REPLICATION_STORE_ARCHIVE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"

struct manifest;
struct store;

enum {
	ARCHIVE_NODE_MAX = 256,        /* maximum node name size, including the NUL */
	ARCHIVE_HEADER_MAX = 512,      /* maximum size of the encoded file header */
	ARCHIVE_RECORD_HEADER_LEN = 24 /* size of the header before each record's payload */
};

/* Header of a backup file, which identifies its source and summarizes the store it contains. */
struct archive_header {
	uint64_t cluster_id;         /* source cluster */
	uint64_t index;              /* log index of the last applied command */
	uint64_t digest;             /* digest of the whole store */
	uint64_t sessions;           /* number of sessions */
	uint32_t state_version;      /* format version of the chunks */
	uint32_t promise_max_ms;     /* the cluster's longest lease promise; inherited on restore */
	int64_t created_ms;          /* creation time, in Unix milliseconds */
	char node[ARCHIVE_NODE_MAX]; /* name of the node that made the backup */
};

/* Append the encoded backup file header and its checksum to b. Errors are reported by
 * buf_status(). */
void archive_put_header(struct buf *b, const struct archive_header *header);

/* Start a chunk record of a backup by reserving space for its header in b. Returns the header's
 * offset; append the chunk data, then pass the offset to archive_end_chunk(). */
size_t archive_begin_chunk(struct buf *b);

/* Fill in the record header that archive_begin_chunk() reserved at offset, taking the chunk's
 * length and checksum from manifest m. */
void archive_end_chunk(struct buf *b, size_t offset, const struct manifest *m, unsigned chunk);
/* Append the manifest record, which ends a backup file, to b. Errors are reported by
 * buf_status(). */
void archive_put_manifest(struct buf *b, const struct manifest *m);

/* Append a complete backup of s to b in one call. Suitable only if the store fits in memory several
 * times. source supplies the cluster, node and time; the header fields that describe the store are
 * filled in. Returns ST_OK, ST_NOMEM, or ST_LIMIT as for snapshot_begin(). */
CHECKED enum status archive_write(struct store *s, const struct archive_header *source,
                                  struct buf *b);

/* Load a complete backup into the empty store s, and verify it up to the digest of the whole state.
 * On ST_MALFORMED, ST_UNSUPPORTED (another format version) or ST_NOMEM, s is unchanged and the last
 * argument receives the file offset and a description of the error. */
CHECKED enum status archive_restore(const uint8_t *bytes, size_t len, struct store *s,
                                    struct archive_header *ret, struct parse_error *fault);

#endif
