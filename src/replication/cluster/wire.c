#include "replication/cluster/wire.h"

#include <assert.h>
#include <string.h>

#include "lib/base/fnv.h"

/* Upper limit for decoded times, so that adding two of them cannot overflow. */
#define TIME_MAX_US (INT64_MAX / 4)

uint64_t wire_name_hash(const char *name)
{
	return fnv64(FNV64_BASIS, name, strlen(name));
}

/* --- Encoding -------------------------------------------------------------------------------- */

void wire_put_header(struct buf *b, const struct wire_header *header)
{
	buf_u8(b, WIRE_VERSION);
	buf_u8(b, (uint8_t)header->type);
	buf_u8(b, (uint8_t)header->identity);
	buf_u64(b, header->cluster_id);
	buf_u64(b, header->raft_id);
	buf_u64(b, header->boot_count);
	buf_u64(b, header->run_id);
}

static void put_row(struct buf *b, const struct wire_row *row, size_t n)
{
	uint8_t *dst;

	buf_u32(b, row->age_ms);
	if (row->age_ms == WIRE_AGE_UNKNOWN)
		return;
	buf_u64(b, row->version);
	dst = buf_extend(b, n * sizeof(uint32_t));
	for (size_t i = 0; dst != NULL && i < n; i++) {
		/* The top bit is the up flag. The rest holds the age, which needs at most 22
		 * bits. */
		const uint32_t wire =
		    htobe32((uint32_t)row->edges[i].up << 31 | row->edges[i].age_ms);

		assert(row->edges[i].age_ms <= ROW_AGE_MAX_MS);
		memcpy(dst + i * sizeof wire, &wire, sizeof wire);
	}
}

void wire_put_heartbeat(struct buf *b, const struct wire_heartbeat *heartbeat)
{
	assert(heartbeat->sent_us > 0 && heartbeat->n <= MEMBERS_MAX);
	buf_u8(b, heartbeat->reply_requested);
	buf_u8(b, (uint8_t)heartbeat->state);
	buf_u8(b, heartbeat->started);
	buf_u8(b, (uint8_t)heartbeat->role);
	buf_u64(b, (uint64_t)heartbeat->sent_us);
	buf_u64(b, (uint64_t)heartbeat->echo_us);
	buf_u64(b, (uint64_t)heartbeat->echo_delay_us);
	buf_u64(b, heartbeat->term);
	buf_u64(b, heartbeat->leader_id);
	buf_u64(b, heartbeat->commit);
	buf_u64(b, heartbeat->applied);
	buf_u64(b, heartbeat->last_stored);
	buf_u64(b, heartbeat->round);
	buf_u64(b, (uint64_t)heartbeat->promise_us);
	buf_u64(b, (uint64_t)heartbeat->lease_left_us);
	buf_u64(b, heartbeat->view_hash);
	buf_u8(b, (uint8_t)heartbeat->n);
	for (size_t i = 0; i < heartbeat->n; i++)
		buf_u64(b, heartbeat->name_hashes[i]);
	for (size_t i = 0; i < heartbeat->n; i++)
		put_row(b, &heartbeat->rows[i], heartbeat->n);
	buf_u8(b, heartbeat->disk_unwritable);
	buf_u64(b, (uint64_t)heartbeat->wall_us);
}

void wire_put_hello(struct buf *b, const struct wire_hello *hello)
{
	assert(hello->n > 0 && hello->n <= MEMBERS_MAX);
	buf_u32(b, hello->promise_max_ms);
	buf_u8(b, (uint8_t)hello->n);
	for (size_t i = 0; i < hello->n; i++)
		buf_text16(b, hello->names[i]);
	buf_u32(b, hello->max_state_version);
	buf_u32(b, hello->state_version);
	buf_u8(b, hello->recovering ? 1 : 0);
	if (hello->conflict.index == 0)
		return;
	buf_u64(b, hello->conflict.index);
	buf_u8(b, hello->conflict.fenced);
}

void wire_put_bootstrap(struct buf *b, const struct wire_bootstrap *bootstrap)
{
	assert(bootstrap->n > 0 && bootstrap->n <= MEMBERS_MAX);
	buf_u64(b, bootstrap->cluster_id);
	buf_u32(b, bootstrap->promise_max_ms);
	buf_u8(b, (uint8_t)bootstrap->n);
	for (size_t i = 0; i < bootstrap->n; i++) {
		buf_text16(b, bootstrap->members[i].name);
		buf_u64(b, bootstrap->members[i].raft_id);
	}
}

void wire_put_join(struct buf *b, const struct wire_join *join)
{
	buf_u64(b, join->raft_id);
	buf_u32(b, join->promise_max_ms);
}

void wire_put_outdated(struct buf *b, const struct wire_outdated *outdated)
{
	buf_u64(b, outdated->raft_id);
	buf_u64(b, outdated->boot_count);
	buf_u64(b, outdated->run_id);
	buf_u64(b, outdated->stored);
}

/* --- Decoding -------------------------------------------------------------------------------- */

/* Decode a byte that must be less than count: a boolean, an enum or a length. */
static enum status get_u8_below(struct cursor *c, unsigned count, unsigned *ret)
{
	uint8_t byte;

	if (cursor_u8(c, &byte) != ST_OK || byte >= count)
		return ST_MALFORMED;
	*ret = byte;
	return ST_OK;
}

/* Decode a member count, which must be between 1 and MEMBERS_MAX. */
static enum status get_count(struct cursor *c, size_t *ret)
{
	unsigned n;

	if (get_u8_below(c, MEMBERS_MAX + 1, &n) != ST_OK || n == 0)
		return ST_MALFORMED;
	*ret = n;
	return ST_OK;
}

static enum status get_time(struct cursor *c, int64_t *ret)
{
	uint64_t raw;

	if (cursor_u64(c, &raw) != ST_OK || raw > (uint64_t)TIME_MAX_US)
		return ST_MALFORMED;
	*ret = (int64_t)raw;
	return ST_OK;
}

static enum status get_name(struct cursor *c, char *ret)
{
	if (cursor_text16(c, ret, NODE_NAME_MAX) != ST_OK || ret[0] == '\0')
		return ST_MALFORMED;
	return ST_OK;
}

static enum status expect_end(const struct cursor *c)
{
	return c->left == 0 ? ST_OK : ST_MALFORMED;
}

enum status wire_get_header(struct cursor *c, struct wire_header *ret)
{
	struct wire_header header;
	uint8_t version;
	unsigned type;
	unsigned identity;

	if (cursor_u8(c, &version) != ST_OK)
		return ST_MALFORMED;
	if (version != WIRE_VERSION)
		return version != 0 ? ST_UNSUPPORTED : ST_MALFORMED;
	if (get_u8_below(c, WIRE_PROCESS_EXIT + 1, &type) != ST_OK || type == 0 ||
	    get_u8_below(c, IDENTITY_ADMITTED + 1, &identity) != ST_OK ||
	    cursor_u64(c, &header.cluster_id) != ST_OK || cursor_u64(c, &header.raft_id) != ST_OK ||
	    cursor_u64(c, &header.boot_count) != ST_OK || cursor_u64(c, &header.run_id) != ST_OK)
		return ST_MALFORMED;
	header.type = (enum wire_type)type;
	header.identity = (enum identity_state)identity;
	/* A Raft ID is never 0, and the cluster ID is 0 if and only if the node is empty. */
	if (header.raft_id == 0 || (header.identity == IDENTITY_EMPTY) != (header.cluster_id == 0))
		return ST_MALFORMED;
	*ret = header;
	return ST_OK;
}

static enum status get_row(struct cursor *c, size_t n, struct wire_row *ret)
{
	if (cursor_u32(c, &ret->age_ms) != ST_OK)
		return ST_MALFORMED;
	if (ret->age_ms == WIRE_AGE_UNKNOWN)
		return ST_OK;
	if (ret->age_ms > ROW_AGE_MAX_MS || cursor_u64(c, &ret->version) != ST_OK)
		return ST_MALFORMED;
	for (size_t i = 0; i < n; i++) {
		uint32_t raw;

		if (cursor_u32(c, &raw) != ST_OK || (raw & ~(1U << 31)) > ROW_AGE_MAX_MS)
			return ST_MALFORMED;
		ret->edges[i].up = raw >> 31;
		ret->edges[i].age_ms = raw & ~(1U << 31);
	}
	return ST_OK;
}

static enum status get_matrix(struct cursor *c, struct wire_heartbeat *ret)
{
	if (get_count(c, &ret->n) != ST_OK)
		return ST_MALFORMED;
	for (size_t i = 0; i < ret->n; i++) {
		if (cursor_u64(c, &ret->name_hashes[i]) != ST_OK)
			return ST_MALFORMED;
	}
	memset(ret->rows, 0, ret->n * sizeof ret->rows[0]);
	for (size_t i = 0; i < ret->n; i++) {
		if (get_row(c, ret->n, &ret->rows[i]) != ST_OK)
			return ST_MALFORMED;
	}
	return ST_OK;
}

static enum status get_raft_fields(struct cursor *c, struct wire_heartbeat *ret)
{
	if (cursor_u64(c, &ret->term) != ST_OK || cursor_u64(c, &ret->leader_id) != ST_OK ||
	    cursor_u64(c, &ret->commit) != ST_OK || cursor_u64(c, &ret->applied) != ST_OK ||
	    cursor_u64(c, &ret->last_stored) != ST_OK || cursor_u64(c, &ret->round) != ST_OK ||
	    get_time(c, &ret->promise_us) != ST_OK || get_time(c, &ret->lease_left_us) != ST_OK ||
	    cursor_u64(c, &ret->view_hash) != ST_OK)
		return ST_MALFORMED;
	return ST_OK;
}

enum status wire_get_heartbeat(struct cursor *c, struct wire_heartbeat *ret)
{
	struct wire_heartbeat heartbeat;
	unsigned reply_requested;
	unsigned state;
	unsigned started;
	unsigned role;
	unsigned disk_unwritable;

	memset(&heartbeat, 0, offsetof(struct wire_heartbeat, rows));
	if (get_u8_below(c, 2, &reply_requested) != ST_OK ||
	    get_u8_below(c, CLUSTER_STATE_COUNT, &state) != ST_OK ||
	    get_u8_below(c, 2, &started) != ST_OK ||
	    get_u8_below(c, ROLE_LEADER + 1, &role) != ST_OK ||
	    get_time(c, &heartbeat.sent_us) != ST_OK || get_time(c, &heartbeat.echo_us) != ST_OK ||
	    get_time(c, &heartbeat.echo_delay_us) != ST_OK ||
	    get_raft_fields(c, &heartbeat) != ST_OK || get_matrix(c, &heartbeat) != ST_OK ||
	    get_u8_below(c, 2, &disk_unwritable) != ST_OK ||
	    get_time(c, &heartbeat.wall_us) != ST_OK || expect_end(c) != ST_OK ||
	    heartbeat.sent_us == 0)
		return ST_MALFORMED;
	heartbeat.reply_requested = reply_requested;
	heartbeat.state = (enum cluster_state)state;
	heartbeat.started = started;
	heartbeat.role = (enum raft_role)role;
	heartbeat.disk_unwritable = disk_unwritable;
	/* Copy only the rows in use, usually a small part of the struct. */
	memcpy(ret, &heartbeat,
	       offsetof(struct wire_heartbeat, rows) + heartbeat.n * sizeof heartbeat.rows[0]);
	return ST_OK;
}

enum status wire_get_hello(struct cursor *c, struct wire_hello *ret)
{
	struct wire_hello hello;
	uint8_t recovering = 0;
	uint8_t fenced = 0;

	memset(&hello, 0, sizeof hello);
	if (cursor_u32(c, &hello.promise_max_ms) != ST_OK || get_count(c, &hello.n) != ST_OK)
		return ST_MALFORMED;
	for (size_t i = 0; i < hello.n; i++) {
		if (get_name(c, hello.names[i]) != ST_OK)
			return ST_MALFORMED;
	}
	/* Early releases omit the version fields. Ignore any fields that later releases append. */
	if (c->left > 0 &&
	    (cursor_u32(c, &hello.max_state_version) != ST_OK ||
	     cursor_u32(c, &hello.state_version) != ST_OK || cursor_u8(c, &recovering) != ST_OK))
		return ST_MALFORMED;
	hello.recovering = recovering != 0;
	if (c->left > sizeof(uint64_t) &&
	    (cursor_u64(c, &hello.conflict.index) != ST_OK || cursor_u8(c, &fenced) != ST_OK))
		return ST_MALFORMED;
	hello.conflict.fenced = fenced != 0 && hello.conflict.index != 0;
	*ret = hello;
	return ST_OK;
}

enum status wire_get_bootstrap(struct cursor *c, struct wire_bootstrap *ret)
{
	struct wire_bootstrap bootstrap;

	memset(&bootstrap, 0, sizeof bootstrap);
	if (cursor_u64(c, &bootstrap.cluster_id) != ST_OK || bootstrap.cluster_id == 0 ||
	    cursor_u32(c, &bootstrap.promise_max_ms) != ST_OK || bootstrap.promise_max_ms == 0 ||
	    get_count(c, &bootstrap.n) != ST_OK)
		return ST_MALFORMED;
	for (size_t i = 0; i < bootstrap.n; i++) {
		if (get_name(c, bootstrap.members[i].name) != ST_OK ||
		    cursor_u64(c, &bootstrap.members[i].raft_id) != ST_OK ||
		    bootstrap.members[i].raft_id == 0)
			return ST_MALFORMED;
	}
	if (expect_end(c) != ST_OK)
		return ST_MALFORMED;
	*ret = bootstrap;
	return ST_OK;
}

enum status wire_get_join(struct cursor *c, struct wire_join *ret)
{
	struct wire_join join;

	if (cursor_u64(c, &join.raft_id) != ST_OK || join.raft_id == 0 ||
	    cursor_u32(c, &join.promise_max_ms) != ST_OK || join.promise_max_ms == 0 ||
	    expect_end(c) != ST_OK)
		return ST_MALFORMED;
	*ret = join;
	return ST_OK;
}

enum status wire_get_outdated(struct cursor *c, struct wire_outdated *ret)
{
	struct wire_outdated outdated;

	if (cursor_u64(c, &outdated.raft_id) != ST_OK || outdated.raft_id == 0 ||
	    cursor_u64(c, &outdated.boot_count) != ST_OK ||
	    cursor_u64(c, &outdated.run_id) != ST_OK || cursor_u64(c, &outdated.stored) != ST_OK ||
	    expect_end(c) != ST_OK)
		return ST_MALFORMED;
	*ret = outdated;
	return ST_OK;
}

/* --- Membership messages --------------------------------------------------------------------- */

void wire_put_roster(struct buf *b, const struct wire_roster *roster)
{
	assert(roster->n > 0 && roster->n <= MEMBERS_MAX);
	buf_u8(b, (uint8_t)roster->n);
	for (size_t i = 0; i < roster->n; i++)
		buf_text16(b, roster->names[i]);
}

void wire_put_removed(struct buf *b, const struct wire_removed *removed)
{
	buf_u64(b, removed->raft_id);
	buf_u64(b, removed->commit);
}

void wire_put_membership_request(struct buf *b, const struct wire_membership_request *request)
{
	buf_u8(b, request->voter ? 1 : 0);
}

enum status wire_get_roster(struct cursor *c, struct wire_roster *ret)
{
	struct wire_roster roster;

	memset(&roster, 0, sizeof roster);
	if (get_count(c, &roster.n) != ST_OK)
		return ST_MALFORMED;
	for (size_t i = 0; i < roster.n; i++) {
		if (get_name(c, roster.names[i]) != ST_OK)
			return ST_MALFORMED;
	}
	if (expect_end(c) != ST_OK)
		return ST_MALFORMED;
	*ret = roster;
	return ST_OK;
}

enum status wire_get_removed(struct cursor *c, struct wire_removed *ret)
{
	struct wire_removed removed;

	if (cursor_u64(c, &removed.raft_id) != ST_OK || removed.raft_id == 0 ||
	    cursor_u64(c, &removed.commit) != ST_OK || expect_end(c) != ST_OK)
		return ST_MALFORMED;
	*ret = removed;
	return ST_OK;
}

enum status wire_get_membership_request(struct cursor *c, struct wire_membership_request *ret)
{
	unsigned voter;

	if (get_u8_below(c, 2, &voter) != ST_OK || expect_end(c) != ST_OK)
		return ST_MALFORMED;
	ret->voter = voter;
	return ST_OK;
}

/* --- Crash detection messages ---------------------------------------------------------------- */

/* Width of an encoded endpoint: a 32-bit address and a 16-bit port. */
#define ENDPOINT_BITS 48

void wire_put_endpoints(struct buf *b, const struct wire_endpoints *endpoints)
{
	buf_u64(b, endpoints->local);
	buf_u64(b, endpoints->remote);
}

void wire_put_process_exit(struct buf *b, const struct wire_process_exit *exited)
{
	buf_u64(b, exited->raft_id);
	buf_u64(b, exited->run_id);
}

static bool is_valid_endpoint(uint64_t endpoint)
{
	return endpoint != 0 && endpoint >> ENDPOINT_BITS == 0;
}

enum status wire_get_endpoints(struct cursor *c, struct wire_endpoints *ret)
{
	struct wire_endpoints endpoints;

	if (cursor_u64(c, &endpoints.local) != ST_OK || cursor_u64(c, &endpoints.remote) != ST_OK ||
	    !is_valid_endpoint(endpoints.local) || !is_valid_endpoint(endpoints.remote) ||
	    expect_end(c) != ST_OK)
		return ST_MALFORMED;
	*ret = endpoints;
	return ST_OK;
}

enum status wire_get_process_exit(struct cursor *c, struct wire_process_exit *ret)
{
	struct wire_process_exit exited;

	if (cursor_u64(c, &exited.raft_id) != ST_OK || exited.raft_id == 0 ||
	    cursor_u64(c, &exited.run_id) != ST_OK || exited.run_id == 0 || expect_end(c) != ST_OK)
		return ST_MALFORMED;
	*ret = exited;
	return ST_OK;
}
