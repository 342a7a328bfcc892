/* Wire format of the messages that transfer snapshot chunks between members. Performs no I/O.
 *
 * A message is a u8 version and a u8 kind, as in wire.h, followed by:
 *
 *    8 request  u16 chunk, u64 changed, u64 checksum, u64 offset, u32 length
 *    9 block    u16 chunk, u64 changed, u64 checksum, u64 offset, u64 total chunk size, data;
 *               a total size of 0 means that the sender does not have this chunk version
 *   10 corrupt  u16 chunk, u64 changed, u64 checksum; reports that the data received for the
 *               chunk does not match these values */
#ifndef REPLICATION_CONSENSUS_WIRE_CHUNK_H
#define REPLICATION_CONSENSUS_WIRE_CHUNK_H

#include "lib/base/buf.h"
#include "lib/base/status.h"
#include "replication/consensus/chunk_disk.h"

/* Values of the kind byte in the messages that transfer snapshot chunks between members. */
enum { WIRE_CHUNK_REQUEST = 8, WIRE_CHUNK_BLOCK = 9, WIRE_CHUNK_CORRUPT = 10 };

/* Request to another member for a byte range of a snapshot chunk. */
struct chunk_request {
	struct chunk_name name;
	uint64_t offset; /* byte offset within the chunk */
	uint32_t len;    /* bytes requested, 1 to BLOCK_MAX; fewer are returned at the end */
};

/* A byte range of a snapshot chunk, sent in reply to a struct chunk_request. */
struct chunk_block {
	struct chunk_name name;
	uint64_t offset;      /* byte offset within the chunk */
	uint64_t total;       /* chunk size in bytes; 0 if the sender does not have the chunk */
	const uint8_t *bytes; /* data; points into the message after decoding */
	size_t len;           /* data length in bytes */
};

/* Return true if the encoded message is a snapshot chunk request, block or corruption report.
 * Checks only the version and kind. */
bool wire_is_chunk_message(const uint8_t *bytes, size_t len);

/* Append an encoded request for part of a snapshot chunk to b. */
void wire_encode_chunk_request(struct buf *b, const struct chunk_request *request);

/* Append an encoded block of a snapshot chunk to b. block->len must not exceed BLOCK_MAX. */
void wire_encode_chunk_block(struct buf *b, const struct chunk_block *block);

/* Append to b a report that the named snapshot chunk failed verification after it was received. */
void wire_encode_chunk_corrupt(struct buf *b, const struct chunk_name *name);

/* Decode a request for part of a snapshot chunk. Returns ST_MALFORMED if the message is truncated
 * or too long, or if the range is invalid. */
CHECKED enum status wire_decode_chunk_request(const uint8_t *bytes, size_t len,
                                              struct chunk_request *ret);

/* Decode a block of a snapshot chunk. ret->bytes points into the input. Returns ST_MALFORMED if the
 * message is truncated or too long, or if the range lies outside the chunk. */
CHECKED enum status wire_decode_chunk_block(const uint8_t *bytes, size_t len,
                                            struct chunk_block *ret);

/* Decode a corruption report into the name of the affected snapshot chunk. Returns ST_MALFORMED if
 * the message length or chunk number is invalid. */
CHECKED enum status wire_decode_chunk_corrupt(const uint8_t *bytes, size_t len,
                                              struct chunk_name *ret);

#endif
