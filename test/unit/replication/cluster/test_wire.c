#include <string.h>

#include "lib/base/prng.h"
#include "replication/cluster/wire.h"
#include "testing.h"

static struct wire_header make_header(enum wire_type type)
{
	return (struct wire_header){
	    .type = type,
	    .cluster_id = 0x1122334455667788U,
	    .raft_id = 42,
	    .boot_count = 3,
	    .run_id = 99,
	    .identity = IDENTITY_BOOTSTRAPPED,
	};
}

static struct wire_heartbeat full_heartbeat(void)
{
	struct wire_heartbeat heartbeat;

	memset(&heartbeat, 0, sizeof heartbeat);
	heartbeat.reply_requested = true;
	heartbeat.state = CLUSTER_DEGRADED;
	heartbeat.sent_us = 1000001;
	heartbeat.echo_us = 999;
	heartbeat.echo_delay_us = 17;
	heartbeat.started = true;
	heartbeat.role = ROLE_LEADER;
	heartbeat.term = 7;
	heartbeat.leader_id = 42;
	heartbeat.commit = 100;
	heartbeat.applied = 99;
	heartbeat.last_stored = 101;
	heartbeat.round = 12;
	heartbeat.promise_us = 150000;
	heartbeat.lease_left_us = 140000;
	heartbeat.view_hash = 0xfeedU;
	heartbeat.n = MEMBERS_MAX;
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		heartbeat.name_hashes[i] = i + 1;
		heartbeat.rows[i].age_ms = i % 2 ? WIRE_AGE_UNKNOWN : (uint32_t)i;
		heartbeat.rows[i].version = i % 2 ? 0 : i;
		for (size_t j = 0; i % 2 == 0 && j < MEMBERS_MAX; j++) {
			heartbeat.rows[i].edges[j].up = j % 3 == 0;
			heartbeat.rows[i].edges[j].age_ms = ROW_AGE_MAX_MS - (uint32_t)j;
		}
	}
	return heartbeat;
}

static size_t write_heartbeat(struct buf *b)
{
	const struct wire_header header = make_header(WIRE_HEARTBEAT);
	const struct wire_heartbeat heartbeat = full_heartbeat();

	wire_put_header(b, &header);
	wire_put_heartbeat(b, &heartbeat);
	assert_int_equal(buf_status(b), ST_OK);
	return b->len;
}

static enum status read_heartbeat(const uint8_t *bytes, size_t len, struct wire_heartbeat *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct wire_header header;
	enum status st = wire_get_header(&c, &header);

	return st == ST_OK ? wire_get_heartbeat(&c, ret) : st;
}

TEST(full_heartbeat_round_trips)
{
	const struct wire_heartbeat expected = full_heartbeat();
	struct wire_heartbeat heartbeat;
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	(void)write_heartbeat(&b);
	assert_int_equal(read_heartbeat(b.base, b.len, &heartbeat), ST_OK);
	assert_int_equal(heartbeat.n, MEMBERS_MAX);
	assert_true(heartbeat.reply_requested && heartbeat.started);
	assert_true(heartbeat.sent_us == expected.sent_us && heartbeat.echo_us == expected.echo_us);
	assert_true(heartbeat.echo_delay_us == expected.echo_delay_us &&
	            heartbeat.round == expected.round);
	assert_true(heartbeat.promise_us == expected.promise_us);
	assert_true(heartbeat.lease_left_us == expected.lease_left_us);
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		assert_true(heartbeat.rows[i].age_ms == expected.rows[i].age_ms);
		for (size_t j = 0; j < MEMBERS_MAX; j++) {
			assert_true(heartbeat.rows[i].edges[j].up == expected.rows[i].edges[j].up);
			assert_int_equal(heartbeat.rows[i].edges[j].age_ms,
			                 expected.rows[i].edges[j].age_ms);
		}
	}
	buf_close(&b);
}

TEST(truncation_and_trailing_bytes_are_malformed)
{
	struct wire_heartbeat heartbeat;
	struct buf b;
	size_t len;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	len = write_heartbeat(&b);
	for (size_t i = 0; i < len; i++)
		assert_int_equal(read_heartbeat(b.base, i, &heartbeat), ST_MALFORMED);
	buf_u8(&b, 0);
	assert_int_equal(read_heartbeat(b.base, b.len, &heartbeat), ST_MALFORMED);
	buf_close(&b);
}

TEST(newer_version_is_unsupported_and_zero_is_malformed)
{
	struct cursor c;
	struct wire_header header;
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	(void)write_heartbeat(&b);
	b.base[0] = WIRE_VERSION + 1;
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_header(&c, &header), ST_UNSUPPORTED);
	b.base[0] = WIRE_VERSION - 1;
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_header(&c, &header), ST_UNSUPPORTED);
	b.base[0] = 0;
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_header(&c, &header), ST_MALFORMED);
	buf_close(&b);
}

TEST(inconsistent_header_is_malformed)
{
	struct wire_header header = make_header(WIRE_HELLO);
	struct cursor c;
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	header.identity = IDENTITY_EMPTY; /* contradicts the nonzero cluster ID */
	wire_put_header(&b, &header);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_header(&c, &header), ST_MALFORMED);
	buf_reset(&b);
	header = make_header(WIRE_HELLO);
	header.raft_id = 0;
	wire_put_header(&b, &header);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_header(&c, &header), ST_MALFORMED);
	buf_close(&b);
}

TEST(longest_names_fit_in_bootstrap_and_hello_messages)
{
	const struct wire_header header = make_header(WIRE_BOOTSTRAP);
	struct wire_bootstrap bootstrap = {
	    .cluster_id = 5, .promise_max_ms = 300, .n = MEMBERS_MAX};
	struct wire_hello hello = {.promise_max_ms = 300,
	                           .n = MEMBERS_MAX,
	                           .max_state_version = 3,
	                           .state_version = 2,
	                           .recovering = true};
	struct wire_bootstrap decoded_bootstrap;
	struct wire_hello decoded_hello;
	struct cursor c;
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		memset(bootstrap.members[i].name, 'a' + (int)i, NODE_NAME_MAX - 1);
		memcpy(hello.names[i], bootstrap.members[i].name, NODE_NAME_MAX);
		bootstrap.members[i].raft_id = i + 1;
	}
	wire_put_header(&b, &header);
	wire_put_bootstrap(&b, &bootstrap);
	assert_int_equal(buf_status(&b), ST_OK);
	buf_reset(&b);
	wire_put_bootstrap(&b, &bootstrap);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_bootstrap(&c, &decoded_bootstrap), ST_OK);
	assert_memory_equal(&bootstrap, &decoded_bootstrap, sizeof bootstrap);
	buf_reset(&b);
	wire_put_hello(&b, &hello);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_hello(&c, &decoded_hello), ST_OK);
	assert_memory_equal(&hello, &decoded_hello, sizeof hello);
	/* Older releases omit the version fields; newer ones may append more fields. */
	c = cursor_of(b.base, b.len - 9);
	assert_int_equal(wire_get_hello(&c, &decoded_hello), ST_OK);
	assert_true(decoded_hello.max_state_version == 0 && decoded_hello.state_version == 0);
	c = cursor_of(b.base, b.len - 4);
	assert_int_equal(wire_get_hello(&c, &decoded_hello), ST_MALFORMED);
	buf_u32(&b, 7);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_hello(&c, &decoded_hello), ST_OK);
	assert_int_equal(decoded_hello.max_state_version, 3);
	buf_close(&b);
}

TEST(join_and_outdated_round_trip_and_reject_zeros)
{
	const struct wire_join join = {.raft_id = 8, .promise_max_ms = 300};
	const struct wire_outdated outdated = {
	    .raft_id = 8, .boot_count = 2, .run_id = 3, .stored = 4};
	struct wire_join decoded_join;
	struct wire_outdated decoded_outdated;
	const uint8_t zeros[32] = {0};
	struct cursor c;
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_join(&b, &join);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_join(&c, &decoded_join), ST_OK);
	assert_true(decoded_join.raft_id == 8 && decoded_join.promise_max_ms == 300);
	buf_reset(&b);
	wire_put_outdated(&b, &outdated);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_outdated(&c, &decoded_outdated), ST_OK);
	assert_memory_equal(&outdated, &decoded_outdated, sizeof outdated);
	c = cursor_of(zeros, 12);
	assert_int_equal(wire_get_join(&c, &decoded_join), ST_MALFORMED);
	c = cursor_of(zeros, 32);
	assert_int_equal(wire_get_outdated(&c, &decoded_outdated), ST_MALFORMED);
	buf_close(&b);
}

TEST(membership_messages_round_trip_and_reject_invalid_input)
{
	const struct wire_removed removed = {.raft_id = 7, .commit = 99};
	const struct wire_membership_request request = {.voter = true};
	static struct wire_roster roster = {.n = 2, .names = {"erlmcp@a", "erlmcp@b"}};
	static struct wire_roster names;
	struct wire_removed decoded_removed;
	struct wire_membership_request decoded_request;
	struct cursor c;
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_roster(&b, &roster);
	for (size_t len = 0; len < b.len; len++) {
		c = cursor_of(b.base, len);
		assert_int_equal(wire_get_roster(&c, &names), ST_MALFORMED);
	}
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_roster(&c, &names), ST_OK);
	assert_int_equal(names.n, 2);
	assert_string_equal(names.names[1], "erlmcp@b");
	buf_reset(&b);
	wire_put_removed(&b, &removed);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_removed(&c, &decoded_removed), ST_OK);
	assert_true(decoded_removed.raft_id == 7 && decoded_removed.commit == 99);
	memset(b.base, 0, 8);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_removed(&c, &decoded_removed), ST_MALFORMED);
	buf_reset(&b);
	wire_put_membership_request(&b, &request);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_membership_request(&c, &decoded_request), ST_OK);
	assert_true(decoded_request.voter);
	b.base[0] = 2;
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_membership_request(&c, &decoded_request), ST_MALFORMED);
	buf_close(&b);
}

TEST(liveness_messages_round_trip_and_reject_invalid_input)
{
	const struct wire_endpoints endpoints = {0x7f0000012390, 0x7f0000010050};
	const struct wire_process_exit exited = {7, 99};
	struct wire_endpoints decoded_endpoints;
	struct wire_process_exit decoded_exited;
	struct cursor c;
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_endpoints(&b, &endpoints);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_endpoints(&c, &decoded_endpoints), ST_OK);
	assert_true(decoded_endpoints.local == endpoints.local &&
	            decoded_endpoints.remote == endpoints.remote);
	b.base[0] = 1; /* too large for an address and a port */
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_endpoints(&c, &decoded_endpoints), ST_MALFORMED);
	memset(b.base, 0, 8);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_endpoints(&c, &decoded_endpoints), ST_MALFORMED);
	buf_reset(&b);
	wire_put_process_exit(&b, &exited);
	for (size_t len = 0; len < b.len; len++) {
		c = cursor_of(b.base, len);
		assert_int_equal(wire_get_process_exit(&c, &decoded_exited), ST_MALFORMED);
	}
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_process_exit(&c, &decoded_exited), ST_OK);
	assert_true(decoded_exited.raft_id == 7 && decoded_exited.run_id == 99);
	memset(b.base, 0, b.len);
	c = cursor_of(b.base, b.len);
	assert_int_equal(wire_get_process_exit(&c, &decoded_exited), ST_MALFORMED);
	buf_close(&b);
}

TEST(bit_flips_are_rejected_or_reencode_identically)
{
	struct prng random = {.state = 11};
	struct wire_heartbeat heartbeat;
	struct buf b;
	struct buf reencoded;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	buf_init(&reencoded, CLUSTER_MESSAGE_MAX);
	for (int i = 0; i < 2000; i++) {
		const struct wire_header header = make_header(WIRE_HEARTBEAT);
		size_t header_len;
		size_t at;

		buf_reset(&b);
		buf_reset(&reencoded);
		(void)write_heartbeat(&b);
		wire_put_header(&reencoded, &header);
		header_len = reencoded.len;
		at = (size_t)prng_range(&random, (int64_t)header_len, (int64_t)b.len - 1);
		b.base[at] ^= (uint8_t)(1U << prng_range(&random, 0, 7));
		if (read_heartbeat(b.base, b.len, &heartbeat) != ST_OK)
			continue;
		wire_put_heartbeat(&reencoded, &heartbeat);
		assert_int_equal(reencoded.len, b.len);
		assert_memory_equal(reencoded.base, b.base, b.len);
	}
	buf_close(&b);
	buf_close(&reencoded);
}
