#include <string.h>

#include "cluster/identity.h"
#include "testing.h"

static struct identity founder(void)
{
	struct identity id;

	memset(&id, 0, sizeof id);
	id.state = IDENTITY_FOUNDER;
	id.logged = true;
	id.cluster_id = 77;
	id.raft_id = 42;
	id.boot = 9;
	id.promise_max_ms = 300;
	id.n_members = 2;
	strcpy(id.members[0].name, "erlmcp@a");
	id.members[0].raft_id = 42;
	id.members[0].founder_id = 42;
	strcpy(id.members[1].name, "erlmcp@b");
	id.members[1].raft_id = 43;
	id.members[1].boot = 2;
	id.members[1].founder_id = 41;
	return id;
}

static enum status decode(const struct buf *b, struct identity *ret)
{
	struct fault fault;

	return identity_decode(b->base, b->len, ret, &fault);
}

TEST(an_identity_survives_the_disk)
{
	const struct identity id = founder();
	struct identity back;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &back), ST_OK);
	assert_memory_equal(&id, &back, sizeof id);
	buf_close(&b);
}

TEST(the_largest_identity_fits_its_file)
{
	struct identity id = founder();
	struct identity back;
	struct buf b;

	id.n_members = MEMBERS_MAX;
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		memset(id.members[i].name, 'a' + (int)i, NODE_NAME_MAX - 1);
		id.members[i].raft_id = i + 1;
	}
	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	assert_int_equal(buf_status(&b), ST_OK);
	assert_int_equal(decode(&b, &back), ST_OK);
	assert_memory_equal(&id, &back, sizeof id);
	buf_close(&b);
}

TEST(clusters_are_related_when_one_came_out_of_the_other_or_both_out_of_a_third)
{
	const uint64_t parent = 0x1122334455667788;
	const uint64_t one = identity_successor(parent, 0xffffffff00000000);
	const uint64_t two = identity_successor(one, 0x1234);

	assert_true(one != parent && two != one && two != parent);
	assert_true(identity_related(one, parent));
	assert_true(identity_related(two, parent));
	assert_true(identity_related(two, one));
	assert_false(identity_related(parent, 0x1122334555667788));
	assert_true(identity_successor(parent, parent) != parent);
}

TEST(every_flipped_bit_and_every_cut_is_noticed)
{
	const struct identity id = founder();
	struct identity back;
	struct fault fault;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	for (size_t i = 0; i < b.len * 8; i++) {
		b.base[i / 8] ^= (uint8_t)(1U << i % 8);
		assert_true(decode(&b, &back) != ST_OK);
		b.base[i / 8] ^= (uint8_t)(1U << i % 8);
	}
	for (size_t len = 0; len < b.len; len++)
		assert_int_equal(identity_decode(b.base, len, &back, &fault), ST_CORRUPT);
	assert_int_equal(decode(&b, &back), ST_OK);
	buf_close(&b);
}

TEST(a_recovered_cluster_remembers_its_parent)
{
	struct identity id = founder();
	struct identity back;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	id.parent_id = 76;
	id.parent_index = 1234;
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &back), ST_OK);
	assert_memory_equal(&id, &back, sizeof id);
	buf_reset(&b);
	id.regrowing = true;
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &back), ST_OK);
	assert_memory_equal(&id, &back, sizeof id);
	buf_close(&b);
}

TEST(a_newer_format_is_told_from_a_broken_one)
{
	const struct identity id = founder();
	struct identity back;
	struct fault fault;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	b.base[11] = 7;
	assert_int_equal(identity_decode(b.base, b.len, &back, &fault), ST_UNSUPPORTED);
	assert_string_equal(fault.what, "written by a newer release");
	b.base[0] = 'e';
	assert_int_equal(identity_decode(b.base, b.len, &back, &fault), ST_CORRUPT);
	assert_string_equal(fault.what, "not an identity file");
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
	const struct identity id = founder();
	struct identity back;
	struct fault fault;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	identity_encode(&id, &b);
	for (uint8_t version = 1; version <= 5; version++) {
		b.base[11] = version;
		b.len -= sizeof(uint64_t);
		buf_u64(&b, checksum(b.base, b.len));
		assert_int_equal(identity_decode(b.base, b.len, &back, &fault), ST_UNSUPPORTED);
		assert_non_null(strstr(fault.what, "older release"));
	}
	buf_close(&b);
}

/* Inconsistent fields are rejected even if the checksum is valid. */
TEST(impossible_values_are_corrupt)
{
	struct identity id = founder();
	struct identity back;
	struct buf b;

	buf_init(&b, IDENTITY_FILE_MAX);
	id.state = IDENTITY_EMPTY; /* contradicts the nonzero cluster ID */
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &back), ST_CORRUPT);
	buf_reset(&b);
	id.cluster_id = 0; /* still invalid: the log is marked as having entries */
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &back), ST_CORRUPT);
	buf_reset(&b);
	id = founder();
	id.members[1].raft_id = 0;
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &back), ST_CORRUPT);
	buf_reset(&b);
	id = founder();
	id.promise_max_ms = 0;
	identity_encode(&id, &b);
	assert_int_equal(decode(&b, &back), ST_CORRUPT);
	buf_close(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(an_identity_survives_the_disk),
	    cmocka_unit_test(the_largest_identity_fits_its_file),
	    cmocka_unit_test(
	        clusters_are_related_when_one_came_out_of_the_other_or_both_out_of_a_third),
	    cmocka_unit_test(every_flipped_bit_and_every_cut_is_noticed),
	    cmocka_unit_test(a_recovered_cluster_remembers_its_parent),
	    cmocka_unit_test(a_newer_format_is_told_from_a_broken_one),
	    cmocka_unit_test(older_formats_are_refused),
	    cmocka_unit_test(impossible_values_are_corrupt),
	};

	return RUN_TESTS(tests);
}
