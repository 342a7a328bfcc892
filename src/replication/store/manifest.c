/* Encoding and decoding of snapshot manifests.
 *
 *   manifest  "EMAN", u16 version, u32 state version, u64 last command index, u64 overall digest,
 *             u32 n, n * chunk, u64 XXH64 of the preceding bytes
 *   chunk     u16 number (ascending), u64 index of the last change, u64 digest,
 *             u64 XXH3 of its bytes, u64 length */
#include <string.h>

#include <xxhash.h>

#include "lib/base/cursor.h"
#include "replication/store/internal.h"

enum {
	MANIFEST_MAGIC = 0x454D414E, /* "EMAN" */
	MANIFEST_VERSION = 1,
	MANIFEST_HEADER_LEN = 4 + 2,                   /* magic, version */
	MANIFEST_FRAMING_LEN = MANIFEST_HEADER_LEN + 8 /* header plus trailing checksum */
};

/* Upper bound on the size of a chunk. Because accounted sizes include per-item overheads, no
 * encoding exceeds twice the accounted size. */
#define CHUNK_LEN_MAX (2 * (uint64_t)STORE_BYTES_MAX)

void manifest_encode(const struct manifest *m, struct buf *b)
{
	size_t start = b->len;
	uint32_t n = 0;
	unsigned i;

	buf_u32(b, MANIFEST_MAGIC);
	buf_u16(b, MANIFEST_VERSION);
	buf_u32(b, m->state_version);
	buf_u64(b, m->index);
	buf_u64(b, m->digest);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		n += m->chunks[i].len > 0;
	buf_u32(b, n);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++) {
		if (m->chunks[i].len == 0)
			continue;
		buf_u16(b, (uint16_t)i);
		buf_u64(b, m->chunks[i].modified_index);
		buf_u64(b, m->chunks[i].digest);
		buf_u64(b, m->chunks[i].checksum);
		buf_u64(b, m->chunks[i].len);
	}
	if (buf_status(b) == ST_OK)
		buf_u64(b, XXH64(b->base + start, b->len - start, 0));
}

/* Decode one chunk descriptor. Descriptors are in ascending order and omit empty buckets; *next is
 * the lowest chunk number allowed. */
static enum status decode_chunk_info(struct cursor *c, struct manifest *m, unsigned *next)
{
	struct chunk_info *info;
	uint16_t chunk;

	if (cursor_u16(c, &chunk) != ST_OK || chunk < *next || chunk >= SNAPSHOT_CHUNKS)
		return ST_MALFORMED;
	*next = chunk + 1U;
	info = &m->chunks[chunk];
	if (cursor_u64(c, &info->modified_index) != ST_OK ||
	    cursor_u64(c, &info->digest) != ST_OK || cursor_u64(c, &info->checksum) != ST_OK ||
	    cursor_u64(c, &info->len) != ST_OK || info->modified_index > m->index ||
	    info->len == 0 || info->len > CHUNK_LEN_MAX)
		return ST_MALFORMED;
	return ST_OK;
}

static enum status verify_framing(const uint8_t *bytes, size_t len, struct parse_error *fault)
{
	struct cursor c = cursor_of(bytes, len);
	uint64_t checksum;
	uint16_t version;
	uint32_t magic;

	if (len < MANIFEST_FRAMING_LEN || cursor_u32(&c, &magic) != ST_OK ||
	    cursor_u16(&c, &version) != ST_OK)
		return parse_error_set(fault, ST_MALFORMED, 0, "too short for a manifest");
	if (magic != MANIFEST_MAGIC)
		return parse_error_set(fault, ST_MALFORMED, 0, "not a manifest");
	if (version != MANIFEST_VERSION)
		return parse_error_set(fault, ST_UNSUPPORTED, 4, "unknown manifest version");
	c = cursor_of(bytes + len - 8, 8);
	if (cursor_u64(&c, &checksum) != ST_OK || checksum != XXH64(bytes, len - 8, 0))
		return parse_error_set(fault, ST_MALFORMED, len - 8, "wrong checksum");
	return ST_OK;
}

uint32_t manifest_state_version(const uint8_t *bytes, size_t len)
{
	struct parse_error fault;
	struct cursor c;
	uint32_t version;

	if (verify_framing(bytes, len, &fault) != ST_OK)
		return 0;
	c = cursor_of(bytes + MANIFEST_HEADER_LEN, len - MANIFEST_HEADER_LEN);
	return cursor_u32(&c, &version) == ST_OK ? version : 0;
}

enum status manifest_check(const uint8_t *bytes, size_t len, struct parse_error *fault,
                           uint64_t *ret_index)
{
	struct manifest m;
	enum status st = manifest_decode(bytes, len, &m, fault);

	if (st == ST_OK)
		*ret_index = m.index;
	return st;
}

enum status manifest_decode(const uint8_t *bytes, size_t len, struct manifest *ret,
                            struct parse_error *fault)
{
	struct cursor c;
	struct manifest m;
	enum status st;
	unsigned next = 0;
	uint32_t chunks;
	unsigned i;

	st = verify_framing(bytes, len, fault);
	if (st != ST_OK)
		return st;
	c = cursor_of(bytes + MANIFEST_HEADER_LEN, len - MANIFEST_FRAMING_LEN);
	if (cursor_u32(&c, &m.state_version) != ST_OK || cursor_u64(&c, &m.index) != ST_OK ||
	    cursor_u64(&c, &m.digest) != ST_OK || cursor_u32(&c, &chunks) != ST_OK || chunks == 0 ||
	    chunks > SNAPSHOT_CHUNKS)
		return parse_error_set(fault, ST_MALFORMED, 6, "invalid manifest header");
	memset(m.chunks, 0, sizeof m.chunks);
	for (i = 0; i < chunks; i++) {
		if (decode_chunk_info(&c, &m, &next) != ST_OK)
			return parse_error_set(fault, ST_MALFORMED, len - 8 - c.left,
			                       "invalid chunk descriptor");
	}
	if (c.left != 0 || m.chunks[0].len == 0)
		return parse_error_set(fault, ST_MALFORMED, len - 8 - c.left,
		                       "trailing data or missing chunk 0");
	*ret = m;
	return ST_OK;
}
