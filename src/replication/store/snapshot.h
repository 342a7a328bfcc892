/* Incremental creation and loading of store snapshots.
 *
 * A snapshot is the store at one log index. Objects are spread over STORE_BUCKETS buckets by ID,
 * and the buckets are encoded one at a time while commands continue to be applied. Before a command
 * modifies an object whose bucket is not yet encoded, the snapshot saves a copy (copy-on-write). A
 * snapshot therefore never interrupts service and needs memory only for what changes. Several
 * snapshots can be in progress at once.
 *
 * A snapshot consists of:
 * - Chunk 0: the global state (limits, origins and deduplication tables).
 * - Chunks 1 to STORE_BUCKETS: one per bucket. A chunk changes only when its bucket does.
 * - The manifest, which describes the chunks. It is small, and the only part libraft carries.
 *
 * A chunk that is unchanged since an earlier snapshot need not be written or sent again. chunk.c,
 * session_snapshot.c and manifest.c describe the formats. Loading verifies the length, checksum and
 * digest of each chunk, and replaces the store only if the overall digest matches. */
#ifndef REPLICATION_STORE_SNAPSHOT_H
#define REPLICATION_STORE_SNAPSHOT_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"
#include "replication/store/store.h"

enum {
	STORE_BUCKETS = 1024, /* with 1 million sessions, about 1,000 (0.3 MB) per bucket */
	SNAPSHOT_CHUNKS = 1 + STORE_BUCKETS,      /* the global state, then one per bucket */
	MANIFEST_MAX = 64 + SNAPSHOT_CHUNKS * 42, /* maximum encoded size in bytes */
	/* bytes copied per step; about 1 ms into newly allocated memory */
	SNAPSHOT_STEP_BYTES = 512 * 1024,
	SNAPSHOT_CHECKSUM_BYTES = 4 * 1024 * 1024 /* bytes checksummed per load step */
};

/* The manifest's descriptor of one snapshot chunk. For an empty bucket, all fields are 0 and no
 * chunk is stored or sent. */
struct chunk_info {
	uint64_t modified_index; /* log index of the last change; identifies the chunk's version */
	uint64_t digest;         /* digest of the content, as from store_bucket_digest() */
	uint64_t checksum;       /* XXH3 of the encoded chunk */
	uint64_t len;            /* encoded size in bytes */
};

/* The table of contents of a store snapshot. */
struct manifest {
	uint64_t index;         /* log index of the last command included */
	uint64_t digest;        /* store_digest() at that index */
	uint32_t state_version; /* format of the chunks */
	/* chunk 0 is the global state; bucket i is chunk i + 1 */
	struct chunk_info chunks[SNAPSHOT_CHUNKS];
};

/* Append the encoded manifest and its checksum to b. Errors are reported through buf_status(). */
void manifest_encode(const struct manifest *m, struct buf *b);
/* Decode a snapshot manifest. Returns ST_MALFORMED if it is truncated, invalid or fails its
 * checksum, or ST_UNSUPPORTED for an unknown format version. On failure, *fault has the offset and
 * reason. */
CHECKED enum status manifest_decode(const uint8_t *bytes, size_t len, struct manifest *ret,
                                    struct parse_error *fault);

/* Return the state format version recorded in an encoded snapshot manifest, even a version that
 * this release does not support. Returns 0 if the header or checksum is invalid. */
uint32_t manifest_state_version(const uint8_t *bytes, size_t len);

/* Validate an encoded snapshot manifest and store its log index in *ret_index. Returns ST_MALFORMED
 * if it is invalid, or ST_UNSUPPORTED for an unknown format version, with details in *fault. */
CHECKED enum status manifest_check(const uint8_t *bytes, size_t len, struct parse_error *fault,
                                   uint64_t *ret_index);

/* Return the XXH3 checksum of an encoded snapshot chunk, as stored in chunk_info.checksum. */
uint64_t chunk_checksum(const uint8_t *bytes, size_t len);

struct store_snapshot; /* a snapshot in progress */

/* Start a snapshot at the store's current index. Call this only between log entries, never between
 * two commands of one entry. The snapshot borrows s until snapshot_end().
 *
 * Returns ST_LIMIT if ACTIVE_SNAPSHOTS_MAX snapshots are already in progress, or ST_NOMEM. */
CHECKED enum status snapshot_begin(struct store *s, struct store_snapshot **ret);

/* Append the snapshot's next nonempty chunk to b and set *ret_chunk to its number. Chunks are
 * produced in ascending order.
 *
 * Returns ST_NOT_FOUND when no chunks remain and the manifest is complete. ST_NOMEM or ST_LIMIT
 * means that b could not hold the chunk, which remains to be encoded. Two errors are permanent:
 * ST_CLOSED if the store was replaced or freed, and ST_UNKNOWN if copy-on-write ran out of
 * memory. */
CHECKED enum status snapshot_next_chunk(struct store_snapshot *snap, struct buf *b,
                                        unsigned *ret_chunk);

/* Append the snapshot's next nonempty chunk to b, copying at most SNAPSHOT_STEP_BYTES per call. On
 * ST_BUSY, call it again with the same b. The bytes and the chunk number in *ret_chunk are valid
 * only after ST_OK. Returns ST_NOT_FOUND when no chunks remain, ST_NOMEM or ST_LIMIT if b cannot
 * hold the chunk, and ST_CLOSED or ST_UNKNOWN if the snapshot has failed permanently. */
CHECKED enum status snapshot_step(struct store_snapshot *snap, struct buf *b, unsigned *ret_chunk);

/* Make the snapshot incremental relative to an earlier manifest, which is copied.
 * snapshot_next_chunk() then skips unchanged chunks and reuses their descriptors from base. If base
 * is NULL, all chunks are encoded. */
void snapshot_set_base(struct store_snapshot *snap, const struct manifest *base);

/* Return the manifest, which the snapshot owns. It is complete once snapshot_next_chunk() has
 * returned ST_NOT_FOUND. */
const struct manifest *snapshot_manifest(const struct store_snapshot *snap);

/* Return the bytes that the snapshot holds in copy-on-write copies of state modified since it
 * began. */
size_t snapshot_cow_bytes(const struct store_snapshot *snap);

/* Free a snapshot, whether or not it is complete. Accepts NULL. */
void snapshot_end(struct store_snapshot *snap);

struct snapshot_loader; /* a snapshot being loaded */

/* Start loading the snapshot described by m, which is copied. Release the loader with
 * snapshot_load_finish() or snapshot_load_abort(). Returns ST_UNSUPPORTED if the snapshot's state
 * version exceeds max_version, or ST_NOMEM. */
CHECKED enum status snapshot_load_begin(const struct manifest *m, uint32_t max_version,
                                        struct snapshot_loader **ret);

/* Verify and load one snapshot chunk. Each nonempty chunk must be loaded exactly once, in any
 * order. Returns ST_MALFORMED if the chunk is invalid or does not match the manifest. On failure,
 * *fault has the offset and reason. */
CHECKED enum status snapshot_load_chunk(struct snapshot_loader *l, unsigned chunk,
                                        const uint8_t *bytes, size_t len,
                                        struct parse_error *fault);

/* Verify and load one snapshot chunk, doing a bounded amount of work per call. On ST_BUSY, call it
 * again with the same buffer; only one chunk may be in progress at a time. Returns ST_OK once it is
 * loaded, or ST_MALFORMED, ST_UNSUPPORTED or ST_NOMEM with details in *fault. */
CHECKED enum status snapshot_load_step(struct snapshot_loader *l, unsigned chunk,
                                       const uint8_t *bytes, size_t len, struct parse_error *fault);

/* Verify that all chunks are loaded and the store digest matches the manifest, then replace the
 * contents of s with the loaded state. On ST_MALFORMED, s is unchanged. Always frees l. */
CHECKED enum status snapshot_load_finish(struct snapshot_loader *l, struct store *s,
                                         struct parse_error *fault);

/* Free a snapshot loader and the partially loaded state. Accepts NULL. */
void snapshot_load_abort(struct snapshot_loader *l);

/* Return the cached digest of a bucket, which is updated on every change. */
uint64_t store_bucket_digest(const struct store *s, unsigned bucket);

/* Return the index of the bucket to which an object ID maps. */
unsigned store_bucket_of(const struct session_id *id);

#endif
