#include "replication/consensus/wire_chunk.h"

#include <assert.h>

#include "lib/base/cursor.h"
#include "replication/consensus/limits.h"
#include "replication/consensus/wire.h"
#include "replication/store/snapshot.h"

bool wire_is_chunk_message(const uint8_t *bytes, size_t len)
{
	return len >= 2 && bytes[0] == WIRE_VERSION &&
	       (bytes[1] == WIRE_CHUNK_REQUEST || bytes[1] == WIRE_CHUNK_BLOCK ||
	        bytes[1] == WIRE_CHUNK_CORRUPT);
}

static void encode_chunk_header(struct buf *b, unsigned kind, const struct chunk_name *name)
{
	buf_u8(b, WIRE_VERSION);
	buf_u8(b, (uint8_t)kind);
	buf_u16(b, (uint16_t)name->chunk);
	buf_u64(b, name->modified_index);
	buf_u64(b, name->checksum);
}

/* Skip the version and kind bytes, and decode the chunk name that follows. */
static enum status decode_chunk_header(struct cursor *c, struct chunk_name *ret)
{
	const uint8_t *header;
	uint16_t chunk;

	if (cursor_bytes(c, 2, &header) != ST_OK || cursor_u16(c, &chunk) != ST_OK ||
	    chunk >= SNAPSHOT_CHUNKS || cursor_u64(c, &ret->modified_index) != ST_OK ||
	    cursor_u64(c, &ret->checksum) != ST_OK)
		return ST_MALFORMED;
	ret->chunk = chunk;
	return ST_OK;
}

void wire_encode_chunk_request(struct buf *b, const struct chunk_request *request)
{
	encode_chunk_header(b, WIRE_CHUNK_REQUEST, &request->name);
	buf_u64(b, request->offset);
	buf_u32(b, request->len);
}

void wire_encode_chunk_block(struct buf *b, const struct chunk_block *block)
{
	assert(block->len <= BLOCK_MAX);
	encode_chunk_header(b, WIRE_CHUNK_BLOCK, &block->name);
	buf_u64(b, block->offset);
	buf_u64(b, block->total);
	buf_bytes(b, block->bytes, block->len);
}

void wire_encode_chunk_corrupt(struct buf *b, const struct chunk_name *name)
{
	encode_chunk_header(b, WIRE_CHUNK_CORRUPT, name);
}

enum status wire_decode_chunk_corrupt(const uint8_t *bytes, size_t len, struct chunk_name *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct chunk_name name;

	if (decode_chunk_header(&c, &name) != ST_OK || c.left != 0)
		return ST_MALFORMED;
	*ret = name;
	return ST_OK;
}

enum status wire_decode_chunk_request(const uint8_t *bytes, size_t len, struct chunk_request *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct chunk_request request;

	if (decode_chunk_header(&c, &request.name) != ST_OK ||
	    cursor_u64(&c, &request.offset) != ST_OK || cursor_u32(&c, &request.len) != ST_OK ||
	    c.left != 0 || request.len == 0 || request.len > BLOCK_MAX ||
	    request.offset > CHUNK_BYTES_MAX)
		return ST_MALFORMED;
	*ret = request;
	return ST_OK;
}

enum status wire_decode_chunk_block(const uint8_t *bytes, size_t len, struct chunk_block *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct chunk_block block;

	if (decode_chunk_header(&c, &block.name) != ST_OK ||
	    cursor_u64(&c, &block.offset) != ST_OK || cursor_u64(&c, &block.total) != ST_OK ||
	    block.total > CHUNK_BYTES_MAX || c.left > BLOCK_MAX || block.offset > block.total ||
	    c.left > block.total - block.offset || (c.left == 0 && block.total > 0))
		return ST_MALFORMED;
	block.bytes = c.at;
	block.len = c.left;
	*ret = block;
	return ST_OK;
}
