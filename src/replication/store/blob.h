/* Storage for values. A small value is copied from its command and stored inline. A value too large
 * for one command is a blob: it is written in parts (upload.c) and then shared, without copying, by
 * the store and any snapshots in progress through reference counting. The length alone determines
 * which representation is used.
 *
 * Both contribute to digests. A blob contributes the sum of its parts' hashes, which is known as
 * soon as the last part arrives. */
#ifndef REPLICATION_STORE_BLOB_H
#define REPLICATION_STORE_BLOB_H

#include <stddef.h>
#include <stdint.h>

#include "replication/store/limits.h"

/* Return whether a value of len bytes is stored as a reference-counted blob rather than inline. */
static inline bool is_blob_size(size_t len)
{
	return len > INLINE_VALUE_MAX;
}

/* --- Blobs ----------------------------------------------------------------------------------- */

/* Allocate a zero-filled blob of len bytes with one reference. Returns a pointer to its data, or
 * NULL if out of memory. len may be small, since small values can be uploaded too. */
uint8_t *blob_new(size_t len);

/* Acquire a reference to a blob allocated by blob_new(). Not thread-safe. */
void blob_ref(const uint8_t *blob);

/* Release a reference to a blob, and free the blob if it was the last. blob may be NULL. */
void blob_unref(const uint8_t *blob);

/* Return the size of the given part of a len-byte blob. All parts but the last have
 * UPLOAD_PART_BYTES. */
size_t blob_part_len(size_t len, size_t part);

/* Return the number of parts needed to upload a value of len bytes. */
size_t blob_part_count(size_t len);

/* Copy one part into a blob and add it to the blob's hash. Each part may be written only once. part
 * is zero-based, and bytes must have the length given by blob_part_len(). */
void blob_write_part(uint8_t *blob, size_t part, const uint8_t *bytes);
/* Return the blob's cached hash: the sum of the hashes of the parts written so far. */
uint64_t blob_hash(const uint8_t *blob);

/* Compute the hash of one part of a blob from its current content. */
uint64_t blob_part_hash(const uint8_t *blob, size_t part);

/* Set a blob's hash before its content is loaded from a snapshot (chunk_reader.h). Supply the
 * content with blob_load_part(), then check it with blob_is_verified(). */
void blob_expect_hash(uint8_t *blob, uint64_t hash);

/* Copy one zero-based part of a large value from a snapshot into blob, and accumulate its hash for
 * blob_is_verified(). Call blob_expect_hash() first. */
void blob_load_part(uint8_t *blob, size_t part, const uint8_t *bytes);

/* Return whether the hashes of the loaded parts add up to the hash given to blob_expect_hash(). */
bool blob_is_verified(const uint8_t *blob);

/* --- Values of any size ---------------------------------------------------------------------- */

/* Return the inline storage that a value needs after its containing struct: len bytes, or 0 if it
 * is stored as a blob. */
size_t value_inline_size(size_t len);

/* Retain a value and return a pointer to the retained bytes. A small value is copied to inline_buf,
 * which must hold value_inline_size(len) bytes. Otherwise src must be a blob, and a reference is
 * acquired. Undo with value_release(). */
const uint8_t *value_retain(uint8_t *inline_buf, const uint8_t *src, size_t len);

/* Release a value returned by value_retain(). Drops the reference to a blob; does nothing for an
 * inline value. */
void value_release(const uint8_t *data, size_t len);

/* Return the seeded hash of a stored value. For a blob, the cached hash is used unless recompute is
 * set. */
uint64_t value_hash(const uint8_t *data, size_t len, uint64_t seed, bool recompute);

/* Compute the hash that a blob with this content would have: the sum of its parts' hashes. data
 * need not be a blob. */
uint64_t blob_compute_hash(const uint8_t *data, size_t len);

#endif
