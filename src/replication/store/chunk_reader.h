/* Context for decoding a snapshot chunk. Blobs are allocated during decoding, but their contents
 * are copied afterward in bounded steps. Until copying completes, the chunk's buffer must remain
 * valid and the blobs must not be read. */
#ifndef REPLICATION_STORE_CHUNK_READER_H
#define REPLICATION_STORE_CHUNK_READER_H

#include "lib/base/cursor.h"

/* A deferred copy of one blob part from a snapshot chunk. */
struct deferred_copy {
	uint8_t *blob; /* destination; holds a reference */
	size_t part;
	const uint8_t *src;
};

/* State for decoding one snapshot chunk, including the queue of blob parts still to be copied from
 * it. */
struct chunk_reader {
	uint64_t index; /* log index of the snapshot; no decoded revision may exceed it */
	struct deferred_copy *copies; /* owned */
	size_t n;                     /* copies queued */
	size_t cap;                   /* copies allocated */
	size_t done;                  /* copies completed */
};

/* Discard the queued copies and release their blob references. Safe on a zeroed struct. */
void chunk_reader_close(struct chunk_reader *r);

/* Queue a copy from src into the given part of a blob, and take a reference to the blob. src must
 * remain valid until chunk_reader_step() completes. Returns ST_OK or ST_NOMEM. */
CHECKED enum status chunk_reader_defer_copy(struct chunk_reader *r, uint8_t *blob, size_t part,
                                            const uint8_t *src);

/* Read a value of len bytes from c. For a small value, *ret points into the chunk; for a large one,
 * it is a new blob that chunk_reader_step() fills later. The caller may store it with
 * value_retain(), and must release it with value_release().
 *
 * Returns ST_MALFORMED if len exceeds max or the input is truncated, or ST_NOMEM. */
CHECKED enum status chunk_reader_read_value(struct chunk_reader *r, struct cursor *c, size_t len,
                                            size_t max, const uint8_t **ret);

/* Copy about budget bytes of queued blob data. Returns ST_BUSY if more remains, ST_OK when
 * finished, or ST_MALFORMED if a blob does not match its recorded checksum. */
CHECKED enum status chunk_reader_step(struct chunk_reader *r, size_t budget);

#endif
