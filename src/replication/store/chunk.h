/* Encoding and decoding of snapshot chunks. Chunk 0 holds the store's metadata, and chunk n holds
 * bucket n - 1. */
#ifndef REPLICATION_STORE_CHUNK_H
#define REPLICATION_STORE_CHUNK_H

#include "replication/store/internal.h"

/* Return whether a chunk's bucket has no objects, in which case snapshots omit the chunk. Chunk 0,
 * the metadata, is never empty. */
bool chunk_is_empty(const struct store *s, unsigned chunk);

/* Append the encoding of one snapshot chunk of s to d. Errors are reported by
 * buf_status(&d->buf). */
void chunk_encode(const struct store *s, unsigned chunk, struct gather_buf *d);

/* Append one object to d in the snapshot chunk format: kind, length, ID and content. */
void object_encode(const struct object *o, struct gather_buf *d);

/* Decode all of c as one snapshot chunk into s. The store must contain nothing from this chunk yet,
 * and its index must be the snapshot's. Blob contents are copied later by chunk_reader_step().
 * Returns ST_OK, ST_MALFORMED, ST_UNSUPPORTED or ST_NOMEM. If either function fails, call
 * chunk_discard() to remove the partially loaded data. */
CHECKED enum status chunk_decode(struct store *s, unsigned chunk, struct cursor *c,
                                 struct chunk_reader *r);

/* Remove the data that chunk_decode() loaded into s for a chunk, so that it can be decoded again
 * after a failure. */
void chunk_discard(struct store *s, unsigned chunk);

#endif
