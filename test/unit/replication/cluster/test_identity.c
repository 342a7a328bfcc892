#include <string.h>

#include "replication/cluster/identity.h"
#include "testing.h"

static struct identity sample_identity(void)
{
	struct identity id;

	memset(&id, 0, sizeof id);
	id.state = IDENTITY_BOOTSTRAPPED;
	id.log_written = true;
	id.cluster_id = 77;
	id.raft_id = 42;
	id.boot = 9;
	id.promise_max_ms = 300;
	id.n_members = 2;
	strcpy(id.members[0].name, "erlmcp@a");
	id.members[0].raft_id = 42;
	id.members[0].bootstrap_id = 42;
	strcpy(id.members[1].name, "erlmcp@b");
	id.members[1].raft_id = 43;
	id.members[1].boot = 2;
	id.members[1].bootstrap_id = 41;
	return id;
}

static enum status decode(const struct buf *b, struct identity *ret)
{
	struct parse_error fault;

	return identity_decode(b->base, b->len, ret, &fault);
}

TEST(identity_round_trips)
{
	const struct identity id = sample_identity();
	struct identity decoded;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &decoded), ST_OK);
	assert_memory_equal(&id, &decoded, sizeof id);
	buf_close(&b);
}

TEST(largest_identity_fits_file_limit)
{
	struct identity id = sample_identity();
	struct identity decoded;
	struct buf b;

	id.n_members = MEMBERS_MAX;
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		memset(id.members[i].name, 'a' + (int)i, NODE_NAME_MAX - 1);
		id.members[i].raft_id = i + 1;
	}
	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	assert_int_equal(buf_status(&b), ST_OK);
	assert_int_equal(decode(&b, &decoded), ST_OK);
	assert_memory_equal(&id, &decoded, sizeof id);
	buf_close(&b);
}

TEST(cluster_ids_with_common_ancestor_are_related)
{
	const uint64_t parent = 0x1122334455667788;
	const uint64_t one =
	    identity_derive_cluster_id(parent, ORIGIN_RECOVERY, 0xffffffff00000000);
	const uint64_t two = identity_derive_cluster_id(one, ORIGIN_RESTORE, 0x1234);

	assert_true(one != parent && two != one && two != parent);
	assert_true(identity_same_lineage(one, parent));
	assert_true(identity_same_lineage(two, parent));
	assert_true(identity_same_lineage(two, one));
	assert_false(identity_same_lineage(parent, 0x1122334555667788));
}

TEST(derived_cluster_id_is_new_and_records_its_origin)
{
	for (uint64_t parent = 0; parent < 16; parent++) {
		for (enum cluster_origin origin = ORIGIN_RECOVERY; origin <= ORIGIN_RESTORE;
		     origin++) {
			const uint64_t id = identity_derive_cluster_id(parent, origin, parent);

			assert_int_not_equal(id, 0);
			assert_int_not_equal(id, parent);
			assert_int_equal(identity_origin(id), origin);
		}
	}
}

TEST(bit_flips_and_truncation_are_detected)
{
	const struct identity id = sample_identity();
	struct identity decoded;
	struct parse_error fault;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	for (size_t i = 0; i < b.len * 8; i++) {
		b.base[i / 8] ^= (uint8_t)(1U << i % 8);
		assert_true(decode(&b, &decoded) != ST_OK);
		b.base[i / 8] ^= (uint8_t)(1U << i % 8);
	}
	for (size_t len = 0; len < b.len; len++)
		assert_int_equal(identity_decode(b.base, len, &decoded, &fault), ST_CORRUPT);
	assert_int_equal(decode(&b, &decoded), ST_OK);
	buf_close(&b);
}

TEST(a_recovered_cluster_remembers_its_parent)
{
	struct identity id = sample_identity();
	struct identity decoded;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	id.parent_id = 76;
	id.parent_index = 1234;
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &decoded), ST_OK);
	assert_memory_equal(&id, &decoded, sizeof id);
	buf_reset(&b);
	id.recovering = true;
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &decoded), ST_OK);
	assert_memory_equal(&id, &decoded, sizeof id);
	buf_close(&b);
}

TEST(newer_format_is_distinguished_from_corruption)
{
	const struct identity id = sample_identity();
	struct identity decoded;
	struct parse_error fault;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	b.base[11] = 7;
	assert_int_equal(identity_decode(b.base, b.len, &decoded, &fault), ST_UNSUPPORTED);
	assert_string_equal(fault.reason, "written by a newer release");
	b.base[0] = 'e';
	assert_int_equal(identity_decode(b.base, b.len, &decoded, &fault), ST_CORRUPT);
	assert_string_equal(fault.reason, "not an identity file");
	buf_close(&b);
}

static uint64_t checksum(const uint8_t *bytes, size_t len)
{
	uint64_t hash = 0xcbf29ce484222325U;

	for (size_t i = 0; i < len; i++)
		hash = (hash ^ bytes[i]) * 0x100000001b3U;
	return hash;
}

TEST(older_formats_are_refused)
{
	const struct identity id = sample_identity();
	struct identity decoded;
	struct parse_error fault;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	for (uint8_t version = 1; version <= 5; version++) {
		b.base[11] = version;
		b.len -= sizeof(uint64_t);
		buf_u64(&b, checksum(b.base, b.len));
		assert_int_equal(identity_decode(b.base, b.len, &decoded, &fault), ST_UNSUPPORTED);
		assert_non_null(strstr(fault.reason, "older release"));
	}
	buf_close(&b);
}

/* Inconsistent fields are rejected even if the checksum is valid. */
TEST(inconsistent_fields_are_reported_as_corrupt)
{
	struct identity id = sample_identity();
	struct identity decoded;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	id.state = IDENTITY_EMPTY; /* contradicts the nonzero cluster ID */
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &decoded), ST_CORRUPT);
	buf_reset(&b);
	id.cluster_id = 0; /* still invalid: the log is marked as having entries */
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &decoded), ST_CORRUPT);
	buf_reset(&b);
	id = sample_identity();
	id.members[1].raft_id = 0;
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &decoded), ST_CORRUPT);
	buf_reset(&b);
	id = sample_identity();
	id.promise_max_ms = 0;
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &decoded), ST_CORRUPT);
	buf_close(&b);
}
