#include "replication/store/archive.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cursor.h"
#include "replication/store/snapshot.h"
#include "replication/store/store.h"

enum {
	FORMAT_VERSION = 2,
	MAGIC_LEN = 8,
	FRAME_LEN = MAGIC_LEN + 4 + 4, /* magic, version and body length */
	CHECKSUM_LEN = 8,
};

static const char magic[MAGIC_LEN + 1] = "ERLMCPBK";

/* These values are part of the file format; never renumber them. */
enum record_kind { RECORD_CHUNK = 1, RECORD_MANIFEST = 2 };

struct record {
	uint32_t kind;
	uint32_t chunk;       /* chunk number; 0 for the manifest */
	uint64_t len;         /* payload length */
	uint64_t checksum;    /* payload checksum */
	const uint8_t *bytes; /* payload; points into the file contents */
};

void archive_put_header(struct buf *b, const struct archive_header *header)
{
	const size_t start = b->len;
	const size_t node_len = strlen(header->node);

	assert(node_len < ARCHIVE_NODE_MAX);
	buf_bytes(b, magic, MAGIC_LEN);
	buf_u32(b, FORMAT_VERSION);
	buf_u32(b, (uint32_t)(5 * 8 + 2 * 4 + 2 + node_len));
	buf_u64(b, header->cluster_id);
	buf_u64(b, header->index);
	buf_u64(b, header->digest);
	buf_u64(b, header->sessions);
	buf_u64(b, (uint64_t)header->created_ms);
	buf_u32(b, header->state_version);
	buf_u32(b, header->promise_max_ms);
	buf_text16(b, header->node);
	if (buf_status(b) == ST_OK)
		buf_u64(b, chunk_checksum(b->base + start, b->len - start));
}

size_t archive_begin_chunk(struct buf *b)
{
	const size_t offset = b->len;

	(void)buf_extend(b, ARCHIVE_RECORD_HEADER_LEN);
	return offset;
}

void archive_end_chunk(struct buf *b, size_t offset, const struct manifest *m, unsigned chunk)
{
	const size_t end = b->len;

	if (buf_status(b) != ST_OK)
		return;
	b->len = offset;
	buf_u32(b, RECORD_CHUNK);
	buf_u32(b, chunk);
	buf_u64(b, m->chunks[chunk].len);
	buf_u64(b, m->chunks[chunk].checksum);
	b->len = end;
}

void archive_put_manifest(struct buf *b, const struct manifest *m)
{
	AUTO_BUF encoded = buf_with_limit(MANIFEST_MAX);

	manifest_encode(m, &encoded);
	if (buf_status(&encoded) == ST_OK) {
		buf_u32(b, RECORD_MANIFEST);
		buf_u32(b, 0);
		buf_u64(b, encoded.len);
		buf_u64(b, chunk_checksum(encoded.base, encoded.len));
		buf_bytes(b, encoded.base, encoded.len);
	} else {
		b->st = buf_status(&encoded);
	}
}

enum status archive_write(struct store *s, const struct archive_header *source, struct buf *b)
{
	struct archive_header header = *source;
	enum status st = ST_OK;
	struct store_snapshot *snapshot;
	unsigned chunk;
	size_t offset = 0;

	header.index = store_index(s);
	header.digest = store_digest(s);
	header.sessions = store_session_count(s);
	header.state_version = store_version(s);
	archive_put_header(b, &header);
	st = snapshot_begin(s, &snapshot);
	if (st != ST_OK)
		return st;
	while (st == ST_OK) {
		offset = archive_begin_chunk(b);
		st = snapshot_next_chunk(snapshot, b, &chunk);
		if (st == ST_OK)
			archive_end_chunk(b, offset, snapshot_manifest(snapshot), chunk);
	}
	if (st == ST_NOT_FOUND) {
		b->len = offset;
		archive_put_manifest(b, snapshot_manifest(snapshot));
	}
	snapshot_end(snapshot);
	return st == ST_NOT_FOUND ? buf_status(b) : st;
}

/* Validate the file header's magic, version, length and checksum. Sets *ret_len to its total
 * size. */
static enum status verify_header(const uint8_t *bytes, size_t len, size_t *ret_len,
                                 struct parse_error *fault)
{
	struct cursor c = cursor_of(bytes, len);
	const uint8_t *field;
	uint32_t version;
	uint32_t size;
	uint64_t checksum;

	if (cursor_bytes(&c, MAGIC_LEN, &field) != ST_OK || memcmp(field, magic, MAGIC_LEN) != 0)
		return parse_error_set(fault, ST_MALFORMED, 0,
		                       "not a backup file: bad magic number");
	if (cursor_u32(&c, &version) != ST_OK || cursor_u32(&c, &size) != ST_OK)
		return parse_error_set(fault, ST_MALFORMED, len,
		                       "the file is truncated within its header");
	if (version > FORMAT_VERSION)
		return parse_error_set(fault, ST_UNSUPPORTED, MAGIC_LEN,
		                       "unsupported backup format, written by a newer release");
	if (version == 0 || size > ARCHIVE_HEADER_MAX)
		return parse_error_set(fault, ST_MALFORMED, MAGIC_LEN,
		                       "invalid header version or length");
	if (version < FORMAT_VERSION)
		return parse_error_set(
		    fault, ST_UNSUPPORTED, MAGIC_LEN,
		    "written by an older release with an incompatible state format");
	if (cursor_bytes(&c, size, &field) != ST_OK || cursor_u64(&c, &checksum) != ST_OK)
		return parse_error_set(fault, ST_MALFORMED, len,
		                       "the file is truncated within its header");
	if (checksum != chunk_checksum(bytes, FRAME_LEN + size))
		return parse_error_set(fault, ST_MALFORMED, 0, "header checksum mismatch");
	*ret_len = FRAME_LEN + size + CHECKSUM_LEN;
	return ST_OK;
}

static enum status parse_header(const uint8_t *bytes, size_t len, struct archive_header *ret,
                                size_t *ret_len, struct parse_error *fault)
{
	struct archive_header header = {0};
	struct cursor c;
	uint64_t created;
	enum status st;
	size_t size;

	st = verify_header(bytes, len, &size, fault);
	if (st != ST_OK)
		return st;
	c = cursor_of(bytes + FRAME_LEN, size - FRAME_LEN - CHECKSUM_LEN);
	if (cursor_u64(&c, &header.cluster_id) != ST_OK || cursor_u64(&c, &header.index) != ST_OK ||
	    cursor_u64(&c, &header.digest) != ST_OK || cursor_u64(&c, &header.sessions) != ST_OK ||
	    cursor_u64(&c, &created) != ST_OK || cursor_u32(&c, &header.state_version) != ST_OK ||
	    cursor_u32(&c, &header.promise_max_ms) != ST_OK ||
	    cursor_text16(&c, header.node, sizeof header.node) != ST_OK || c.left != 0 ||
	    header.promise_max_ms == 0)
		return parse_error_set(fault, ST_MALFORMED, FRAME_LEN,
		                       "invalid value in the header");
	header.created_ms = (int64_t)created;
	*ret = header;
	*ret_len = size;
	return ST_OK;
}

/* Parse the record at offset and verify its checksum. */
static enum status parse_record(const uint8_t *bytes, size_t len, size_t offset, struct record *ret,
                                struct parse_error *fault)
{
	struct cursor c = cursor_of(bytes + offset, len - offset);
	struct record r;

	if (cursor_u32(&c, &r.kind) != ST_OK || cursor_u32(&c, &r.chunk) != ST_OK ||
	    cursor_u64(&c, &r.len) != ST_OK || cursor_u64(&c, &r.checksum) != ST_OK)
		return parse_error_set(fault, ST_MALFORMED, len,
		                       "the file is truncated: its end is missing");
	if (r.kind != RECORD_CHUNK && r.kind != RECORD_MANIFEST)
		return parse_error_set(fault, ST_MALFORMED, offset,
		                       "invalid record type: expected a chunk or the manifest");
	if (r.chunk >= SNAPSHOT_CHUNKS)
		return parse_error_set(fault, ST_MALFORMED, offset + 4,
		                       "chunk number out of range");
	if (r.len > c.left)
		return parse_error_set(
		    fault, ST_MALFORMED, len,
		    "the file is truncated, or the length of its last record is damaged");
	r.bytes = c.at;
	if (chunk_checksum(r.bytes, (size_t)r.len) != r.checksum)
		return parse_error_set(fault, ST_MALFORMED, offset,
		                       "record checksum mismatch: the file is damaged");
	*ret = r;
	return ST_OK;
}

/* Verify every record and decode the manifest, which must be the last. */
static enum status find_manifest(const uint8_t *bytes, size_t len, size_t offset,
                                 struct manifest *ret, struct parse_error *fault)
{
	struct record r;
	enum status st;

	do {
		st = parse_record(bytes, len, offset, &r, fault);
		if (st != ST_OK)
			return st;
		if (r.kind == RECORD_CHUNK)
			offset += ARCHIVE_RECORD_HEADER_LEN + (size_t)r.len;
	} while (r.kind == RECORD_CHUNK);
	st = manifest_decode(r.bytes, (size_t)r.len, ret, fault);
	fault->offset += offset + ARCHIVE_RECORD_HEADER_LEN;
	if (st != ST_OK)
		return st;
	offset += ARCHIVE_RECORD_HEADER_LEN + (size_t)r.len;
	return offset == len ? ST_OK
	                     : parse_error_set(fault, ST_MALFORMED, offset,
	                                       "unexpected data after the manifest");
}

/* Pass all chunks to the loader. find_manifest() has already validated the records. */
static enum status load_chunks(const uint8_t *bytes, size_t len, size_t offset,
                               struct snapshot_loader *loader, struct parse_error *fault)
{
	struct record r;
	enum status st;

	for (;;) {
		st = parse_record(bytes, len, offset, &r, fault);
		if (st != ST_OK || r.kind == RECORD_MANIFEST)
			return st;
		offset += ARCHIVE_RECORD_HEADER_LEN;
		st = snapshot_load_chunk(loader, r.chunk, r.bytes, (size_t)r.len, fault);
		if (st != ST_OK) {
			fault->offset += offset;
			return st;
		}
		offset += (size_t)r.len;
	}
}

static enum status restore_snapshot(const uint8_t *bytes, size_t len, size_t offset,
                                    const struct manifest *m, struct store *s,
                                    struct parse_error *fault)
{
	struct snapshot_loader *loader;
	enum status st = snapshot_load_begin(m, store_max_version(s), &loader);

	if (st == ST_UNSUPPORTED)
		return parse_error_set(
		    fault, st, offset,
		    "backup written by a newer release: restore it with that release");
	if (st != ST_OK)
		return parse_error_set(fault, st, offset, "out of memory");
	st = load_chunks(bytes, len, offset, loader, fault);
	if (st != ST_OK) {
		snapshot_load_abort(loader);
		return st;
	}
	return snapshot_load_finish(loader, s, fault);
}

enum status archive_restore(const uint8_t *bytes, size_t len, struct store *s,
                            struct archive_header *ret, struct parse_error *fault)
{
	struct archive_header header;
	struct manifest *m;
	enum status st;
	size_t offset;

	st = parse_header(bytes, len, &header, &offset, fault);
	if (st != ST_OK)
		return st;
	m = malloc(sizeof *m);
	if (m == NULL)
		return parse_error_set(fault, ST_NOMEM, 0, "out of memory");
	st = find_manifest(bytes, len, offset, m, fault);
	if (st == ST_OK && (m->index != header.index || m->digest != header.digest))
		st = parse_error_set(fault, ST_MALFORMED, 0,
		                     "header and manifest describe different snapshots");
	if (st == ST_OK)
		st = restore_snapshot(bytes, len, offset, m, s, fault);
	free(m);
	if (st == ST_OK)
		*ret = header;
	return st;
}
