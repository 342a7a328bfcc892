/* Identity file format: "ERLMCPID", u32 format version, u32 body length, the body, and a u64 FNV-1a
 * checksum of all preceding bytes. Integers are big-endian.
 *
 *   body    u8 identity, u8 1 if the log has held entries, u64 cluster ID, u64 Raft ID,
 *           u64 boot counter, u32 maximum promise in ms, u8 n, n * member,
 *           u64 parent cluster ID, u64 last inherited index,
 *           u8 1 until a recovered cluster has ERLMCP_QUORUM_SIZE voters,
 *           u64 index of a log conflict, only if there is one
 *   member  u16 length, name, u64 Raft ID, u64 highest boot counter seen,
 *           u64 Raft ID in the bootstrap record or 0
 *
 * The version also covers the rest of the data directory: a node refuses to start with any other
 * version.
 *
 * The checksum detects corruption and truncation, but not tampering. */
#include "replication/cluster/identity.h"

#include <assert.h>
#include <string.h>

#include "lib/base/cursor.h"
#include "lib/base/fnv.h"

enum {
	FORMAT_VERSION = 6,
	MAGIC_LEN = 8,
	HEADER_LEN = MAGIC_LEN + 4 + 4,
	CHECKSUM_LEN = 8,
};

static const char magic[MAGIC_LEN + 1] = "ERLMCPID";

#define LOW_32_MASK UINT64_C(0xffffffff)

uint64_t identity_derive_cluster_id(uint64_t parent_id, enum cluster_origin origin, uint64_t random)
{
	uint64_t low = (random & LOW_32_MASK) | 1 | 4; /* the latter ensures a nonzero ID */

	if (origin == ORIGIN_RESTORE)
		low ^= 1;
	if (low == (parent_id & LOW_32_MASK))
		low ^= 2;
	return (parent_id & ~LOW_32_MASK) | low;
}

enum cluster_origin identity_origin(uint64_t cluster_id)
{
	return (cluster_id & 1) == 0 ? ORIGIN_RESTORE : ORIGIN_RECOVERY;
}

bool identity_same_lineage(uint64_t cluster_id, uint64_t other_id)
{
	return ((cluster_id ^ other_id) & ~LOW_32_MASK) == 0;
}

static size_t body_len(const struct identity *id)
{
	size_t len = 1 + 1 + 8 + 8 + 8 + 4 + 1;

	for (size_t i = 0; i < id->n_members; i++)
		len += 2 + strlen(id->members[i].name) + 8 + 8 + 8;
	return len + 8 + 8 + 1 + (id->conflict_index != 0 ? 8 : 0);
}

void identity_encode(const struct identity *id, struct buf *b)
{
	size_t start = b->len;

	assert(id->raft_id != 0 && id->n_members <= MEMBERS_MAX);
	buf_bytes(b, magic, MAGIC_LEN);
	buf_u32(b, FORMAT_VERSION);
	buf_u32(b, (uint32_t)body_len(id));
	buf_u8(b, (uint8_t)id->state);
	buf_u8(b, id->log_written ? 1 : 0);
	buf_u64(b, id->cluster_id);
	buf_u64(b, id->raft_id);
	buf_u64(b, id->boot);
	buf_u32(b, id->promise_max_ms);
	buf_u8(b, (uint8_t)id->n_members);
	for (size_t i = 0; i < id->n_members; i++) {
		buf_text16(b, id->members[i].name);
		buf_u64(b, id->members[i].raft_id);
		buf_u64(b, id->members[i].boot);
		buf_u64(b, id->members[i].bootstrap_id);
	}
	buf_u64(b, id->parent_id);
	buf_u64(b, id->parent_index);
	buf_u8(b, id->recovering ? 1 : 0);
	if (id->conflict_index != 0)
		buf_u64(b, id->conflict_index);
	if (buf_status(b) == ST_OK)
		buf_u64(b, fnv64(FNV64_BASIS, b->base + start, b->len - start));
}

/* Validate the magic, version, length and checksum, and point *body at the body. */
static enum status read_frame(const uint8_t *bytes, size_t len, struct cursor *body,
                              struct parse_error *fault)
{
	struct cursor c = cursor_of(bytes, len);
	struct cursor sum;
	const uint8_t *at;
	uint32_t version;
	uint32_t size;
	uint64_t expected;

	if (cursor_bytes(&c, MAGIC_LEN, &at) != ST_OK || memcmp(at, magic, MAGIC_LEN) != 0)
		return parse_error_set(fault, ST_CORRUPT, 0, "not an identity file");
	if (cursor_u32(&c, &version) != ST_OK || version == 0)
		return parse_error_set(fault, ST_CORRUPT, MAGIC_LEN, "no format version");
	if (version > FORMAT_VERSION)
		return parse_error_set(fault, ST_UNSUPPORTED, MAGIC_LEN,
		                       "written by a newer release");
	if (cursor_u32(&c, &size) != ST_OK || c.left < CHECKSUM_LEN ||
	    c.left - CHECKSUM_LEN != size)
		return parse_error_set(fault, ST_CORRUPT, MAGIC_LEN + 4, "truncated or too long");
	sum = cursor_of(bytes + HEADER_LEN + size, CHECKSUM_LEN);
	if (cursor_u64(&sum, &expected) != ST_OK ||
	    expected != fnv64(FNV64_BASIS, bytes, HEADER_LEN + (size_t)size))
		return parse_error_set(fault, ST_CORRUPT, HEADER_LEN + (size_t)size,
		                       "wrong checksum");
	if (version < FORMAT_VERSION)
		return parse_error_set(
		    fault, ST_UNSUPPORTED, MAGIC_LEN,
		    "written by an older release with an incompatible state format");
	*body = cursor_of(bytes + HEADER_LEN, size);
	return ST_OK;
}

static enum status read_member(struct cursor *c, struct identity_member *ret)
{
	if (cursor_text16(c, ret->name, sizeof ret->name) != ST_OK || ret->name[0] == '\0' ||
	    cursor_u64(c, &ret->raft_id) != ST_OK || ret->raft_id == 0 ||
	    cursor_u64(c, &ret->boot) != ST_OK)
		return ST_CORRUPT;
	if (cursor_u64(c, &ret->bootstrap_id) != ST_OK)
		return ST_CORRUPT;
	return ST_OK;
}

static enum status read_body(struct cursor *c, struct identity *ret)
{
	uint8_t state;
	uint8_t log_written = 0;
	uint8_t recovering = 0;
	uint8_t n;

	if (cursor_u8(c, &state) != ST_OK || state > IDENTITY_ADMITTED ||
	    cursor_u8(c, &log_written) != ST_OK || log_written > 1 ||
	    cursor_u64(c, &ret->cluster_id) != ST_OK || cursor_u64(c, &ret->raft_id) != ST_OK ||
	    cursor_u64(c, &ret->boot) != ST_OK || cursor_u32(c, &ret->promise_max_ms) != ST_OK ||
	    cursor_u8(c, &n) != ST_OK || n > MEMBERS_MAX)
		return ST_CORRUPT;
	ret->state = (enum identity_state)state;
	ret->log_written = log_written == 1;
	ret->n_members = n;
	for (size_t i = 0; i < n; i++) {
		struct identity_member *m = &ret->members[i];

		if (read_member(c, m) != ST_OK)
			return ST_CORRUPT;
	}
	if (cursor_u64(c, &ret->parent_id) != ST_OK || cursor_u64(c, &ret->parent_index) != ST_OK)
		return ST_CORRUPT;
	if (cursor_u8(c, &recovering) != ST_OK || recovering > 1)
		return ST_CORRUPT;
	ret->recovering = recovering == 1;
	if (c->left > 0 &&
	    (cursor_u64(c, &ret->conflict_index) != ST_OK || ret->conflict_index == 0))
		return ST_CORRUPT;
	return c->left == 0 ? ST_OK : ST_CORRUPT;
}

enum status identity_decode(const uint8_t *bytes, size_t len, struct identity *ret,
                            struct parse_error *fault)
{
	struct identity id;
	struct cursor body;
	enum status st;

	memset(&id, 0, sizeof id);
	st = read_frame(bytes, len, &body, fault);
	if (st != ST_OK)
		return st;
	if (read_body(&body, &id) != ST_OK)
		return parse_error_set(fault, ST_CORRUPT, len - CHECKSUM_LEN - body.left,
		                       "invalid field value");
	if (id.raft_id == 0 || (id.state == IDENTITY_EMPTY) != (id.cluster_id == 0) ||
	    (id.state == IDENTITY_EMPTY && id.log_written))
		return parse_error_set(fault, ST_CORRUPT, HEADER_LEN,
		                       "inconsistent identity fields");
	if (id.state != IDENTITY_EMPTY && id.promise_max_ms == 0)
		return parse_error_set(fault, ST_CORRUPT, HEADER_LEN, "promise_max_ms is zero");
	*ret = id;
	return ST_OK;
}
